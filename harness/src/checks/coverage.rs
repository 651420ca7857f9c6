//! The coverage checks. A run is meaningful only if its planned faults were confirmed and clients
//! completed operations during them.
//!
//! The checks count *rounds*, which are single attempts at a fault situation. `coverage/rule.rs`
//! says when a round counts.

mod activity;
mod crash_points;
mod cut_short;
mod data_failover;
mod majority;
mod operations;
mod request;
mod rounds;
mod rule;
mod service;
mod shards;
mod situations;
mod tally;
mod timing;
mod unused_disks;

use crate::custom::OperationKinds;
use crate::finding::check::Check;
use crate::finding::facts::{ActiveFaults, ClassCount, FaultCoverage, FaultOutcome, Unhealed};
use crate::plan::{FaultSource, PlannedWorkers};
use crate::timeline::{Fault, Outcome, Run, Timeline};
use crate::verdict::AxisVerdict;
use activity::Activity;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_nemesis::internal::FaultKind;
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::workload::Workload;
use request::TimedRequest;
use rule::{Round, lacking};
use serde_json::json;
use service::ServiceCoverage;
use std::collections::BTreeMap;
use std::num::NonZeroUsize;

pub(super) use crash_points::finding as crash_points;
pub(super) use data_failover::finding as data_failover;
pub(super) use shards::finding as shards;
pub(super) use situations::unreached;
pub(super) use timing::check_failover as failover;
pub(super) use unused_disks::finding as unused_disks;

/// The state of all coverage checks during one pass over a run's history.
pub(super) struct Coverage<'a> {
    run: Run<'a>,
    workload: &'a dyn Workload,
    kinds: OperationKinds,
    pub(super) service: ServiceCoverage<'a>,
    activity: Activity<'a>,
}

impl<'a> Coverage<'a> {
    pub(super) fn new(run: Run<'a>, workload: &'a dyn Workload) -> Self {
        Coverage {
            run,
            workload,
            kinds: run.plan.clients.kinds(),
            service: ServiceCoverage::new(run, workload.kinds().into_iter().collect()),
            activity: Activity::new(run),
        }
    }

    /// Counts `operation`. Operations may arrive in any order. The harness's own probes and final
    /// reads are ignored.
    pub(super) fn record(&mut self, operation: &Operation) {
        let plan = self.run.plan;
        let end = self.run.timeline.phases.healed;
        let workers = PlannedWorkers::of(plan);
        // A worker's process ids differ by multiples of the stride, so the remainder is its index.
        // The indexes beyond the workers belong to the harness.
        let worker = operation.invocation.process.0 % workers.process_stride();
        if worker < u64::from(plan.clients.worker_count()) {
            let request = TimedRequest::of(operation, end, &self.kinds);
            self.activity.record(&operation.invocation);
            // A timeout of a short-timeout client does not show that the cluster is unavailable.
            if request.is_ok || !workers.has_short_timeout(worker) {
                let part = self.workload.part_of(&operation.invocation);
                self.service.record(&request, part);
            }
        }
    }

    pub(super) fn episodes(&self) -> Finding {
        rounds::finding(&self.service)
    }

    pub(super) fn operations(&self) -> Finding {
        operations::finding(&self.service)
    }

    pub(super) fn cut_short(&self) -> Option<Finding> {
        cut_short::finding(&self.service)
    }

    pub(super) fn activity(&self) -> Option<Finding> {
        self.activity.finding()
    }
}

/// Combines the coverage findings. Those that only measure messages or stability are appended
/// afterward, so that they stay out of the summary.
pub(super) fn merge(findings: Vec<Finding>) -> AxisVerdict {
    let is_measurement =
        |finding: &Finding| Check::Messages.produced(finding) || Check::Stability.produced(finding);
    let (measurements, findings): (Vec<_>, _) = findings.into_iter().partition(is_measurement);
    let mut axis = AxisVerdict::of(findings);
    axis.findings.extend(measurements);
    axis
}

