//! What a map says, key by key.

use serde_json::{Map, Value};

use crate::format::client::ClientField;
use crate::history::{EventError, EventKind, Process};

/// What an operation map says.
#[derive(Default)]
pub(in crate::format) struct Fields {
    pub(super) process: ClientField,
    /// The name of a client that has a number, too: we write it beside that.
    client: Option<String>,
    pub(super) kind: Parsed<EventKind>,
    pub(super) f: Option<String>,
    pub(super) key: Option<Value>,
    pub(super) value: Value,
    pub(super) time: Parsed<u64>,
    pub(super) node: Option<String>,
    pub(super) term: Option<u64>,
    pub(super) log_index: Option<u64>,
    pub(super) error: Option<EventError>,
    pub(super) phase: Option<String>,
    pub(super) index: Option<u64>,
    /// False where a compare-and-set failed since it found another value: we write that so.
    pub(super) swapped: Option<bool>,
    /// True where a dequeue failed since there was nothing: we write that so, too.
    pub(super) empty: Option<bool>,
}

/// What a field says; or what stands there instead; or nothing, where it is missing.
pub(super) type Parsed<T> = Option<Result<T, Value>>;

fn kind_of(name: &[u8]) -> Option<EventKind> {
    Some(match name {
        b"invoke" => EventKind::Invoke,
        b"ok" => EventKind::Ok,
        b"fail" => EventKind::Fail,
        b"info" => EventKind::Info,
        _ => return None,
    })
}

/// A key that means something.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::format) enum Field {
    Process,
    Client,
    Kind,
    F,
    Key,
    Value,
    Time,
    Node,
    Term,
    LogIndex,
    Error,
    Phase,
    Index,
    Swapped,
    Empty,
}

impl Field {
    pub(in crate::format) fn of(key: &[u8]) -> Option<Self> {
        Some(match key {
            b"process" => Field::Process,
            b"client" => Field::Client,
            b"type" => Field::Kind,
            b"f" => Field::F,
            b"key" => Field::Key,
            b"value" => Field::Value,
            b"time" => Field::Time,
            b"node" => Field::Node,
            b"term" => Field::Term,
            b"log-index" => Field::LogIndex,
            b"error" => Field::Error,
            b"phase" => Field::Phase,
            b"index" => Field::Index,
            b"swapped" => Field::Swapped,
            b"empty" => Field::Empty,
            _ => return None,
        })
    }
}

impl Fields {
    /// Takes note of what stands under that key. Of equal keys the last one counts.
    pub(in crate::format) fn put(&mut self, field: Field, value: Value) {
        match field {
            Field::Process => {
                self.process = match value {
                    Value::String(name) => who(name),
                    Value::Number(_) => {
                        whole(&value).map_or(ClientField::Malformed(value), ClientField::Numbered)
                    }
                    _ => ClientField::Missing,
                }
            }
            Field::Client => self.client = text(value),
            Field::Kind => {
                let known = value.as_str().and_then(|name| kind_of(name.as_bytes()));
                self.kind = Some(known.ok_or(value));
            }
            Field::F => self.f = text(value),
            Field::Key => self.key = Some(value).filter(|key| !key.is_null()),
            Field::Value => self.value = value,
            Field::Time => self.time = (!is_no_time(&value)).then(|| whole(&value).ok_or(value)),
            Field::Node => self.node = text(value),
            Field::Term => self.term = value.as_u64(),
            Field::LogIndex => self.log_index = value.as_u64(),
            Field::Error => self.error = error_of(value),
            Field::Phase => self.phase = text(value),
            Field::Index => self.index = whole(&value),
            Field::Swapped => self.swapped = value.as_bool(),
            Field::Empty => self.empty = value.as_bool(),
        }
    }

