//! Passes a file's events to its checker, repairing the order of events that have equal times.
//!
//! ```text
//!   line  time   p1                 This file was sorted by a millisecond clock. Lines 2 and 3
//!   1     5      invoke a           have the same time, and line 2 is possible only after
//!   2     6      invoke b  ◀─┐      line 3, so it is deferred.
//!   3     6      ok a       ─┘
//! ```

use super::clock::{EventOrder, FileClock};
use super::facts::Note;
use super::{CheckResult, Checker, EventError};
use crate::budget::Budget;
use crate::format::{FormatError, Stamp};
use crate::history::{Event, EventKind, MalformedHistory, Time};

/// The number of events that are buffered at the start of a file to detect its model.
pub(super) const LOOK_AHEAD: usize = 10_000;

/// An event, the line on which it ends, and whether the file gave it a time and an index.
#[derive(Clone)]
pub(super) struct StampedEvent {
    pub(super) line: usize,
    pub(super) event: Event,
    pub(super) stamp: Stamp,
}

/// A checker, and the state needed to feed it the events of a file.
pub(super) struct EventFeed {
    checker: Checker,
    /// True if the file has only the completions of transactions, like Elle's examples.
    has_no_invocations: bool,
    clock: FileClock,
    /// Events that must wait for another event of their client with the same time, each with the
    /// error to report if that event never arrives.
    deferred: Vec<(StampedEvent, EventError)>,
}

/// Returns true if the rejected event could become valid after another event of its process.
fn may_be_premature(error: &EventError) -> bool {
    use MalformedHistory::{NotOpen, StillOpen};
    let EventError::Malformed { source, .. } = error else {
        return false;
    };
    matches!(source, StillOpen(..) | NotOpen(..))
}

impl EventFeed {
    pub(super) fn new(checker: Checker, has_no_invocations: bool) -> Self {
        EventFeed {
            checker,
            has_no_invocations,
            clock: FileClock::default(),
            deferred: Vec::new(),
        }
    }

    /// Passes the next event to the checker, or defers it.
    pub(super) fn push(&mut self, stamped: &StampedEvent) -> Result<(), EventError> {
        // Events without a time are ordered by index, but only the look-ahead buffer can be
        // sorted.
        let Stamp { index, is_timed } = stamped.stamp;
        if !is_timed && self.clock.events() >= LOOK_AHEAD && self.clock.goes_back(index) {
            let message = "the event has no time, and its :index is lower than the previous \
                           one; sort the file by :index";
            return Err(FormatError::new(stamped.line, message).into());
        }
        self.clock
            .record(stamped.line, &stamped.event, stamped.stamp);
        if self.has_no_invocations {
            return self.record_completion_only(stamped);
        }
        let (process, time) = (stamped.event.process, stamped.event.time);
        if self
            .deferred
            .first()
            .is_some_and(|(deferred, _)| deferred.event.time != time)
        {
            self.reject_deferred()?;
        }
        self.record_or_defer(self.deferred.len(), stamped)?;
        // Retry the deferred events of the same process.
        let is_next = |(next, _): &(StampedEvent, _)| next.event.process == process;
        while let Some(at) = self.deferred.iter().position(is_next) {
            let ((next, _), left) = (self.deferred.remove(at), self.deferred.len());
            self.record_or_defer(at, &next)?;
            if self.deferred.len() > left {
                break;
            }
        }
        Ok(())
    }

    /// Passes an event to the checker, or inserts it among the deferred events at the index `at`.
    fn record_or_defer(&mut self, at: usize, stamped: &StampedEvent) -> Result<(), EventError> {
        match self.checker.record(stamped.line, &stamped.event) {
            Err(error) if stamped.stamp.is_timed && may_be_premature(&error) => {
                self.deferred.insert(at, (stamped.clone(), error));
                Ok(())
            }
            result => result,
        }
    }

    /// Fails if an event is still deferred. It can only wait for an event with the same time, so it
    /// is invalid once time advances.
    fn reject_deferred(&mut self) -> Result<(), EventError> {
        match std::mem::take(&mut self.deferred).into_iter().next() {
            Some((_, error)) => Err(error),
            None => Ok(()),
        }
    }

    /// Records a completion that has no invocation. All such events get the same time, so that
    /// different clients are concurrent.
    fn record_completion_only(&mut self, stamped: &StampedEvent) -> Result<(), EventError> {
        let mut event = stamped.event.clone();
        event.time = Time(0);
        let kind = std::mem::replace(&mut event.kind, EventKind::Invoke);
        self.checker.record(stamped.line, &event)?;
        event.kind = kind;
        self.checker.record(stamped.line, &event)
    }

    /// Checks the history. `names` are the client names, in the order of their process numbers.
    pub(super) fn finish(
        mut self,
        budget: &Budget,
        names: &[String],
    ) -> Result<(CheckResult, Vec<Note>), EventError> {
        self.reject_deferred()?;
        let file = &mut self.checker.file;
        file.names = names.to_vec();
        let mut notes = Vec::from_iter(self.clock.note(file.clients.set_back(), file.names()));
        (file.order, file.source.is_clock_unusable) =
            (self.clock.order(), self.clock.is_unusable());
        if self.has_no_invocations {
            (file.order, file.source.is_clock_unusable) = (EventOrder::Times, true);
            notes = vec![Note::NoInvocations];
        }
        let unused_keys = self.checker.sink.unused_keys(&file.initial);
        if !unused_keys.is_empty() {
            notes.push(Note::UnusedInitialKeys(unused_keys));
        }
        let mut result = self.checker.finish(budget);
        result.events = self.clock.events();
        Ok((result, notes))
    }
}