/// Checks that every required fault class has a confirmed fault, and that all faults were healed.
///
/// An unhealed fault invalidates coverage, because it overlapped every later fault and so the run
/// did not follow its plan.
pub(super) fn faults(coverage: &Coverage<'_>) -> Finding {
    let timeline = coverage.run.timeline;
    let series = rounds::classes(&coverage.service);
    let faults = &timeline.faults;

    let missing = Vec::from_iter(lacking(&series, Round::is_confirmed).map(|class| class.subject));
    // A failed heal counts here even if it did not prevent the check of the recovery.
    let unhealed = timeline.recovery.unhealed.clone().or_else(|| {
        let failed_heals = faults.iter().filter(|fault| !fault.is_healed);
        let faults = Vec::from_iter(failed_heals.map(Fault::reference));
        let active = ActiveFaults::default();
        (!faults.is_empty()).then_some(Unhealed { faults, active })
    });

    // The faults of episodes are in the timeline only once their round has begun. Those in the
    // plan of a session are merely possible.
    let plan = coverage.run.plan;
    let has_planned_faults =
        plan.faults.source() != FaultSource::Prompt && !plan.classes().is_empty();
    let (validity, outcome) = if let Some(unhealed) = unhealed {
        (Validity::Invalid, FaultOutcome::NotHealed { unhealed })
    } else if faults.is_empty() && timeline.is_interrupted() && has_planned_faults {
        (Validity::Unknown, FaultOutcome::NoneStarted)
    } else if faults.is_empty() {
        (Validity::Valid, FaultOutcome::NonePlanned)
    } else if missing.is_empty() {
        (Validity::Valid, FaultOutcome::Confirmed)
    } else if timeline.is_interrupted() {
        (Validity::Unknown, FaultOutcome::Interrupted { missing })
    } else {
        (Validity::Invalid, FaultOutcome::Unconfirmed { missing })
    };

    let after_stop = faults.iter().filter(|fault| fault.came_after_stop).count();
    let facts = FaultCoverage {
        classes: class_counts(faults),
        outcome,
        short_time: timing::short_time(coverage.run),
        after_stop: NonZeroUsize::new(after_stop),
    };
    let mut finding = faults_finding(validity, &facts);

    let is_interrupted = matches!(facts.outcome, FaultOutcome::Interrupted { .. });
    let was_due = |fault: &&Fault| !fault.had_no_time && !fault.came_after_stop;
    for fault in faults.iter().filter(was_due) {
        let is_unconfirmed = match fault.outcome {
            Outcome::Confirmed => false,
            // A fault that an early stop has cut off never had the time to take effect.
            Outcome::Skipped | Outcome::NoEffect => !is_interrupted,
            Outcome::Indeterminate => true,
        };
        if is_unconfirmed || !fault.is_healed {
            finding.anomalies.push(fault_anomaly(fault));
        }
    }
    finding
}

/// Returns the `faults` finding for `facts`, without anomalies.
pub(super) fn faults_finding(validity: Validity, facts: &FaultCoverage) -> Finding {
    let mut finding = Check::Faults.finding(validity, facts);
    for (class, count) in &facts.classes {
        let counts = json!({ "planned": count.planned, "proven": count.confirmed });
        finding.statistics.insert(class.to_string(), counts);
    }
    finding
}

/// Counts the faults of each class. A power loss on unused disks is counted among the kills.
fn class_counts(faults: &[Fault]) -> BTreeMap<FaultKind, ClassCount> {
    let mut counts: BTreeMap<FaultKind, ClassCount> = BTreeMap::new();
    for fault in faults {
        let tested = fault.tested_class();
        let count = counts.entry(tested.unwrap_or(fault.class())).or_default();
        count.planned += 1;
        count.confirmed += usize::from(tested.is_some());
    }
    counts
}

/// Returns the anomaly for a fault that was not confirmed or not healed.
fn fault_anomaly(fault: &Fault) -> Anomaly {
    let kind = match (fault.outcome, fault.is_healed) {
        // A failed heal takes precedence over the fault's effect.
        (Outcome::Confirmed, _) | (_, false) => "fault_not_healed",
        (Outcome::Skipped, true) => "fault_skipped",
        (Outcome::NoEffect, true) => "fault_without_effect",
        (Outcome::Indeterminate, true) => "fault_indeterminate",
    };
    let mut anomaly = Anomaly::new(kind, &fault.as_unconfirmed());
    anomaly.nodes = fault.nodes.iter().map(ToString::to_string).collect();
    anomaly.faults = vec![fault.id.into()];
    anomaly
}

/// Returns an unknown finding if a fault was to start at a trigger, such as a certain disk write,
/// and was never confirmed. A step does not wait for its trigger, so no missed step shows this.
pub(super) fn triggers(timeline: &Timeline) -> Option<Finding> {
    let mut faults = timeline.faults.iter();
    let missed = faults.find(|fault| fault.spec.trigger.is_some() && !fault.is_confirmed())?;
    Some(Check::Triggers.finding(Validity::Unknown, &missed.as_unconfirmed()))
}

/// Reports the outcome of the closing steps, the leader changes and restarts that precede the final
/// reads. The finding is only informative.
pub(super) fn closing(timeline: &Timeline) -> Option<Finding> {
    let closing = timeline.closing.as_ref()?;
    Some(Check::Closing.finding(Validity::Valid, closing))
}
