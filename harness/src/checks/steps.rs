//! Turns the outcomes of steps into findings.
//!
//! A missed step means that the scenario did not run as written, so it affects coverage. A failed
//! expectation is a property of the target, so it affects progress.

use super::survey::Survey;
use crate::evidence::Evidence;
use crate::finding::check::Check;
use crate::finding::facts::{
    Expectations, FailedStep, Overload, ScenarioOutcome, ScenarioProgress,
};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::Step;
use ordeal_nemesis::scenario::{Condition, StepEvent, StepStatus};

/// Returns the steps that ended with `status`.
fn failed_steps(steps: &[StepEvent], status: StepStatus) -> Vec<FailedStep> {
    let failed = steps.iter().filter(|event| event.what == status);
    let failed = failed.map(|event| FailedStep {
        step: event.step,
        text: event.text.clone(),
        observed: event.message.clone(),
        time: Time(event.time_ns),
    });
    failed.collect()
}

fn has_run(event: &StepEvent) -> bool {
    matches!(event.what, StepStatus::Met | StepStatus::Failed)
}

fn anomalies(kind: &str, steps: &[FailedStep]) -> Vec<Anomaly> {
    steps.iter().map(|step| Anomaly::new(kind, step)).collect()
}

/// Checks that every step ran.
pub(super) fn completion(&Survey { evidence, .. }: &Survey<'_>) -> Option<Finding> {
    let planned = evidence.plan.faults.steps().len();
    let steps = &evidence.steps;
    let interrupted = evidence.record.interrupted.is_some();
    let completed = steps.iter().filter(|event| has_run(event)).count();
    let missed = failed_steps(steps, StepStatus::Missed);
    let (validity, outcome) = match missed.first().cloned() {
        None if completed == planned => (Validity::Valid, ScenarioOutcome::Completed),
        None => (Validity::Unknown, ScenarioOutcome::Incomplete),
        Some(_) if interrupted => (Validity::Unknown, ScenarioOutcome::Interrupted),
        Some(first) => (Validity::Invalid, ScenarioOutcome::StepMissed { first }),
    };
    let facts = ScenarioProgress {
        steps: planned,
        completed,
        outcome,
    };
    let mut finding = Check::Scenario.finding(validity, &facts);
    finding.anomalies = anomalies("step_missed", &missed);
    finding.statistics.insert("steps".into(), planned.into());
    finding.statistics.insert("done".into(), completed.into());
    Some(finding)
}

/// Checks that no `expect` step failed. Returns `None` if the plan has no such step.
///
/// Expectations are in real time, so an overload makes their failure inconclusive. It cannot
/// explain an operation that succeeded although `no ok` was expected.
pub(super) fn expectations(&Survey { evidence, .. }: &Survey<'_>) -> Option<Finding> {
    // An event has its step in the stored form, except in old runs. Its number identifies the step
    // only if no generated round came before.
    let step = |line: &str, number: usize| {
        let planned = || {
            evidence
                .plan
                .faults
                .all_steps()
                .nth(number.checked_sub(1)?)
                .cloned()
        };
        line.parse::<Step>().ok().or_else(planned)
    };
    let is_expectation = |step: &Step| matches!(step, Step::Expect { .. });
    let is_planned = evidence.plan.faults.all_steps().any(is_expectation);
    // A run may end before a step, and episodes that fill a set time repeat theirs.
    let evaluated = evidence.steps.iter().filter(|event| {
        has_run(event)
            && step(&event.text, event.step)
                .as_ref()
                .is_some_and(is_expectation)
    });
    let expected = evaluated.count();
    let failed = failed_steps(&evidence.steps, StepStatus::Failed);
    let forbids_success = |failed: &FailedStep| match step(&failed.text, failed.step) {
        Some(Step::Expect { that, .. }) => matches!(that, Condition::NoOk(_)),
        _ => false,
    };
    let excuse = |failed: &FailedStep| {
        if forbids_success(failed) {
            None
        } else {
            overload_around(failed, evidence)
        }
    };
    // The result is inconclusive only if an overload excuses every failure.
    let excuses: Option<Vec<Overload>> = failed.iter().map(excuse).collect();
    let overload = excuses.and_then(|all| all.first().copied());
    let (validity, overload) = match overload {
        _ if failed.is_empty() => (Validity::Valid, None),
        Some(_) => (Validity::Unknown, overload),
        None => (Validity::Invalid, None),
    };
    let facts = Expectations {
        expected,
        failed: failed.len(),
        first: failed.first().cloned(),
        overload,
    };
    let mut finding = Check::Expectations.finding(validity, &facts);
    finding.anomalies = anomalies("expectation_failed", &failed);
    finding.statistics = [("expected".into(), expected.into())].into();
    is_planned.then_some(finding)
}

/// Returns the overload during the whole main phase, or else during the `failed` step.
fn overload_around(failed: &FailedStep, evidence: &Evidence) -> Option<Overload> {
    let load = &evidence.record.machine_load;
    let phases = &evidence.record.phases;
    load.overload(phases.main, phases.stopped).or_else(|| {
        let begun = evidence.steps.iter().rfind(|event| {
            event.step == failed.step
                && event.what == StepStatus::Begun
                && event.time_ns <= failed.time.0
        })?;
        load.overload(Time(begun.time_ns), failed.time)
    })
}
