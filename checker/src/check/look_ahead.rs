//! Buffers the start of a file to detect its model and conventions, and to sort its events.

use std::collections::BTreeSet;
use std::path::Path;

use rustc_hash::FxHashMap;

use super::FileError;
use super::feed::{LOOK_AHEAD, StampedEvent};
use super::guess::{failure_reason, guess};
use super::keys::{KeyDetection, under_key};
use super::model_name::{Method, ModelName, Payload};
use crate::format::{EventReader, FormatError};
use crate::history::{Event, EventKind, Process, Time};
use crate::indirect::SortIndirectly;

/// Reads the next event.
#[inline(always)] // Avoids copying the 200-byte event on return.
fn next_event(lines: &mut EventReader) -> Result<Option<StampedEvent>, FormatError> {
    let mut event = Event::blank();
    let line = lines.read_into(&mut event)?;
    let stamp = lines.stamp();
    Ok(line.map(|line| StampedEvent { line, event, stamp }))
}

/// Calls `visit` for each remaining event, until it fails. The events share their memory.
pub(super) fn for_each_event<E: From<FormatError>>(
    lines: &mut EventReader,
    mut visit: impl FnMut(&StampedEvent) -> Result<(), E>,
) -> Result<(), E> {
    let Some(mut stamped) = next_event(lines)? else {
        return Ok(());
    };
    loop {
        visit(&stamped)?;
        let Some(line) = lines.read_into(&mut stamped.event)? else {
            return Ok(());
        };
        (stamped.line, stamped.stamp) = (line, lines.stamp());
    }
}

/// Returns the `buffered` events and then the remaining ones, up to the first error. Omits the
/// operations whose invocation is not on one of the `wanted` lines, if they are easy to pair.
pub(super) fn events_of_lines(
    buffered: Vec<StampedEvent>,
    mut lines: EventReader,
    wanted: BTreeSet<u64>,
) -> impl Iterator<Item = StampedEvent> {
    // For each process, the omitted invocations that have no completion yet, and the invocations
    // minus the completions that were kept.
    let mut processes: FxHashMap<Process, (usize, isize)> = FxHashMap::default();
    let mut is_kept = move |line: usize, event: &Event| {
        let (omitted, kept) = processes.entry(event.process).or_default();
        match event.kind {
            EventKind::Invoke if *kept == 0 && !wanted.contains(&(line as u64)) => *omitted += 1,
            EventKind::Ok | EventKind::Fail | EventKind::Info if *omitted > 0 => *omitted -= 1,
            kind => {
                *kept += if kind == EventKind::Invoke { 1 } else { -1 };
                return true;
            }
        }
        false
    };
    let mut event = Event::blank();
    let mut buffered = buffered.into_iter();
    std::iter::from_fn(move || {
        if let Some(next) = buffered.find(|next| is_kept(next.line, &next.event)) {
            return Some(next);
        }
        loop {
            let line = lines.read_into(&mut event).ok()??;
            if is_kept(line, &event) {
                let (event, stamp) = (event.clone(), lines.stamp());
                return Some(StampedEvent { line, event, stamp });
            }
        }
    })
}

/// The maximum number of events to buffer if the first [`LOOK_AHEAD`] are inconclusive.
const LOOK_AHEAD_MAX: usize = 128 * LOOK_AHEAD;

/// The buffered start of a file, from which its model and conventions are detected.
#[derive(Default)]
pub(super) struct LookAhead {
    pub(super) events: Vec<StampedEvent>,
    /// True if the end of the file was reached.
    pub(super) is_complete: bool,
}

impl LookAhead {
    /// Reads until the buffer has `count` events or the file ends.
    pub(super) fn read(
        &mut self,
        lines: &mut EventReader,
        count: usize,
    ) -> Result<(), FormatError> {
        self.events.reserve(count.min(256));
        while self.events.len() < count && !self.is_complete {
            match next_event(lines)? {
                Some(stamped) => self.events.push(stamped),
                None => self.is_complete = true,
            }
        }
        Ok(())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().map(|stamped| &stamped.event)
    }