    /// The same of a word as EDN has it, without a detour, if it is of the usual kind.
    pub(in crate::format) fn put_word(&mut self, field: Field, word: &[u8]) -> bool {
        match (field, word) {
            (Field::Kind, [b':', name @ ..]) => match kind_of(name) {
                Some(kind) => self.kind = Some(Ok(kind)),
                None => return false,
            },
            (Field::F, [b':', name @ ..]) if name.is_ascii() && !name.starts_with(b":") => {
                self.f = str::from_utf8(name).ok().map(str::to_owned);
            }
            (Field::Process, digits) => match digits_of(digits) {
                Some(process) => self.process = ClientField::Numbered(process),
                None => return false,
            },
            (Field::Time, digits) => match digits_of(digits) {
                Some(time) => self.time = Some(Ok(time)),
                None => return false,
            },
            (Field::Index, digits) => match digits_of(digits) {
                Some(index) => self.index = Some(index),
                None => return false,
            },
            _ => return false,
        }
        true
    }

    /// Who it was: by name where the number is one that we gave to that.
    pub(super) fn who(&mut self) -> ClientField {
        let is_ours = |number: u64| number % Process::LIFE >= Process::NAMED;
        match (std::mem::take(&mut self.process), self.client.take()) {
            (ClientField::Numbered(number), Some(name)) if is_ours(number) => {
                ClientField::Named(name)
            }
            (who, _) => who,
        }
    }

    /// A refused compare-and-set saw something, and so did who found nothing to take: both are
    /// answered.
    pub(super) fn observe(&mut self) {
        let (is_refused, is_empty) = (self.swapped == Some(false), self.empty == Some(true));
        let is_failed = matches!(self.kind, Some(Ok(EventKind::Fail)));
        if is_failed && (is_refused || is_empty) {
            self.kind = Some(Ok(EventKind::Ok));
        }
        if !is_failed || !is_refused {
            return;
        }
        let no = Value::Bool(false);
        self.value = match self.value.take() {
            // `[key [expected new]]`
            Value::Array(pair) if pair.get(1).is_some_and(Value::is_array) => {
                pair.into_iter().take(1).chain([no]).collect()
            }
            _ => no,
        };
    }

    /// Those of a map that was read as a whole.
    pub(in crate::format) fn put_all(&mut self, map: Map<String, Value>) {
        for (key, value) in map {
            if let Some(field) = Field::of(key.as_bytes()) {
                self.put(field, value);
            }
        }
    }
}

/// The number, if those are a few digits.
fn digits_of(word: &[u8]) -> Option<u64> {
    let digit = |number: u64, byte: &u8| {
        let digit = byte.is_ascii_digit().then(|| u64::from(byte - b'0'))?;
        Some(10 * number + digit)
    };
    let is_short = (1..19).contains(&word.len());
    is_short.then(|| word.iter().try_fold(0, digit)).flatten()
}

/// A whole number from 0, also as tables have it that were saved as JSON: `3.0`, `"3"`.
fn whole(value: &Value) -> Option<u64> {
    match value {
        Value::String(digits) => digits_of(digits.as_bytes()),
        Value::Number(number) if number.is_f64() => {
            // So far every whole number is one.
            let is_exact = |number: &f64| (0.0..9.0e15).contains(number) && number.fract() == 0.0;
            let number = number.as_f64().filter(is_exact)?;
            format!("{number:.0}").parse().ok()
        }
        number => number.as_u64(),
    }
}

/// What stands for no time in Jepsen's own histories.
const NO_TIME: i64 = -1;

/// True of what says no time where one could stand.
pub(in crate::format) fn is_no_time(value: &Value) -> bool {
    value.is_null() || value.as_i64() == Some(NO_TIME)
}

/// A client by its number in quotes, or by its name.
fn who(name: String) -> ClientField {
    let is_number = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit());
    match name.parse() {
        Ok(process) if is_number => ClientField::Numbered(process),
        Err(_) if is_number => ClientField::Malformed(name.into()),
        _ if name.is_empty() => ClientField::Missing,
        _ => ClientField::Named(name),
    }
}

fn text(value: Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text),
        _ => None,
    }
}

/// `[code message]`, a message, or whatever else stands there but nil.
fn error_of(error: Value) -> Option<EventError> {
    let (code, message) = match error {
        Value::Null => return None,
        Value::String(message) => (String::new(), message),
        Value::Array(parts) => match parts.as_slice() {
            [Value::String(code), Value::String(message)] => (code.clone(), message.clone()),
            _ => (String::new(), Value::Array(parts).to_string()),
        },
        other => (String::new(), other.to_string()),
    };
    Some(EventError { code, message })
}
