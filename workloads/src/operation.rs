//! Keys and kinds of operations, and the error for an event that a workload cannot have produced.

use ordeal_checker::history::Event;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fmt;

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::{
    aliases::Foreign,
    op::{Op, Ret},
};

/// The key of an independent object, such as a register. It displays as `k3`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Key(pub u64);

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "k{}", self.0)
    }
}

/// Whether an operation can change its object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The operation changes nothing.
    Read,
    /// The operation may change its object.
    Write,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Kind::Read => "read",
            Kind::Write => "write",
        })
    }
}

/// The error for an event that the workload cannot have produced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct InvalidEvent {
    index: u64,
    f: String,
    pub(crate) problem: Problem,
    /// The offending key or value as JSON, if `problem` concerns one.
    actual: Option<String>,
}

impl InvalidEvent {
    pub(crate) fn new(event: &Event, problem: Problem) -> Self {
        let actual = match problem {
            Problem::UnknownOperation | Problem::NotInMix | Problem::NotInvoked => None,
            Problem::Key => Some(event.key.as_ref().unwrap_or(&Value::Null)),
            _ => Some(&event.value),
        };
        InvalidEvent {
            index: event.index,
            f: event.f.clone(),
            problem,
            actual: actual.map(Value::to_string),
        }
    }
}

impl fmt::Display for InvalidEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "event {}: {:?} {}",
            self.index,
            self.f,
            self.problem.message()
        )?;
        match &self.actual {
            Some(actual) => write!(f, ", got {actual:.80}"),
            None => Ok(()),
        }
    }
}

/// The reason why an event is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Problem {
    UnknownOperation,
    NotInMix,
    NotInvoked,
    Key,
    Integer,
    CasArgument,
    Boolean,
    IntegerList,
    Holder,
}

impl Problem {
    /// Returns the predicate of a sentence whose subject is the operation name.
    pub(crate) fn message(self) -> &'static str {
        match self {
            Problem::UnknownOperation => "is not an operation of this workload",
            Problem::NotInMix => {
                "is not an operation of this mix, or its key is in the range of another workload"
            }
            Problem::NotInvoked => "completes an operation that was never invoked",
            Problem::Key => "must have a non-negative integer key",
            Problem::Integer => "must have an integer value",
            Problem::CasArgument => "must have the value [expected, new]",
            Problem::Boolean => "must return true or false",
            Problem::IntegerList => "must return a list of integers",
            Problem::Holder => "must have the holder's id, a non-negative integer, as its value",
        }
    }
}
