//! The outcomes of a scenario's or an episode's steps.

use super::interval::Interval;
use crate::finding::facts::FailedStep;
use crate::plan::Plan;
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::Step;
use ordeal_nemesis::scenario::{Condition, StepEvent, StepStatus};
use std::collections::BTreeMap;

/// A step that was carried out, that failed, or that was missed.
#[derive(Clone, Debug)]
pub(crate) struct EndedStep {
    /// Its number, from 1.
    number: usize,
    text: String,
    /// What the run observed at its end.
    observed: String,
    /// The step itself, unless the run is too old to tell.
    step: Option<Step>,
    pub(crate) status: StepStatus,
    /// The period from its start to its end, or only its end if the start is unknown.
    pub(crate) during: Interval,
}

impl EndedStep {
    /// Pairs the stored start and end of each step.
    pub(super) fn all(events: &[StepEvent], plan: &Plan) -> Vec<Self> {
        let mut starts = BTreeMap::new();
        let mut steps = Vec::new();
        for event in events {
            if event.what == StepStatus::Begun {
                starts.insert(event.step, event.time_ns);
                continue;
            }

            let start_ns = starts.get(&event.step).copied().unwrap_or(event.time_ns);
            steps.push(EndedStep {
                number: event.step,
                text: event.text.clone(),
                observed: event.message.clone(),
                step: step_of(event, plan),
                status: event.what,
                during: Interval::from_nanos(start_ns.min(event.time_ns), event.time_ns),
            });
        }
        steps
    }

    pub(crate) fn end(&self) -> Time {
        self.during.last()
    }

    /// Returns true if it ran to its end, with whichever result.
    pub(crate) fn has_run(&self) -> bool {
        matches!(self.status, StepStatus::Met | StepStatus::Failed)
    }

    pub(crate) fn is_expectation(&self) -> bool {
        matches!(self.step, Some(Step::Expect { .. }))
    }

    /// Returns true for `expect no ok`, which fails if an operation succeeds.
    pub(crate) fn forbids_success(&self) -> bool {
        matches!(&self.step, Some(Step::Expect { that, .. }) if matches!(that, Condition::NoOk(_)))
    }

    /// Returns the facts with which a verdict reports that it failed or was missed.
    pub(crate) fn as_failed(&self) -> FailedStep {
        FailedStep {
            step: self.number,
            text: self.text.clone(),
            observed: self.observed.clone(),
            time: self.end(),
        }
    }
}

/// Returns the step that `event` is about.
///
/// The text of an old run does not parse, so the step is then looked up in the plan by its number.
/// That is only a fallback, because steps that were generated during the run shift the numbers.
fn step_of(event: &StepEvent, plan: &Plan) -> Option<Step> {
    if let Ok(step) = event.text.parse() {
        return Some(step);
    }
    let index = event.step.checked_sub(1)?;
    plan.faults.all_steps().nth(index).cloned()
}
