//! A lock without an owner, which any client can release.

use serde::{Deserialize, Serialize};

use super::Model;
use super::describe::describe_without_names;

/// A binary semaphore that is initially free, like the `mutex` model of Knossos. Use
/// [`Mutex`](super::Mutex) if only the holder may release the lock.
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

/// An operation on a binary semaphore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SemaphoreOp {
    /// Acquires the semaphore.
    Acquire,
    /// Releases the semaphore.
    Release,
}

impl Model for BinarySemaphore {
    type Op = SemaphoreOp;
    type Ret = ();
    /// True while the semaphore is held.
    type State = bool;
    type Key = ();

    fn init(&self) -> bool {
        false
    }

    fn step(&self, is_held: &bool, op: &SemaphoreOp, ret: Option<&()>) -> Option<bool> {
        match (op, is_held) {
            (SemaphoreOp::Acquire, false) => Some(true),
            (SemaphoreOp::Release, true) => Some(false),
            // An indeterminate operation that is impossible in this state fails without effect.
            _ => ret.is_none().then_some(*is_held),
        }
    }

    fn key(&self, _: &SemaphoreOp) {}

    describe_without_names!();
}
