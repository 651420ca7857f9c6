//! Typed operations and results for the `register` and `set` workloads.

use crate::operation::{InvalidEvent, Key, Kind, Problem};
use crate::request::Request;
use crate::validation;
use ordeal_checker::history::Event;
use ordeal_checker::model::{RegisterOp, RegisterRet};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt;

/// An operation on a register or on the set.
#[deprecated(note = "use `Request`")]
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "kebab-case")]
pub enum Op {
    /// Reads a register.
    Read {
        /// The register.
        key: Key,
    },
    /// Writes a register.
    Write {
        /// The register.
        key: Key,
        /// The new value.
        value: i64,
    },
    /// Writes a register if it holds the expected value.
    Cas {
        /// The register.
        key: Key,
        /// The expected value, or `None` to expect a register that was never written.
        expect: Option<i64>,
        /// The new value.
        new: i64,
    },
    /// Adds an element to the set.
    Add {
        /// The element to add.
        element: i64,
    },
    /// Reads all elements of the set.
    ReadSet,
}

/// The result of a successful [`Op`].
#[deprecated(note = "use the JSON result of a `Request`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ret {
    /// The value of the register, or `None` if it was never written.
    Value(Option<i64>),
    /// The register was written.
    Written,
    /// Whether the register held the expected value and was therefore written.
    Swapped(bool),
    /// The element was added.
    Added,
    /// All elements of the set, in the target's order and including duplicates.
    Elements(Vec<i64>),
}

impl Op {
    /// Returns the operation name that a history records.
    pub fn f(&self) -> &'static str {
        match self {
            Op::Read { .. } => "read",
            Op::Write { .. } => "write",
            Op::Cas { .. } => "cas",
            Op::Add { .. } => "add",
            Op::ReadSet => "read-set",
        }
    }

    /// Returns the key, or `None` for an operation on the set.
    pub fn key(&self) -> Option<Key> {
        match self {
            Op::Read { key } | Op::Write { key, .. } | Op::Cas { key, .. } => Some(*key),
            Op::Add { .. } | Op::ReadSet => None,
        }
    }

    /// Returns whether the operation is a read or a write.
    pub fn kind(&self) -> Kind {
        match self {
            Op::Read { .. } | Op::ReadSet => Kind::Read,
            Op::Write { .. } | Op::Cas { .. } | Op::Add { .. } => Kind::Write,
        }
    }

    /// Returns true if the operation changes nothing, so that an indeterminate outcome is harmless.
    pub fn is_read(&self) -> bool {
        self.kind() == Kind::Read
    }

    /// Returns the argument that a history records.
    pub fn argument(&self) -> Value {
        match self {
            Op::Read { .. } | Op::ReadSet => Value::Null,
            Op::Write { value, .. } => json!(value),
            Op::Cas { expect, new, .. } => json!([expect, new]),
            Op::Add { element } => json!(element),
        }
    }

    /// Converts to an operation of the checker's register model. Returns `None` for a set
    /// operation.
    pub fn on_register(&self) -> Option<RegisterOp> {
        match *self {
            Op::Read { .. } => Some(RegisterOp::Read),
            Op::Write { value, .. } => Some(RegisterOp::Write(value)),
            Op::Cas { expect, new, .. } => Some(RegisterOp::Cas { expect, new }),
            Op::Add { .. } | Op::ReadSet => None,
        }
    }

    /// Parses the operation of an invocation.
    ///
    /// # Errors
    /// If `event` is not a well-formed register or set operation.
    pub fn from_event(event: &Event) -> Result<Op, InvalidEvent> {
        if matches!(event.f.as_str(), "add" | "read-set") {
            let element = validation::set_op(event)?;
            return Ok(element.map_or(Op::ReadSet, |element| Op::Add { element }));
        }
        let (key, op) = validation::register_op(event)?;
        Op::of_register(key, &op).ok_or_else(|| InvalidEvent::new(event, Problem::UnknownOperation))
    }

    /// Returns `None` for a delete, which has no variant.
    fn of_register(key: Key, op: &RegisterOp) -> Option<Op> {
        Some(match *op {
            RegisterOp::Read => Op::Read { key },
            RegisterOp::Write(value) => Op::Write { key, value },
            RegisterOp::Cas { expect, new } => Op::Cas { key, expect, new },
            _ => return None,
        })
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Request::from(self).fmt(f)
    }
}

