//! Checks that the faults and the main phase were long enough for the system under test.

use super::activity::leaderships;
use crate::clock::{millis, nanos};
use crate::evidence::Evidence;
use crate::facts::{FailoverRemedy, NoFailover, ShortTime};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{FaultKind, FaultReport, takes_out_leader};
use ordeal_nemesis::planner::Nemesis;
use std::collections::BTreeSet;

/// The largest factor by which a suggested `--time` exceeds the current one.
const GROWTH_MAX: u64 = 10;

/// The classes whose only fault in a default run may find nothing to affect, for example because
/// the system starts too slowly for a crash loop or needs no more memory. Damage comes last, and
/// waits for nodes that may not recover in time.
const CHANCY: [FaultKind; 5] = [
    FaultKind::Damage,
    FaultKind::CrashLoop,
    FaultKind::StartKill,
    FaultKind::SlowCpu,
    FaultKind::Memory,
];

/// The part of a schedule for which no time was left after waiting for the system.
#[derive(Debug, Default)]
pub(super) struct Unreached {
    /// The ids of the faults that did not start.
    pub(super) unstarted: BTreeSet<u32>,
    /// The classes that the user did not name and of which a fault did not start or was cut short.
    pub(super) optional: BTreeSet<FaultKind>,
    pub(super) short_time: Option<ShortTime>,
}

impl Unreached {
    pub(super) fn of(evidence: &Evidence) -> Self {
        let (plan, record) = (&evidence.plan, &evidence.record);
        let waits = plan.timing.await_elections || plan.timing.await_recovery;
        let is_mixed = plan.nemesis == Nemesis::Mixed;
        // A role such as a proxy may never use its disk.
        let disk = (plan.topology().roles.len() > 1).then_some(FaultKind::Disk);
        // A trigger may never fire, and a sweep's crashes may interrupt all of its commands.
        let is_triggered = |class: &FaultKind| {
            let mut faults = record.faults.iter().map(|it| &it.planned.fault);
            faults.all(|it| it.class() != *class || it.trigger.is_some())
        };
        let triggered = plan.classes().into_keys().filter(is_triggered);
        let is_only_sweep = plan.is_sweep()
            && plan.nemesis.declared().len() == 1
            && plan.nemesis.members() == [Nemesis::None];
        let commands = [FaultKind::Admin, FaultKind::Custom].into_iter();
        let chancy = CHANCY
            .into_iter()
            .chain(disk)
            .chain(triggered)
            .filter(|_| is_mixed);
        let chancy = chancy.chain(commands.filter(|_| is_only_sweep));
        if !waits || record.interrupted.is_some() {
            return Unreached {
                optional: chancy.collect(),
                ..Unreached::default()
            };
        }
        let unstarted: BTreeSet<u32> = record.unstarted.iter().copied().collect();
        let is_unstarted = |fault: &FaultReport| unstarted.contains(&fault.planned.id);
        let faults = record.faults.iter();
        let late = faults
            .clone()
            .filter(|fault| is_unstarted(fault) || is_cut_short(evidence, fault));
        let optional = late.filter(|_| plan.nemesis.is_combined());
        let optional = optional
            .map(|fault| fault.planned.fault.class())
            .chain(chancy)
            .collect();
        let short_time = faults
            .clone()
            .find(|fault| is_unstarted(fault))
            .map(|first| {
                let time_ms = plan.time.as_millis();
                let reached_ms = first.planned.at_ms.max(time_ms / GROWTH_MAX).max(1);
                ShortTime {
                    unstarted: unstarted.len(),
                    suggested_s: rounded_s(time_ms.saturating_mul(time_ms) / reached_ms),
                }
            });
        Unreached {
            unstarted,
            optional,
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
            let finding = check_faults(faults, false, None, false, &unreached);
            assert_eq!(finding.validity, validity, "{nemesis}");
            let short_time = serde_json::json!({ "unstarted": 1, "suggested_s": 90 });
            assert_eq!(finding.details["short_time"], short_time);
        }
    }
}
