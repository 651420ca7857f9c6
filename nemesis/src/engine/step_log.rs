//! Reports the outcomes of steps.
//!
//! A step is *checked* if its outcome affects the verdict: every step of a scenario, and each
//! `expect` of an episode. Its events go to the cluster's log. Of the other steps, only notable
//! outcomes are kept, in the record of the current round (one repetition of an episode's steps).

use super::{
    cluster::Cluster,
    outcome::{Break, Outcome, StepEvent, StepStatus},
    settings::CheckedSteps,
    source::NumberedStep,
};
use crate::step::{Step, WaitLimit};

/// The destination of step events.
pub(super) struct StepLog {
    checked_steps: CheckedSteps,
    /// The events that do not affect the verdict, but explain what the current round did.
    round_events: Vec<StepEvent>,
    /// Whether the current round has missed a step without which it did not reach its situation.
    is_round_incomplete: bool,
}

impl StepLog {
    pub(super) fn new(checked_steps: CheckedSteps) -> Self {
        Self {
            checked_steps,
            round_events: Vec::new(),
            is_round_incomplete: false,
        }
    }

    pub(super) fn begin_round(&mut self) {
        self.round_events.clear();
        self.is_round_incomplete = false;
    }

    pub(super) fn round_events(&self) -> &[StepEvent] {
        &self.round_events
    }

    pub(super) fn is_round_incomplete(&self) -> bool {
        self.is_round_incomplete
    }

    /// Returns the final outcome of `step`. A checked step that failed becomes a missed one, which
    /// ends the scenario, because the following steps rely on its effect. A failed `expect` is left
    /// as it is, because it is a finding about the target.
    pub(super) fn classify(&self, step: &Step, outcome: Outcome) -> Outcome {
        let is_expectation = matches!(step, Step::Expect { .. });
        match outcome {
            Err(Break::Failed(message)) if self.is_checked(step) && !is_expectation => {
                Err(Break::Missed(message))
            }
            outcome => outcome,
        }
    }

    /// Reports that a step has begun.
    pub(super) fn report_start(&mut self, cluster: &mut dyn Cluster, numbered: &NumberedStep) {
        self.report(cluster, numbered, StepStatus::Begun, "");
    }

    /// Reports that a step has ended with `outcome`.
    pub(super) fn report_end(
        &mut self,
        cluster: &mut dyn Cluster,
        numbered: &NumberedStep,
        outcome: &Outcome,
    ) {
        let (status, message) = match outcome {
            Ok(message) => (StepStatus::Met, message.as_str()),
            Err(Break::Failed(message)) => (StepStatus::Failed, message.as_str()),
            Err(Break::Missed(message)) => (StepStatus::Missed, message.as_str()),
            Err(Break::Outage(_)) => (StepStatus::Missed, "the cluster did not serve"),
            Err(Break::Halt(_)) => (
                StepStatus::Missed,
                "the run ended before the step completed",
            ),
        };

        if status == StepStatus::Missed && is_essential(&numbered.step) {
            self.is_round_incomplete = true;
        }
        self.report(cluster, numbered, status, message);
    }

    fn report(
        &mut self,
        cluster: &mut dyn Cluster,
        numbered: &NumberedStep,
        status: StepStatus,
        message: &str,
    ) {
        let time_ns = cluster.now_ns();
        let event = || StepEvent {
            time_ns,
            step: numbered.number,
            what: status,
            text: numbered.step.to_string(),
            message: message.to_owned(),
        };

        let is_control = matches!(numbered.step, Step::Control(_));
        let is_end_of_control = is_control && status != StepStatus::Begun;
        if self.is_checked(&numbered.step) {
            cluster.report(event());
        } else if is_end_of_control || status == StepStatus::Missed {
            self.round_events.push(event());
        }
    }

    /// Returns true if the outcome of `step` affects the verdict.
    fn is_checked(&self, step: &Step) -> bool {
        match self.checked_steps {
            CheckedSteps::All => true,
            CheckedSteps::Expectations => matches!(step, Step::Expect { .. }),
        }
    }
}

/// Returns true if `step` verifies that its round has reached the intended situation.
fn is_essential(step: &Step) -> bool {
    match step {
        Step::Expect { .. } => true,
        Step::Wait { limit, .. } => matches!(limit, WaitLimit::Within(_)),
        _ => false,
    }
}
