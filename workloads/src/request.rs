//! What a client asks, in the words of the history: any operation of any workload.
//! What may answer it, and all else that its workload says of it, is in `catalogue.rs`.

use crate::operation::{Key, Op};
use crate::text;
use ordeal_checker::history::Event;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;

/// One request, as a client in any language gets it, and as it stands in a history.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// Its name.
    pub f: &'static str,
    /// The object it goes to, where there are several.
    pub key: Option<Key>,
    /// Its argument; of a transaction its steps: `[["append", 3, 17], ["r", 4, null]]`.
    pub value: Value,
    /// Where its numbers may be stored as long [texts](text): so many letters these have at most.
    pub longest: u32,
}

impl Request {
    /// A request about one of several objects.
    pub fn of(f: &'static str, key: Key, value: impl Into<Value>) -> Self {
        Request {
            key: Some(key),
            ..Request::whole(f, value)
        }
    }

    /// A request about all that there is.
    pub fn whole(f: &'static str, value: impl Into<Value>) -> Self {
        Request {
            f,
            key: None,
            value: value.into(),
            longest: 0,
        }
    }

    /// Returns the request as an operation of the checker's register model, if it is a well-formed
    /// `read`, `write` or `cas` with a key.
    pub fn register_op(&self) -> Option<ordeal_checker::model::RegisterOp> {
        self.op()?.on_register()
    }

    /// Returns `result` as a result of the checker's register model, if this is a register request
    /// and `result` has the right type for it.
    pub fn register_result(&self, result: &Value) -> Option<ordeal_checker::model::RegisterRet> {
        crate::Ret::from_value(&self.op()?, result)
            .ok()?
            .of_register()
    }

    /// The same as an operation on a register or the set, where it is one.
    pub fn op(&self) -> Option<Op> {
        let value = &self.value;
        Some(match (self.f, self.key) {
            ("read", Some(key)) => Op::Read { key },
            ("write", Some(key)) => Op::Write {
                key,
                value: value.as_i64()?,
            },
            ("cas", Some(key)) => {
                let (expect, new) = <(Option<i64>, i64)>::deserialize(value).ok()?;
                Op::Cas { key, expect, new }
            }
            ("add", None) => Op::Add {
                element: value.as_i64()?,
            },
            ("read-set", None) => Op::ReadSet,
            _ => return None,
        })
    }

    /// Whether each step is the one that was asked, but for what a read has seen.
    pub(crate) fn has_steps_of(&self, result: &Value) -> bool {
        let (asked, answered) = (self.value.as_array(), result.as_array());
        let (Some(asked), Some(answered)) = (asked, answered) else {
            return false;
        };
        let is_same = |(one, other): (&Value, &Value)| {
            let is_read = one[0] == "r";
            let has_seen = other.as_array().is_some_and(|step| step.len() == 3);
            has_seen && one[0] == other[0] && one[1] == other[1] && (is_read || one[2] == other[2])
        };
        asked.len() == answered.len() && asked.iter().zip(answered).all(is_same)
    }

    /// What it does, in the words of the protocol: of a transaction with the steps that change
    /// something, and `add` of a counter is another one than that of the set.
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

    /// Whether it may be sent more than once, and happens once all the same.
    pub fn may_be_repeated(&self) -> bool {
        self.f == "add-once"
    }

    /// Its argument as it is to be stored: some numbers as long texts.
    pub fn stored(&self) -> Value {
        let stored = |value: &Value| {
            let text = value
                .as_i64()
                .and_then(|number| text::of(number, self.longest));
            text.map_or_else(|| value.clone(), Value::from)
        };
        match &self.value {
            Value::Array(values) => values.iter().map(stored).collect(),
            value => stored(value),
        }
    }

    /// The objects that it is about.
    pub fn keys(&self) -> impl Iterator<Item = Key> + '_ {
        let steps = steps_in(&self.value).filter(|_| self.f == "txn");
        self.key.into_iter().chain(steps.map(|(_, key, _)| key))
    }
}

impl From<&Op> for Request {
    fn from(op: &Op) -> Self {
        Request {
            f: op.f(),
            key: op.key(),
            value: op.argument(),
            longest: 0,
        }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.op() {
            Some(op) => op.fmt(f),
            None => f.write_str(&in_words(self.f, self.key, &self.value)),
        }
    }
}

