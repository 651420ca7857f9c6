//! What each client is doing, in its own order, whatever its clock says of that.
//!
//! ```text
//!   line    1   2   3   4       p1 did these one after the other: its clock was set back, and no
//!   time   10  20   5  15       time of the file tells any more what was before what
//! ```
//!
//! A client goes on after an operation of unknown outcome under a new number ([`Process::LIFE`]),
//! and is the same client: what it does next comes after all that it has heard the end of.

use std::collections::BTreeMap;

use super::EventError;
use crate::history::{Event, EventKind, MalformedHistory, Process, Processes, Time};

/// Refuses what no client can do, and only notes what no clock should say.
#[derive(Debug, Default)]
pub(super) struct ClientStates {
    processes: Processes,
    /// When those of unknown outcome were last heard of.
    retired: BTreeMap<Process, Time>,
    /// Some client asked again at the very time of its last answer.
    is_coarse: bool,
    lines: LineOrder,
    set_back: Option<SetBack>,
}

/// The clock of a client was earlier than it had been.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SetBack {
    pub(super) process: Process,
    /// The first event that shows it.
    pub(super) line: usize,
    /// The most that any client's was.
    pub(super) by: u64,
}

/// What the times say of the order of the lines.
#[derive(Debug, Default)]
struct LineOrder {
    last: Option<(Process, Time)>,
    latest: Time,
    /// By how much at most an event is earlier than one before it.
    back: u64,
    /// Something was over after another client had been heard of since it began.
    is_interleaved: bool,
    /// An event is earlier than that of another client before it, and its own clock was not set
    /// back just then.
    is_shuffled: bool,
}

impl LineOrder {
    /// The next event; `is_set_back` where it is earlier than one of its own client.
    fn see(&mut self, process: Process, at: Time, is_end: bool, is_set_back: bool) {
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
    /// Somebody asks for an operation.
    pub(super) fn invoke(&mut self, line: usize, event: &Event) -> Result<(), EventError> {
        let (process, at) = (event.process, event.time);
        let before = match self.processes.idle_since(process) {
            Some(since) => Some(since),
            None => self.life_before(process).map(|last| self.retired[&last]),
        };
        self.is_coarse |= before == Some(at);
        let at_least = before.map_or(at, |since| since.max(at));
        let state = self.processes.invoke(process, at_least, 0);
        state.map_err(|source| EventError::Malformed { line, source })?;
        self.follow((line, process, at), at_least, false);
        Ok(())
    }

    /// Somebody hears what became of its operation.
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
        self.follow((line, process, at), at_least, true);
        Ok(())
    }

    fn follow(&mut self, (line, process, at): (usize, Process, Time), least: Time, is_end: bool) {
        self.lines.see(process, at, is_end, at < least);
        if at < least {
            let by = least.0 - at.0;
            let first = SetBack { process, line, by };
            let set_back = self.set_back.get_or_insert(first);
            set_back.by = set_back.by.max(by);
        }
    }

    /// Under which number this client did the operation of unknown outcome after which it is this.
    fn life_before(&self, process: Process) -> Option<Process> {
        let before = Process(process.0.checked_sub(Process::LIFE)?);
        self.retired.contains_key(&before).then_some(before)
    }

    /// The number that this client had at first.
    pub(super) fn client(&self, mut process: Process) -> Process {
        while let Some(before) = self.life_before(process) {
            process = before;
        }
        process
    }

    /// True where that is no number that a file's client gets in a later life.
    pub(super) fn is_own_number(&self, process: Process) -> bool {
        process.0 < Process::LIFE || self.life_before(process).is_some()
    }

    /// True where times do not tell the order of what one client did.
    pub(super) fn is_coarse(&self) -> bool {
        self.is_coarse
    }

    /// Where a clock was set back, if one was.
    pub(super) fn set_back(&self) -> Option<SetBack> {
        self.set_back
    }

    /// False where something speaks against it that the lines are in the order in which things
    /// happened, in a file in which a clock was set back: that no two clients' lines lie between
    /// each other, or that they are further apart than by what that clock was set back.
    pub(super) fn are_lines_in_order(&self) -> bool {
        let by = self.set_back.map_or(0, |set_back| set_back.by);
        let is_explained = self.lines.back / 2 <= by;
        !self.lines.is_shuffled || self.lines.is_interleaved && is_explained
    }
}
