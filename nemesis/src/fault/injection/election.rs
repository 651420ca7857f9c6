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

use super::context::FaultContext;
use crate::{
    fault::{FaultSpec, ScheduledFault},
    node::Node,
};

/// The time that a schedule allows for an election, at the start of the fault that causes it.
const PLANNED_ELECTION_MS: u64 = 400;

/// The longest wait for an acknowledged write after an election. Clients may first have to time
/// out on the old leader.
const FIRST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns true if `fault` targets the leader and keeps it from leading until it is healed.
pub fn takes_out_leader(fault: &FaultSpec) -> bool {
    // A leader that restarts immediately may keep its leadership, and a fault that waits for an
    // event may never start. Neither is certain to cause an election.
    let is_certain = !fault.restarts_at_once() && !fault.waits_for_event();
    is_certain && fault.needs_leader() && fault.action.keeps_leader_out()
}

/// Returns the time in the schedule by which the election that `planned` causes should be over.
pub(crate) fn planned_election_end_ms(planned: &ScheduledFault) -> u64 {
    let election_ms = planned.for_ms.min(PLANNED_ELECTION_MS);
    planned.at_ms.saturating_add(election_ms)
}

/// The election that one fault waits for.
pub(crate) struct Election<'a> {
    /// A function that returns the number of writes acknowledged so far.
    writes: &'a (dyn Fn() -> u64 + Sync),
    end: OnceLock<ElectionEnd>,
}

/// The end of the wait for an election.
#[derive(Clone, Copy)]
pub(crate) struct ElectionEnd {
    pub(crate) time: Instant,
    /// Whether there was a new leader. If not, the wait timed out or was stopped.
    pub(crate) has_new_leader: bool,
}

impl<'a> Election<'a> {
    pub(crate) fn new(writes: &'a (dyn Fn() -> u64 + Sync)) -> Self {
        Self {
            writes,
            end: OnceLock::new(),
        }
    }

    /// Returns how the wait ended, or `None` if it has not.
    pub(crate) fn end(&self) -> Option<ElectionEnd> {
        self.end.get().copied()
    }

    /// Waits for a new leader and for a write after it. Returns the time at which the wait ended.
    pub(super) fn wait(
        &self,
        context: FaultContext<'_>,
        old_leaders: &[Node],
        affected: &[Node],
    ) -> Instant {
        let has_new_leader = await_new_leader(context, old_leaders, affected);

        let writes_before = (self.writes)();
        let until = Instant::now() + FIRST_WRITE_TIMEOUT;
        while has_new_leader && (self.writes)() == writes_before && Instant::now() < until {
            let is_stopping = context.wait_to_poll();
            if is_stopping {
                break;
            }
        }

        let end = self.end.get_or_init(|| ElectionEnd {
            time: Instant::now(),
            has_new_leader,
        });
        end.time
    }
}

/// Returns true once a node that is not `affected` has become the leader, or false after the leader
/// timeout or a stop.
fn await_new_leader(context: FaultContext<'_>, old_leaders: &[Node], affected: &[Node]) -> bool {
    let driver = context.driver;
    let deadline = driver.deadline(Instant::now(), driver.timeouts.leader);
    // A node that claimed leadership before the fault may be repeating a stale claim. It counts as
    // a new leader only if it stops claiming leadership and then claims it again.
    let mut stale = old_leaders.to_vec();
    loop {
        let leaders = context.current_leaders();
        stale.retain(|node| leaders.contains(node));
        let is_new = |node: &Node| !stale.contains(node) && !affected.contains(node);
        if leaders.iter().any(is_new) {
            return true;
        }

        if deadline.has_passed(driver.deadline_clock) {
            return false;
        }
        let is_stopping = context.wait_to_poll();
        if is_stopping {
            return false;
        }
    }
}
