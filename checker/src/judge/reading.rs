//! How events are read as operations and results, object by object.

mod lock;
mod versioned;

use std::collections::BTreeSet;

use serde_json::Value;

use crate::format::FormatError;
use crate::history::Event;
use crate::model::{
    AppendOp, AppendRet, CounterOp, CounterRet, Keyed, Model, RegisterOp, RegisterRet, RegistersOp,
    SequenceOp, SequenceRet, SetOp, SetRet, describe_op,
};
use crate::transaction::{self, Name, Step};

pub(super) use lock::{fenced_ret, lock_op, semaphore_op, token_of};
pub(super) use versioned::{versioned_op, versioned_ret};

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

/// Where an answer repeats what it answers, it repeats what was asked.
pub(super) fn same<M: Model>(model: &M, asked: &M::Op, answered: &M::Op) -> Result<(), InputError> {
    match asked == answered {
        true => Ok(()),
        false => Err(format!(
            "answers {}, and {} was asked",
            describe_op(model, answered),
            describe_op(model, asked)
        )),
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

pub(super) fn register_op(event: &Event) -> Result<RegisterOp, InputError> {
    let value = &event.value;
    Ok(match event.f.as_str() {
        "read" => RegisterOp::Read,
        "write" => RegisterOp::write(integer_or_nil(value)?),
        "cas" => match value.as_array().map(Vec::as_slice) {
            Some([expect, new]) => RegisterOp::cas(integer_or_nil(expect)?, integer_or_nil(new)?),
            _ => return Err(format!("expected [expected new], found {value}")),
        },
        other => return Err(format!("a register has no {other}")),
    })
}

pub(super) fn register_ret(
    op: &Keyed<String, RegisterOp>,
    event: &Event,
) -> Result<RegisterRet, InputError> {
    Ok(match op.op {
        RegisterOp::Read => RegisterRet::Value(integer_or_nil(&event.value)?),
        RegisterOp::Write(_) | RegisterOp::WriteNil => RegisterRet::Written,
        RegisterOp::Cas { .. } | RegisterOp::CasNil { .. } => {
            match event.value.get(1).unwrap_or(&event.value) {
                Value::Bool(swapped) => RegisterRet::Swapped(*swapped),
                Value::String(word) => {
                    return Err(format!("expected true or false, found {word:?}"));
                }
                // What it expected and what it wrote: it did.
                _ => RegisterRet::Swapped(true),
            }
        }
    })
}

pub(super) fn append_op(event: &Event) -> Result<AppendOp, InputError> {
    let value = &event.value;
    let text = || {
        let text = value.as_str();
        text.map(str::to_owned)
            .ok_or_else(|| format!("expected a string, found {value}"))
    };
    Ok(match event.f.as_str() {
        "get" => AppendOp::Get,
        // As which it is read.
        "put" if value.is_null() => AppendOp::Put(String::new()),
        "put" => AppendOp::Put(text()?),
        "append" => AppendOp::Append(text()?),
        other => return Err(format!("a string has no {other}")),
    })
}

pub(super) fn append_ret(
    op: &Keyed<String, AppendOp>,
    event: &Event,
) -> Result<AppendRet, InputError> {
    Ok(match (&op.op, &event.value) {
        (AppendOp::Get, Value::Null) => AppendRet::Value(String::new()),
        (AppendOp::Get, Value::String(seen)) => AppendRet::Value(seen.clone()),
        (AppendOp::Get, other) => return Err(format!("expected a string, found {other}")),
        (AppendOp::Put(_) | AppendOp::Append(_), _) => AppendRet::Done,
    })
}

pub(super) fn set_op(event: &Event) -> Result<SetOp, InputError> {
    let value = &event.value;
    Ok(match event.f.as_str() {
        "add" => SetOp::Add(integer(value)?),
        "remove" => SetOp::Remove(integer(value)?),
        "contains" => SetOp::Contains(integer(value)?),
        "read" | "read-set" => SetOp::Read,
        other => return Err(format!("a set has no {other}")),
    })
}

/// A list without a key that answers a question about one has nothing under it: nothing of that set
/// was seen.
pub(super) fn set_ret(op: &Keyed<String, SetOp>, event: &Event) -> Result<SetRet, InputError> {
    Ok(match op.op {
        SetOp::Add(_) | SetOp::Remove(_) => SetRet::Done,
        SetOp::Contains(_) => SetRet::Is(event.value.as_bool().ok_or("expected true or false")?),
        SetOp::Read => {
            let elements = list_or_nil(&event.value)?.iter().map(integer);
            let elements = elements.collect::<Result<_, InputError>>()?;
            let is_of_none = !op.key.is_empty() && event.key.is_none();
            SetRet::Elements(if is_of_none {
                BTreeSet::new()
            } else {
                elements
            })
        }
    })
}

/// True for a read of a whole set that came back with nil. An empty set is written `#{}` or `[]`;
/// nil is what a client has that read nothing at all, and Jepsen's `checker/set` takes it for that.
pub(super) fn is_nil_read(event: &Event) -> bool {
    is_whole_read(event) && event.value.is_null()
}

fn is_whole_read(event: &Event) -> bool {
    ["read", "read-set"].contains(&event.f.as_str())
}

/// What a read of a set returned more than once.
pub(super) fn twice(event: &Event) -> Option<String> {
    if !is_whole_read(event) {
        return None;
    }
    let list = event.value.as_array()?;
    let mut elements: Vec<i64> = list.iter().filter_map(Value::as_i64).collect();
    elements.sort_unstable();
    let again = elements.chunk_by(|a, b| a == b).filter(|run| run.len() > 1);
    let again: Vec<String> = again.map(|run| run[0].to_string()).collect();
    let more = match again.len().saturating_sub(TWICE_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let named = again.iter().take(TWICE_MAX).cloned().collect::<Vec<_>>();
    (!again.is_empty()).then(|| format!("returned {}{more} more than once", named.join(", ")))
}

/// So many elements are named.
const TWICE_MAX: usize = 3;

/// Each value that a drain returns was taken at a moment of its own.
const DRAIN: &str = "a drain is many dequeues in one event, which does not say when each of them \
                     was: record each as a dequeue, or leave the drain and all after it out";

pub(super) fn sequence_op(event: &Event) -> Result<SequenceOp, InputError> {
    Ok(match event.f.as_str() {
        "enqueue" | "push" => SequenceOp::Put(integer(&event.value)?),
        "dequeue" | "pop" => SequenceOp::Take,
        "drain" => return Err(DRAIN.to_owned()),
        other => return Err(format!("a queue or stack has no {other}")),
    })
}

pub(super) fn sequence_ret(
    op: &Keyed<String, SequenceOp>,
    event: &Event,
) -> Result<SequenceRet, InputError> {
    Ok(match op.op {
        SequenceOp::Put(_) => SequenceRet::Done,
        SequenceOp::Take => SequenceRet::Taken(integer_or_nil(&event.value)?),
    })
}

pub(super) fn counter_op(event: &Event) -> Result<CounterOp, InputError> {
    Ok(match event.f.as_str() {
        "add" => CounterOp::Add(integer(&event.value)?),
        "read" => CounterOp::Read,
        other => return Err(format!("a counter has no {other}")),
    })
}

pub(super) fn counter_ret(
    op: &Keyed<String, CounterOp>,
    event: &Event,
) -> Result<CounterRet, InputError> {
    Ok(match op.op {
        CounterOp::Add(_) => CounterRet::Added,
        // Nobody has added anything yet.
        CounterOp::Read => CounterRet::Value(integer_or_nil(&event.value)?.unwrap_or(0)),
    })
}

pub(super) fn registers_op(event: &Event) -> Result<Vec<RegistersOp>, InputError> {
    if event.f != "txn" {
        return Err(format!("registers have no {}", event.f));
    }
    let steps = transaction::steps_of(event)?;
    let steps = steps.into_iter().map(|step| {
        Ok(match step {
            Step::Read(name, _) => RegistersOp::Read(number(&name)?),
            Step::Write(name, value) => RegistersOp::Write(number(&name)?, value),
            Step::Append(..) => return Err("registers have no append".to_owned()),
        })
    });
    steps.collect()
}

/// What each read of the transaction saw.
pub(super) fn registers_ret(
    asked: &Keyed<String, Vec<RegistersOp>>,
    event: &Event,
) -> Result<Vec<Option<i64>>, InputError> {
    let is_write = |step: &RegistersOp| matches!(step, RegistersOp::Write(..));
    if event.value.is_null() && asked.op.iter().all(is_write) {
        return Ok(Vec::new());
    }
    let steps = transaction::steps_of(event)?;
    let seen = steps.iter().filter_map(|step| match step {
        Step::Read(_, None) => Some(Ok(None)),
        Step::Read(_, Some(seen)) => Some(match seen.len() {
            0 | 1 => Ok(seen.iter().next()),
            _ => Err("a register holds one value".to_owned()),
        }),
        Step::Write(..) | Step::Append(..) => None,
    });
    seen.collect()
}

fn number(name: &Name) -> Result<i64, InputError> {
    match name {
        Name::Number(number) => Ok(*number),
        Name::Word(word) => Err(format!(
            "the model registers names them by numbers, not {word:?}; rw-register takes words"
        )),
    }
}
