//! What a scenario's steps came to, as findings.
//!
//! A missed step says that the scenario did not come about: thin coverage. A failed expectation
//! says something about the target: lost progress.

use crate::evidence::Evidence;
use crate::verdict::{new_anomaly, new_finding};
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::scenario::{Step, StepEvent, StepStatus};
use serde_json::json;

fn anomalies(steps: &[StepEvent], what: StepStatus, kind: &str) -> Vec<Anomaly> {
    let told = steps.iter().filter(|event| event.what == what);
    told.map(|event| {
        let message = format!("step {} ({}): {}", event.step, event.text, event.message);
        new_anomaly(kind, message)
    })
    .collect()
}

/// Whether every step was done: for the coverage axis.
pub(super) fn finding(evidence: &Evidence) -> Option<Finding> {
    let scenario = evidence.plan.scenario.as_ref()?;
    Some(coverage(
        scenario.script.steps.len(),
        &evidence.steps,
        evidence.record.interrupted.is_some(),
    ))
}

fn coverage(planned: usize, steps: &[StepEvent], interrupted: bool) -> Finding {
    let is_over = |event: &&StepEvent| matches!(event.what, StepStatus::Met | StepStatus::Failed);
    let done = steps.iter().filter(is_over).count();
    let anomalies = anomalies(steps, StepStatus::Missed, "step_missed");
    let (validity, summary) = match anomalies.first() {
        None if done == planned => (Validity::Valid, format!("all {planned} steps were done")),
        None => (
            Validity::Unknown,
            format!("{done} of {planned} steps were done"),
        ),
        Some(_) if interrupted => (
            Validity::Unknown,
            format!("interrupted after {done} of {planned} steps"),
        ),
        Some(missed) => (Validity::Invalid, format!("missed {}", missed.details)),
    };
    let statistics = [("steps", json!(planned)), ("done", json!(done))];
    let mut finding = new_finding("scenario", validity, summary, statistics);
    finding.anomalies = anomalies;
    finding
}

/// Whether what was expected held: for the progress axis.
pub(super) fn expectations(evidence: &Evidence) -> Option<Finding> {
    let scenario = evidence.plan.scenario.as_ref()?;
    let steps = scenario.script.steps.iter();
    let expected = steps
        .filter(|step| matches!(step, Step::Expect { .. }))
        .count();
    (expected > 0).then(|| progress(expected, &evidence.steps))
}

fn progress(expected: usize, steps: &[StepEvent]) -> Finding {
    let anomalies = anomalies(steps, StepStatus::Failed, "expectation_failed");
    let (validity, summary) = match anomalies.first() {
        None => (
            Validity::Valid,
            format!("no expectation of {expected} failed"),
        ),
        Some(first) => (Validity::Invalid, format!("failed: {}", first.details)),
    };
    let statistics = [("expected", json!(expected))];
    let mut finding = new_finding("expectations", validity, summary, statistics);
    finding.anomalies = anomalies;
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
            message: "nobody leads".into(),
        }
    }

    #[test]
    fn a_missed_step_is_thin_coverage_and_a_failed_expectation_lost_progress() {
        let met = [event(1, StepStatus::Begun), event(1, StepStatus::Met)];
        assert_eq!(coverage(1, &met, false).validity, Validity::Valid);
        assert_eq!(coverage(2, &met, false).validity, Validity::Unknown);
        assert_eq!(progress(1, &met).validity, Validity::Valid);
        let failed = [event(1, StepStatus::Failed)];
        assert_eq!(coverage(1, &failed, false).validity, Validity::Valid);
        let told = progress(1, &failed);
        assert_eq!(told.validity, Validity::Invalid);
        assert_eq!(
            told.details.to_string(),
            "failed: step 1 (expect leader): nobody leads"
        );
        let missed = [event(1, StepStatus::Missed)];
        assert_eq!(coverage(1, &missed, false).validity, Validity::Invalid);
        assert_eq!(coverage(1, &missed, true).validity, Validity::Unknown);
    }
}
