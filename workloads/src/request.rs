//! The requests that clients send, in the form in which a history records them.
//!
//! The methods that depend on a workload's spec are in `catalogue.rs`.

use crate::operation::Key;
use crate::{large_value, validation};
use ordeal_checker::history::Event;
use ordeal_checker::model::{RegisterOp, RegisterRet};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::aliases::{asked, misspelt};

/// A request of any workload, as a client receives it and as a history records it.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The operation name, such as `read` or `enqueue`.
    pub f: &'static str,
    /// The key of the object, or `None` if the operation has no key.
    pub key: Option<Key>,
    /// The argument. For a transaction, its steps: `[["append", 3, 17], ["r", 4, null]]`.
    pub value: Value,
    /// The maximum padding of a [large value](large_value) in bytes, or 0 to store plain integers.
    pub longest: u32,
}

impl Request {
    /// Creates a request for the object `key`.
    pub fn of(f: &'static str, key: Key, value: impl Into<Value>) -> Self {
        Request {
            key: Some(key),
            ..Request::keyless(f, value)
        }
    }

    /// Creates a request without a key.
    pub fn keyless(f: &'static str, value: impl Into<Value>) -> Self {
        Request {
            f,
            key: None,
            value: value.into(),
            longest: 0,
        }
    }

    /// Returns the request as an operation of the checker's register model, if it is a well-formed
    /// `read`, `write` or `cas` with a key.
    pub fn register_op(&self) -> Option<RegisterOp> {
        self.key?;
        validation::register_argument(self.f, &self.value).ok()
    }

    /// Returns `result` as a result of the checker's register model, if this is a register request
    /// and `result` has the right type for it.
    pub fn register_result(&self, result: &Value) -> Option<RegisterRet> {
        validation::register_result(&self.register_op()?, result).ok()
    }

    /// Returns true if `result` repeats the steps of this transaction in order. The values of reads
    /// may differ.
    pub(crate) fn has_steps_of(&self, result: &Value) -> bool {
        let (sent, returned) = (self.value.as_array(), result.as_array());
        let (Some(sent), Some(returned)) = (sent, returned) else {
            return false;
        };
        let is_same = |(one, other): (&Value, &Value)| {
            let is_read = one[0] == "r";
            let is_step = other.as_array().is_some_and(|step| step.len() == 3);
            is_step && one[0] == other[0] && one[1] == other[1] && (is_read || one[2] == other[2])
        };
        sent.len() == returned.len() && sent.iter().zip(returned).all(is_same)
    }

    /// Returns a label for the type of this request. It names the mutating steps of a transaction,
    /// and distinguishes the counter's `add` from the set's.
    pub fn operation(&self) -> String {
        let steps = steps_in(&self.value).map(|(name, _, _)| name);
        let changes: BTreeSet<&str> = steps.filter(|name| *name != "r").collect();
        match (self.f, self.key) {
            ("txn", _) if !changes.is_empty() => {
                format!("txn of {}", Vec::from_iter(changes).join(" and "))
            }
            ("add", Some(_)) => "add to a key".to_owned(),
            (f, _) => f.to_owned(),
        }
    }

    /// Returns true if the client deliberately sends this request twice, and the system must apply
    /// it only once.
    pub fn may_be_repeated(&self) -> bool {
        self.f == "add-once"
    }

    /// Returns the argument as the target should store it, with some integers replaced by [large
    /// values](large_value).
    pub fn stored(&self) -> Value {
        let stored = |value: &Value| {
            let text = value
                .as_i64()
                .and_then(|number| large_value::encode(number, self.longest));
            text.map_or_else(|| value.clone(), Value::from)
        };
        match &self.value {
            Value::Array(values) => values.iter().map(stored).collect(),
            value => stored(value),
        }
    }

    /// Returns the keys that the request accesses, including those in the steps of a transaction.
    pub fn keys(&self) -> impl Iterator<Item = Key> + '_ {
        let steps = steps_in(&self.value).filter(|_| self.f == "txn");
        self.key.into_iter().chain(steps.map(|(_, key, _)| key))
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&describe(self.f, self.key, &self.value))
    }
}

