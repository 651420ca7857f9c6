//! The progress checks: every node must recover within the bound after the last heal, and no node
//! may exit unexpectedly.

use super::excuse::Symptom;
use super::page_cache;
use super::survey::Survey;
use crate::evidence::{Evidence, NodeDeath, RunRecord};
use crate::finding::check::Check;
use crate::finding::facts::{Crashes, NodeCrash, Overload, ProbeCutShort, StalledGroups};
use crate::time::clock::nanos;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::Halt;
use std::time::Duration;

/// Checks that every node served the probe in time.
pub(super) fn recovery(survey: &Survey<'_>) -> Finding {
    let mut finding = survey.recovery.finding(overload(survey.evidence));
    let record = &survey.evidence.record;
    if record.is_probe_cut_short && finding.validity != Validity::Valid {
        let last_halt = record.episodes.last().and_then(|episode| episode.halt);
        let after_outage = last_halt == Some(Halt::Abandoned);
        finding = Check::Recovery.finding(Validity::Unknown, &ProbeCutShort { after_outage });
    }
    finding
}

fn overload(evidence: &Evidence) -> Option<Overload> {
    excusing_overload(&evidence.record, evidence.plan.phases.recovery_bound.0)
}

/// Returns the overload that can explain a missed recovery `bound`.
///
/// A run extends its wait for recovery when the machine is busy, and then has an excuse only if
/// that was not enough. The stored runs of earlier releases did not record such a wait.
fn excusing_overload(record: &RunRecord, bound: Duration) -> Option<Overload> {
    let last_halt = record.episodes.last().and_then(|episode| episode.halt);
    let load = &record.machine_load;
    let phases = &record.phases;
    if record.real_bound_ms.is_some() || last_halt == Some(Halt::Unrecovered) {
        let real_bound = record.real_bound_ms.map_or(bound, Duration::from_millis);
        let bound_end = Time(phases.last_heal.0.saturating_add(nanos(real_bound)));
        return load.starvation(phases.last_heal, bound_end);
    }
    let Some(start) = record.extended_probe_start else {
        return load.overload(phases.last_heal, phases.recovered);
    };
    let had_enough_time =
        record.served.iter().all(Option::is_none) && load.worked(start, phases.recovered) >= bound;
    let bound_end = Time(start.0.saturating_add(nanos(bound)));
    if had_enough_time {
        None
    } else {
        load.overload(phases.last_heal, bound_end)
    }
}

/// Returns a finding if some groups did not recover. It is unknown if the machine was overloaded.
pub(super) fn groups(&Survey { evidence, .. }: &Survey<'_>) -> Option<Finding> {
    let groups = &evidence.record.stalled_groups;
    let validity = if overload(evidence).is_some() || evidence.record.is_probe_cut_short {
        Validity::Unknown
    } else {
        Validity::Invalid
    };
    let mut finding = Check::Groups.finding(
        validity,
        &StalledGroups {
            groups: groups.clone(),
        },
    );
    finding.anomalies.extend(groups.iter().map(|group| {
        let mut anomaly = Anomaly::new("stalled_group", group);
        anomaly.nodes = group.silent.iter().map(ToString::to_string).collect();
        anomaly
    }));
    (!groups.is_empty()).then_some(finding)
}

/// Returns the node exits that no fault excuses.
pub(crate) fn unplanned_deaths(evidence: &Evidence) -> Vec<&NodeDeath> {
    let RunRecord { deaths, faults, .. } = &evidence.record;
    let is_excused = |exit: &NodeDeath| Symptom::Exit(&exit.death).is_excused(faults, exit.time);
    deaths.iter().filter(|exit| !is_excused(exit)).collect()
}

/// Returns an invalid finding if any node exited unexpectedly, even if the cluster stayed
/// available.
pub(super) fn deaths(survey: &Survey<'_>) -> Option<Finding> {
    let deaths = unplanned_deaths(survey.evidence);
    if deaths.is_empty() {
        return None;
    }
    let anomaly = |node_death: &&NodeDeath| {
        let NodeDeath { time, death } = node_death;
        let facts = NodeCrash {
            node: death.node,
            time: *time,
            status: death.status.clone(),
            output: death.into(),
        };
        let mut anomaly = Anomaly::new("unplanned_death", &facts);
        anomaly.nodes = vec![death.node.to_string()];
        anomaly
    };
    let nodes = deaths.iter().map(|crash| crash.death.node).collect();
    let mut finding = Check::UnplannedDeaths.finding(Validity::Invalid, &Crashes { nodes });
    finding.anomalies = deaths.iter().map(anomaly).collect();
    Some(finding)
}

/// Returns a finding if a failed fsync may have caused an unexpected exit.
pub(super) fn crash_cause(&Survey { evidence, .. }: &Survey<'_>) -> Option<Finding> {
    let crashes = unplanned_deaths(evidence);
    let record = &evidence.record;
    page_cache::crash_finding(&crashes, &record.faults, &record.lost_files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::CpuTime;

    #[test]
    fn stretched_bound_is_excused_only_by_starvation() {
        for (waits_per_run, is_excused) in [(0, false), (12, false), (99, true)] {
            let mut record = RunRecord {
                real_bound_ms: Some(150_000),
                ..RunRecord::default()
            };
            let ran = Duration::from_secs(1);
            let waited = ran * waits_per_run;
            record
                .machine_load
                .record_cpu_time(Time(1), CpuTime { ran, waited });
            let overload = excusing_overload(&record, Duration::from_secs(15));
            assert_eq!(overload.is_some(), is_excused, "{waits_per_run}");
        }
    }

    #[test]
    fn overload_excuses_an_outage_until_the_extended_probe_outlasts_it() {
        let at = |seconds: u64| Time(seconds * 1_000_000_000);
        for (end, served, is_excused) in [
            (18, None, true),
            (18, Some(at(18)), true),
            (30, Some(at(30)), true),
            (30, None, false),
        ] {
            let mut record = RunRecord {
                served: vec![served],
                extended_probe_start: Some(at(0)),
                ..RunRecord::default()
            };
            record.phases.recovered = at(end);
            let late = Duration::from_millis(3500);
            record.machine_load.record_delay(at(1), late);
            let overload = excusing_overload(&record, Duration::from_secs(15));
            assert_eq!(overload.is_some(), is_excused, "{end} s, {served:?}");
        }
    }
}
