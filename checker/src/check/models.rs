//! Adapts each [`Model`] to files: parses its operations from events, and sets up initial values.

mod append;
mod counter;
mod erased;
mod lock;
mod register;
mod registers;
mod sequence;
mod set;
mod versioned;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::file_state::FileState;
use super::level::Level;
use super::reading::InputError;
use crate::history::{Event, Operation};
use crate::model::{Describe, Model};
use crate::trace::{KeyHistory, Object};
#[cfg(test)]
pub(super) use erased::take;
pub(super) use erased::{Call, Encoded, ErasedModel, Request};

/// The maximum number of initial values to try as an explanation for a violation.
const CANDIDATES_MAX: usize = 12;

/// An operation or a result that can be stored in compact form.
pub(super) trait Packable: Serialize + DeserializeOwned {}
impl<T: Serialize + DeserializeOwned> Packable for T {}

/// The operations, with their results, that give an object its initial value.
pub(super) type Setup<M> = Vec<(<M as Model>::Op, <M as Model>::Ret)>;

/// The reason that an event is not a valid operation of a model.
pub(crate) enum ParseError {
    /// The event's value does not have the form that this text describes.
    Expected(&'static str),
    /// Any other problem. The message must not include a value that may be interned.
    Other(InputError),
}

impl From<InputError> for ParseError {
    fn from(message: InputError) -> Self {
        ParseError::Other(message)
    }
}

impl ParseError {
    /// Creates the error for a function that is not one of the names in `supported`.
    fn unknown_function(supported: &str) -> Self {
        ParseError::Other(format!("unknown function; this model supports {supported}"))
    }

    /// Returns the message for this error in `event`, showing its value as the file has it.
    pub(super) fn message(self, file: &FileState, event: &Event) -> InputError {
        match self {
            ParseError::Expected(form) => {
                let mut value = event.value.clone();
                file.values.restore(&mut value);
                format!("expected {form}, found {value}")
            }
            ParseError::Other(message) => message,
        }
    }
}

/// A model that can check history files.
pub(super) trait FileModel:
    Describe<Op: Packable, Ret: Packable> + Send + Sized + 'static
{
    /// True if the process number identifies the holder of a lock. Numbers in the range that is
    /// reserved for clients that continue after an indeterminate operation are then rejected.
    const HAS_OWNERS: bool = false;

    /// The conversion for the levels below sequential consistency, if the model has any.
    const OBJECT: Option<fn(KeyHistory<Self>) -> Object> = None;

    /// Parses the operation of an invocation.
    fn op(event: &Event) -> Result<Self::Op, ParseError>;

    /// Parses the result of `op` from its completion.
    fn ret(op: &Self::Op, event: &Event) -> Result<Self::Ret, ParseError>;

    /// Returns the operations that give an object the initial value `value`.
    fn setup(value: &Value) -> Result<Setup<Self>, InputError>;

    /// Returns initial values that might explain a violation, inferred from results that no
    /// operation in `all` can have caused.
    fn candidates(all: &[Operation<Self::Op, Self::Ret>]) -> Vec<Value>;

    /// Returns the level that the function of an invocation selects if none was requested.
    fn default_level(_: &Event) -> Option<Level> {
        None
    }

    /// Returns true if an `ok` completion has no usable result, so that it counts as indeterminate.
    fn lacks_result(_: &Event) -> bool {
        false
    }

    /// Returns the elements that a read of a set returned more than once.
    fn duplicate_elements(_: &Event) -> Vec<i64> {
        Vec::new()
    }
}

/// Returns the successful operations, with their results, that may have observed the initial value:
/// those invoked before any operation that satisfies `is_change` had completed.
fn early<O, R>(
    all: &[Operation<O, R>],
    is_change: fn(&O) -> bool,
) -> impl Iterator<Item = (&O, &R)> {
    let changes = all
        .iter()
        .filter(move |operation| is_change(operation.op()));
    let first_completion = changes.filter_map(Operation::returned).min();
    let early = all.iter();
    let early = early.take_while(move |operation| {
        first_completion.is_none_or(|first_completion| operation.invoked() <= first_completion)
    });
    early.filter_map(|operation| Some((operation.op(), operation.outcome().ok()?)))
}

/// Returns the first [`CANDIDATES_MAX`] distinct values.
fn distinct<V: Into<Value>>(values: impl Iterator<Item = V>) -> Vec<Value> {
    let mut all: Vec<Value> = Vec::new();
    for value in values.map(Into::into) {
        if !all.contains(&value) {
            all.push(value);
        }
        if all.len() == CANDIDATES_MAX {
            break;
        }
    }
    all
}
