//! Formats the steps of a transaction. An anomaly usually concerns only one or two of them, namely
//! those on the keys and elements of its [`Subject`].

use super::value::{brief, brief_with};
use crate::checks::diagnosis::Subject;
use ordeal_checker::render::counted;
use ordeal_workloads::Key;
use ordeal_workloads::pairing::Operation;
use serde_json::Value;

/// One step of a transaction: a read, a write or an append.
pub(super) struct Step<'a> {
    name: &'a str,
    key: &'a Value,
    /// The value that is written or that was read. It is `None` for a read without a response.
    pub(super) value: Option<&'a Value>,
}

/// Returns the steps of `operation`, with the results of its reads. Returns `None` unless it is a
/// transaction of the built-in form; a custom workload's `txn` can have any argument.
pub(super) fn steps(operation: &Operation) -> Option<Vec<Step<'_>>> {
    let invocation = Some(&operation.invocation).filter(|invocation| invocation.f == "txn")?;
    let requested = invocation
        .value
        .as_array()
        .filter(|steps| !steps.is_empty())?;
    let results = operation.success().map(|completion| &completion.value);
    // Each step is `[name, key, value]`, such as `["append", 3, 17]` or `["r", 4, null]`.
    let steps = requested.iter().enumerate().map(|(index, step)| {
        let name = step.get(0)?.as_str()?;
        let key = step.get(1)?;
        let value = match name {
            "r" => results.and_then(|results| results.get(index)?.get(2)),
            "w" | "append" => step.get(2),
            _ => return None,
        };
        Some(Step { name, key, value })
    });
    steps.collect()
}

impl Step<'_> {
    pub(super) fn is_read(&self) -> bool {
        self.name == "r"
    }

    pub(super) fn is_on(&self, key: &Value) -> bool {
        self.key == key
    }

    /// Returns true if this step writes one of the elements of `subject` to one of its keys.
    pub(super) fn writes(&self, subject: &Subject) -> bool {
        let is_element = self
            .value
            .is_some_and(|value| subject.elements.contains(value));
        !self.is_read() && is_element && subject.keys.contains(self.key)
    }

    /// Formats the step: `append 5 to k3`, `read k3 → [5]`.
    pub(super) fn text(&self, subject: &Subject) -> String {
        let key = self
            .key
            .as_u64()
            .map_or_else(|| brief(self.key), |key| Key(key).to_string());
        let value = self.value.map(|value| brief_with(value, &subject.elements));
        match (self.name, value) {
            (_, None) => format!("read {key}"),
            ("r", Some(value)) => format!("read {key} → {value}"),
            ("w", Some(value)) => format!("write {key} = {value}"),
            (name, Some(value)) => format!("{name} {value} to {key}"),
        }
    }
}

/// Formats those of `steps` that are on the keys of `subject`, and counts the others. If none is,
/// formats all of them.
pub(super) fn steps_text(steps: &[Step<'_>], subject: &Subject) -> String {
    let mut shown = Vec::from_iter(steps.iter().filter(|step| subject.keys.contains(step.key)));
    if shown.is_empty() {
        shown.extend(steps);
    }
    let mut texts = Vec::from_iter(shown.iter().map(|step| step.text(subject)));
    if shown.len() < steps.len() {
        texts.push(counted(steps.len() - shown.len(), "other step"));
    }
    format!("txn {{{}}}", texts.join("; "))
}
