//! Turns the outcomes of a scenario's or an episode's steps into findings.
//!
//! Example: no leader appears. `wait leader` is then *missed*: the scenario did not run as written,
//! which affects coverage. `expect leader` *fails*: the target did not behave as expected, which
//! affects progress.

use super::ruling::worst;
use super::survey::Survey;
use super::symptom::Symptom;
use crate::finding::check::Check;
use crate::finding::facts::{Expectations, FailedStep, ScenarioOutcome, ScenarioProgress};
use crate::timeline::{EndedStep, Run};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_nemesis::internal::Step;
use ordeal_nemesis::scenario::StepStatus;

/// Returns the steps that ended with `status`.
fn failed_steps(steps: &[EndedStep], status: StepStatus) -> Vec<FailedStep> {
    let failed = steps.iter().filter(|step| step.status == status);
    failed.map(EndedStep::as_failed).collect()
}

fn anomalies(kind: &str, steps: &[FailedStep]) -> Vec<Anomaly> {
    steps.iter().map(|step| Anomaly::new(kind, step)).collect()
}

/// Checks that every step ran.
pub(super) fn completion(&Survey { run, .. }: &Survey<'_>) -> Option<Finding> {
    let planned = run.plan.faults.steps().len();
    let steps = &run.timeline.steps;
    let interrupted = run.timeline.is_interrupted();
    let completed = steps.iter().filter(|step| step.has_run()).count();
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
    let Run { plan, timeline } = survey.run;
    let is_expectation = |step: &Step| matches!(step, Step::Expect { .. });
    let is_planned = plan.faults.all_steps().any(is_expectation);

    // Count the expectations that ran, and not those in the plan: a run may end before a step, and
    // episodes that fill a set time repeat their steps.
    let evaluated = timeline.steps.iter().filter(|step| step.has_run());
    let expected = evaluated.filter(|step| step.is_expectation()).count();

    let failed = failed_steps(&timeline.steps, StepStatus::Failed);
    let rulings =
        survey.rulings_on(|symptom| matches!(symptom, Symptom::FailedExpectation(_)).then_some(()));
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