impl From<&Op> for Request {
    fn from(op: &Op) -> Self {
        Request {
            key: op.key(),
            ..Request::keyless(op.f(), op.argument())
        }
    }
}

impl Request {
    /// Converts to an [`Op`], if this is a well-formed register or set request.
    #[deprecated(note = "use the fields of `Request`, or `register_op`")]
    pub fn op(&self) -> Option<Op> {
        Some(match (self.f, self.key) {
            ("add", None) => Op::Add {
                element: self.value.as_i64()?,
            },
            ("read-set", None) => Op::ReadSet,
            (_, key) => Op::of_register(key?, &self.register_op()?)?,
        })
    }
}

impl Ret {
    /// Returns the value that a history records.
    pub fn to_value(&self) -> Value {
        match self {
            Ret::Value(value) => json!(value),
            Ret::Written | Ret::Added => Value::Null,
            Ret::Swapped(swapped) => json!(swapped),
            Ret::Elements(elements) => json!(elements),
        }
    }

    /// Converts to a result of the checker's register model. Returns `None` for a set result.
    pub fn of_register(&self) -> Option<RegisterRet> {
        match *self {
            Ret::Value(value) => Some(RegisterRet::Value(value)),
            Ret::Written => Some(RegisterRet::Written),
            Ret::Swapped(swapped) => Some(RegisterRet::Swapped(swapped)),
            Ret::Added | Ret::Elements(_) => None,
        }
    }

    /// Parses the result of `op` from its `ok` completion.
    ///
    /// # Errors
    /// If the value of `event` has the wrong type for `op`.
    pub fn from_event(op: &Op, event: &Event) -> Result<Ret, InvalidEvent> {
        Ret::parse(op, &event.value).map_err(|problem| InvalidEvent::new(event, problem))
    }

    /// Parses the result of `op` from `value`.
    ///
    /// # Errors
    /// If `value` has the wrong type for `op`. The message names the expected type.
    pub fn from_value(op: &Op, value: &Value) -> Result<Ret, &'static str> {
        Ret::parse(op, value).map_err(Problem::message)
    }

    fn parse(op: &Op, value: &Value) -> Result<Ret, Problem> {
        Ok(match op.on_register() {
            Some(op) => match validation::register_result(&op, value)? {
                RegisterRet::Value(value) => Ret::Value(value),
                RegisterRet::Written => Ret::Written,
                RegisterRet::Swapped(swapped) => Ret::Swapped(swapped),
            },
            None if op.is_read() => Ret::Elements(validation::set_elements(value)?),
            None => Ret::Added,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::history;

    #[test]
    fn operations_and_results_round_trip() {
        let key = Key(3);
        let cas = |expect| Op::Cas {
            key,
            expect,
            new: 2,
        };
        for (op, ret) in [
            (Op::Read { key }, Ret::Value(None)),
            (Op::Read { key }, Ret::Value(Some(4))),
            (Op::Write { key, value: -1 }, Ret::Written),
            (cas(None), Ret::Swapped(true)),
            (cas(Some(9)), Ret::Swapped(false)),
            (Op::Add { element: 5 }, Ret::Added),
            (Op::ReadSet, Ret::Elements(vec![5, 5])),
        ] {
            let request = Request::from(&op);
            assert_eq!(
                (request.op(), request.kind()),
                (Some(op.clone()), op.kind())
            );
            let events = history(&[(1, request, Some(ret.to_value()), "")]);
            assert_eq!(Op::from_event(&events[0]), Ok(op.clone()));
            assert_eq!(Ret::from_event(&op, &events[1]), Ok(ret));
        }
        assert_eq!(Request::of("add", key, 5).op(), None, "a counter operation");
    }
}
