//! Tracks the order of each client's own events, which holds even if its clock is wrong.
//!
//! ```text
//!   line    1   2   3   4       p1 logged these events in sequence. Its clock went back, so the
//!   time   10  20   5  15       times in the file no longer show which event came first.
//! ```
//!
//! After an indeterminate operation, a client continues under a new process number (see
//! [`Process::INCARNATION`]). It is still the same client, so its next operation comes after all
//! those that it has seen complete.

use rustc_hash::FxHashMap;

use super::EventError;
use crate::history::{Event, EventKind, MalformedHistory, Process, Processes, Time};

/// The state of every client. It rejects impossible sequences of events, and records clock problems
/// without rejecting them.
#[derive(Debug, Default)]
pub(super) struct ClientStates {
    processes: Processes,
    /// The time of the last event of each process that ended with an indeterminate operation.
    retired: FxHashMap<Process, Time>,
    /// True if some client invoked an operation at the same time as its previous completion.
    is_coarse: bool,
    lines: LineOrder,
    set_back: Option<SetBack>,
}

/// Evidence that a client's clock went back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SetBack {
    pub(super) process: Process,
    /// The line of the first event that is earlier than its client's previous event.
    pub(super) line: usize,
    /// The largest step back of any client's clock, in nanoseconds.
    pub(super) by: u64,
}

/// Evidence from the times on whether the lines are in chronological order.
#[derive(Debug, Default)]
struct LineOrder {
    last: Option<(Process, Time)>,
    latest: Time,
    /// The largest amount by which an event is earlier than one on a previous line, in nanoseconds.
    back: u64,
    /// True if some completion directly follows an event of another client.
    is_interleaved: bool,
    /// True if some event is earlier than the previous line's event of another client, although its
    /// own clock did not go back.
    is_shuffled: bool,
}

impl LineOrder {
    /// Updates the evidence with the next event. `is_end` is true for a completion, and
    /// `is_set_back` if the event is earlier than its client's previous event.
    fn record(&mut self, process: Process, at: Time, is_end: bool, is_set_back: bool) {
        if let Some((last, time)) = self.last.replace((process, at))
            && last != process
        {
            self.is_interleaved |= is_end;
            self.is_shuffled |= at < time && !is_set_back;
        }
        self.back = self.back.max(self.latest.0.saturating_sub(at.0));
        self.latest = self.latest.max(at);
    }
}

impl ClientStates {
    /// Records an invocation. Fails if the process cannot invoke an operation now.
    pub(super) fn invoke(&mut self, line: usize, event: &Event) -> Result<(), EventError> {
        let (process, at) = (event.process, event.time);
        let before = match self.processes.idle_since(process) {
            Some(since) => Some(since),
            None => self
                .previous_number(process)
                .map(|last| self.retired[&last]),
        };
        self.is_coarse |= before == Some(at);
        let at_least = before.map_or(at, |since| since.max(at));
        let state = self.processes.invoke(process, at_least, 0);
        state.map_err(|source| EventError::Malformed { line, source })?;
        self.track_clock((line, process, at), at_least, false);
        Ok(())
    }

    /// Records a completion. Fails if the process has no operation in flight.
    pub(super) fn complete(&mut self, line: usize, event: &Event) -> Result<(), EventError> {
        let (process, at, is_info) = (event.process, event.time, event.kind == EventKind::Info);
        let (state, at_least) = match self.processes.complete(process, at, is_info) {
            Err(MalformedHistory::Backwards(_, _, since)) => {
                (self.processes.complete(process, since, is_info), since)
            }
            state => (state, at),
        };
        state.map_err(|source| EventError::Malformed { line, source })?;
        if is_info {
            self.retired.insert(process, at_least);
        }
        self.track_clock((line, process, at), at_least, true);
        Ok(())
    }

    fn track_clock(
        &mut self,
        (line, process, at): (usize, Process, Time),
        least: Time,
        is_end: bool,
    ) {
        self.lines.record(process, at, is_end, at < least);
        if at < least {
            let by = least.0 - at.0;
            let first = SetBack { process, line, by };
            let set_back = self.set_back.get_or_insert(first);
            set_back.by = set_back.by.max(by);
        }
    }

    /// Returns the number that the client of `process` had before its last indeterminate operation.
    fn previous_number(&self, process: Process) -> Option<Process> {
        let before = Process(process.0.checked_sub(Process::INCARNATION)?);
        self.retired.contains_key(&before).then_some(before)
    }

    /// Returns the original number of the client that runs as `process`.
    pub(super) fn client(&self, mut process: Process) -> Process {
        while let Some(before) = self.previous_number(process) {
            process = before;
        }
        process
    }

    /// Returns false if the file itself uses a number in the range that is reserved for clients
    /// that continue after an indeterminate operation.
    pub(super) fn is_unambiguous(&self, process: Process) -> bool {
        process.0 < Process::INCARNATION || self.previous_number(process).is_some()
    }

    /// Returns true if the clock is too coarse to order the operations of a single client.
    pub(super) fn is_coarse(&self) -> bool {
        self.is_coarse
    }

    /// Returns the evidence that a clock went back, if there is any.
    pub(super) fn set_back(&self) -> Option<SetBack> {
        self.set_back
    }

    /// Returns false if the lines of a file in which a clock went back appear not to be in
    /// chronological order.
    ///
    /// That is the case if times decrease from one client's line to another's, and either the
    /// clients' operations never interleave, or the decrease is more than twice the clock's step
    /// back.
    pub(super) fn are_lines_in_order(&self) -> bool {
        let by = self.set_back.map_or(0, |set_back| set_back.by);
        let is_explained = self.lines.back / 2 <= by;
        !self.lines.is_shuffled || self.lines.is_interleaved && is_explained
    }
}
