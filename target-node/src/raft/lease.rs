//! A leader's lease: for how long it may answer reads without asking anybody. What it rests on
//! stands in [`read`](super::read).

use super::Raft;
use super::read_round::Moment;
use super::role::State;
use crate::defect::SeededDefect;

/// Until when nobody else can lead.
#[derive(Debug, Default)]
pub(super) struct Lease {
    /// When the latest confirmed round was sent.
    pub(super) confirmed: Option<Moment>,
    /// Someone was asked to take over.
    pub(super) is_given_up: bool,
}

/// What a tick of an election timeout is worth to a lease, in thousandths of a tick.
const LEASE_PER_TICK: u64 = 900;

impl Raft {
    /// For how long yet nobody else can lead, if clocks are as good as they must be, in
    /// thousandths of a tick; none where this node holds no lease.
    #[must_use]
    pub fn lease(&self) -> Option<Moment> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let lease = &leader.reads.lease;
        if !self.config.has_leases() || lease.is_given_up {
            return None;
        }
        let length = u64::from(self.config.election_ticks.saturating_sub(2)) * LEASE_PER_TICK;
        let length = if self.carries(SeededDefect::LeaseTooLong) {
            4 * length
        } else {
            length
        };
        let end = lease.confirmed?.saturating_add(length);
        end.checked_sub(self.now).filter(|&left| left > 0)
    }
}
