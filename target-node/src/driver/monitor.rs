//! Checks the invariants on clients and the state machine, which the core's
//! [monitor](crate::raft::monitor) cannot observe, and writes the violations of both to the trace.

use std::collections::BTreeMap;

use super::{Driver, ReplicatedLog};
use crate::raft::monitor::LapseKind;
use crate::raft::{Index, LogId, Raft, ReadyRead, Role};

/// The number of election timeouts after which the monitor reports a response to a client as
/// missing. A correct node responds within two.
const REPLY_TIMEOUTS: u64 = 3;

/// The entries whose clients await a response, or `None` if monitoring is off. Each entry has the
/// number of ticks since it was applied or this node stopped being the leader of its term.
pub(super) type OwedReplies = Option<BTreeMap<LogId, u64>>;

impl<C: ReplicatedLog> Driver<C> {
    /// Starts the monitor if tracing is on at startup. It cannot start later, because its checks
    /// need the node's complete history.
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

    fn report_violation(&self, kind: LapseKind, index: Index) {
        let id = self.parts.id();
        self.trace_client(kind.name(), id, self.core.term(), Some(index));
    }

    /// Records that a client is waiting for the result of `entry`.
    pub(super) fn owe_reply(&mut self, entry: LogId) {
        if let Some(owed) = &mut self.owed {
            owed.insert(entry, 0);
        }
    }

    /// Records that the client of `entry` has been sent a response.
    pub(super) fn settle_reply(&mut self, entry: LogId) {
        if let Some(owed) = &mut self.owed {
            owed.remove(&entry);
        }
    }

    pub(super) fn check_read(&self, read: ReadyRead) {
        if self.owed.is_some() && self.machine.index() < read.index {
            self.report_violation(LapseKind::ReadUnproven, self.machine.index());
        }
    }

    pub(super) fn check_tick(&mut self) {
        let Some(owed) = &mut self.owed else {
            return;
        };
        let timeout = REPLY_TIMEOUTS * self.parts.election_timeout();
        let leader_term = (self.core.role() == Role::Leader).then(|| self.core.term());
        let applied = self.machine.index();
        let is_overdue = |entry: &LogId, ticks: &mut u64| {
            *ticks += u64::from(leader_term != Some(entry.term) || entry.index <= applied);
            *ticks > timeout
        };
        if let Some((entry, _)) = owed.extract_if(.., is_overdue).last() {
            self.report_violation(LapseKind::ClientForgotten, entry.index);
        }
        if applied < self.core.log().applied {
            self.report_violation(LapseKind::NotApplied, applied + 1);
        }
    }
}
