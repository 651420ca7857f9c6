//! Recovers the values that a system returned in place of integers.
//!
//! Workloads write only integers, so a result such as `"ERR loading"` is always a violation. The
//! harness records it as a negative placeholder, which no client writes, and keeps the original in
//! the event's `error` field:
//!
//! ```text
//! "value": -7153, "error": {"code": "FOREIGN_VALUE", "message": "\"ERR\" stands as -7153"}
//! ```
//!
//! The message is part of the history format, with one line per placeholder. Do not reword it.

use crate::adapter::adapted;
use crate::check::{CheckResult, Checker, HistoryError};
use crate::facts::NonIntegerResult;
use crate::pairing::Pending;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::{Event, EventKind};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;

const CODE: &str = "FOREIGN_VALUE";
const SEPARATOR: &str = " stands as ";
/// The maximum length of the original value in a note, in characters.
const ORIGINAL_MAX: usize = 80;

/// Returns the line of a `FOREIGN_VALUE` message that maps `placeholder` to `original`.
pub fn placeholder_note(original: &Value, placeholder: i64) -> String {
    format!(
        "{:.ORIGINAL_MAX$}{SEPARATOR}{placeholder}",
        original.to_string()
    )
}

/// Returns the placeholders that `event` defines, each with its original value.
///
/// An original that is truncated or not a string is returned as a string of its JSON text, so that
/// no model can mistake it for a value that a client wrote.
fn notes(event: &Event) -> impl Iterator<Item = (i64, Value)> {
    let error = event.error.as_ref().filter(|error| error.code == CODE);
    let lines = error.into_iter().flat_map(|error| error.message.lines());
    lines.filter_map(|line| {
        let (json, placeholder) = line.rsplit_once(SEPARATOR)?;
        let placeholder = placeholder.parse().ok().filter(|number| *number < 0)?;
        let text = serde_json::from_str(json).unwrap_or_else(|_| json.to_owned());
        Some((placeholder, Value::String(text)))
    })
}

/// The original value of every placeholder in the events seen so far.
#[derive(Clone, Debug, Default)]
pub struct Placeholders(BTreeMap<i64, Value>);

impl Placeholders {
    /// Records the placeholders that `event` defines.
    pub fn observe(&mut self, event: &Event) {
        self.0.extend(notes(event));
    }

    /// Returns `value` with every known placeholder replaced by its original.
    pub fn restore(&self, value: &Value) -> Value {
        match value {
            Value::Array(items) => items.iter().map(|item| self.restore(item)).collect(),
            Value::Object(members) => {
                let members = members.iter();
                members
                    .map(|(name, value)| (name.clone(), self.restore(value)))
                    .collect()
            }
            _ => {
                let original = value.as_i64().and_then(|number| self.0.get(&number));
                original.unwrap_or(value).clone()
            }
        }
    }
}

/// Wraps `checker` so that it sees the non-integer values that the system returned, instead of
/// their integer placeholders. Its model must accept strings.
pub(crate) fn restored(checker: Box<dyn Checker>) -> Box<dyn Checker> {
    let mut placeholders = Placeholders::default();
    adapted(checker, move |event| {
        placeholders.observe(event);
        if placeholders.0.is_empty() {
            return Ok(Cow::Borrowed(event));
        }
        Ok(Cow::Owned(Event {
            value: placeholders.restore(&event.value),
            ..event.clone()
        }))
    })
}

/// The maximum number of non-integer results that one finding lists.
const LISTED_MAX: usize = 10;

/// Collects the operations that returned non-integers, for checks that accept only integers.
#[derive(Default)]
pub(crate) struct NonIntegerResults {
    /// The `Event::index` of each pending invocation.
    pending: Pending<u64>,
    anomalies: Vec<Anomaly>,
}

