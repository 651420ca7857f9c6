//! Did the run mean anything? Planned faults must be proven, and clients must have worked.

mod activity;
mod majority;
mod rate;
mod request;
mod service;

use super::steps;
use super::unhealed::not_healed;
use crate::evidence::Evidence;
use crate::verdict::{AxisVerdict, new_anomaly};
use activity::Activity;
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::injector::FaultRecord;
use ordeal_nemesis::{Effect, FaultClass};
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::workload::Workload as Load;
use rate::RequestRate;
use request::TimedRequest;
use serde_json::json;
use service::ServiceCoverage;
use std::collections::BTreeMap;

/// The coverage axis of a run, of whose clients nothing was seen yet.
pub(super) struct Coverage<'a> {
    evidence: &'a Evidence,
    workload: &'a dyn Load,
    service: ServiceCoverage<'a>,
    request_rate: RequestRate,
    activity: Activity<'a>,
}

impl<'a> Coverage<'a> {
    pub(super) fn new(evidence: &'a Evidence, workload: &'a dyn Load) -> Self {
        Coverage {
            evidence,
            workload,
            service: ServiceCoverage::new(evidence, &workload.kinds()),
            request_rate: RequestRate::new(evidence),
            activity: Activity::new(evidence),
        }
    }

    /// Takes note of an operation, in whatever order they come. Probes and final reads, which are
    /// the harness's own, do not count.
    pub(super) fn see(&mut self, operation: &Operation) {
        let (plan, end) = (&self.evidence.plan, self.evidence.record.phases.healed.0);
        let worker = operation.invocation.process.0 % plan.process_stride();
        if worker < u64::from(plan.workers()) {
            let request = TimedRequest::of(operation, end);
            self.request_rate.see(&request);
            self.activity.see(&operation.invocation);
            // Who soon gives up has not shown that nobody is served.
            if request.is_ok || !plan.is_hasty(worker) {
                let part = self.workload.part_of(&operation.invocation);
                self.service.see(&request, part);
            }
        }
    }

    /// Operations of the main phase that succeeded while a proven fault was installed.
    pub(super) fn ok_during_faults(&self) -> u64 {
        self.service.ok_during_faults()
    }

    pub(super) fn finish(self) -> AxisVerdict {
        let (evidence, record) = (self.evidence, &self.evidence.record);
        let (interrupted, left) = (record.interrupted.is_some(), record.not_asked.as_deref());
        let has_orders = evidence.plan.orders_between;
        let faults = faults_of(&record.faults, interrupted, left, has_orders);
        let mut findings = vec![faults, self.service.finding()];
        findings.extend(steps::finding(evidence));
        let rate = self.request_rate.finding(evidence);
        findings.extend(rate.clone());
        findings.extend(self.activity.finding());
        let axis = AxisVerdict::of(findings);
        match rate {
            // It is told whatever else there is to say.
            Some(rate) if rate.validity != axis.validity => AxisVerdict {
                summary: format!("{}; {}", axis.summary, rate.details),
                ..axis
            },
            _ => axis,
        }
    }
}

/// A run in which something is `left` in force is not the one that was planned, whatever else was
/// proven: from then on it went on beside every other fault. Orders that were drawn between the
/// faults are no faults: where nobody could take them, the others count all the same.
fn faults_of(
    records: &[FaultRecord],
    interrupted: bool,
    left: Option<&str>,
    has_orders_between: bool,
) -> Finding {
    let mut classes: BTreeMap<FaultClass, (usize, usize)> = BTreeMap::new();
    let mut anomalies = Vec::new();
    for record in records {
        let (planned, proven) = classes.entry(record.planned.fault.class()).or_default();
        *planned += 1;
        *proven += usize::from(record.effect.is_installed());
        if !record.effect.is_installed() || !record.healed {
            anomalies.push(unproven(record));
        }
    }
    let in_words: Vec<String> = classes
        .iter()
        .map(|(class, (planned, proven))| format!("{proven} of {planned} {class}"))
        .collect();
    let is_any_proven = classes.values().any(|(_, proven)| *proven > 0);
    let is_dispensable =
        |class: FaultClass| has_orders_between && is_any_proven && class.is_offered_by_target();
    let missing: Vec<String> = classes
        .iter()
        .filter(|(class, (_, proven))| *proven == 0 && !is_dispensable(**class))
        .map(|(class, _)| class.to_string())
        .collect();
    let not_healed = || not_healed(records).map(|named| format!("{named} could not be healed"));
    let (validity, summary) = if let Some(why) = left.map(str::to_owned).or_else(not_healed) {
        (Validity::Invalid, why)
    } else if records.is_empty() {
        (Validity::Valid, "no faults were planned".to_owned())
    } else if missing.is_empty() {
        (
            Validity::Valid,
            format!("faults proven: {}", in_words.join(", ")),
        )
    } else if interrupted {
        let missing = missing.join(", ");
        (
            Validity::Unknown,
            format!("interrupted before any {missing} was proven"),
        )
    } else {
        (
            Validity::Invalid,
            format!("no {} was proven", missing.join(", no ")),
        )
    };
    let statistics = classes.iter().map(|(class, (planned, proven))| {
        (
            class.to_string(),
            json!({ "planned": planned, "proven": proven }),
        )
    });
    let mut finding = Finding::new("faults", validity, &summary);
    finding.anomalies = anomalies;
    finding.statistics = statistics.collect();
    finding
}

