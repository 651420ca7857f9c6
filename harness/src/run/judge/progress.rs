//! Did the cluster serve again within the bound after healing, and did every node live that was to?

use crate::clock::nanos;
use crate::evidence::{Evidence, NodeDeath};
use crate::run::page_cache;
use crate::run::recovery::{self, Diagnosis, ProbedKind, Recovery, RecoveryJudge};
use crate::run::steps;
use crate::verdict::{AxisVerdict, new_anomaly, new_finding};
use ordeal_checker::finding::{Details, Finding};
use ordeal_checker::history::Time;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::injector::FaultRecord;
use ordeal_workloads::Request;
use ordeal_workloads::pairing::Operation;
use std::time::Duration;

/// How each node came back, by whoever asked it, while a history is read.
pub(super) struct ProgressJudge<'a> {
    evidence: &'a Evidence,
    recovery: RecoveryJudge<'a>,
    diagnosis: Diagnosis<'a>,
}

impl<'a> ProgressJudge<'a> {
    /// Of a history of which nothing was seen yet; the probe is what nodes were asked for.
    pub(super) fn new(evidence: &'a Evidence, probe: &'a [Request; 2]) -> Self {
        let plan = &evidence.plan;
        let kinds = probe
            .each_ref()
            .map(|request| ProbedKind::of(request, plan));
        let last_heal = evidence.record.phases.last_heal;
        ProgressJudge {
            evidence,
            recovery: RecoveryJudge::after(last_heal, kinds, plan.recovery_bound.0),
            diagnosis: Diagnosis::new(&evidence.record),
        }
    }

    pub(super) fn see(&mut self, operation: &Operation) {
        self.recovery.see(operation);
        self.diagnosis.see(operation);
    }

    /// The axis, and how long all nodes took to serve again.
    pub(super) fn finish(self) -> (AxisVerdict, Option<Duration>) {
        let record = &self.evidence.record;
        let at = &record.phases;
        let asked_for = Duration::from_nanos(at.recovered.0.saturating_sub(at.last_heal.0));
        let nodes = (1..=record.served.len()).map(|place| format!("n{place}"));
        let recovery = Recovery {
            diagnoses: nodes.map(|node| self.diagnosis.lines(&node)).collect(),
            backoff_ms: record.faults.iter().filter_map(recovery::backoff_ms).max(),
            not_asked: record.not_asked.clone(),
            ..self.recovery.finish(&record.served).asked_for(asked_for)
        };
        (axis(self.evidence, &recovery), recovery.all_after())
    }
}

fn axis(evidence: &Evidence, recovery: &Recovery) -> AxisVerdict {
    let (record, at) = (&evidence.record, &evidence.record.phases);
    let mut finding = recovery.finding();
    if !recovery.is_worse_than_late() {
        finding = in_time(finding, evidence, at.last_heal, at.recovered);
    }
    let mut findings = vec![finding];
    findings.extend(deaths(&unplanned_deaths(evidence)));
    let expectations = steps::expectations(evidence);
    findings.extend(expectations.map(|found| in_time(found, evidence, at.main, at.stopped)));
    findings.extend(page_cache::finding(&findings, &record.faults));
    AxisVerdict::of(findings)
}

/// What was to happen in time between these, and did not, is not known to be the target's fault
/// where the machine was too busy to ask, and to answer.
fn in_time(mut finding: Finding, evidence: &Evidence, from: Time, to: Time) -> Finding {
    match evidence.record.machine_load.too_much(from, to) {
        Some(why) if finding.validity == Validity::Invalid => {
            finding.validity = Validity::Unknown;
            finding.details = Details::new(&format!("{}, but {why}", finding.details));
            finding
        }
        _ => finding,
    }
}

/// After its disk is well, or damaged and served from again, or it gets memory again, a node may
/// still end because of it.
const EXCUSED_WITHIN: Duration = Duration::from_secs(10);

