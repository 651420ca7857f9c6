//! An operation in words.

use super::figure::{at, length};
use ordeal_workloads::Key;
use ordeal_workloads::pairing::{Ending, Operation};
use ordeal_workloads::request::asked;
use serde_json::Value;

/// How many characters of a value are told: a set of thousands is no label.
const VALUE_CHARS_MAX: usize = 60;

/// What it is done to, where that is one of several: `k3`.
pub(super) fn key_text(operation: &Operation) -> Option<String> {
    let key = operation.invocation.key.as_ref()?;
    Some(match key.as_u64() {
        Some(key) => Key(key).to_string(),
        None => brief(key),
    })
}

/// What was asked: `write k3 = 5`.
pub(super) fn invocation_text(operation: &Operation) -> String {
    if let Some(words) = asked(&operation.invocation) {
        return words;
    }
    let mut words = operation.invocation.f.clone();
    if let Some(key) = &operation.invocation.key {
        words += &format!(" {}", brief(key));
    }
    if !operation.invocation.value.is_null() {
        words += &format!(" {}", brief(&operation.invocation.value));
    }
    words
}

/// What came of it: `5`, `nil`, `ok`, `fail: NOT_LEADER`, `unknown: TIMEOUT`.
pub(super) fn completion_text(operation: &Operation) -> String {
    let reads = operation.invocation.value.is_null();
    let completion = operation.completion.as_ref();
    let code = completion.and_then(|event| event.error.as_ref());
    let code = code.map_or(String::new(), |error| format!(": {}", error.code));
    match (operation.ending(), completion.map(|event| &event.value)) {
        (Ending::Ok, Some(Value::Null)) if reads => "nil".into(),
        (Ending::Ok, Some(Value::Bool(false))) => "not swapped".into(),
        (Ending::Ok, Some(Value::Null | Value::Bool(true)) | None) => "ok".into(),
        (Ending::Ok, Some(value)) if *value == operation.invocation.value => "ok".into(),
        (Ending::Ok, Some(value)) => brief(value),
        (Ending::Fail, _) => format!("fail{code}"),
        (Ending::Info, None) => "never answered".into(),
        (Ending::Info, Some(_)) => format!("unknown{code}"),
    }
}

/// `p1’s write k3 = 2`.
pub(super) fn attributed(operation: &Operation) -> String {
    format!("{}’s {}", operation.process(), invocation_text(operation))
}

/// `write k3 = 2 → ok`.
pub(super) fn with_result(operation: &Operation) -> String {
    let (invocation, completion) = (invocation_text(operation), completion_text(operation));
    format!("{invocation} → {completion}")
}

/// `4.000 s + 10 ms`: when it was invoked, and how long its client waited.
pub(super) fn timing(operation: &Operation) -> String {
    let invoked = at(operation.invoked());
    match operation.latency() {
        Some(latency) => format!("{invoked} + {}", length(latency)),
        None => invoked,
    }
}

/// A value in a few characters; of a long list its length and its last elements.
fn brief(value: &Value) -> String {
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
    fn an_operation_says_what_was_asked_and_what_came_of_it() {
        let words = |f: &str, argument: Value, result: Value| {
            let mut asked = invocation(0, 1, f, 1);
            (asked.key, asked.value) = (Some(json!(3)), argument);
            let mut answer = completion(1, 1, EventKind::Ok, 2);
            answer.value = result;
            let operation = Operation {
                invocation: asked,
                completion: Some(answer),
            };
            with_result(&operation)
        };
        assert_eq!(words("write", json!(5), json!(null)), "write k3 = 5 → ok");
        assert_eq!(words("read", json!(null), json!(null)), "read k3 → nil");
        assert_eq!(words("read", json!(null), json!(7)), "read k3 → 7");
        assert_eq!(
            words("cas", json!([1, 2]), json!(false)),
            "cas k3 1 → 2 → not swapped"
        );
        assert_eq!(
            words("enqueue", json!("x"), json!("x")),
            "enqueue k3 x → ok"
        );
    }

    #[test]
    fn a_long_value_is_cut_short() {
        let list: Vec<u32> = (0..1000).collect();
        assert_eq!(brief(&json!(list)), "1000 elements, … 997 998 999");
        assert_eq!(
            brief(&json!("é".repeat(100))).chars().count(),
            VALUE_CHARS_MAX + 1
        );
    }
}
