//! Formats operations for display.
//!
//! A `subject` has the keys and elements that an anomaly is about. Long values and transactions are
//! shortened to the parts that concern it.

use super::figure::{at, length};
use super::transaction::{steps, steps_text};
use super::value::{VALUE_CHARS_MAX, brief, brief_with};
use crate::checks::diagnosis::Subject;
use ordeal_checker::history::Time;
use ordeal_workloads::Key;
use ordeal_workloads::pairing::{Operation, OperationStatus};
use ordeal_workloads::request::describe_invocation;
use serde_json::Value;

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
    // A built-in operation has its own notation. That text is empty for the `txn` of a custom
    // workload if it has no steps, so such an operation gets the generic form below.
    if let Some(text) = describe_invocation(&operation.invocation).filter(|text| !text.is_empty()) {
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
/// A long list keeps the elements of `subject`.
pub(super) fn result_text(operation: &Operation, subject: &Subject) -> Option<String> {
    let invocation = &operation.invocation;
    let completion = operation.success()?;
    if let Some(steps) = steps(operation) {
        let reads = steps.iter().filter(|step| step.is_read());
        let results = reads.filter_map(|read| Some(brief_with(read.value?, &subject.elements)));
        return results.reduce(|all, next| format!("{all}, {next}"));
    }
    match &completion.value {
        _ if invocation.f == "delete" => None,
        // An operation without an argument, such as a read, has found nothing.
        Value::Null if invocation.value.is_null() => Some("nil".into()),
        Value::Bool(false) if invocation.f == "cas" => Some("not swapped".into()),
        Value::Null | Value::Bool(true) => None,
        // A write that returns its own argument only acknowledges.
        value if *value == invocation.value => None,
        // Quote a string, so that "7" differs from 7.
        value @ Value::String(_) => Some(brief(&value.to_string().into())),
        value => Some(brief_with(value, &subject.elements)),
    }
}

/// Formats the completion: `5`, `nil`, `ok`, `fail: NOT_LEADER`, `indeterminate: TIMEOUT`.
pub(super) fn completion_text(operation: &Operation, subject: &Subject) -> String {
    let Some(completion) = &operation.completion else {
        return "no response".into();
    };
    let error = completion.error.as_ref();
    // A client without error codes uses `FAIL` or `INFO`, which would only repeat the outcome. Its
    // message is shown instead.
    let code = error.map_or(String::new(), |error| match error.code.as_str() {
        "FAIL" | "INFO" => format!(": {:.VALUE_CHARS_MAX$}", error.message),
        code => format!(": {code}"),
    });
    match operation.status() {
        OperationStatus::Ok => result_text(operation, subject).unwrap_or_else(|| "ok".into()),
        OperationStatus::Fail => format!("fail{code}"),
        OperationStatus::Info => format!("indeterminate{code}"),
    }
}

/// Formats the invocation with its process: `p1’s write k3 = 2`.
pub(super) fn attributed(operation: &Operation) -> String {
    format!("{}’s {}", operation.process(), invocation_text(operation))
}

/// Formats the invocation and the completion: `write k3 = 2 → ok`. Of a transaction, it shows the
/// steps that concern `subject`: `txn {read k3 → [5]; 2 other steps} → ok`.
pub(super) fn with_result(operation: &Operation, subject: &Subject) -> String {
    let completion = match steps(operation) {
        Some(_) if operation.success().is_some() => "ok".to_owned(),
        _ => completion_text(operation, subject),
    };
    format!("{} → {completion}", request_text(operation, subject))
}

/// Formats the invocation like [`invocation_text`], and a transaction like [`with_result`].
fn request_text(operation: &Operation, subject: &Subject) -> String {
    match steps(operation) {
        Some(steps) => steps_text(&steps, subject),
        None => invocation_text(operation),
    }
}

/// Formats the step of `operation` that writes an element of `subject`, or else its invocation.
pub(super) fn write_text(operation: &Operation, subject: &Subject) -> String {
    let steps = steps(operation).unwrap_or_default();
    match steps.iter().find(|step| step.writes(subject)) {
        Some(step) => step.text(subject),
        None => request_text(operation, subject),
    }
}

/// Returns `term` unless it is 0, which stands for a target that reports no terms.
pub(super) fn known_term(term: Option<u64>) -> Option<u64> {
    term.filter(|term| *term > 0)
}

/// Formats a node or a role with its term, if it has one: `n1, term 3`.
pub(super) fn with_term(name: &str, term: Option<u64>) -> String {
    known_term(term).map_or_else(|| name.to_owned(), |term| format!("{name}, term {term}"))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::{completion, invocation, operations};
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
            let operation = Operation {
                invocation: request,
                completion: Some(response),
            };
            with_result(&operation, &Subject::default())
        });
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn transaction_shows_the_steps_that_an_anomaly_is_about() {
        let list = json!(Vec::from_iter(1_000..1_020));
        let request = r#"[["append",1,5],["r",2,null],["r",3,null]]"#;
        let script = format!(r#"txn {request} [["append",1,5],["r",2,{list}],["r",3,[4]]]"#);
        let subject = Subject {
            keys: vec![json!(2)],
            elements: vec![json!(1_003)],
        };
        let transaction = &operations(&script)[0];
        let texts = [subject, Subject::default()].map(|subject| with_result(transaction, &subject));
        insta::assert_snapshot!(texts.join("\n"));
    }
}
