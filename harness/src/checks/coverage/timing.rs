//! Checks that the faults and the main phase were long enough for the system under test.

use super::activity::leaderships;
use crate::evidence::Evidence;
use crate::finding::check::Check;
use crate::finding::facts::{FailoverRemedy, NoFailover, ShortTime};
use crate::time::clock::{millis, nanos};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{FaultReport, takes_out_leader};

/// The largest factor by which a suggested `--time` exceeds the current one.
const GROWTH_MAX: u64 = 10;

/// Returns true if `fault` never started because the schedule had used up its time in waits for the
/// system, such as for elections.
pub(super) fn is_unstarted(evidence: &Evidence, fault: &FaultReport) -> bool {
    let record = &evidence.record;
    record.interrupted.is_none() && record.unstarted.contains(&fault.planned.id)
}

/// Returns the time that a schedule needs, if some of its faults did not start.
pub(super) fn short_time(evidence: &Evidence) -> Option<ShortTime> {
    let record = &evidence.record;
    let time_ms = evidence.plan.phases.time.as_millis();
    // More `--time` would not help a run that its limit ended.
    if record.limit.is_some() {
        return None;
    }

    let first_unstarted = record
        .faults
        .iter()
        .find(|report| is_unstarted(evidence, report))?;

    // The run took `time_ms` to get through `reached_ms` of its schedule. The suggestion assumes
    // the same pace for all of it.
    let reached_ms = first_unstarted
        .planned
        .at_ms
        .max(time_ms / GROWTH_MAX)
        .max(1);
    Some(ShortTime {
        unstarted: record.unstarted.len(),
        suggested_s: rounded_s(time_ms.saturating_mul(time_ms) / reached_ms),
    })
}

/// Returns `ms` in seconds, rounded up to a multiple of 10.
fn rounded_s(ms: u64) -> u64 {
    ms.div_ceil(10_000) * 10
}

/// Returns an unknown finding if faults took out the leader of a cluster with failover, but no
/// other node led during any of them or within the election timeout after it.
pub(in crate::checks) fn check_failover(evidence: &Evidence) -> Option<Finding> {
    let plan = &evidence.plan;
    let record = &evidence.record;
    let leaders = leaderships(evidence, Time(u64::MAX));
    if leaders.is_empty() {
        return None;
    }

    let topology = plan.cluster.topology();
    let group = |fault: &FaultReport| topology.group(fault.planned.fault.scope.as_deref());
    let faults: Vec<(&FaultReport, (u64, u64))> = record
        .faults
        .iter()
        .filter(|fault| fault.effect.is_installed() && takes_out_leader(&fault.planned.fault))
        .filter(|fault| topology.can_fail_over(group(fault)))
        .filter_map(|fault| Some((fault, fault.window_ns?)))
        .collect();

    let timeout = plan.cluster.election_timeout();
    // A failover is a leader of the fault's group that the fault did not hit, and that led between
    // the start of the fault and an election timeout after its end.
    let has_failed_over = faults.iter().any(|(fault, (from, to))| {
        leaders.iter().any(|leader| {
            // A shard's leader counts only if it took over after the fault began. An earlier one
            // leads a shard that the fault did not affect.
            let is_new = leader.shard.is_none() || leader.during.start.0 > *from;
            is_new
                && leader.group(&topology) == group(fault)
                && leader.during.end.0 > *from
                && leader.during.start.0 <= to.saturating_add(nanos(timeout))
                && !leader.is_among(&fault.nodes)
        })
    });
    if has_failed_over {
        return None;
    }

    let lengths = faults
        .iter()
        .map(|(_, (from, to))| to.saturating_sub(*from));
    let longest_ms = lengths.max()? / 1_000_000;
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
        faults: faults.len(),
        longest_ms,
        remedy,
    };
    Some(Check::Failover.finding(Validity::Unknown, &facts))
}