impl NonIntegerResults {
    pub(crate) fn observe(&mut self, event: &Event) {
        if event.kind == EventKind::Invoke {
            self.pending.invoke(event.process, event.index);
            return;
        }
        let invocation = self.pending.complete(event).ok();
        for (placeholder, value) in notes(event).take(LISTED_MAX - self.anomalies.len()) {
            let facts = NonIntegerResult {
                f: event.f.clone(),
                node: event.node.clone(),
                at: event.time,
                value,
                placeholder,
            };
            let key = event.key.as_ref().map(|key| format!("k{key}"));
            let anomaly = Anomaly::new("invented_value", &facts).with_key(key);
            self.anomalies.push(anomaly.with_events(invocation));
        }
    }

    /// Puts the collected anomalies first in `finding` if it is invalid, so that a reader sees each
    /// original value before its placeholder.
    pub(crate) fn explain(&self, finding: &mut Finding) {
        if finding.validity == Validity::Invalid {
            finding
                .anomalies
                .splice(..0, self.anomalies.iter().cloned());
        }
    }
}

/// Wraps `checker`, whose model accepts only integers, so that an invalid result also lists the
/// non-integer values that placeholders stand for.
pub(crate) fn explained(checker: Box<dyn Checker>) -> Box<dyn Checker> {
    let results = NonIntegerResults::default();
    Box::new(Explained { checker, results })
}

struct Explained {
    checker: Box<dyn Checker>,
    results: NonIntegerResults,
}

impl Checker for Explained {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        self.results.observe(event);
        self.checker.observe(line, event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let mut result = self.checker.finish(budget);
        self.results.explain(&mut result.finding);
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WorkloadName;
    use crate::check::DEFAULT_BUDGET;
    use crate::samples::{history, script};
    use ordeal_checker::history::EventError;
    use serde_json::json;

    const PLACEHOLDER: i64 = -715_355_146_183;

    /// Returns the valid example of `name`, with `result` as the result of its final read.
    fn garbled(name: WorkloadName, result: Value) -> Vec<Event> {
        let mut events = history(&(name.spec().manual.valid)());
        let read = events.last_mut().unwrap();
        read.value = result;
        read.error = Some(EventError {
            code: CODE.to_owned(),
            message: placeholder_note(&json!("ERR loading"), PLACEHOLDER),
        });
        events
    }

    #[test]
    fn note_has_the_released_format() {
        assert_eq!(placeholder_note(&json!("a"), -7), "\"a\" stands as -7");
        assert!(placeholder_note(&json!("a".repeat(500)), -7).len() < 100);
    }

    #[test]
    fn violations_show_the_value_that_was_returned() {
        for (name, result, hides_placeholder) in [
            ("register", json!(PLACEHOLDER), true),
            ("txn", json!([["r", 1, 5], ["r", 2, PLACEHOLDER]]), true),
            ("append", json!([["r", 1, [5, PLACEHOLDER]]]), true),
            ("counter", json!(PLACEHOLDER), false),
            ("set", json!([5, PLACEHOLDER]), false),
        ] {
            let name: WorkloadName = name.parse().unwrap();
            let events = garbled(name, result);
            let checks = name.build(2).checks();
            let results = checks
                .iter()
                .map(|check| check.run(&events, &DEFAULT_BUDGET).unwrap());
            let invalid = results.filter(|result| result.finding.validity == Validity::Invalid);
            let invalid = Vec::from_iter(invalid);
            assert!(!invalid.is_empty(), "{name}");
            for result in invalid {
                let first = result.finding.anomalies[0].details.to_string();
                assert!(first.contains("ERR loading"), "{name}: {first}");
                let is_shown = format!("{result:?}").contains(&PLACEHOLDER.to_string());
                assert!(!(hides_placeholder && is_shown), "{name}: {result:?}");
            }
        }
    }

    #[test]
    fn monitor_shows_the_value_that_was_returned() {
        let mut events = garbled(WorkloadName::REGISTER, json!(PLACEHOLDER));
        events.push(script("3 read k2 @60").remove(0));
        let mut monitor = WorkloadName::REGISTER.build(2).monitor().unwrap();
        let finding = events
            .iter()
            .find_map(|event| monitor.observe(event).unwrap());
        let anomaly = &finding.unwrap().anomalies[0];
        assert_eq!(anomaly.details["value"], "ERR loading");
        assert_eq!(anomaly.events, [2]);
        insta::assert_snapshot!(anomaly.details.to_string());
    }
}
