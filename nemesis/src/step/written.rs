//! A step as a file has it: a line, a table, or a `repeat` table with further steps.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize, de};

use super::{Heal, Step, draft::StepDraft, error::StepError, line::parse_line};

/// A step that is written as a table or as a line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct WrittenStep(StepDraft);

impl WrittenStep {
    /// Returns the step, unless it is invalid or a repetition.
    pub(crate) fn single(self) -> Result<Step, StepError> {
        self.0.try_into()
    }

    /// Returns the step or, if it has `repeat`, the steps of all its repetitions.
    ///
    /// # Errors
    ///
    /// Fails if a step is invalid, or if there would be more than `limit`.
    pub fn expand(self, limit: usize) -> Result<Vec<Step>, StepError> {
        let steps = expand_repetitions(self.0, limit)?;
        for step in &steps {
            step.check_count().map_err(StepError::Condition)?;
        }
        Ok(steps)
    }
}

impl<'de> Deserialize<'de> for WrittenStep {
    fn deserialize<D: de::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(TableOrLine).map(Self)
    }
}

/// The serde visitor that accepts both spellings of a step.
struct TableOrLine;

impl<'de> de::Visitor<'de> for TableOrLine {
    type Value = StepDraft;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a step, as a table or a line")
    }

    fn visit_str<E: de::Error>(self, line: &str) -> Result<StepDraft, E> {
        parse_line(line).map_err(E::custom)
    }

    fn visit_map<M: de::MapAccess<'de>>(self, map: M) -> Result<StepDraft, M::Error> {
        StepDraft::deserialize(de::value::MapAccessDeserializer::new(map))
    }
}

/// Returns the steps that `draft` represents, which must be at most `limit`.
pub(super) fn expand_repetitions(
    mut draft: StepDraft,
    limit: usize,
) -> Result<Vec<Step>, StepError> {
    let missing = |key, step| Err(StepError::Missing { key, step });
    let (times, written) = match (draft.repeat.take(), draft.steps.take()) {
        (None, None) => return Ok(vec![draft.try_into()?]),
        (None, Some(_)) => return missing("repeat", "steps"),
        (Some(_), None) => return missing("steps", "repeat"),
        (Some(times), Some(written)) => (times, written),
    };
    if draft != StepDraft::default() {
        let why = "a `repeat` step has only the keys `repeat` and `steps`";
        return Err(StepError::Condition(why.to_owned()));
    }

    let mut body = Vec::new();
    for WrittenStep(inner) in written {
        body.extend(expand_repetitions(inner, limit)?);
    }
    let count = times.saturating_mul(body.len());
    if !(1..=limit).contains(&count) {
        let why = format!("`repeat` must result in 1 to {limit} steps, got {count}");
        return Err(StepError::Condition(why));
    }

    // Fault names must be unique, so all repetitions but the last get numbered names. The last one
    // keeps the names as written, so that later steps can refer to them.
    let earlier = (1..times).flat_map(|round| with_numbered_faults(&body, round));
    Ok(earlier.chain(body.iter().cloned()).collect())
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
