//! Locks: who takes them and gives them back, where that matters.

use serde_json::{Value, json};

use super::{FileModel, Setup, distinct, early};
use crate::history::{Event, Operation, Process};
use crate::judge::reading::{InputError, token_of};
use crate::model::{
    BinarySemaphore, FencedLock, LockOp, LockRet, Mutex, ReentrantLock, SemaphoreOp,
};

impl FileModel for BinarySemaphore {
    fn op(event: &Event) -> Result<SemaphoreOp, InputError> {
        Ok(match event.f.as_str() {
            "acquire" => SemaphoreOp::Acquire,
            "release" => SemaphoreOp::Release,
            other => return Err(format!("a lock has no {other}")),
        })
    }

    fn ret(_: &SemaphoreOp, _: &Event) -> Result<(), InputError> {
        Ok(())
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        match value {
            Value::Bool(false) => Ok(Vec::new()),
            Value::Bool(true) | Value::Number(_) | Value::String(_) => {
                Ok(vec![(SemaphoreOp::Acquire, ())])
            }
            other => Err(format!(
                "begins as free (nil) or as held (true, or who holds it), not as {other}"
            )),
        }
    }

    fn candidates(all: &[Operation<SemaphoreOp, ()>]) -> Vec<Value> {
        let is_released = early(all, |_| true).any(|(op, ())| *op == SemaphoreOp::Release);
        Vec::from_iter(is_released.then_some(Value::Bool(true)))
    }
}

impl FileModel for Mutex {
    const HAS_OWNERS: bool = true;

    /// The client is the same in all its lives.
    fn op(event: &Event) -> Result<LockOp, InputError> {
        Ok(match event.f.as_str() {
            "acquire" => LockOp::Acquire(event.process.0 % Process::LIFE),
            "release" => LockOp::Release(event.process.0 % Process::LIFE),
            other => return Err(format!("a lock has no {other}")),
        })
    }

    fn ret(_: &LockOp, _: &Event) -> Result<LockRet, InputError> {
        Ok(LockRet::Done(None))
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let holder = holder(value, "the client that holds it (3, \"alice\")")?;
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

    fn op(event: &Event) -> Result<LockOp, InputError> {
        Mutex::op(event)
    }

    fn ret(op: &LockOp, event: &Event) -> Result<LockRet, InputError> {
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

    fn op(event: &Event) -> Result<LockOp, InputError> {
        Mutex::op(event)
    }

    fn ret(op: &LockOp, event: &Event) -> Result<LockRet, InputError> {
        Ok(LockRet::Done(match op {
            LockOp::Acquire(_) => {
                let token = token_of(&event.value);
                Some(token.ok_or_else(|| format!("expected a token, found {}", event.value))?)
            }
            LockOp::Release(_) => None,
        }))
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let words = "[client token] of who holds it";
        let pair = match value.as_array().map(Vec::as_slice) {
            Some([client, token]) => (holder(client, words)?, token.as_i64()),
            _ => (0, None),
        };
        let (client, Some(token)) = pair else {
            return Err(format!("begins with {words}, or nil, not {value}"));
        };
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

fn holder(value: &Value, words: &str) -> Result<u64, InputError> {
    // A name has its number once all clients are known.
    let client = value.as_u64().or(value.as_str().map(|_| Process::NAMED));
    client.ok_or_else(|| format!("begins with {words}, or nil, not {value}"))
}
