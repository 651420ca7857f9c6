//! Turns the outcomes of a scenario's steps into findings.
//!
//! A missed step means that the scenario did not run as written, so it affects coverage. A failed
//! expectation is a property of the target, so it affects progress.

use super::survey::Survey;
use crate::facts::{Expectations, FailedStep, Overload, ScenarioOutcome, ScenarioProgress};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::scenario::{Step, StepEvent, StepStatus};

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

fn anomalies(kind: &str, steps: &[FailedStep]) -> Vec<Anomaly> {
    steps.iter().map(|step| Anomaly::new(kind, step)).collect()
}

/// Checks that every step ran.
pub(super) fn completion(&Survey { evidence, .. }: &Survey<'_>) -> Option<Finding> {
    let scenario = evidence.plan.scenario.as_ref()?;
    Some(coverage(
        scenario.script.steps.len(),
        &evidence.steps,
        evidence.record.interrupted.is_some(),
    ))
}

fn coverage(planned: usize, steps: &[StepEvent], interrupted: bool) -> Finding {
    let has_run = |event: &&StepEvent| matches!(event.what, StepStatus::Met | StepStatus::Failed);
    let completed = steps.iter().filter(has_run).count();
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
    let mut finding = Finding::new("scenario", validity, &facts);
    finding.anomalies = anomalies("step_missed", &missed);
    finding.statistics.insert("steps".into(), planned.into());
    finding.statistics.insert("done".into(), completed.into());
    finding
}

/// Checks that no `expect` step failed. Returns `None` if the plan has no such step.
pub(super) fn expectations(&Survey { evidence, .. }: &Survey<'_>) -> Option<Finding> {
    let scenario = evidence.plan.scenario.as_ref()?;
    let steps = scenario.script.steps.iter();
    let expected = steps
        .filter(|step| matches!(step, Step::Expect { .. }))
        .count();
    let (load, at) = (&evidence.record.machine_load, &evidence.record.phases);
    let overload = load.overload(at.main, at.stopped);
    (expected > 0).then(|| progress(expected, &evidence.steps, overload))
}

/// Expectations have deadlines, so an `overload` makes their failure inconclusive.
fn progress(expected: usize, steps: &[StepEvent], overload: Option<Overload>) -> Finding {
    let failed = failed_steps(steps, StepStatus::Failed);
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
    let mut finding = Finding::new("expectations", validity, &facts);
    finding.anomalies = anomalies("expectation_failed", &failed);
    finding
        .statistics
        .insert("expected".into(), expected.into());
    finding
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(step: usize, what: StepStatus) -> StepEvent {
        StepEvent {
            time_ns: 1,
            step,
            what,
            text: "expect leader".into(),
            message: "there is no leader".into(),
        }
    }

    #[test]
    fn missed_steps_affect_coverage_and_failures_affect_progress() {
        let met = [event(1, StepStatus::Begun), event(1, StepStatus::Met)];
        assert_eq!(coverage(1, &met, false).validity, Validity::Valid);
        assert_eq!(coverage(2, &met, false).validity, Validity::Unknown);
        let overload = Some(Overload::CpuWait {
            ran_ms: 1,
            waited_ms: 9,
        });
        assert_eq!(progress(1, &met, overload).validity, Validity::Valid);
        let failed = [event(1, StepStatus::Failed)];
        assert_eq!(coverage(1, &failed, false).validity, Validity::Valid);
        let finding = progress(1, &failed, None);
        assert_eq!(finding.validity, Validity::Invalid);
        assert_eq!(finding.details["first"]["text"], "expect leader");
        assert_eq!(progress(1, &failed, overload).validity, Validity::Unknown);
        let missed = [event(1, StepStatus::Missed)];
        assert_eq!(coverage(1, &missed, false).validity, Validity::Invalid);
        assert_eq!(coverage(1, &missed, true).validity, Validity::Unknown);
    }
}
