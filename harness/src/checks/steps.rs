//! Turns the outcomes of a scenario's or an episode's steps into findings.
//!
//! A step is *missed* if it could not be carried out. The scenario then did not run as written,
//! which affects coverage. An `expect` step *fails* if the target does not behave as expected,
//! which affects progress.

use super::ruling::worst;
use super::survey::Survey;
use super::symptom::{Symptom, planned_step};
use crate::finding::check::Check;
use crate::finding::facts::{Expectations, FailedStep, ScenarioOutcome, ScenarioProgress};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::Step;
use ordeal_nemesis::scenario::{StepEvent, StepStatus};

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
pub(super) fn expectations(survey: &Survey<'_>) -> Option<Finding> {
    let evidence = survey.evidence;
    let is_expectation = |step: &Step| matches!(step, Step::Expect { .. });
    let is_planned = evidence.plan.faults.all_steps().any(is_expectation);

    // Count the expectations that ran, and not those in the plan: a run may end before a step, and
    // episodes that fill a set time repeat their steps.
    let evaluated = evidence.steps.iter().filter(|event| has_run(event));
    let steps = evaluated.filter_map(|event| planned_step(event, evidence));
    let expected = steps.filter(is_expectation).count();

    let failed = failed_steps(&evidence.steps, StepStatus::Failed);
    let rulings = survey
        .rulings_on(|symptom| matches!(symptom, Symptom::FailedExpectation { .. }).then_some(()));
    let validity = worst(&rulings);
    let overload = rulings.iter().find_map(|(_, ruling)| ruling.overload());
    // Mention the machine's load only if it is what keeps the result from being a violation.
    let overload = overload.filter(|_| validity == Validity::Unknown);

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
