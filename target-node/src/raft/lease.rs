//! The leader's lease, during which it serves reads without contacting other nodes. See
//! [`read`](super::read) for the safety argument.

use super::Raft;
use super::read_round::Moment;
use super::role::State;
use crate::defect::SeededDefect;

/// The state from which a leader computes when its lease expires.
#[derive(Debug, Default)]
pub(super) struct Lease {
    /// The send time of the latest heartbeat round that a majority has acknowledged.
    pub(super) confirmed: Option<Moment>,
    /// Whether the leader has sent `TimeoutNow`, which ends leases for the rest of its term.
    pub(super) is_given_up: bool,
}

/// The length of the lease as a share of the election timeout, in thousandths. It is 90%, so that
/// the lease expires before another leader can be elected even if clock rates differ by 10%.
const LEASE_PER_TICK: u64 = 900;

impl Raft {
    /// Returns the remaining lease time in thousandths of a tick, or `None` if this node holds no
    /// lease. No other node can become the leader during that time, provided that clock rates
    /// differ by at most 10%.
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
        let length = if self.has_defect(SeededDefect::LeaseTooLong) {
            4 * length
        } else {
            length
        };
        let end = lease.confirmed?.saturating_add(length);
        end.checked_sub(self.now).filter(|&left| left > 0)
    }
}
