//! Formats operations for display.

use super::figure::{at, length};
use ordeal_checker::history::Time;
use ordeal_workloads::Key;
use ordeal_workloads::pairing::{Operation, OperationStatus};
use ordeal_workloads::request::describe_invocation;
use serde_json::Value;

/// The maximum displayed length of a value, in characters.
const VALUE_CHARS_MAX: usize = 60;

/// Formats the key of `operation`, such as `k3`, if it has one.
pub(super) fn key_text(operation: &Operation) -> Option<String> {
    let key = operation.invocation.key.as_ref()?;
    Some(match key.as_u64() {
        Some(key) => Key(key).to_string(),
        None => brief(key),
    })
}

/// Formats the invocation: `write k3 = 5`.
pub(super) fn invocation_text(operation: &Operation) -> String {
    // A custom workload's `txn` need not have steps.
    if let Some(text) = describe_invocation(&operation.invocation).filter(|it| !it.is_empty()) {
        return text;
    }
    let mut text = operation.invocation.f.clone();
    if let Some(key) = &operation.invocation.key {
        text += &format!(" {}", brief(key));
    }
    if !operation.invocation.value.is_null() {
        text += &format!(" {}", brief(&operation.invocation.value));
    }
    text
}

/// Formats the result of a successful operation, or returns `None` if it only acknowledges.
pub(super) fn result_text(operation: &Operation) -> Option<String> {
    let invocation = &operation.invocation;
    match &operation.success()?.value {
        _ if invocation.f == "delete" => None,
        Value::Null if invocation.value.is_null() => Some("nil".into()),
        Value::Bool(false) if invocation.f == "cas" => Some("not swapped".into()),
        Value::Null | Value::Bool(true) => None,
        value if *value == invocation.value => None,
        // Quote a string, so that "7" differs from 7.
        value @ Value::String(_) => Some(brief(&value.to_string().into())),
        value => Some(brief(value)),
    }
}

/// Formats the completion: `5`, `nil`, `ok`, `fail: NOT_LEADER`, `indeterminate: TIMEOUT`.
pub(super) fn completion_text(operation: &Operation) -> String {
    let Some(completion) = &operation.completion else {
        return "no response".into();
    };
    let error = completion.error.as_ref();
    // A client that has no codes of its own repeats the outcome.
    let code = error.map_or(String::new(), |error| match error.code.as_str() {
        "FAIL" | "INFO" => format!(": {:.VALUE_CHARS_MAX$}", error.message),
        code => format!(": {code}"),
    });
    match operation.status() {
        OperationStatus::Ok => result_text(operation).unwrap_or_else(|| "ok".into()),
        OperationStatus::Fail => format!("fail{code}"),
        OperationStatus::Info => format!("indeterminate{code}"),
    }
}

/// Formats the invocation with its process: `p1’s write k3 = 2`.
pub(super) fn attributed(operation: &Operation) -> String {
    format!("{}’s {}", operation.process(), invocation_text(operation))
}

/// Formats the invocation and the completion: `write k3 = 2 → ok`.
pub(super) fn with_result(operation: &Operation) -> String {
    let (invocation, completion) = (invocation_text(operation), completion_text(operation));
    format!("{invocation} → {completion}")
}

/// Formats a node or a role with its term, if it has one: `n1, term 3`.
pub(super) fn with_term(name: &str, term: Option<u64>) -> String {
    term.map_or_else(|| name.to_owned(), |term| format!("{name}, term {term}"))
}

/// Returns the completion time of `operation`, or its invocation time if it never completed.
pub(super) fn end(operation: &Operation) -> Time {
    operation.completed().unwrap_or(operation.invoked())
}

/// Formats the invocation time and the latency: `4.000 s + 10 ms`.
pub(super) fn timing(operation: &Operation) -> String {
    let invoked = at(operation.invoked());
    match operation.latency() {
        Some(latency) => format!("{invoked} + {}", length(latency)),
        None => invoked,
    }
}

/// Formats `value` briefly. A long list is reduced to its length and its last elements.
pub(super) fn brief(value: &Value) -> String {
    let text = match value {
        Value::Null => "nil".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(list) if value.to_string().chars().count() > VALUE_CHARS_MAX => {
            let last: Vec<String> = list.iter().rev().take(3).rev().map(brief).collect();
            format!("{} elements, … {}", list.len(), last.join(" "))
        }
        other => other.to_string(),
    };
    if text.chars().count() <= VALUE_CHARS_MAX {
        return text;
    }
    text.chars().take(VALUE_CHARS_MAX).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::{completion, invocation};
    use ordeal_checker::history::EventKind;
    use serde_json::json;

    #[test]
    fn operations_show_invocation_and_result() {
        let cases = [
            ("write", json!(5), json!(null)),
            ("read", json!(null), json!(null)),
            ("read", json!(null), json!(7)),
            ("cas", json!([1, 2]), json!(false)),
            ("release", json!(9), json!(false)),
            ("enqueue", json!("x"), json!("x")),
            ("read", json!(null), json!(Vec::from_iter(0..1000))),
        ];
        let lines = cases.map(|(f, argument, result)| {
            let mut request = invocation(0, 1, f, 1);
            request.value = argument;
            let mut response = completion(1, 1, EventKind::Ok, 2);
            response.value = result;
            with_result(&Operation {
                invocation: request,
                completion: Some(response),
            })
        });
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn long_values_are_truncated() {
        let text = brief(&json!("é".repeat(100)));
        assert_eq!(text.chars().count(), VALUE_CHARS_MAX + 1);
    }
}
