//! Queues and stacks.

use serde_json::Value;

use super::{FileModel, Setup, distinct};
use crate::history::{Event, Operation, Time};
use crate::judge::initial;
use crate::judge::reading::{InputError, integer, integer_or_nil};
use crate::model::{FifoQueue, SequenceOp, SequenceRet, Stack};

/// Each value that a drain returns was taken at a moment of its own.
const DRAIN: &str = "a drain is many dequeues in one event, which does not say when each of them \
                     was: record each as a dequeue, or leave the drain and all after it out";

impl FileModel for FifoQueue {
    fn op(event: &Event) -> Result<SequenceOp, InputError> {
        Ok(match event.f.as_str() {
            "enqueue" | "push" => SequenceOp::Put(integer(&event.value)?),
            "dequeue" | "pop" => SequenceOp::Take,
            "drain" => return Err(DRAIN.to_owned()),
            other => return Err(format!("a queue or stack has no {other}")),
        })
    }

    fn ret(op: &SequenceOp, event: &Event) -> Result<SequenceRet, InputError> {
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
    fn op(event: &Event) -> Result<SequenceOp, InputError> {
        FifoQueue::op(event)
    }

    fn ret(op: &SequenceOp, event: &Event) -> Result<SequenceRet, InputError> {
        FifoQueue::ret(op, event)
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        FifoQueue::setup(value)
    }

    fn candidates(all: &[Operation<SequenceOp, SequenceRet>]) -> Vec<Value> {
        taken(all, true)
    }
}

/// What was taken and never put, in the order in which it must have been there.
fn taken(all: &[Operation<SequenceOp, SequenceRet>], is_reversed: bool) -> Vec<Value> {
    let put = |value: i64| all.iter().any(|one| *one.op() == SequenceOp::Put(value));
    let foreign = all.iter().filter_map(|one| match one.outcome().ok()? {
        SequenceRet::Taken(Some(value)) if !put(*value) => Some((one.returned()?, *value)),
        _ => None,
    });
    let mut foreign: Vec<(Time, i64)> = foreign.collect();
    foreign.sort_unstable();
    if is_reversed {
        foreign.reverse();
    }
    let values: Vec<i64> = foreign.into_iter().map(|(_, value)| value).collect();
    distinct(std::iter::once(values).filter(|values| !values.is_empty()))
}