/// A fault that does not count, and why.
fn unproven(record: &FaultRecord) -> Anomaly {
    let FaultRecord {
        planned,
        effect,
        healed,
        ..
    } = record;
    let kind = match (effect, healed) {
        // Whatever it came to until then.
        (Effect::Installed(_), _) | (_, false) => "fault_not_healed",
        (Effect::Skipped(_), true) => "fault_skipped",
        (Effect::NoEffect(_), true) => "fault_without_effect",
        (Effect::Indeterminate(_), true) => "fault_indeterminate",
    };
    let left = if *healed {
        ""
    } else {
        "; it could not be healed"
    };
    let message = format!("fault {} ({}): {effect}{left}", planned.id, planned.fault);
    new_anomaly(kind, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_checker::history::{Event, EventError, EventKind, Process, Time};
    use ordeal_nemesis::proof::Dropped;
    use ordeal_nemesis::{Fault, Node, PlannedFault, Proof};
    use ordeal_workloads::WorkloadName;
    use std::path::Path;

    /// A proven fault, of five nodes at most.
    pub(super) fn record(fault: &str, window_ns: (u64, u64)) -> FaultRecord {
        let fault: Fault = fault.parse().unwrap();
        let nodes = fault
            .targets()
            .map(|targets| targets.resolve(5, Some(Node(1)), 0));
        let grudge = match &fault {
            Fault::Partition(shape) => shape.grudge(5, &[Node(1)]),
            _ => None,
        };
        let edges = grudge.iter().flat_map(ordeal_nemesis::Grudge::edges);
        let dropped = Dropped {
            packets: edges.map(|edge| (edge, 1)).collect(),
            resumed_after_ms: None,
        };
        FaultRecord {
            planned: PlannedFault {
                id: 1,
                at_ms: 0,
                for_ms: 1,
                fault,
            },
            nodes: nodes.unwrap_or_default().into_iter().collect(),
            window_ns: Some(window_ns),
            effect: Effect::Installed(Proof::Cut(dropped)),
            healed: true,
            met_by: Vec::new(),
        }
    }

    #[test]
    fn a_class_that_was_never_proven_makes_the_run_worthless() {
        let other_cut = record("isolate n1", (1, 9));
        let cut = FaultRecord {
            effect: Effect::NoEffect("no packet met the cut".into()),
            ..other_cut.clone()
        };
        let kill = record("kill n1", (1, 9));
        let finding = faults_of(&[cut.clone(), kill.clone()], false, None, false);
        assert_eq!(finding.validity, Validity::Invalid);
        assert_eq!(finding.details.to_string(), "no partition was proven");
        assert_eq!(finding.anomalies[0].kind, "fault_without_effect");
        assert_eq!(
            faults_of(&[cut], true, None, false).validity,
            Validity::Unknown
        );
        let both = [kill, other_cut];
        assert_eq!(
            faults_of(&both, false, None, false).validity,
            Validity::Valid
        );
    }

    #[test]
    fn orders_between_the_faults_need_not_be_taken() {
        let refused = FaultRecord {
            effect: Effect::NoEffect("n2 refused to campaign".into()),
            ..record("campaign n2", (1, 9))
        };
        let both = [refused.clone(), record("kill n1", (1, 9))];
        let finding = faults_of(&both, false, None, true);
        assert_eq!(finding.validity, Validity::Valid);
        assert_eq!(
            finding.details.to_string(),
            "faults proven: 1 of 1 kill, 0 of 1 admin"
        );
        assert_eq!(finding.anomalies.len(), 1);
        let validity =
            |records: &[FaultRecord], between| faults_of(records, false, None, between).validity;
        assert_eq!(validity(&both, false), Validity::Invalid);
        assert_eq!(validity(&[refused], true), Validity::Invalid);
    }

    #[test]
    fn a_fault_that_could_not_be_healed_is_never_passed_over() {
        let stuck = FaultRecord {
            healed: false,
            ..record("kill n1", (1, 9))
        };
        let finding = faults_of(&[stuck], false, None, false);
        assert_eq!(finding.validity, Validity::Invalid);
        assert_eq!(
            finding.details.to_string(),
            "fault 1 (kill n1) could not be healed"
        );
        assert_eq!(finding.anomalies[0].kind, "fault_not_healed");
        let left = faults_of(&[], false, Some("something is still in force"), false);
        assert_eq!(left.validity, Validity::Invalid);
    }

    /// A run of three nodes, of which nothing is known but its plan.
    pub(super) fn evidence() -> Evidence {
        let earlier = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/runs/earlier");
        Evidence::open(&earlier).unwrap().evidence
    }

    /// With which code a request fails, and so many were before it.
    type Fails = fn(&ordeal_workloads::Request, u32) -> Option<&'static str>;

    /// The axis of a run of `mixed` for 20 s, with a node cut off in the middle, and so many
    /// requests a second, which fail with the code that is given for them.
    fn of_mixed(rate: u32, fails: Fails) -> AxisVerdict {
        const SECOND: u64 = 1_000_000_000;
        let mut evidence = evidence();
        evidence.plan.rate = rate;
        let at = &mut evidence.record.phases;
        (at.main, at.stopped, at.healed) = (Time(0), Time(20 * SECOND), Time(20 * SECOND));
        evidence.record.faults = vec![record("isolate n2", (5 * SECOND, 15 * SECOND))];
        let mixed = WorkloadName::MIXED.build(4);
        let mut streams: Vec<_> = (0..4).map(|worker| mixed.generator(1, worker)).collect();
        let mut coverage = Coverage::new(&evidence, &*mixed);
        for number in 0..20 * rate {
            let request = streams[number as usize % 4].next_request();
            let error = fails(&request, number);
            let begun = u64::from(number) * SECOND / u64::from(rate);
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
            coverage.see(&Operation {
                invocation: event(EventKind::Invoke, begun),
                completion: Some(Event {
                    error: error.map(|code| EventError {
                        code: code.into(),
                        message: String::new(),
                    }),
                    ..event(end, begun + 1)
                }),
            });
        }
        coverage.finish()
    }

    #[test]
    fn each_workload_of_a_mix_is_asked_for_by_itself_as_far_as_chance_allows() {
        let served = of_mixed(100, |_, _| None);
        assert_eq!(served.validity, Validity::Valid, "{}", served.summary);
        let no_lock: Fails = |request, _| (request.f == "acquire").then_some("NO_LEADER");
        let no_append: Fails = |request, _| {
            let is_it = request.f == "txn" && !request.is_read();
            is_it.then_some("NOT_CONNECTED")
        };
        for (name, fails) in [("lock", no_lock), ("append", no_append)] {
            let axis = of_mixed(100, fails);
            assert_eq!(axis.validity, Validity::Unknown, "{}", axis.summary);
            let words =
                format!(" in {name} succeeded inside faults that leave a majority: fault 1");
            assert!(
                axis.summary.contains("but no write of "),
                "{}",
                axis.summary
            );
            assert!(axis.summary.contains(&words), "{}", axis.summary);
            let rarely = of_mixed(8, fails);
            assert_eq!(rarely.validity, Validity::Valid, "{}", rarely.summary);
        }
    }

    #[test]
    fn a_lock_that_another_client_holds_is_service() {
        // As the bundled node tells it, and as client programs do; some nodes are cut off.
        let held: [Fails; 2] = [
            |request, number| match (request.f, number % 3) {
                ("acquire", 0) => Some("NOT_CONNECTED"),
                ("acquire", _) => Some("HELD"),
                _ => None,
            },
            |request, _| (request.f == "acquire").then_some("FAIL"),
        ];
        for fails in held {
            let axis = of_mixed(100, fails);
            assert_eq!(axis.validity, Validity::Valid, "{}", axis.summary);
        }
    }
}
