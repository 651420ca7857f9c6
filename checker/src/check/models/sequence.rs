//! Parses operations on queues and stacks.

use serde_json::Value;

use super::{FileModel, ParseError, Setup, distinct};
use crate::check::initial;
use crate::check::reading::{InputError, integer, integer_or_nil};
use crate::history::{Event, Operation, Time};
use crate::indirect::SortIndirectly;
use crate::model::{FifoQueue, SequenceOp, SequenceRet, Stack};

/// The error for a drain, which is not atomic and so cannot be linearized as one operation.
const DRAIN: &str = "this model does not support drain, because it does not record when each \
     element was removed; record each element as a dequeue, or end the history before the drain";

impl FileModel for FifoQueue {
    fn op(event: &Event) -> Result<SequenceOp, ParseError> {
        Ok(match event.f.as_str() {
            "enqueue" | "push" => SequenceOp::Put(integer(&event.value)?),
            "dequeue" | "pop" => SequenceOp::Take,
            "drain" => return Err(DRAIN.to_owned().into()),
            _ => {
                return Err(ParseError::unknown_function(
                    "enqueue and dequeue, or push and pop",
                ));
            }
        })
    }

    fn ret(op: &SequenceOp, event: &Event) -> Result<SequenceRet, ParseError> {
        Ok(match op {
            SequenceOp::Put(_) => SequenceRet::Done,
            SequenceOp::Take => SequenceRet::Taken(integer_or_nil(&event.value)?),
        })
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let values = initial::integers(value)?.into_iter();
        let put = values.map(|one| (SequenceOp::Put(one), SequenceRet::Done));
        Ok(put.collect())
    }

    fn candidates(all: &[Operation<SequenceOp, SequenceRet>]) -> Vec<Value> {
        taken(all, false)
    }
}

impl FileModel for Stack {
    fn op(event: &Event) -> Result<SequenceOp, ParseError> {
        FifoQueue::op(event)
    }

    fn ret(op: &SequenceOp, event: &Event) -> Result<SequenceRet, ParseError> {
        FifoQueue::ret(op, event)
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        FifoQueue::setup(value)
    }

    fn candidates(all: &[Operation<SequenceOp, SequenceRet>]) -> Vec<Value> {
        taken(all, true)
    }
}

/// Returns one candidate initial list, if any: the values that were removed but never inserted, in
/// the order of their removal, or in reverse order for a stack.
fn taken(all: &[Operation<SequenceOp, SequenceRet>], is_reversed: bool) -> Vec<Value> {
    let put = |value: i64| all.iter().any(|one| *one.op() == SequenceOp::Put(value));
    let preexisting = all.iter().filter_map(|one| match one.outcome().ok()? {
        SequenceRet::Taken(Some(value)) if !put(*value) => Some((one.returned()?, *value)),
        _ => None,
    });
    let mut preexisting: Vec<(Time, i64)> = preexisting.collect();
    preexisting.sort_indirectly(|one| *one);
    if is_reversed {
        preexisting.reverse();
    }
    let values: Vec<i64> = preexisting.into_iter().map(|(_, value)| value).collect();
    distinct(std::iter::once(values).filter(|values| !values.is_empty()))
}
