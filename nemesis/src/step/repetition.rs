//! Expands the `repeat` steps of a scenario.

use std::collections::BTreeSet;

use super::{Heal, Step, draft::StepDraft, error::StepError, line::WrittenStep};

impl WrittenStep {
    /// Returns the step or, if it has `repeat`, the steps of all its repetitions.
    ///
    /// # Errors
    ///
    /// Fails if a step is invalid, or if there would be more than `limit`.
    pub fn expand(self, limit: usize) -> Result<Vec<Step>, StepError> {
        let steps = self.0.into_steps(limit)?;
        for step in &steps {
            step.check_count().map_err(StepError::Condition)?;
        }
        Ok(steps)
    }
}

impl StepDraft {
    /// Returns the steps that the draft stands for, which must be at most `limit`.
    pub(crate) fn into_steps(mut self, limit: usize) -> Result<Vec<Step>, StepError> {
        let missing = |key, step| Err(StepError::Missing { key, step });
        let (times, written) = match (self.repeat.take(), self.steps.take()) {
            (None, None) => return Ok(vec![self.try_into()?]),
            (None, Some(_)) => return missing("repeat", "steps"),
            (Some(_), None) => return missing("steps", "repeat"),
            (Some(times), Some(written)) => (times, written),
        };
        if self != Self::default() {
            let why = "a `repeat` step has only the keys `repeat` and `steps`";
            return Err(StepError::Condition(why.to_owned()));
        }
        let mut body = Vec::new();
        for WrittenStep(draft) in written {
            body.extend(draft.into_steps(limit)?);
        }
        let count = times.saturating_mul(body.len());
        if !(1..=limit).contains(&count) {
            let why = format!("`repeat` must result in 1 to {limit} steps, got {count}");
            return Err(StepError::Condition(why));
        }
        // The last round keeps the fault names as written, so later steps can refer to them.
        let earlier = (1..times).flat_map(|round| with_numbered_faults(&body, round));
        Ok(earlier.chain(body.iter().cloned()).collect())
    }
}

/// Returns `steps` with `round` appended to the fault names that they define, which must be unique.
fn with_numbered_faults(steps: &[Step], round: usize) -> Vec<Step> {
    let defined = BTreeSet::from_iter(steps.iter().filter_map(|step| match step {
        Step::Inject { name, .. } => name.as_deref(),
        _ => None,
    }));
    let mut numbered = steps.to_vec();
    for step in &mut numbered {
        let name = match step {
            Step::Inject { name, .. } => name.as_mut(),
            Step::Await(name) | Step::Heal(Heal::Named(name)) => Some(name),
            _ => None,
        };
        if let Some(name) = name
            && defined.contains(name.as_str())
        {
            *name = format!("{name}-round-{round}");
        }
    }
    numbered
}
