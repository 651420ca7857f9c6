//! The coverage checks. A run is meaningful only if its planned faults were confirmed and clients
//! completed operations during them.

mod activity;
mod crash_points;
mod majority;
mod request;
mod rounds;
mod service;
mod tally;
mod timing;

use crate::custom::OperationKinds;
use crate::evidence::Evidence;
use crate::facts::{
    ActiveFaults, ClassCount, FaultCoverage, FaultOutcome, UnconfirmedFault, Unhealed,
};
use crate::maelstrom::{MESSAGES, STABILITY};
use crate::verdict::{AxisVerdict, CLOSING};
use activity::Activity;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_nemesis::internal::{FaultEffect, FaultKind, FaultReport};
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::workload::Workload;
use request::TimedRequest;
use serde_json::json;
use service::ServiceCoverage;
use std::collections::BTreeMap;
use timing::Unreached;

/// The state of all coverage checks during one pass over a run's history.
pub(super) struct Coverage<'a> {
    evidence: &'a Evidence,
    workload: &'a dyn Workload,
    kinds: OperationKinds,
    pub(super) service: ServiceCoverage<'a>,
    activity: Activity<'a>,
}

impl<'a> Coverage<'a> {
    pub(super) fn new(evidence: &'a Evidence, workload: &'a dyn Workload) -> Self {
        Coverage {
            evidence,
            workload,
            kinds: evidence.plan.kinds(),
            service: ServiceCoverage::new(evidence, workload.kinds().into_iter().collect()),
            activity: Activity::new(evidence),
        }
    }

    /// Counts `operation`. Operations may arrive in any order. The harness's own probes and final
    /// reads are ignored.
    pub(super) fn record(&mut self, operation: &Operation) {
        let (plan, end) = (&self.evidence.plan, self.evidence.record.phases.healed.0);
        let worker = operation.invocation.process.0 % plan.process_stride();
        if worker < u64::from(plan.workers()) {
            let request = TimedRequest::of(operation, end, &self.kinds);
            self.activity.record(&operation.invocation);
            // A timeout of a short-timeout client does not show that the cluster is unavailable.
            if request.is_ok || !plan.has_short_timeout(worker) {
                let part = self.workload.part_of(&operation.invocation);
                self.service.record(&request, part);
            }
        }
    }

    pub(super) fn faults(&self) -> Finding {
        let (evidence, record) = (self.evidence, &self.evidence.record);
        check_faults(
            &record.faults,
            record.interrupted.is_some(),
            record.unhealed(),
            &Unreached::of(evidence),
        )
    }

    pub(super) fn failover(&self) -> Option<Finding> {
        timing::check_failover(self.evidence)
    }

    /// Returns an unknown finding if a fault's trigger never fired. A step does not wait for that.
    pub(super) fn triggers(&self) -> Option<Finding> {
        let mut faults = self.evidence.record.faults.iter();
        let missed =
            faults.find(|it| it.planned.fault.trigger.is_some() && !it.effect.is_installed())?;
        let facts = UnconfirmedFault {
            fault: missed.into(),
            effect: missed.effect.clone(),
            healed: missed.healed,
        };
        Some(Finding::new("triggers", Validity::Unknown, &facts))
    }

    pub(super) fn episodes(&self) -> Finding {
        rounds::finding(self.evidence, &self.service)
    }

    pub(super) fn activity(&self) -> Option<Finding> {
        self.activity.finding()
    }

    pub(super) fn crash_points(&self) -> Option<Finding> {
        crash_points::finding(&self.evidence.record)
    }

    pub(super) fn closing(&self) -> Option<Finding> {
        let closing = self.evidence.record.closing.as_ref()?;
        Some(Finding::new(CLOSING, Validity::Valid, closing))
    }
}