/// Returns the first number in `value` that is encoded as a string or a float instead of an
/// integer.
pub fn find_malformed_number(value: &Value) -> Option<&Value> {
    match value {
        // Ignore non-canonical strings such as "017": they may be corrupted data from the system.
        Value::String(text) => {
            let number = text.parse::<i64>();
            let is_canonical = number.is_ok_and(|number| number.to_string() == *text);
            is_canonical.then_some(value)
        }
        Value::Number(number) => number.is_f64().then_some(value),
        Value::Array(items) => items.iter().find_map(find_malformed_number),
        Value::Object(members) => members.values().find_map(find_malformed_number),
        Value::Null | Value::Bool(_) => None,
    }
}

/// Returns the name, key and value of each well-formed step of the transaction `value`.
pub(crate) fn steps_in(value: &Value) -> impl Iterator<Item = (&str, Key, &Value)> {
    let steps = value.as_array().into_iter().flatten();
    steps.filter_map(|step| {
        let name = step.get(0)?.as_str()?;
        Some((name, Key(step.get(1)?.as_u64()?), step.get(2)?))
    })
}

/// Describes the invocation `event` in the notation of [`Request`]'s `Display`. Returns `None` if
/// its key is not a non-negative integer.
pub fn describe_invocation(event: &Event) -> Option<String> {
    let key = event.key.as_ref().map(Key::deserialize).transpose().ok()?;
    Some(describe(&event.f, key, &event.value))
}

fn describe(f: &str, key: Option<Key>, value: &Value) -> String {
    if f == "txn" {
        let steps: Vec<String> = steps_in(value).map(describe_step).collect();
        return steps.join(", ");
    }
    let key = key.map_or(String::new(), |key| format!(" {key}"));
    match value {
        Value::Null if f == "read-set" => "read the set".to_owned(),
        Value::Null => format!("{f}{key}"),
        Value::Number(value) if f == "write" => format!("write{key} = {value}"),
        Value::Number(offset) if f == "poll" => format!("poll{key} from {offset}"),
        Value::Array(pair) if f == "cas" && pair.len() == 2 => match &pair[0] {
            Value::Null => format!("cas{key} nil → {}", pair[1]),
            expect => format!("cas{key} {expect} → {}", pair[1]),
        },
        Value::Object(members) if f == "transfer" => {
            let of = |name: &str| members.get(name).unwrap_or(&Value::Null);
            let (amount, from, to) = (of("amount"), of("from"), of("to"));
            format!("transfer {amount} from account {from} to {to}")
        }
        Value::String(text) => format!("{f}{key} {text}"),
        value => format!("{f}{key} {value}"),
    }
}

fn describe_step((name, key, value): (&str, Key, &Value)) -> String {
    match (name, value) {
        ("r", Value::Null) => format!("read {key}"),
        ("r", value) => format!("read {key}: {value}"),
        ("w", value) => format!("write {key} = {value}"),
        (name, value) => format!("{name} {value} to {key}"),
    }
}

/// Creates a transaction from `steps`.
pub(crate) fn transaction(steps: impl IntoIterator<Item = Value>) -> Request {
    Request::keyless("txn", Value::from_iter(steps))
}

/// Returns the transaction step that reads `key`.
pub(crate) fn read(key: Key) -> Value {
    json!(["r", key, null])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::Kind;

    #[test]
    fn transaction_keys_and_kind_come_from_its_steps() {
        let (one, two) = (read(Key(1)), json!(["append", 2, 7]));
        let both = transaction([one.clone(), two]);
        assert_eq!(both.keys().collect::<Vec<_>>(), [Key(1), Key(2)]);
        assert_eq!((both.kind(), both.register_op()), (Kind::Write, None));
        assert!(transaction([one]).is_read());
    }

    #[test]
    fn requests_display_in_short_notation() {
        let keyed = |f, value: Value| Request::of(f, Key(3), value);
        let lines = [
            keyed("read", Value::Null),
            keyed("write", json!(5)),
            keyed("cas", json!([null, 2])),
            keyed("cas", json!([1, 2])),
            keyed("add", json!(5)),
            keyed("acquire", Value::Null),
            Request::keyless("add", 5),
            Request::keyless("read-set", ()),
            Request::keyless("dequeue", ()),
            Request::keyless("transfer", json!({"from": 1, "to": 2, "amount": 5})),
            transaction([read(Key(1)), json!(["append", 2, 7])]),
        ]
        .map(|request| format!("{} => {request}", request.f));
        insta::assert_snapshot!(lines.join("\n"));
    }
}
