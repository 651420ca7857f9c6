//! Keeps a fault that took out the leader active until the cluster has replaced that leader.
//!
//! ```text
//!   planned   ├ election ┼── rest ──┤
//!   actual    ├ election ───────────────── new leader, first write ┼── rest ──┤
//! ```

use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

use super::Injection;
use crate::{
    fault::{ActionSpec, FaultSpec, ScheduledFault, Shape, Targets},
    node::Node,
};

/// The time that a schedule allows for an election, at the start of the fault that causes it.
const PLANNED_ELECTION_MS: u64 = 400;

/// The longest wait for an acknowledged write after an election. Clients may first have to time
/// out on the old leader.
const FIRST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns true if `fault` is aimed at the leader and keeps it from leading until it is healed.
pub fn takes_out_leader(fault: &FaultSpec) -> bool {
    // A fault that waits for an event may never happen.
    let is_timely = !fault.restarts_at_once() && !fault.waits_for_event();
    let is_aimed = match &fault.action {
        ActionSpec::Partition(shape) => {
            matches!(shape, Shape::IsolateLeader | Shape::IsolateLeaders)
        }
        ActionSpec::Kill(_)
        | ActionSpec::Pause(_)
        | ActionSpec::Stop(_)
        | ActionSpec::PowerLoss(_) => fault.targets() == Some(&Targets::Leader),
        _ => false,
    };
    is_timely && is_aimed && fault.needs_leader()
}

/// Returns the time in the schedule by which the election that `planned` causes should be over.
pub(crate) fn planned_election_end_ms(planned: &ScheduledFault) -> u64 {
    let election_ms = planned.for_ms.min(PLANNED_ELECTION_MS);
    planned.at_ms.saturating_add(election_ms)
}

/// The election that one fault waits for.
pub(crate) struct Election<'a> {
    /// A function that returns the number of writes acknowledged so far.
    pub(crate) writes: &'a (dyn Fn() -> u64 + Sync),
    /// The time at which the wait ended, and whether there was a new leader.
    pub(crate) outcome: OnceLock<(Instant, bool)>,
}

impl Injection<'_> {
    /// Waits for a new leader and for a write after it, and postpones the heal by the time that
    /// this took longer than planned. Does nothing if the fault awaits no election.
    pub(super) fn await_election(&mut self) {
        let Some(election) = self.election else {
            return;
        };
        let is_elected = self.await_new_leader();
        let writes_before = (election.writes)();
        let until = Instant::now() + FIRST_WRITE_TIMEOUT;
        while is_elected && (election.writes)() == writes_before && Instant::now() < until {
            if self.wait_to_poll() {
                break;
            }
        }
        let (ended, _) = *election
            .outcome
            .get_or_init(|| (Instant::now(), is_elected));
        let rest_ms = self.planned.heal_ms() - planned_election_end_ms(self.planned);
        self.heal_at = self.heal_at.max(ended + Duration::from_millis(rest_ms));
    }

    /// Returns true once an unaffected node has become the leader, or false after the leader
    /// timeout or a stop. A claim that predates the fault does not count, because it is stale.
    fn await_new_leader(&self) -> bool {
        let until = Instant::now() + self.driver.timeouts.leader;
        let mut stale = self.leaders.clone();
        loop {
            let leaders = self.current_leaders();
            stale.retain(|node| leaders.contains(node));
            let is_new = |node: &Node| !stale.contains(node) && !self.nodes.contains(node);
            if leaders.iter().any(is_new) {
                return true;
            }
            if Instant::now() >= until || self.wait_to_poll() {
                return false;
            }
        }
    }
}
