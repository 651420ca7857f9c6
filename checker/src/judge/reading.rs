//! The parts of an event that all models read alike: keys, integers, lists.

use serde_json::Value;

use crate::format::FormatError;
use crate::history::Event;

/// What is wrong with an event, in words.
pub(super) type InputError = String;

pub(super) const ANOTHER_KEY: &str = "answers for another key than was asked for";

/// The same, with where and of what.
pub(super) fn event_error(line: usize, event: &Event, what: &str) -> FormatError {
    FormatError::new(line, format!("{} {}: {what}", event.process, event.f))
}

/// The key, or nothing.
pub(super) fn key_of(event: &Event) -> String {
    event.key.as_ref().map_or(String::new(), name_of)
}

/// A key in words. One that could be taken for something else is in quotes: `"1"` and `1` are two
/// keys. (A keyword is the word that it is.)
pub(super) fn name_of(key: &Value) -> String {
    match key {
        Value::String(word) if !is_taken_for_other(word) => word.clone(),
        other => other.to_string(),
    }
}

/// Nothing at all, what a number, a list or the like would be written as, or no single line.
fn is_taken_for_other(word: &str) -> bool {
    if word.contains(char::is_control) {
        return true;
    }
    let is_suspect = |first: &u8| !first.is_ascii_alphabetic() || b"tfn".contains(first);
    match word.as_bytes().first() {
        None => true,
        Some(first) => is_suspect(first) && serde_json::from_str::<Value>(word).is_ok(),
    }
}

pub(super) fn integer(value: &Value) -> Result<i64, InputError> {
    value
        .as_i64()
        .ok_or_else(|| format!("expected an integer, found {value}"))
}

pub(super) fn integer_or_nil(value: &Value) -> Result<Option<i64>, InputError> {
    if value.is_null() {
        Ok(None)
    } else {
        integer(value).map(Some)
    }
}

/// What is in there: nothing where that is nil.
pub(super) fn list_or_nil(value: &Value) -> Result<&[Value], InputError> {
    match value {
        Value::Null => Ok(&[]),
        Value::Array(items) => Ok(items),
        other => Err(format!("expected a list, found {other}")),
    }
}

/// The fencing token of an answer. Hazelcast's tests have it beside who got it:
/// `{:client "a", :fence 7}`.
pub(super) fn token_of(value: &Value) -> Option<i64> {
    value.get("fence").unwrap_or(value).as_i64()
}
