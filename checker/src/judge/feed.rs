//! The events of a file on their way to its judge.
//!
//! ```text
//!   line  time   p1                 a file that was sorted by times of milliseconds: line 2 can
//!   1     5      invoke a           only come after line 3, and both were at that very moment
//!   2     6      invoke b  ◀─┐
//!   3     6      ok a       ─┘
//! ```

use super::clock::{EventOrder, FileClock};
use super::{CheckResult, Checker, EventError, verdict_text};
use crate::budget::Budget;
use crate::format::{FormatError, Stamp};
use crate::history::{Event, EventKind, MalformedHistory, Time};

/// So many events of a file are looked at first.
pub(super) const LOOK_AHEAD: usize = 10_000;

/// Where only answers are there.
const NO_INVOCATIONS: &str = "no event says when a transaction began: those of different clients \
                              have no order in time";

/// An event, the line that it ends on, and what it says of its place.
#[derive(Clone)]
pub(super) struct StampedEvent {
    pub(super) line: usize,
    pub(super) event: Event,
    pub(super) stamp: Stamp,
}

/// A file on its way through the judge.
pub(super) struct EventFeed {
    judge: Checker,
    /// There are answers alone, as in Elle's examples: whole transactions, of which nobody says
    /// when they began.
    has_no_invocations: bool,
    clock: FileClock,
    /// Events of one moment that their clients can only have seen after others of that moment, and
    /// what is wrong with each where those do not come.
    early: Vec<(StampedEvent, EventError)>,
}

/// True of what a client can have done, only later.
fn is_early(error: &EventError) -> bool {
    use MalformedHistory::{NotOpen, StillOpen};
    let EventError::Malformed { source, .. } = error else {
        return false;
    };
    matches!(source, StillOpen(..) | NotOpen(..))
}

impl EventFeed {
    pub(super) fn new(judge: Checker, has_no_invocations: bool) -> Self {
        EventFeed {
            judge,
            has_no_invocations,
            clock: FileClock::default(),
            early: Vec::new(),
        }
    }

    pub(super) fn see(&mut self, stamped: &StampedEvent) -> Result<(), EventError> {
        // Events without a time come in the order of their indices; who finds too late that they do
        // not cannot put them in order any more.
        let Stamp { index, is_timed } = stamped.stamp;
        if !is_timed && self.clock.events() >= LOOK_AHEAD && self.clock.goes_back(index) {
            let what = "has no time, and a lower :index than the event before it: sort the file \
                        by :index";
            return Err(FormatError::new(stamped.line, what).into());
        }
        self.clock.see(stamped.line, &stamped.event, stamped.stamp);
        if self.has_no_invocations {
            return self.answer_alone(stamped);
        }
        let (process, time) = (stamped.event.process, stamped.event.time);
        if self
            .early
            .first()
            .is_some_and(|(early, _)| early.event.time != time)
        {
            self.end_moment()?;
        }
        self.judge_in_turn(self.early.len(), stamped)?;
        // What of the same client had to wait for that.
        let is_next = |(one, _): &(StampedEvent, _)| one.event.process == process;
        while let Some(at) = self.early.iter().position(is_next) {
            let ((one, _), left) = (self.early.remove(at), self.early.len());
            self.judge_in_turn(at, &one)?;
            if self.early.len() > left {
                break;
            }
        }
        Ok(())
    }

    /// Shows an event to the judge, or else puts it there among those that have to wait.
    fn judge_in_turn(&mut self, at: usize, stamped: &StampedEvent) -> Result<(), EventError> {
        match self.judge.record(stamped.line, &stamped.event) {
            Err(refusal) if stamped.stamp.is_timed && is_early(&refusal) => {
                self.early.insert(at, (stamped.clone(), refusal));
                Ok(())
            }
            seen => seen,
        }
    }

    /// A moment is over: nothing of it may have to wait any more.
    fn end_moment(&mut self) -> Result<(), EventError> {
        match std::mem::take(&mut self.early).into_iter().next() {
            Some((_, refusal)) => Err(refusal),
            None => Ok(()),
        }
    }

    /// A transaction that began whenever it did.
    fn answer_alone(&mut self, stamped: &StampedEvent) -> Result<(), EventError> {
        let mut event = stamped.event.clone();
        event.time = Time(0);
        let kind = std::mem::replace(&mut event.kind, EventKind::Invoke);
        self.judge.record(stamped.line, &event)?;
        event.kind = kind;
        self.judge.record(stamped.line, &event)
    }

    /// The verdict, and what else has to be known.
    pub(super) fn finish(
        mut self,
        budget: &Budget,
        names: &[String],
    ) -> Result<(CheckResult, Vec<String>), EventError> {
        self.end_moment()?;
        let file = &mut self.judge.file;
        let note = self.clock.note(file.clients.set_back());
        let mut notes = Vec::from_iter(note.map(|note| verdict_text::named(&note, names)));
        file.names = names.to_vec();
        (file.order, file.source.is_still) = (self.clock.order(), self.clock.is_still());
        if self.has_no_invocations {
            (file.order, file.source.is_still) = (EventOrder::Times, true);
            notes = vec![NO_INVOCATIONS.to_owned()];
        }
        let unused_keys = self.judge.sink.unused_keys(&file.initial);
        if !unused_keys.is_empty() {
            let names = unused_keys.join(", ");
            notes.push(format!("--initial names what no operation is on: {names}"));
        }
        let mut judged = self.judge.finish(budget);
        judged.events = self.clock.events();
        Ok((judged, notes))
    }
}
