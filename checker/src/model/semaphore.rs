//! A lock without an owner: free or held, and whoever releases it frees it.

use serde::{Deserialize, Serialize};

use super::Model;

/// A binary semaphore that is free at first: Knossos' `mutex`. Where only the holder may release
/// it, it is a [`Mutex`](super::Mutex).
///
/// ```
/// use ordeal_checker::model::{BinarySemaphore, Model, SemaphoreOp};
///
/// let free = BinarySemaphore.init();
/// let held = BinarySemaphore.step(&free, &SemaphoreOp::Acquire, Some(&()));
/// assert_eq!(held, Some(true));
/// assert_eq!(BinarySemaphore.step(&true, &SemaphoreOp::Acquire, Some(&())), None);
/// assert_eq!(BinarySemaphore.step(&free, &SemaphoreOp::Release, Some(&())), None);
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct BinarySemaphore;

/// What can be asked of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SemaphoreOp {
    /// Take it.
    Acquire,
    /// Give it back.
    Release,
}

impl Model for BinarySemaphore {
    type Op = SemaphoreOp;
    type Ret = ();
    /// True while it is held.
    type State = bool;
    type Key = ();

    fn init(&self) -> bool {
        false
    }

    fn step(&self, is_held: &bool, op: &SemaphoreOp, ret: Option<&()>) -> Option<bool> {
        match (op, is_held) {
            (SemaphoreOp::Acquire, false) => Some(true),
            (SemaphoreOp::Release, true) => Some(false),
            // It would have been refused.
            _ => ret.is_none().then_some(*is_held),
        }
    }

    fn key(&self, _: &SemaphoreOp) {}

    fn describe(&self, op: &SemaphoreOp, ret: Option<&()>) -> String {
        let asked = match op {
            SemaphoreOp::Acquire => "acquire",
            SemaphoreOp::Release => "release",
        };
        match ret {
            Some(()) => asked.to_owned(),
            None => format!("{asked} (result unknown)"),
        }
    }

    fn describe_state(&self, is_held: &bool) -> String {
        if *is_held {
            "one client as its holder".to_owned()
        } else {
            "no client".to_owned()
        }
    }

    fn describe_instead(&self, is_held: &bool, op: &SemaphoreOp, _: Option<&()>) -> Option<String> {
        match (op, is_held) {
            (SemaphoreOp::Acquire, true) => Some("have to wait, as the lock is held".to_owned()),
            (SemaphoreOp::Release, false) => {
                Some("be refused, as nobody holds the lock".to_owned())
            }
            _ => None,
        }
    }
}
