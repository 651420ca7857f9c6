//! The rules about clients and the state machine, which the core's own
//! [monitor](crate::raft::monitor) cannot see; and the lines that both write into the trace.

use std::collections::BTreeMap;

use super::{Driver, ReplicatedLog};
use crate::raft::monitor::LapseKind;
use crate::raft::{Index, LogId, Raft, ReadyRead, Role};

/// An answer that is due within two election timeouts is missed after so many.
const PATIENCE: u64 = 3;

/// Entries whose clients wait, each with the ticks for which its term has not been led. None where
/// the node is not monitored.
pub(super) type OwedReplies = Option<BTreeMap<LogId, u64>>;

impl<C: ReplicatedLog> Driver<C> {
    /// A node is monitored that is traced from its start on: the rules need all of its past.
    pub(super) fn start_monitor(&mut self) {
        if let Some(raft) = self.core.raft_mut().filter(|_| self.parts.tracer.is_on()) {
            raft.start_monitor();
            self.owed = Some(BTreeMap::new());
        }
    }

    pub(super) fn trace_lapses(&mut self) {
        let lapses = self.core.raft_mut().map(Raft::take_lapses);
        for lapse in lapses.unwrap_or_default() {
            self.trace_client(lapse.kind.name(), lapse.peer, lapse.term, Some(lapse.index));
        }
    }

    fn lapse(&self, kind: LapseKind, index: Index) {
        let id = self.parts.id();
        self.trace_client(kind.name(), id, self.core.term(), Some(index));
    }

    /// A client waits for this entry.
    pub(super) fn owe_reply(&mut self, entry: LogId) {
        if let Some(owed) = &mut self.owed {
            owed.insert(entry, 0);
        }
    }

    /// It is told something.
    pub(super) fn settle_reply(&mut self, entry: LogId) {
        if let Some(owed) = &mut self.owed {
            owed.remove(&entry);
        }
    }

    pub(super) fn check_read(&self, read: ReadyRead) {
        if self.owed.is_some() && self.machine.index() < read.index {
            self.lapse(LapseKind::ReadUnproven, self.machine.index());
        }
    }

    pub(super) fn check_tick(&mut self) {
        let Some(owed) = &mut self.owed else {
            return;
        };
        let patience = PATIENCE * self.parts.election_timeout();
        let led = (self.core.role() == Role::Leader).then(|| self.core.term());
        let applied = self.machine.index();
        let is_overdue = |entry: &LogId, ticks: &mut u64| {
            *ticks += u64::from(led != Some(entry.term) || entry.index <= applied);
            *ticks > patience
        };
        if let Some((entry, _)) = owed.extract_if(.., is_overdue).last() {
            self.lapse(LapseKind::ClientForgotten, entry.index);
        }
        if applied < self.core.log().applied {
            self.lapse(LapseKind::NotApplied, applied + 1);
        }
    }
}