/// The deaths without a reason: a node that ends itself because its disk fails, or because it gets
/// no memory, does what it should; but it must have met that fault, see `FaultRecord::explains`.
pub(crate) fn unplanned_deaths(evidence: &Evidence) -> Vec<&NodeDeath> {
    let grace = nanos(EXCUSED_WITHIN);
    let excuses = |record: &FaultRecord, node_death: &NodeDeath| {
        let during = record.window_ns.is_some_and(|(from, to)| {
            // What could not be healed goes on.
            let until = if record.healed {
                to.saturating_add(grace)
            } else {
                u64::MAX
            };
            (from..=until).contains(&node_death.time.0)
        });
        during && record.explains(&node_death.death)
    };
    let is_excused = |node_death: &&NodeDeath| {
        let mut faults = evidence.record.faults.iter();
        faults.any(|record| excuses(record, node_death))
    };
    let deaths = evidence.record.deaths.iter();
    deaths
        .filter(|node_death| !is_excused(node_death))
        .collect()
}

/// A node that ends without having been told to is a finding, whatever the others still do.
fn deaths(deaths: &[&NodeDeath]) -> Option<Finding> {
    if deaths.is_empty() {
        return None;
    }
    let anomaly = |node_death: &&NodeDeath| {
        let NodeDeath { time, death } = node_death;
        let words = node_death.last_output();
        let (node, status) = (death.node, &death.status);
        let message = format!("{node} ended on its own at {time} ({status}); {words}");
        new_anomaly("unplanned_death", message)
    };
    let nodes: Vec<String> = deaths
        .iter()
        .map(|node_death| node_death.death.node.to_string())
        .collect();
    let summary = format!("{} ended without having been told to", nodes.join(", "));
    let mut finding = new_finding("unplanned_deaths", Validity::Invalid, summary, []);
    finding.anomalies = deaths.iter().map(anomaly).collect();
    Some(finding)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::WorkloadName;
    use serde_json::json;
    use std::path::Path;

    /// What is said of nodes none of which serves after the last heal, where the harness did not
    /// get to run for so long of 15 s.
    fn unserved(late_ms: u64) -> AxisVerdict {
        let earlier = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/runs/earlier");
        let mut evidence = Evidence::open(&earlier).unwrap().evidence;
        let second = |count: u64| Time(count * 1_000_000_000);
        let at = &mut evidence.record.phases;
        (at.last_heal, at.recovered) = (second(10), second(25));
        let late = json!({ "time": second(11), "late_ns": late_ms * 1_000_000 });
        let machine_load = json!({ "late": [late], "accounts": [] });
        evidence.record.machine_load = serde_json::from_value(machine_load).unwrap();
        let statuses = json!([{ "node": "n2", "log_tail": "out of files" }]);
        evidence.record.statuses = serde_json::from_value(statuses).unwrap();
        let probe = WorkloadName::REGISTER.build(1).probes(0);
        ProgressJudge::new(&evidence, &probe).finish().0
    }

    #[test]
    fn a_complaint_tells_what_is_known_of_its_own_node() {
        let axis = unserved(0);
        let told = |place: usize| axis.findings[0].anomalies[place].details.to_string();
        assert_eq!(told(0).lines().count(), 1, "{}", told(0));
        assert!(told(1).starts_with("n2 did not serve"), "{}", told(1));
        assert!(told(1).ends_with("\n  out of files"), "{}", told(1));
    }

    #[test]
    fn who_does_not_serve_in_time_is_not_blamed_by_a_harness_that_did_not_get_to_run() {
        let slow = unserved(2_000);
        assert_eq!(slow.validity, Validity::Invalid, "{}", slow.summary);
        let starved = unserved(4_000);
        assert_eq!(starved.validity, Validity::Unknown, "{}", starved.summary);
        let words = "did not serve within 15s, but this machine was too busy: the harness did not";
        assert!(starved.summary.contains(words), "{}", starved.summary);
    }
}
