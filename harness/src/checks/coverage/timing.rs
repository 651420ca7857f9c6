//! Checks that the faults and the main phase were long enough for the system under test.
//!
//! Example: the leader is isolated for 2 s, but its lease lasts 10 s. No other node ever leads, so
//! the run has not tested a failover.

use crate::finding::check::Check;
use crate::finding::facts::{FailoverRemedy, NoFailover, ShortTime};
use crate::time::clock::millis;
use crate::timeline::{Fault, Interval, Leadership, Run};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::takes_out_leader;
use std::time::Duration;

/// The largest factor by which a suggested `--time` exceeds the current one.
const GROWTH_MAX: u64 = 10;

/// Returns the time that a schedule needs, if some of its faults did not start.
pub(super) fn short_time(Run { plan, timeline }: Run<'_>) -> Option<ShortTime> {
    // More `--time` would not help a run that its limit ended.
    if timeline.ending.limit.is_some() {
        return None;
    }
    let unstarted = Vec::from_iter(timeline.faults.iter().filter(|fault| fault.had_no_time));

    // The run took `time_ms` to get through `reached_ms` of its schedule. The suggestion assumes
    // the same pace for all of it.
    let time_ms = plan.phases.time.as_millis();
    let reached_ms = millis(unstarted.first()?.planned_after);
    let reached_ms = reached_ms.max(time_ms / GROWTH_MAX).max(1);
    Some(ShortTime {
        unstarted: unstarted.len(),
        suggested_s: rounded_s(time_ms.saturating_mul(time_ms) / reached_ms),
    })
}

/// Returns `ms` in seconds, rounded up to a multiple of 10.
fn rounded_s(ms: u64) -> u64 {
    ms.div_ceil(10_000) * 10
}

/// Returns an unknown finding if faults took out the leader of a cluster with failover, but no
/// other node led during any of them or within the election timeout after it.
pub(in crate::checks) fn check_failover(Run { plan, timeline }: Run<'_>) -> Option<Finding> {
    if timeline.leaderships.is_empty() {
        return None; // The target does not say who leads.
    }

    let topology = plan.cluster.topology();
    let timeout = plan.cluster.election_timeout();
    let mut lengths = Vec::new();
    for (fault, held) in timeline.disruptions() {
        let group = topology.group(fault.spec.scope.as_deref());
        if !takes_out_leader(&fault.spec) || !topology.can_fail_over(group) {
            continue;
        }
        let mut leaderships = timeline.leaderships.iter().filter(|it| it.group == group);
        if leaderships.any(|leadership| took_over(leadership, fault, held, timeout)) {
            return None;
        }
        lengths.push(held.length());
    }

    let longest_ms = millis(*lengths.iter().max()?);
    let timeout_ms = millis(timeout);
    // Suggest the setting that would have allowed a failover. If the schedule does not wait for
    // elections, its faults were too short. If it waits but no fault lasted an election timeout,
    // the run lacked time. Otherwise the system needs more than its declared election timeout.
    let remedy = if !plan.injection.timing.await_elections {
        FailoverRemedy::FaultDuration
    } else if longest_ms < timeout_ms {
        let suggested_s = rounded_s(plan.phases.time.as_millis().saturating_add(2 * timeout_ms));
        FailoverRemedy::Time { suggested_s }
    } else {
        FailoverRemedy::ElectionTimeout { timeout_ms }
    };

    let facts = NoFailover {
        faults: lengths.len(),
        longest_ms,
        remedy,
    };
    Some(Check::Failover.finding(Validity::Unknown, &facts))
}

/// Returns true if `leadership` is that of a node which `fault` did not hit, and which led while
/// that was `held`, or within the election `timeout` after it.
fn took_over(leadership: &Leadership, fault: &Fault, held: Interval, timeout: Duration) -> bool {
    // A shard's leader from before the fault leads a shard that the fault did not affect.
    if leadership.shard.is_some() && leadership.during.start <= held.start {
        return false;
    }
    !fault.nodes.contains(&leadership.node) && leadership.during.overlaps(held.extended(timeout))
}
