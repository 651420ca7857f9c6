//! Parses operations on counters.

use serde_json::Value;

use super::{CANDIDATES_MAX, FileModel, ParseError, Setup, distinct};
use crate::check::initial;
use crate::check::reading::{InputError, integer, integer_or_nil};
use crate::history::{Event, Operation, Time};
use crate::model::{Counter, CounterOp, CounterRet};
use crate::trace::{KeyHistory, Object};

impl FileModel for Counter {
    const OBJECT: Option<fn(KeyHistory<Self>) -> Object> = Some(Object::Counter);

    fn op(event: &Event) -> Result<CounterOp, ParseError> {
        Ok(match event.f.as_str() {
            "add" => CounterOp::Add(integer(&event.value)?),
            "read" => CounterOp::Read,
            _ => return Err(ParseError::unknown_function("add and read")),
        })
    }

    fn ret(op: &CounterOp, event: &Event) -> Result<CounterRet, ParseError> {
        Ok(match op {
            CounterOp::Add(_) => CounterRet::Added,
            // A counter that does not exist yet reads as nil, which means 0.
            CounterOp::Read => CounterRet::Value(integer_or_nil(&event.value)?.unwrap_or(0)),
        })
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let add = CounterOp::Add(initial::integer(value)?);
        Ok(vec![(add, CounterRet::Added)])
    }

    fn candidates(all: &[Operation<CounterOp, CounterRet>]) -> Vec<Value> {
        let sum = |invoked: Time| {
            let adds = all.iter().filter_map(|one| match one.op() {
                CounterOp::Add(amount) => (one.returned()? < invoked).then_some(*amount),
                CounterOp::Read => None,
            });
            adds.fold(0, i64::wrapping_add)
        };
        let reads = all.iter().filter_map(|one| match one.outcome().ok()? {
            CounterRet::Value(seen) => Some(seen.wrapping_sub(sum(one.invoked()))),
            CounterRet::Added => None,
        });
        distinct(reads.take(CANDIDATES_MAX).filter(|initial| *initial != 0))
    }
}