/// Combines the coverage findings. The summary omits measurements.
pub(super) fn merge(findings: Vec<Finding>) -> AxisVerdict {
    let is_measurement = |it: &Finding| [MESSAGES, STABILITY].contains(&&*it.check);
    let (measurements, findings): (Vec<_>, _) = findings.into_iter().partition(is_measurement);
    let mut axis = AxisVerdict::of(findings);
    axis.findings.extend(measurements);
    axis
}

/// Checks that every required fault class has a confirmed fault, and that all faults were healed.
///
/// An `unhealed` fault invalidates coverage, because it overlapped every later fault and so the run
/// did not follow its plan.
fn check_faults(
    records: &[FaultReport],
    interrupted: bool,
    unhealed: Option<Unhealed>,
    unreached: &Unreached,
) -> Finding {
    let mut classes: BTreeMap<FaultKind, ClassCount> = BTreeMap::new();
    let mut anomalies = Vec::new();
    for record in records {
        let count = classes.entry(record.planned.fault.class()).or_default();
        count.planned += 1;
        count.confirmed += usize::from(record.effect.is_installed());
        let has_started = !unreached.unstarted.contains(&record.planned.id);
        if has_started && (!record.effect.is_installed() || !record.healed) {
            anomalies.push(fault_anomaly(record));
        }
    }
    let is_any_confirmed = classes.values().any(|count| count.confirmed > 0);
    let is_optional = |class| is_any_confirmed && unreached.optional.contains(&class);
    let missing: Vec<FaultKind> = classes
        .iter()
        .filter(|(class, count)| count.confirmed == 0 && !is_optional(**class))
        .map(|(class, _)| *class)
        .collect();
    let unhealed = unhealed.or_else(|| {
        let failed_heals = Unhealed::new(records, ActiveFaults::default());
        (!failed_heals.faults.is_empty()).then_some(failed_heals)
    });
    let (validity, outcome) = if let Some(unhealed) = unhealed {
        (Validity::Invalid, FaultOutcome::NotHealed { unhealed })
    } else if records.is_empty() {
        (Validity::Valid, FaultOutcome::NonePlanned)
    } else if missing.is_empty() {
        (Validity::Valid, FaultOutcome::Confirmed)
    } else if interrupted {
        (Validity::Unknown, FaultOutcome::Interrupted { missing })
    } else {
        (Validity::Invalid, FaultOutcome::Unconfirmed { missing })
    };
    let facts = FaultCoverage {
        classes,
        outcome,
        short_time: unreached.short_time,
    };
    let mut finding = Finding::new("faults", validity, &facts);
    finding.anomalies = anomalies;
    for (class, count) in facts.classes {
        let counts = json!({ "planned": count.planned, "proven": count.confirmed });
        finding.statistics.insert(class.to_string(), counts);
    }
    finding
}

