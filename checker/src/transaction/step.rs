//! The steps of a transaction, and their representation in history files.

use std::fmt;

use serde_json::Value;

use super::{Elements, Kind};
use crate::finding::Names;
use crate::history::{Event, EventKind};

/// The key of a list or register.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Name {
    /// An integer key.
    Number(i64),
    /// A string or keyword key.
    Word(Box<str>),
}

impl Name {
    pub(super) fn to_value(&self) -> Value {
        match self {
            Name::Number(number) => (*number).into(),
            Name::Word(word) => word.as_ref().into(),
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Number(number) => number.fmt(f),
            Name::Word(word) => word.fmt(f),
        }
    }
}

/// One step of a transaction, which Elle calls a micro-operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Step {
    /// Appends a value to a list. No other step may append the same value to that list.
    Append(Name, i64),
    /// Writes a value to a register. No other step may write the same value to that register.
    Write(Name, i64),
    /// Reads the elements of a list, or the zero or one values of a register. The result is `None`
    /// if it is unknown.
    Read(Name, Option<Elements>),
}

impl Step {
    /// Returns the key that this step accesses.
    pub(crate) fn name(&self) -> &Name {
        match self {
            Step::Append(name, _) | Step::Write(name, _) | Step::Read(name, _) => name,
        }
    }
}

/// Returns an error message if the steps of a completion differ from those of its invocation in
/// anything except the results of reads.
pub(crate) fn mismatch(invoked: &[Step], completed: &[Step], names: Names<'_>) -> Option<String> {
    let is_same = |pair: (&Step, &Step)| match pair {
        (Step::Read(one, _), Step::Read(other, _)) => one == other,
        (one, other) => one == other,
    };
    if invoked.len() != completed.len() {
        let (expected, found) = (invoked.len(), completed.len());
        return Some(format!(
            "expected as many steps as in the invocation ({expected}), found {found}"
        ));
    }
    let at = invoked
        .iter()
        .zip(completed)
        .position(|pair| !is_same(pair))?;
    let [expected, found] = [&invoked[at], &completed[at]].map(|step| match step {
        Step::Append(name, value) => format!("append {name} {}", names.value(*value)),
        Step::Write(name, value) => format!("w {name} {}", names.value(*value)),
        Step::Read(name, _) => format!("r {name}"),
    });
    let number = at + 1;
    Some(format!(
        "step {number}: expected `{expected}` as in the invocation, found `{found}`"
    ))
}

/// Returns true if `completion` is nil and `invoked` has no reads. The completion of a write-only
/// transaction does not have to repeat its steps.
pub(crate) fn is_bare_completion(invoked: &[Step], completion: &Value) -> bool {
    let is_read = |step: &Step| matches!(step, Step::Read(..));
    completion.is_null() && !invoked.iter().any(is_read)
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Append(name, value) => write!(f, "append {name} {value}"),
            Step::Write(name, value) => write!(f, "w {name} {value}"),
            Step::Read(name, _) => write!(f, "r {name}"),
        }
    }
}

impl Kind {
    /// Returns an error message if this data type does not support `step`.
    pub(crate) fn step_error(self, step: &Step) -> Option<&'static str> {
        match (self, step) {
            (Kind::ListAppend, Step::Write(..)) => Some(
                "expected `append` or `r` on a list, found `w`; for registers, use the model \
                 rw-register",
            ),
            (Kind::RwRegister, Step::Append(..)) => Some(
                "expected `w` or `r` on a register, found `append`; for lists, use the model \
                 list-append",
            ),
            (Kind::RwRegister, Step::Read(_, Some(seen))) if seen.len() > 1 => {
                Some("expected one value in a read of a register, found a list of several")
            }
            _ => None,
        }
    }
}

/// Parses the value of `event` as steps, such as `[["append", "x", 1], ["r", "y", [1, 2]]]`.
pub(crate) fn parse_event_steps(event: &Event) -> Result<Vec<Step>, String> {
    parse_steps(&event.value, event.kind == EventKind::Ok)
}

/// Parses `value` as the steps of a completion if `is_completion`, and otherwise of an invocation.
pub(crate) fn parse_steps(value: &Value, is_completion: bool) -> Result<Vec<Step>, String> {
    let steps = value.as_array().ok_or_else(|| {
        format!("expected a list of steps such as [[:r 1 nil] [:w 1 2]], found {value}")
    })?;
    let parse = |(number, step): (usize, &Value)| {
        parse_step(step, is_completion).map_err(|error| format!("step {number}: {error}"))
    };
    (1..).zip(steps).map(parse).collect()
}

/// Parses one step. A read of nil is an empty result in a completion, and an unknown result in an
/// invocation. Errors never quote the entire step, because its value may have been interned.
fn parse_step(step: &Value, is_completion: bool) -> Result<Step, String> {
    let [f, name, value] = match step.as_array().map(Vec::as_slice) {
        Some([f, name, value]) => [f, name, value],
        Some(items) => {
            let count = items.len();
            return Err(format!(
                "expected [function key value], found a list of length {count}"
            ));
        }
        None => return Err(format!("expected [function key value], found {step}")),
    };
    let name = match (name.as_str(), name.as_i64()) {
        (Some(word), _) => Name::Word(word.into()),
        (_, Some(number)) => Name::Number(number),
        _ => {
            return Err(format!(
                "expected an integer or a string as the key, found {name}"
            ));
        }
    };
    let integer = |value: &Value| {
        let error = || format!("expected a value for key {name}, found {value}");
        value.as_i64().ok_or_else(error)
    };
    match f.as_str() {
        Some("append") => integer(value).map(|value| Step::Append(name, value)),
        Some("w") => integer(value).map(|value| Step::Write(name, value)),
        Some("r") => {
            let result = match value {
                Value::Null => is_completion.then(Elements::default),
                Value::Array(list) => Some(list.iter().map(integer).collect::<Result<_, _>>()?),
                one => Some(Elements::from_iter([integer(one)?])),
            };
            Ok(Step::Read(name, result))
        }
        _ => Err(format!("expected the function r, w or append, found {f}")),
    }
}
