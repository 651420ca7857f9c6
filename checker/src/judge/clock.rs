//! What a file says of the order of its events: by their times, by their `:index`, or by its lines.
//!
//! ```text
//!   :index   :time          what orders events
//!   0 1 2 3  10 20 20 30    the index, which agrees with the clock and is finer
//!   –        10 20 20 30    the clock; at 20 only the order of each client
//!   any      –, -1, 5 5 5   the index, or the lines: there is no clock
//!   0 1 2 3  30 40 10 20    both, one after the other: only where they agree there is a verdict
//! ```
//!
//! Jepsen gives an event its index before a question goes out, and after an answer came in, and so
//! do we: what is whole before another's begin by its index was so in time.

use super::clients::SetBack;
use crate::format::Stamp;
use crate::history::Event;

/// What orders the events of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum EventOrder {
    /// Their times; of equal ones only those of one client.
    #[default]
    Times,
    /// Their positions in the file.
    Positions,
    /// Their times, and their positions by `:index`, which contradict each other.
    Disputed,
}

/// What is known of a file's clock so far.
#[derive(Debug, Default)]
pub(super) struct FileClock {
    events: usize,
    first: u64,
    is_timed: bool,
    /// The first event without a time, in a file where others have one.
    untimed: Option<usize>,
    is_constant: bool,
    /// Every event has an index, and each a larger one than that before it.
    is_indexed: bool,
    last_index: u64,
    /// The latest event so far: its time and its line.
    latest: (u64, usize),
    /// The powers of ten that all times are multiples of.
    grain: u64,
    /// By how much at most a later index had an earlier time: on which lines.
    back: Option<(u64, usize, usize)>,
}

/// A clock that ticks in larger steps is none.
const GRAIN_MAX: u64 = 1_000_000_000;

impl FileClock {
    /// Takes note of an event, which ends on that line.
    pub(super) fn see(&mut self, line: usize, event: &Event, stamp: Stamp) {
        let (time, is_first) = (event.time.0, self.events == 0);
        let index = stamp.index.unwrap_or(0);
        if is_first {
            *self = FileClock {
                first: time,
                is_constant: true,
                is_indexed: true,
                grain: GRAIN_MAX,
                ..FileClock::default()
            };
        }
        self.is_indexed &= stamp.index.is_some() && (is_first || index > self.last_index);
        self.last_index = index;
        self.events += 1;
        if !stamp.is_timed {
            self.untimed = self.untimed.or(Some(line));
            return;
        }
        self.is_timed = true;
        self.is_constant &= time == self.first;
        while !time.is_multiple_of(self.grain) {
            self.grain /= 10;
        }
        let (latest, at) = self.latest;
        if time >= latest {
            self.latest = (time, line);
        } else if self.back.is_none_or(|(most, ..)| latest - time > most) {
            self.back = Some((latest - time, at, line));
        }
    }

    /// How many events there were.
    pub(super) fn events(&self) -> usize {
        self.events
    }

    /// True where indices rose so far, and this one is lower than the last.
    pub(super) fn goes_back(&self, index: Option<u64>) -> bool {
        self.is_indexed && index.is_some_and(|index| index < self.last_index)
    }

    /// True where the events have no times that tell them apart.
    pub(super) fn is_still(&self) -> bool {
        !self.is_timed || self.untimed.is_some() || self.is_constant && self.events > 1
    }

    pub(super) fn order(&self) -> EventOrder {
        match (self.is_still(), self.is_indexed) {
            (false, true) if self.contradiction().is_some() => EventOrder::Disputed,
            (false, false) => EventOrder::Times,
            _ => EventOrder::Positions,
        }
    }

    /// By how much at most times contradict the index, where that is more than a tick, and on which
    /// lines.
    fn contradiction(&self) -> Option<(u64, usize, usize)> {
        let back = self.back.filter(|(by, ..)| *by > self.grain);
        back.filter(|_| self.is_indexed)
    }

    /// What has to be known of the order before anybody relies on the answer.
    pub(super) fn note(&self, set_back: Option<SetBack>) -> Option<String> {
        let by = if self.is_indexed {
            "the order of :index counts"
        } else {
            "the order of the lines counts"
        };
        if let Some(line) = self.untimed.filter(|_| self.is_timed) {
            return Some(format!(
                "line {line} has no time, and others have one: {by}"
            ));
        }
        if self.is_timed && self.is_constant && self.events > 1 {
            return Some(format!("all times are equal: {by}"));
        }
        if let Some(set_back) = set_back {
            let (process, line, most) = (set_back.process, set_back.line, duration(set_back.by));
            return Some(format!(
                "{process}'s clock was set back before line {line} (times go back by up to \
                 {most}): {by}"
            ));
        }
        let (by, earlier, later) = self.contradiction()?;
        Some(format!(
            "times and :index contradict each other, by {} at most: line {later} comes after line \
             {earlier} by its :index, and before it by its time",
            duration(by)
        ))
    }
}

/// `1.5 s`, `20 ms`.
fn duration(nanoseconds: u64) -> String {
    let units = [(1_000_000_000, "s"), (1_000_000, "ms"), (1_000, "µs")];
    let unit = units.iter().find(|(unit, _)| nanoseconds >= *unit);
    let (unit, name) = unit.copied().unwrap_or((1, "ns"));
    let (whole, tenth) = (nanoseconds / unit, nanoseconds % unit * 10 / unit);
    match tenth {
        0 => format!("{whole} {name}"),
        _ => format!("{whole}.{tenth} {name}"),
    }
}