/// A number in it that is written as text, or with a fraction.
pub fn misspelt(value: &Value) -> Option<&Value> {
    match value {
        // What prints in another way, as 017, is none: a damaged system may say that.
        Value::String(text) => {
            let number = text.parse::<i64>();
            let is_it = number.is_ok_and(|number| number.to_string() == *text);
            is_it.then_some(value)
        }
        Value::Number(number) => number.is_f64().then_some(value),
        Value::Array(items) => items.iter().find_map(misspelt),
        Value::Object(members) => members.values().find_map(misspelt),
        Value::Null | Value::Bool(_) => None,
    }
}

/// The steps of a transaction: what each does, to what, and with which value.
pub(crate) fn steps_in(value: &Value) -> impl Iterator<Item = (&str, Key, &Value)> {
    let steps = value.as_array().into_iter().flatten();
    steps.filter_map(|step| {
        let name = step.get(0)?.as_str()?;
        Some((name, Key(step.get(1)?.as_u64()?), step.get(2)?))
    })
}

/// What an invocation asks, in words; `None` where its key is no number.
pub fn asked(event: &Event) -> Option<String> {
    // A set has no keys; a counter has.
    let is_counted = event.f == "add" && event.key.is_some();
    if let Ok(op) = Op::from_event(event)
        && !is_counted
    {
        return Some(op.to_string());
    }
    let key = event.key.as_ref().map(Key::deserialize).transpose().ok()?;
    Some(in_words(&event.f, key, &event.value))
}

fn in_words(f: &str, key: Option<Key>, value: &Value) -> String {
    if f == "txn" {
        let steps: Vec<String> = steps_in(value).map(step_in_words).collect();
        return steps.join(", ");
    }
    let key = key.map_or(String::new(), |key| format!(" {key}"));
    match value {
        Value::Null => format!("{f}{key}"),
        Value::Object(members) if f == "transfer" => {
            let of = |name: &str| members.get(name).unwrap_or(&Value::Null);
            let (amount, from, to) = (of("amount"), of("from"), of("to"));
            format!("transfer {amount} from account {from} to {to}")
        }
        Value::String(text) => format!("{f}{key} {text}"),
        value => format!("{f}{key} {value}"),
    }
}

fn step_in_words((name, key, value): (&str, Key, &Value)) -> String {
    match (name, value) {
        ("r", Value::Null) => format!("read {key}"),
        ("r", value) => format!("read {key}: {value}"),
        ("w", value) => format!("write {key} = {value}"),
        (name, value) => format!("{name} {value} to {key}"),
    }
}

/// A transaction of these steps.
pub(crate) fn transaction(steps: impl IntoIterator<Item = Value>) -> Request {
    Request::whole("txn", Value::from_iter(steps))
}

/// The step that reads an object.
pub(crate) fn read(key: Key) -> Value {
    json!(["r", key, null])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::Kind;

    #[test]
    fn a_request_is_the_operation_that_it_was() {
        let key = Key(3);
        let cas = Op::Cas {
            key,
            expect: None,
            new: 2,
        };
        for op in [Op::Read { key }, cas, Op::Add { element: 5 }, Op::ReadSet] {
            let request = Request::from(&op);
            assert_eq!(request.op(), Some(op.clone()));
            assert_eq!(request.kind(), op.kind());
            assert_eq!(request.to_string(), op.to_string());
        }
        assert_eq!(Request::of("add", key, 5).op(), None, "a counter, no set");
    }

    #[test]
    fn a_transaction_has_the_keys_of_its_steps_and_reads_if_all_of_them_do() {
        let (one, two) = (read(Key(1)), json!(["append", 2, 7]));
        let both = transaction([one.clone(), two]);
        assert_eq!(both.keys().collect::<Vec<_>>(), [Key(1), Key(2)]);
        assert_eq!((both.kind(), both.op()), (Kind::Write, None));
        assert_eq!(both.to_string(), "read k1, append 7 to k2");
        assert!(transaction([one]).is_read());
    }

    #[test]
    fn other_requests_read_as_what_they_do() {
        let transfer = json!({"from": 1, "to": 2, "amount": 5});
        for (request, words) in [
            (Request::of("add", Key(3), 5), "add k3 5"),
            (
                Request::whole("transfer", transfer),
                "transfer 5 from account 1 to 2",
            ),
            (Request::whole("dequeue", Value::Null), "dequeue"),
            (Request::of("acquire", Key(1), Value::Null), "acquire k1"),
        ] {
            assert_eq!(request.to_string(), words);
        }
    }
}
