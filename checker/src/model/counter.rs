//! An integer counter.

use serde::{Deserialize, Serialize};

use super::Model;
use super::describe::describe_without_names;

/// A counter that starts at zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counter;

/// An operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CounterOp {
    /// Adds an amount, which may be negative.
    Add(i64),
    /// Reads the counter.
    Read,
}

/// An operation on a counter together with its result, as [`Model::as_counter`] returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CounterStep {
    /// An addition of this amount.
    Add(i64),
    /// A read that returned this value.
    Read(i64),
}

/// The result of an operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CounterRet {
    /// The acknowledgment of an addition.
    Added,
    /// The value that a read returned.
    Value(i64),
}

impl Model for Counter {
    type Op = CounterOp;
    type Ret = CounterRet;
    type State = i64;
    type Key = ();

    fn init(&self) -> i64 {
        0
    }

    fn step(&self, state: &i64, op: &CounterOp, ret: Option<&CounterRet>) -> Option<i64> {
        match (op, ret) {
            (CounterOp::Add(amount), None | Some(CounterRet::Added)) => state.checked_add(*amount),
            (CounterOp::Read, None) => Some(*state),
            (CounterOp::Read, Some(CounterRet::Value(seen))) => (seen == state).then_some(*state),
            _ => None,
        }
    }

    fn key(&self, _: &CounterOp) {}

    fn is_read(&self, op: &CounterOp, _: Option<&CounterRet>) -> bool {
        matches!(op, CounterOp::Read | CounterOp::Add(0))
    }

    fn as_counter(&self, op: &CounterOp, ret: Option<&CounterRet>) -> Option<CounterStep> {
        match (op, ret) {
            (CounterOp::Add(amount), None | Some(CounterRet::Added)) => {
                Some(CounterStep::Add(*amount))
            }
            (CounterOp::Read, Some(CounterRet::Value(seen))) => Some(CounterStep::Read(*seen)),
            _ => None,
        }
    }

    describe_without_names!();
}
