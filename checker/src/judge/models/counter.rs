//! Counters.

use serde_json::Value;

use super::{FileModel, Setup, TRIED_MAX, distinct};
use crate::history::{Event, Operation, Time};
use crate::judge::initial;
use crate::judge::reading::{InputError, integer, integer_or_nil};
use crate::model::{Counter, CounterOp, CounterRet};

impl FileModel for Counter {
    fn op(event: &Event) -> Result<CounterOp, InputError> {
        Ok(match event.f.as_str() {
            "add" => CounterOp::Add(integer(&event.value)?),
            "read" => CounterOp::Read,
            other => return Err(format!("a counter has no {other}")),
        })
    }

    fn ret(op: &CounterOp, event: &Event) -> Result<CounterRet, InputError> {
        Ok(match op {
            CounterOp::Add(_) => CounterRet::Added,
            // Nobody has added anything yet.
            CounterOp::Read => CounterRet::Value(integer_or_nil(&event.value)?.unwrap_or(0)),
        })
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let add = CounterOp::Add(initial::integer(value)?);
        Ok(vec![(add, CounterRet::Added)])
    }

    fn candidates(all: &[Operation<CounterOp, CounterRet>]) -> Vec<Value> {
        let sum = |asked: Time| {
            let adds = all.iter().filter_map(|one| match one.op() {
                CounterOp::Add(by) => (one.returned()? < asked).then_some(*by),
                CounterOp::Read => None,
            });
            adds.fold(0, i64::wrapping_add)
        };
        let reads = all.iter().filter_map(|one| match one.outcome().ok()? {
            CounterRet::Value(seen) => Some(seen.wrapping_sub(sum(one.invoked()))),
            CounterRet::Added => None,
        });
        distinct(reads.take(TRIED_MAX).filter(|first| *first != 0))
    }
}
