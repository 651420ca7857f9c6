//! The log clock, which determines when client sessions expire.
//!
//! The leader timestamps every session-related entry. It starts from the latest timestamp that it
//! has applied and adds its own elapsed ticks. The clock therefore needs no synchronized wall
//! clocks, never goes backward, and stops while there is no leader. Session expiry requires no more
//! than this (Raft thesis, section 6.3).

use super::{Driver, ReplicatedLog};
use crate::machine::{Command, LogTime, Proposal};
use crate::raft::{Index, Role};

/// The interval between the leader's checks for expired sessions, in ticks.
const SWEEP_TICKS: u64 = 10;

/// The leader's state for the log clock.
#[derive(Debug, Default)]
pub(super) struct LogClock {
    /// The log time and the tick at which this node became leader.
    begin: (LogTime, u64),
    /// The index of the latest `ExpireSessions` entry that this leader proposed.
    expiry: Option<Index>,
}

impl<C: ReplicatedLog> Driver<C> {
    /// Resets the log clock when this node becomes leader.
    pub(super) fn start_log_clock(&mut self) {
        self.log_clock = LogClock {
            begin: (self.machine.now(), self.now),
            expiry: None,
        };
    }

    /// Returns the timestamp that this leader puts on a new entry.
    pub(super) fn log_time(&self) -> LogTime {
        let (time, tick) = self.log_clock.begin;
        let tick_ms = u64::try_from(self.parts.settings.tick.as_millis()).unwrap_or(u64::MAX);
        let elapsed = (self.now - tick).saturating_mul(tick_ms);
        // Time 0 is reserved for a log that has never had a session.
        time.saturating_add(elapsed).max(self.machine.now()).max(1)
    }

    /// Proposes an `ExpireSessions` entry if this node is the leader and a session has timed out.
    pub(super) fn expire_sessions(&mut self) {
        let is_due = self.now.is_multiple_of(SWEEP_TICKS);
        if !is_due || self.core.role() != Role::Leader {
            return;
        }
        let applied = self.machine.index();
        let is_pending = self.log_clock.expiry.is_some_and(|index| index > applied);
        let at = self.log_time();
        if is_pending || !self.machine.has_expired_session(at) {
            return;
        }
        let proposal = Proposal {
            at: Some(at),
            ..Proposal::from(Command::ExpireSessions)
        };
        let proposed = self.core.propose(proposal.encode());
        self.log_clock.expiry = proposed.ok().map(|id| id.index);
    }
}
