//! Parses operations on locks.

use serde_json::{Value, json};

use super::{FileModel, ParseError, Setup, distinct, early};
use crate::check::reading::{InputError, token_of};
use crate::history::{Event, Operation, Process};
use crate::model::{
    BinarySemaphore, FencedLock, LockOp, LockRet, Mutex, ReentrantLock, SemaphoreOp,
};

impl FileModel for BinarySemaphore {
    fn op(event: &Event) -> Result<SemaphoreOp, ParseError> {
        Ok(match event.f.as_str() {
            "acquire" => SemaphoreOp::Acquire,
            "release" => SemaphoreOp::Release,
            _ => return Err(ParseError::unknown_function("acquire and release")),
        })
    }

    fn ret(_: &SemaphoreOp, _: &Event) -> Result<(), ParseError> {
        Ok(())
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        match value {
            Value::Bool(false) => Ok(Vec::new()),
            Value::Bool(true) | Value::Number(_) | Value::String(_) => {
                Ok(vec![(SemaphoreOp::Acquire, ())])
            }
            _ => Err(
                "expected nil for a free lock, or true or the holder for a held lock".to_owned(),
            ),
        }
    }

    fn candidates(all: &[Operation<SemaphoreOp, ()>]) -> Vec<Value> {
        let is_released = early(all, |_| true).any(|(op, ())| *op == SemaphoreOp::Release);
        Vec::from_iter(is_released.then_some(Value::Bool(true)))
    }
}

impl FileModel for Mutex {
    const HAS_OWNERS: bool = true;

    /// Identifies the owner by its original number, which survives indeterminate operations.
    fn op(event: &Event) -> Result<LockOp, ParseError> {
        Ok(match event.f.as_str() {
            "acquire" => LockOp::Acquire(event.process.0 % Process::INCARNATION),
            "release" => LockOp::Release(event.process.0 % Process::INCARNATION),
            _ => return Err(ParseError::unknown_function("acquire and release")),
        })
    }

    fn ret(_: &LockOp, _: &Event) -> Result<LockRet, ParseError> {
        Ok(LockRet::Done(None))
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let holder = holder(value).ok_or("expected nil, or the holder, such as 3 or \"alice\"")?;
        Ok(vec![(LockOp::Acquire(holder), LockRet::Done(None))])
    }

    fn candidates(all: &[Operation<LockOp, LockRet>]) -> Vec<Value> {
        let released = early(all, |_| true).filter_map(|(op, _)| match op {
            LockOp::Release(holder) => Some(*holder),
            LockOp::Acquire(_) => None,
        });
        distinct(released)
    }
}

impl FileModel for ReentrantLock {
    const HAS_OWNERS: bool = true;

    fn op(event: &Event) -> Result<LockOp, ParseError> {
        Mutex::op(event)
    }

    fn ret(op: &LockOp, event: &Event) -> Result<LockRet, ParseError> {
        Mutex::ret(op, event)
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        Mutex::setup(value)
    }

    fn candidates(all: &[Operation<LockOp, LockRet>]) -> Vec<Value> {
        Mutex::candidates(all)
    }
}

impl FileModel for FencedLock {
    const HAS_OWNERS: bool = true;

    fn op(event: &Event) -> Result<LockOp, ParseError> {
        Mutex::op(event)
    }

    fn ret(op: &LockOp, event: &Event) -> Result<LockRet, ParseError> {
        Ok(LockRet::Done(match op {
            LockOp::Acquire(_) => {
                let token = token_of(&event.value);
                Some(token.ok_or(ParseError::Expected("an integer fencing token"))?)
            }
            LockOp::Release(_) => None,
        }))
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let pair = match value.as_array().map(Vec::as_slice) {
            Some([client, token]) => holder(client).zip(token.as_i64()),
            _ => None,
        };
        let (client, token) = pair.ok_or("expected nil, or [holder token]")?;
        Ok(vec![(LockOp::Acquire(client), LockRet::Done(Some(token)))])
    }

    fn candidates(all: &[Operation<LockOp, LockRet>]) -> Vec<Value> {
        let tokens = all.iter().filter_map(|one| match one.outcome().ok()? {
            LockRet::Done(token) => *token,
        });
        let token = tokens.min().map_or(0, |least| least.saturating_sub(1));
        let held = Mutex::candidates(all).into_iter();
        held.map(|holder| json!([holder, token])).collect()
    }
}

fn holder(value: &Value) -> Option<u64> {
    // A name gets a placeholder here, and its real number once all clients are known.
    value.as_u64().or(value.as_str().map(|_| Process::NAMED))
}
