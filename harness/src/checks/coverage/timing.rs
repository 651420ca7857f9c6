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
#[derive(Debug, Default)]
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
pub(super) fn check_failover(evidence: &Evidence) -> Option<Finding> {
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

#[cfg(test)]
mod tests {
    use super::super::check_faults;
    use super::super::tests::{evidence, record};
    use super::*;
    use crate::evidence::Observation;
    use crate::span::Span;
    use ordeal_nemesis::internal::FaultEffect;
    use ordeal_nemesis::planner::Nemesis;

    const SECOND: u64 = 1_000_000_000;

    fn leader(node: &str, second: u64) -> Observation {
        Observation {
            time: Time(second * SECOND),
            node: node.into(),
            role: "leader".into(),
            term: None,
        }
    }

    #[test]
    fn leader_faults_must_change_the_leader() {
        let mut evidence = evidence();
        evidence.cluster = vec![leader("n1", 0), leader("n2", 60)];
        let remedy = |evidence: &mut Evidence, fault, seconds: u64| {
            evidence.record.faults = vec![record(fault, (SECOND, (1 + seconds) * SECOND))];
            check_failover(evidence).map(|finding| finding.details["type"].clone())
        };
        assert_eq!(
            remedy(&mut evidence, "pause leader", 2).unwrap(),
            "fault_duration"
        );
        assert_eq!(remedy(&mut evidence, "pause n1", 2), None);
        assert_eq!(remedy(&mut evidence, "restart leader", 2), None);
        evidence.plan.timing.await_elections = true;
        assert_eq!(remedy(&mut evidence, "kill leader", 2).unwrap(), "time");
        assert_eq!(
            remedy(&mut evidence, "kill leader", 4).unwrap(),
            "election_timeout"
        );
        assert_eq!(remedy(&mut evidence, "kill leader", 60), None);
        evidence.plan.nodes = 2;
        assert_eq!(remedy(&mut evidence, "kill leader", 2), None);
    }

    #[test]
    fn unreached_class_is_excused_unless_named() {
        let mut evidence = evidence();
        let mut late = record("pause n2", (0, 0));
        (late.planned.id, late.planned.at_ms) = (2, 10_000);
        (late.effect, late.window_ns) = (FaultEffect::Skipped(String::new()), None);
        evidence.record.faults = vec![record("kill n1", (1, 9)), late];
        evidence.record.unstarted = vec![2];
        evidence.plan.timing.await_recovery = true;
        evidence.plan.time = Span::from_secs(30);
        for (nemesis, skipped, validity) in [
            (Nemesis::Mixed, 0, Validity::Valid),
            (Nemesis::Mixed, 1, Validity::Invalid),
            (Nemesis::Pause, 0, Validity::Invalid),
        ] {
            evidence.plan.nemesis = nemesis.into();
            let (faults, unreached) =
                (&evidence.record.faults[skipped..], Unreached::of(&evidence));
            let finding = check_faults(faults, false, None, &unreached);
            assert_eq!(finding.validity, validity, "{nemesis}");
            let short_time = serde_json::json!({ "unstarted": 1, "suggested_s": 90 });
            assert_eq!(finding.details["short_time"], short_time);
        }
    }
}