/// Returns the anomaly for a fault that was not confirmed or not healed.
fn fault_anomaly(record: &FaultReport) -> Anomaly {
    let kind = match (&record.effect, record.healed) {
        // A failed heal takes precedence over the fault's effect.
        (FaultEffect::Installed(_), _) | (_, false) => "fault_not_healed",
        (FaultEffect::Skipped(_), true) => "fault_skipped",
        (FaultEffect::NoEffect(_), true) => "fault_without_effect",
        (FaultEffect::Indeterminate(_), true) => "fault_indeterminate",
    };
    let facts = UnconfirmedFault {
        fault: record.into(),
        effect: record.effect.clone(),
        healed: record.healed,
    };
    let mut anomaly = Anomaly::new(kind, &facts);
    anomaly.nodes = record.nodes.iter().map(ToString::to_string).collect();
    anomaly.faults = vec![record.planned.id.into()];
    anomaly
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::checks::tests::Run;
    use ordeal_checker::history::{Event, EventError, EventKind, Process, Time};
    use ordeal_nemesis::Node;
    use ordeal_nemesis::internal::{Confirmation, FaultAction, FaultSpec, ScheduledFault};
    use ordeal_nemesis::proof::Dropped;
    use ordeal_workloads::WorkloadName;
    use std::path::Path;

    /// Checks the faults of a run that reached all of them.
    fn check_faults(all: &[FaultReport], interrupted: bool, unhealed: Option<Unhealed>) -> Finding {
        super::check_faults(all, interrupted, unhealed, &Unreached::default())
    }

    /// Returns the record of a confirmed fault in a cluster of at most five nodes.
    pub(in crate::checks) fn record(fault: &str, window_ns: (u64, u64)) -> FaultReport {
        let fault: FaultSpec = fault.parse().unwrap();
        let nodes = fault
            .targets()
            .map(|targets| targets.resolve(5, Some(Node(1)), 0));
        let grudge = match &fault.action {
            FaultAction::Partition(shape) => shape.grudge(5, &[Node(1)]),
            _ => None,
        };
        let edges = grudge.iter().flat_map(ordeal_nemesis::Grudge::edges);
        let dropped = Dropped {
            packets: edges.map(|edge| (edge, 1)).collect(),
            resumed_after_ms: None,
        };
        FaultReport {
            planned: ScheduledFault {
                id: 1,
                at_ms: 0,
                for_ms: 1,
                fault,
            },
            nodes: nodes.unwrap_or_default().into_iter().collect(),
            window_ns: Some(window_ns),
            effect: FaultEffect::Installed(Confirmation::Cut(dropped)),
            healed: true,
            met_by: Vec::new(),
        }
    }

    #[test]
    fn unconfirmed_class_invalidates_coverage() {
        let confirmed = record("isolate n1", (1, 9));
        let ineffective = FaultReport {
            effect: FaultEffect::NoEffect("no packet was dropped".into()),
            ..confirmed.clone()
        };
        let kill = record("kill n1", (1, 9));
        let finding = check_faults(&[ineffective.clone(), kill.clone()], false, None);
        assert_eq!(finding.validity, Validity::Invalid);
        assert_eq!(finding.details["missing"], json!(["partition"]));
        assert_eq!(finding.anomalies[0].kind, "fault_without_effect");
        let interrupted = check_faults(&[ineffective], true, None);
        assert_eq!(interrupted.validity, Validity::Unknown);
        let complete = check_faults(&[kill, confirmed], false, None);
        assert_eq!(complete.validity, Validity::Valid);
    }

    #[test]
    fn optional_class_needs_another_confirmed_fault() {
        let rejected = FaultReport {
            effect: FaultEffect::NoEffect("n2 rejected the command".into()),
            ..record("campaign n2", (1, 9))
        };
        let both = [rejected, record("kill n1", (1, 9))];
        let unreached = Unreached {
            optional: [FaultKind::Admin].into(),
            ..Unreached::default()
        };
        let check = |records| super::check_faults(records, false, None, &unreached);
        let finding = check(&both[..]);
        assert_eq!(finding.validity, Validity::Valid);
        let classes = json!({
            "kill": { "planned": 1, "confirmed": 1 },
            "admin": { "planned": 1, "confirmed": 0 },
        });
        assert_eq!(finding.details["classes"], classes);
        assert_eq!(finding.anomalies.len(), 1);
        assert_eq!(check(&both[..1]).validity, Validity::Invalid);
    }

    #[test]
    fn unhealed_fault_invalidates_coverage() {
        let stuck = FaultReport {
            healed: false,
            ..record("kill n1", (1, 9))
        };
        let finding = check_faults(&[stuck], false, None);
        assert_eq!(finding.validity, Validity::Invalid);
        let faults = json!([{ "id": 1, "fault": "kill n1" }]);
        assert_eq!(finding.details["unhealed"]["faults"], faults);
        assert_eq!(finding.anomalies[0].kind, "fault_not_healed");
        assert_eq!(finding.anomalies[0].faults, [1]);
        let unidentified = check_faults(&[], false, Some(Unhealed::default()));
        assert_eq!(unidentified.validity, Validity::Invalid);
    }

    /// Returns the evidence of a stored three-node run, for tests to modify.
    pub(in crate::checks) fn evidence() -> Evidence {
        let earlier = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/runs/earlier");
        Evidence::open(&earlier).unwrap().evidence
    }

    /// Returns the error code for a request, given its sequence number, or `None` if it succeeds.
    type Fails = fn(&ordeal_workloads::Request, u32) -> Option<&'static str>;

    /// Checks the coverage of a 20 s run of `mixed` at `rate` requests per second, during which one
    /// node is isolated for 10 s.
    fn check_mixed(rate: u32, fails: Fails) -> AxisVerdict {
        const SECOND: u64 = 1_000_000_000;
        let mut evidence = evidence();
        evidence.plan.rate = rate;
        let at = &mut evidence.record.phases;
        (at.main, at.stopped, at.healed) = (Time(0), Time(20 * SECOND), Time(20 * SECOND));
        evidence.record.faults = vec![record("isolate n2", (5 * SECOND, 15 * SECOND))];
        let mixed = WorkloadName::MIXED.build(4);
        let mut streams: Vec<_> = (0..4).map(|worker| mixed.generator(1, worker)).collect();
        let mut run = Run::of(evidence);
        for number in 0..20 * rate {
            let request = streams[number as usize % 4].next_request();
            let error = fails(&request, number);
            let start = u64::from(number) * SECOND / u64::from(rate);
            let event = |kind, time| Event {
                index: 0,
                process: Process(u64::from(number) % 4),
                kind,
                f: request.f.into(),
                key: request.key.map(|key| json!(key)),
                value: request.value.clone(),
                time: Time(time),
                node: None,
                term: None,
                log_index: None,
                error: None,
                phase: None,
            };
            let end = error.map_or(EventKind::Ok, |_| EventKind::Fail);
            let completion = Event {
                error: error.map(|code| EventError {
                    code: code.into(),
                    message: String::new(),
                }),
                ..event(end, start + 1)
            };
            run.events
                .extend([event(EventKind::Invoke, start), completion]);
        }
        run.workload = mixed;
        run.verdict().coverage
    }

    #[test]
    fn starved_workload_in_a_mix_is_detected() {
        let served = check_mixed(100, |_, _| None);
        assert_eq!(served.validity, Validity::Valid, "{}", served.summary);
        let no_lock: Fails = |request, _| (request.f == "acquire").then_some("NO_LEADER");
        // A client program reports a refused connection as a plain failure.
        let refused: Fails = |request, _| (request.f == "acquire").then_some("FAIL");
        let no_append: Fails = |request, _| {
            let is_append = request.f == "txn" && !request.is_read();
            is_append.then_some("NOT_CONNECTED")
        };
        for (name, fails) in [("lock", no_lock), ("lock", refused), ("append", no_append)] {
            let axis = check_mixed(100, fails);
            assert_eq!(axis.validity, Validity::Unknown, "{}", axis.summary);
            let details = &axis.findings[1].details;
            let shortfall = &details["shortfalls"][0];
            assert_eq!(shortfall["workload"], name);
            assert_eq!(shortfall["kind"], "write");
            assert_eq!(shortfall["ok"], 0);
            assert_eq!(details["period"]["type"], "during_faults");
            assert_eq!(details["period"]["faults"][0]["id"], 1);
            let rarely = check_mixed(8, fails);
            assert_eq!(rarely.validity, Validity::Valid, "{}", rarely.summary);
        }
    }

    #[test]
    fn rejection_of_a_held_lock_counts_as_service() {
        // The bundled node reports `HELD`, and client programs report `DECLINED`. Some requests go
        // to partitioned nodes.
        let held: [Fails; 2] = [
            |request, number| match (request.f, number % 3) {
                ("acquire", 0) => Some("NOT_CONNECTED"),
                ("acquire", _) => Some("HELD"),
                _ => None,
            },
            |request, _| (request.f == "acquire").then_some("DECLINED"),
        ];
        for fails in held {
            let axis = check_mixed(100, fails);
            assert_eq!(axis.validity, Validity::Valid, "{}", axis.summary);
        }
    }
}