    /// Detects the model, reading further if necessary. For example, only a final read may
    /// distinguish a set from a counter.
    pub(super) fn detect_model(
        &mut self,
        lines: &mut EventReader,
    ) -> Result<Option<ModelName>, FormatError> {
        self.read_until(lines, |ahead| guess(ahead.all()))
    }

    /// Doubles the buffer until `detect` returns a result, the file ends, or the limit is reached.
    fn read_until<T>(
        &mut self,
        lines: &mut EventReader,
        detect: fn(&Self) -> Option<T>,
    ) -> Result<Option<T>, FormatError> {
        loop {
            let (detected, count) = (detect(self), self.events.len());
            if detected.is_some() || self.is_complete || count >= LOOK_AHEAD_MAX {
                return Ok(detected);
            }
            self.read(lines, 2 * count)?;
        }
    }

    /// Returns true if the whole file consists of adds and of reads that returned nothing.
    pub(super) fn has_only_adds(&self) -> bool {
        let is_add = |event: &Event| event.f == "add";
        let is_unread = |event: &Event| {
            event.f == "read" && (event.kind != EventKind::Ok || under_key(event, true).is_null())
        };
        self.is_complete
            && self.all().any(is_add)
            && self.all().all(|event| is_add(event) || is_unread(event))
    }

    pub(super) fn unknown_model(&self, path: &Path) -> FileError {
        let names: BTreeSet<&str> = self.all().map(|event| event.f.as_str()).collect();
        FileError::UnknownModel {
            path: path.to_owned(),
            why: failure_reason(&names),
            operations: Vec::from_iter(names).join(", "),
        }
    }

    /// Returns true if a value `[a b]` is a key and its value in this file. See [`KeyDetection`].
    pub(super) fn has_keys(
        &mut self,
        model: ModelName,
        lines: &mut EventReader,
    ) -> Result<bool, FormatError> {
        let is_typed = model.method() == Method::Search && model.payload() == Payload::Typed;
        if model.has_steps() || is_typed {
            return Ok(true);
        }
        let detected = self.read_until(lines, |ahead| KeyDetection::of(ahead.all()).has_keys())?;
        Ok(detected.unwrap_or(true))
    }

    /// Sorts the events by `:index` if they are out of order and the whole file fits in the buffer.
    /// Leaves the order unchanged if an event has no index or two events have the same index.
    pub(super) fn sort_by_index(&mut self, lines: &mut EventReader) -> Result<(), FormatError> {
        let index = |stamped: &StampedEvent| stamped.stamp.index;
        if self.events.is_sorted_by_key(index) {
            return Ok(());
        }
        self.read(lines, LOOK_AHEAD_MAX)?;
        let all: BTreeSet<u64> = self.events.iter().filter_map(index).collect();
        let is_sortable = self.is_complete && all.len() == self.events.len();
        if !is_sortable {
            return Ok(());
        }
        self.events.sort_indirectly(index);
        for (position, stamped) in (0..).zip(&mut self.events) {
            if !stamped.stamp.is_timed {
                stamped.event.time = Time(position);
            }
        }
        Ok(())
    }

    /// Sorts the events by time, for checks that process events in arrival order. Does nothing if
    /// the events have indices, a client's clock went back, or the file does not fit in the buffer.
    pub(super) fn sort_by_time(&mut self, lines: &mut EventReader) -> Result<(), FormatError> {
        let time = |stamped: &StampedEvent| stamped.event.time;
        let has_index = |stamped: &StampedEvent| stamped.stamp.index.is_some();
        if self.events.is_sorted_by_key(time) || self.events.iter().any(has_index) {
            return Ok(());
        }
        self.read(lines, LOOK_AHEAD_MAX)?;
        let mut latest: FxHashMap<Process, Time> = FxHashMap::default();
        let keeps_order = |Event { process, time, .. }: &Event| {
            latest
                .insert(*process, *time)
                .is_none_or(|before| before <= *time)
        };
        if self.is_complete && self.all().all(keeps_order) {
            self.events.sort_indirectly(time);
        }
        Ok(())
    }
}
