//! Why a line is no event of ours, in words: which field, what was expected, and what stood there.

use serde_json::{Map, Value};

/// What a field has to be.
pub(super) struct FieldRule {
    name: &'static str,
    /// In words.
    expected: &'static str,
    fits: fn(&Value) -> bool,
}

const fn field(name: &'static str, expected: &'static str, fits: fn(&Value) -> bool) -> FieldRule {
    FieldRule {
        name,
        expected,
        fits,
    }
}

const NUMBER: &str = "a whole number from 0";
const KINDS: &str = "\"invoke\", \"ok\", \"fail\" or \"info\"";
const NANOSECONDS: &str = "nanoseconds as a whole number from 0";

pub(super) const PROCESS: FieldRule = field("process", NUMBER, Value::is_u64);
pub(super) const KIND: FieldRule = field("type", KINDS, is_kind);
pub(super) const TIME: FieldRule = field("time", NANOSECONDS, Value::is_u64);

/// What an [`Event`](crate::history::Event) demands.
const NEEDED: [FieldRule; 5] = [
    field("index", NUMBER, Value::is_u64),
    PROCESS,
    KIND,
    field("f", "the name of an operation", Value::is_string),
    TIME,
];

/// What may be missing in it, or null.
const OPTIONAL: [FieldRule; 5] = [
    field("node", "a name", Value::is_string),
    field("term", NUMBER, Value::is_u64),
    field("log_index", NUMBER, Value::is_u64),
    field("phase", "a name", Value::is_string),
    field("error", "an object of \"code\" and \"message\"", is_error),
];

fn is_kind(value: &Value) -> bool {
    let kinds = ["invoke", "ok", "fail", "info"];
    value.as_str().is_some_and(|kind| kinds.contains(&kind))
}

fn is_error(value: &Value) -> bool {
    value["code"].is_string() && value["message"].is_string()
}

/// Longer values are not told whole.
const TOLD_MAX: usize = 60;

fn told(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(TOLD_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// What is wrong with a line that could not be read as an event.
pub(super) fn refusal(line: &[u8], error: &serde_json::Error) -> String {
    match serde_json::from_slice(line) {
        Ok(Value::Object(object)) => of_fields(&object).unwrap_or_else(|| bare(error)),
        Ok(other) => format!("expected an event as an object, found {}", told(&other)),
        Err(error) => format!("{}, at column {}", no_json(&error), error.column()),
    }
}

/// What is wrong with a text that is no JSON, without where.
pub(super) fn no_json(error: &serde_json::Error) -> String {
    format!("no JSON: {}", bare(error))
}

impl FieldRule {
    /// What is wrong with that value, or with its absence.
    pub(super) fn refuses(&self, found: Option<&Value>) -> String {
        let FieldRule { name, expected, .. } = self;
        match found {
            None => format!("no field {name:?}: expected {expected}"),
            Some(value) => {
                let found = told(value);
                format!("field {name:?}: expected {expected}, found {found}")
            }
        }
    }
}

/// The first field that is not as it has to be.
fn of_fields(object: &Map<String, Value>) -> Option<String> {
    let is_there = |rule: &&FieldRule| object.get(rule.name).is_some_and(|value| !value.is_null());
    let mut rules = NEEDED.iter().chain(OPTIONAL.iter().filter(is_there));
    rules.find_map(|rule| {
        let found = object.get(rule.name);
        (!found.is_some_and(rule.fits)).then(|| rule.refuses(found))
    })
}

/// Without the line, which counts from the beginning of the event.
fn bare(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let end = text.rfind(" at line ").unwrap_or(text.len());
    text[..end].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Event;

    fn said(line: &str) -> String {
        let error = serde_json::from_str::<Event>(line).expect_err("it is none");
        refusal(line.as_bytes(), &error)
    }

    #[test]
    fn the_field_is_named_with_what_was_expected_and_what_stood_there() {
        let good = r#"{"index":0,"process":1,"type":"ok","f":"read","time":4,"value":2}"#;
        serde_json::from_str::<Event>(good).expect("it is an event");
        for (part, instead, words) in [
            (
                r#""time":4"#,
                r#""time":-4"#,
                "field \"time\": expected nanoseconds as a whole number from 0, found -4",
            ),
            (
                r#""process":1"#,
                r#""process":"n1""#,
                "field \"process\": expected a whole number from 0, found \"n1\"",
            ),
            (
                r#""ok""#,
                r#""ook""#,
                "field \"type\": expected \"invoke\", \"ok\", \"fail\" or \"info\", found \"ook\"",
            ),
            (
                r#","f":"read""#,
                "",
                "no field \"f\": expected the name of an operation",
            ),
            (
                r#""value":2"#,
                r#""error":"lost""#,
                "field \"error\": expected an object of \"code\" and \"message\", found \"lost\"",
            ),
            (r#""value":2"#, r#""time":5"#, "duplicate field `time`"),
            (
                r#""value":2"#,
                r#""value":2]"#,
                "no JSON: expected `,` or `}`, at column 65",
            ),
        ] {
            assert!(good.contains(part));
            assert_eq!(said(&good.replace(part, instead)), words);
        }
        assert_eq!(said("3"), "expected an event as an object, found 3");
    }

    #[test]
    fn a_long_value_is_told_by_its_beginning() {
        let line = format!(r#"{{"index":"{}"}}"#, "é".repeat(100));
        let words = said(&line);
        assert!(words.ends_with("é…") && words.len() < 200, "{words}");
    }
}
