//! Checks that the faults and the main phase were long enough for the system under test.

use super::activity::leaderships;
use crate::clock::{millis, nanos};
use crate::evidence::Evidence;
use crate::facts::{FailoverRemedy, NoFailover, ShortTime};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{FaultKind, FaultReport, takes_out_leader};
use std::collections::BTreeSet;

/// The largest factor by which a suggested `--time` exceeds the current one.
const GROWTH_MAX: u64 = 10;

/// The classes whose faults can always be confirmed, if they get their time. The others may find
/// nothing to affect, such as a memory limit on a node that needs no more.
const CERTAIN: [FaultKind; 8] = {
    use FaultKind::{Clock, Disk, Kill, Packet, Partition, Pause, PowerLoss, Stop};
    [Kill, Pause, Stop, Partition, Packet, PowerLoss, Disk, Clock]
};

/// The part of a schedule that a run need not confirm.
pub(super) struct Unreached {
    /// The ids of the faults that did not start.
    pub(super) unstarted: BTreeSet<u32>,
    /// The classes that need no confirmed fault, provided that another class has one.
    pub(super) optional: BTreeSet<FaultKind>,
    pub(super) short_time: Option<ShortTime>,
}

impl Unreached {
    /// Episodes record what they require. A schedule does not: it requires the classes that the
    /// user named and, of those that its nemesis chose, the ones that were bound to take effect.
    pub(super) fn of(evidence: &Evidence) -> Self {
        let (plan, record) = (&evidence.plan, &evidence.record);
        let unstarted = record
            .unstarted
            .iter()
            .filter(|_| record.interrupted.is_none());
        let unstarted: BTreeSet<u32> = unstarted.copied().collect();
        let is_unstarted = |fault: &&FaultReport| unstarted.contains(&fault.planned.id);
        let is_optional = |fault: &&FaultReport| {
            let spec = &fault.planned.fault;
            // A role such as a proxy may never use its disk.
            let is_idle = spec.class() == FaultKind::Disk && plan.topology().roles.len() > 1;
            let is_certain = CERTAIN.contains(&spec.class()) && spec.trigger.is_none() && !is_idle;
            let is_late = is_unstarted(fault) || is_cut_short(evidence, fault);
            !plan.episodes.is_empty()
                || plan.nemesis.is_combined() && (!is_certain || is_late)
                || plan.is_sweep() && matches!(spec.class(), FaultKind::Admin | FaultKind::Custom)
        };
        let optional = record.faults.iter().filter(is_optional);
        let short_time = record.faults.iter().find(is_unstarted).map(|first| {
            let time_ms = plan.time.as_millis();
            let reached_ms = first.planned.at_ms.max(time_ms / GROWTH_MAX).max(1);
            ShortTime {
                unstarted: unstarted.len(),
                suggested_s: rounded_s(time_ms.saturating_mul(time_ms) / reached_ms),
            }
        });
        Unreached {
            optional: optional.map(|fault| fault.planned.fault.class()).collect(),
            unstarted,
            short_time,
        }
    }
}

/// Returns `ms` in seconds, rounded up to a multiple of 10.
fn rounded_s(ms: u64) -> u64 {
    ms.div_ceil(10_000) * 10
}

/// Returns true if `fault` was still active at the end of the main phase.
fn is_cut_short(evidence: &Evidence, fault: &FaultReport) -> bool {
    let end = evidence
        .record
        .phases
        .main
        .0
        .saturating_add(nanos(evidence.plan.time.0));
    fault.window_ns.is_some_and(|(_, to)| to >= end)
}

/// Returns an unknown finding if faults took out the leader of a cluster with failover, but no
/// other node led during any of them or within the election timeout after it.
pub(in crate::checks) fn check_failover(evidence: &Evidence) -> Option<Finding> {
    let (plan, record) = (&evidence.plan, &evidence.record);
    let leaders = leaderships(&evidence.cluster, Time(u64::MAX));
    if leaders.is_empty() {
        return None;
    }
    let topology = plan.topology();
    let group = |fault: &FaultReport| topology.group(fault.planned.fault.scope.as_deref());
    let faults: Vec<(&FaultReport, (u64, u64))> = record
        .faults
        .iter()
        .filter(|fault| fault.effect.is_installed() && takes_out_leader(&fault.planned.fault))
        .filter(|fault| topology.can_fail_over(group(fault)))
        .filter_map(|fault| Some((fault, fault.window_ns?)))
        .collect();
    let timeout = plan.election_timeout();
    let has_failed_over = faults.iter().any(|(fault, (from, to))| {
        leaders.iter().any(|leader| {
            leader.group(&topology) == group(fault)
                && leader.during.end.0 > *from
                && leader.during.start.0 <= to.saturating_add(nanos(timeout))
                && !leader.is_among(&fault.nodes)
        })
    });
    let lengths = faults
        .iter()
        .map(|(_, (from, to))| to.saturating_sub(*from));
    let longest_ms = lengths.max().filter(|_| !has_failed_over)? / 1_000_000;
    let timeout_ms = millis(timeout);
    let remedy = if !plan.timing.await_elections {
        FailoverRemedy::FaultDuration
    } else if longest_ms < timeout_ms {
        let suggested_s = rounded_s(plan.time.as_millis().saturating_add(2 * timeout_ms));
        FailoverRemedy::Time { suggested_s }
    } else {
        FailoverRemedy::ElectionTimeout { timeout_ms }
    };
    let facts = NoFailover {
        faults: faults.len(),
        longest_ms,
        remedy,
    };
    Some(Finding::new("failover", Validity::Unknown, &facts))
}
