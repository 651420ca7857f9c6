//! Determines what orders the events of a file: their times, their `:index`, or their lines.
//!
//! ```text
//!   :index   :time          order
//!   0 1 2 3  10 20 20 30    the index, which agrees with the clock and is finer
//!   –        10 20 20 30    the clock; at time 20, only the order within each client
//!   any      –, -1, 5 5 5   the index, or else the lines, because there is no usable clock
//!   0 1 2 3  30 40 10 20    both, separately; the result is unknown unless they agree
//! ```
//!
//! Jepsen and ordeal assign an index to an invocation before sending the request, and to a
//! completion after receiving the response. So if one operation precedes another by index, it also
//! did in real time.

use super::clients::SetBack;
use super::facts::Note;
use crate::finding::Names;
use crate::format::Stamp;
use crate::history::Event;

/// The source of the order of a file's events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum EventOrder {
    /// Their times. Events with equal times are ordered only within a client.
    #[default]
    Times,
    /// Their positions in the file, after sorting by `:index` if there is one.
    Positions,
    /// Both their times and their `:index` values, which contradict each other.
    Disputed,
}

/// Statistics on the times and indices of the events read so far.
#[derive(Debug, Default)]
pub(super) struct FileClock {
    events: usize,
    first: u64,
    is_timed: bool,
    /// The line of the first event without a time.
    untimed: Option<usize>,
    is_constant: bool,
    /// True if every event has an index, and the indices increase.
    is_indexed: bool,
    last_index: u64,
    /// The greatest time so far, and the line of its event.
    latest: (u64, usize),
    /// The clock's resolution: the largest power of ten that divides all times, in nanoseconds.
    resolution: u64,
    /// The largest decrease in time from one event to a later one, in nanoseconds, and the lines of
    /// those two events.
    back: Option<(u64, usize, usize)>,
}

/// The coarsest resolution that a clock is assumed to have: one second.
const RESOLUTION_MAX: u64 = 1_000_000_000;

impl FileClock {
    /// Records `event`, which ends on `line`.
    pub(super) fn record(&mut self, line: usize, event: &Event, stamp: Stamp) {
        let (time, is_first) = (event.time.0, self.events == 0);
        let index = stamp.index.unwrap_or(0);
        if is_first {
            *self = FileClock {
                first: time,
                is_constant: true,
                is_indexed: true,
                resolution: RESOLUTION_MAX,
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
        while self.resolution > 1 && !time.is_multiple_of(self.resolution) {
            self.resolution /= 10;
        }
        let (latest, at) = self.latest;
        if time >= latest {
            self.latest = (time, line);
        } else if self.back.is_none_or(|(most, ..)| latest - time > most) {
            self.back = Some((latest - time, at, line));
        }
    }

    /// Returns the number of events recorded.
    pub(super) fn events(&self) -> usize {
        self.events
    }

    /// Returns true if the indices have increased so far, and `index` is lower than the last one.
    pub(super) fn goes_back(&self, index: Option<u64>) -> bool {
        self.is_indexed && index.is_some_and(|index| index < self.last_index)
    }

    /// Returns true if the times are unusable, because some are missing or all are equal.
    pub(super) fn is_unusable(&self) -> bool {
        !self.is_timed || self.untimed.is_some() || self.is_constant && self.events > 1
    }

    pub(super) fn order(&self) -> EventOrder {
        match (self.is_unusable(), self.is_indexed) {
            (false, true) if self.contradiction().is_some() => EventOrder::Disputed,
            (false, false) => EventOrder::Times,
            _ => EventOrder::Positions,
        }
    }

    /// Returns the largest decrease in time and the lines of its two events, if the times
    /// contradict the indices by more than one clock tick.
    fn contradiction(&self) -> Option<(u64, usize, usize)> {
        let back = self.back.filter(|(by, ..)| *by > self.resolution);
        back.filter(|_| self.is_indexed)
    }

    /// Returns a note for the user if the events could not simply be ordered by their times.
    pub(super) fn note(&self, set_back: Option<SetBack>, names: Names<'_>) -> Option<Note> {
        let by_index = self.is_indexed;
        if let Some(line) = self.untimed.filter(|_| self.is_timed) {
            return Some(Note::MissingTime { line, by_index });
        }
        if self.is_timed && self.is_constant && self.events > 1 {
            return Some(Note::EqualTimes { by_index });
        }
        if let Some(set_back) = set_back {
            return Some(Note::ClockWentBack {
                client: names.client(set_back.process),
                line: set_back.line,
                nanoseconds: set_back.by,
                by_index,
            });
        }
        let (nanoseconds, first, second) = self.contradiction()?;
        Some(Note::IndexContradictsTimes {
            nanoseconds,
            lines: [first, second],
        })
    }
}
