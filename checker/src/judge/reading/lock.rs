//! Locks: who takes them and gives them back, where that matters.

use serde_json::Value;

use super::InputError;
use crate::history::{Event, Process};
use crate::model::{Keyed, LockOp, LockRet, SemaphoreOp};

pub(in crate::judge) fn semaphore_op(event: &Event) -> Result<SemaphoreOp, InputError> {
    Ok(match event.f.as_str() {
        "acquire" => SemaphoreOp::Acquire,
        "release" => SemaphoreOp::Release,
        other => return Err(format!("a lock has no {other}")),
    })
}

/// The client is the same in all its lives, which `EventDecoder::has_owners` tells from large
/// numbers.
pub(in crate::judge) fn lock_op(event: &Event) -> Result<LockOp, InputError> {
    Ok(match event.f.as_str() {
        "acquire" => LockOp::Acquire(event.process.0 % Process::LIFE),
        "release" => LockOp::Release(event.process.0 % Process::LIFE),
        other => return Err(format!("a lock has no {other}")),
    })
}

/// The fencing token of an answer. Hazelcast's tests have it beside who got it:
/// `{:client "a", :fence 7}`.
pub(in crate::judge) fn token_of(value: &Value) -> Option<i64> {
    value.get("fence").unwrap_or(value).as_i64()
}

pub(in crate::judge) fn fenced_ret(
    op: &Keyed<String, LockOp>,
    event: &Event,
) -> Result<LockRet, InputError> {
    Ok(LockRet::Done(match op.op {
        LockOp::Acquire(_) => {
            let token = token_of(&event.value);
            Some(token.ok_or_else(|| format!("expected a token, found {}", event.value))?)
        }
        LockOp::Release(_) => None,
    }))
}
