//! The notation for locks.

use crate::finding::Names;
use crate::history::Process;
use crate::model::{
    BinarySemaphore, Describe, FencedLock, LockOp, LockRet, Mutex, ReentrantLock, SemaphoreOp,
};

/// Formats the owner of a lock: its name if it has one, or else its number.
fn owner(number: u64, names: Names<'_>) -> String {
    let name = names.name(Process(number));
    name.map_or_else(
        || number.to_string(),
        |name| name.escape_debug().to_string(),
    )
}

impl Describe for Mutex {
    fn invocation(&self, op: &LockOp, names: Names<'_>) -> String {
        match *op {
            LockOp::Acquire(client) => format!("acquire by {}", owner(client, names)),
            LockOp::Release(client) => format!("release by {}", owner(client, names)),
        }
    }

    fn completion(&self, op: &LockOp, ret: &LockRet, names: Names<'_>) -> String {
        let invocation = self.invocation(op, names);
        match ret {
            LockRet::Done(None) => invocation,
            LockRet::Done(Some(token)) => format!("{invocation} → token {token}"),
        }
    }

    fn state(&self, holder: &Option<u64>, names: Names<'_>) -> String {
        match *holder {
            Some(holder) => format!("locked by client {}", owner(holder, names)),
            None => "unlocked".to_owned(),
        }
    }

    fn expected(
        &self,
        holder: &Option<u64>,
        op: &LockOp,
        _: Option<&LockRet>,
        names: Names<'_>,
    ) -> Option<String> {
        Some(match (op, holder.map(|holder| owner(holder, names))) {
            (LockOp::Acquire(_), None) => return None,
            (LockOp::Acquire(_), Some(holder)) => format!("have to wait for client {holder}"),
            (LockOp::Release(_), Some(holder)) => {
                format!("fail because client {holder} holds the lock")
            }
            (LockOp::Release(_), None) => "fail because the lock is not held".to_owned(),
        })
    }
}

impl Describe for FencedLock {
    fn invocation(&self, op: &LockOp, names: Names<'_>) -> String {
        Mutex.invocation(op, names)
    }

    fn completion(&self, op: &LockOp, ret: &LockRet, names: Names<'_>) -> String {
        Mutex.completion(op, ret, names)
    }

    fn state(&self, (holder, highest): &Self::State, names: Names<'_>) -> String {
        let holder = Mutex.state(holder, names);
        match highest {
            Some(highest) => format!("{holder}, with highest token {highest}"),
            None => holder,
        }
    }

    fn expected(
        &self,
        (holder, highest): &Self::State,
        op: &LockOp,
        ret: Option<&LockRet>,
        names: Names<'_>,
    ) -> Option<String> {
        match (op, ret, highest) {
            // Check the token first: a token that is too low is wrong no matter who holds the lock.
            (LockOp::Acquire(_), Some(LockRet::Done(Some(token))), Some(highest))
                if token <= highest =>
            {
                Some(format!("get a token greater than {highest}"))
            }
            _ => Mutex.expected(holder, op, ret, names),
        }
    }
}

impl Describe for ReentrantLock {
    fn invocation(&self, op: &LockOp, names: Names<'_>) -> String {
        Mutex.invocation(op, names)
    }

    fn completion(&self, op: &LockOp, ret: &LockRet, names: Names<'_>) -> String {
        Mutex.completion(op, ret, names)
    }

    fn state(&self, state: &Self::State, names: Names<'_>) -> String {
        let holder = Mutex.state(&state.map(|(holder, _)| holder), names);
        match state {
            Some((_, count @ 2..)) => format!("{holder}, with hold count {count}"),
            _ => holder,
        }
    }

    fn expected(
        &self,
        state: &Self::State,
        op: &LockOp,
        ret: Option<&LockRet>,
        names: Names<'_>,
    ) -> Option<String> {
        Mutex.expected(&state.map(|(holder, _)| holder), op, ret, names)
    }
}

impl Describe for BinarySemaphore {
    fn invocation(&self, op: &SemaphoreOp, _: Names<'_>) -> String {
        match op {
            SemaphoreOp::Acquire => "acquire".to_owned(),
            SemaphoreOp::Release => "release".to_owned(),
        }
    }

    fn completion(&self, op: &SemaphoreOp, (): &(), names: Names<'_>) -> String {
        self.invocation(op, names)
    }

    fn state(&self, is_held: &bool, _: Names<'_>) -> String {
        if *is_held { "locked" } else { "unlocked" }.to_owned()
    }

    fn expected(
        &self,
        is_held: &bool,
        op: &SemaphoreOp,
        _: Option<&()>,
        _: Names<'_>,
    ) -> Option<String> {
        match (op, is_held) {
            (SemaphoreOp::Acquire, true) => Some("have to wait for the lock".to_owned()),
            (SemaphoreOp::Release, false) => Some("fail because the lock is not held".to_owned()),
            _ => None,
        }
    }
}
