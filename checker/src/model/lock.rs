//! Locks with an owner: plain, fenced and reentrant.

use serde::{Deserialize, Serialize};

use super::Model;
use super::describe::describe_without_names;

/// A lock that only its holder can release. It is initially free.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mutex;

/// A lock that returns a fencing token with each acquisition. The first token is arbitrary, and
/// each later one must be greater than all before it.
#[derive(Clone, Copy, Debug, Default)]
pub struct FencedLock;

/// A lock that its holder can acquire again, and must release as many times as it acquired it.
///
/// ```
/// use ordeal_checker::model::{LockOp, LockRet, Model, ReentrantLock};
///
/// let acquire_as = |client: u64| {
///     let mut held = ReentrantLock.init();
///     for op in [LockOp::Acquire(1), LockOp::Acquire(1), LockOp::Release(1)] {
///         held = ReentrantLock.step(&held, &op, Some(&LockRet::Done(None)))?;
///     }
///     ReentrantLock.step(&held, &LockOp::Acquire(client), Some(&LockRet::Done(None)))
/// };
/// assert!(acquire_as(1).is_some());
/// assert!(acquire_as(2).is_none()); // client 1 still holds the lock
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct ReentrantLock;

/// An operation on a lock, with the number of the client that performs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LockOp {
    /// Acquires the lock for this client.
    Acquire(u64),
    /// Releases the lock for this client.
    Release(u64),
}

/// The result of an operation on a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LockRet {
    /// The operation succeeded. An acquisition of a [`FencedLock`] includes its token.
    Done(Option<i64>),
}

impl Model for Mutex {
    type Op = LockOp;
    type Ret = LockRet;
    type State = Option<u64>;
    type Key = ();

    fn init(&self) -> Option<u64> {
        None
    }

    fn step(
        &self,
        holder: &Option<u64>,
        op: &LockOp,
        ret: Option<&LockRet>,
    ) -> Option<Option<u64>> {
        match (op, holder, ret) {
            (LockOp::Acquire(client), None, _) => Some(Some(*client)),
            (LockOp::Release(client), Some(holder), _) if client == holder => Some(None),
            // An indeterminate operation that is impossible in this state fails without effect.
            (_, _, None) => Some(*holder),
            _ => None,
        }
    }

    fn key(&self, _: &LockOp) {}

    describe_without_names!();
}

impl Model for FencedLock {
    type Op = LockOp;
    type Ret = LockRet;
    /// The holder, and the highest token issued so far.
    type State = (Option<u64>, Option<i64>);
    type Key = ();

    fn init(&self) -> (Option<u64>, Option<i64>) {
        (None, None)
    }

    fn step(
        &self,
        (holder, highest): &(Option<u64>, Option<i64>),
        op: &LockOp,
        ret: Option<&LockRet>,
    ) -> Option<(Option<u64>, Option<i64>)> {
        match (op, holder, ret) {
            (LockOp::Acquire(client), None, Some(LockRet::Done(Some(token)))) => {
                (Some(*token) > *highest).then_some((Some(*client), Some(*token)))
            }
            // The token of an indeterminate acquisition is unknown, so it does not constrain later
            // tokens.
            (LockOp::Acquire(client), None, None) => Some((Some(*client), *highest)),
            (LockOp::Release(client), Some(holder), _) if client == holder => {
                Some((None, *highest))
            }
            (_, _, None) => Some((*holder, *highest)),
            _ => None,
        }
    }

    fn key(&self, _: &LockOp) {}

    describe_without_names!();
}

impl Model for ReentrantLock {
    type Op = LockOp;
    type Ret = LockRet;
    /// The holder, and its hold count.
    type State = Option<(u64, u32)>;
    type Key = ();

    fn init(&self) -> Option<(u64, u32)> {
        None
    }

    fn step(
        &self,
        held: &Option<(u64, u32)>,
        op: &LockOp,
        ret: Option<&LockRet>,
    ) -> Option<Option<(u64, u32)>> {
        match (op, *held) {
            (LockOp::Acquire(client), None) => Some(Some((*client, 1))),
            (LockOp::Acquire(client), Some((holder, count))) if *client == holder => {
                Some(Some((holder, count + 1)))
            }
            (LockOp::Release(client), Some((holder, 1))) if *client == holder => Some(None),
            (LockOp::Release(client), Some((holder, count))) if *client == holder => {
                Some(Some((holder, count - 1)))
            }
            // An indeterminate operation that is impossible in this state fails without effect.
            _ => ret.is_none().then_some(*held),
        }
    }

    fn key(&self, _: &LockOp) {}

    describe_without_names!();
}
