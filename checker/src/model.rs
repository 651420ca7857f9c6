//! Sequential specifications: how an object behaves when it runs one operation at a time.
//!
//! A history is linearizable if the object could have run its operations in some order that
//! respects real time. The model defines which steps are possible, and the search looks for the
//! order.
//!
//! Nil is an ordinary value: a read that returns nothing is checked like any other read. Otherwise
//! a cluster that lost all of its data would appear to be linearizable.
//!
//! # Built-in models
//!
//! | Model | Operations | Results |
//! |---|---|---|
//! | [`CasRegister`] | read, write, compare-and-set | the value (initially nil); swapped or not |
//! | [`Registers`] | transactions on several registers | the value of each read (initially nil) |
//! | [`AppendString`] | get, put, append | the whole string (initially empty) |
//! | [`Set`] | add, remove, contains, read | membership; all elements |
//! | [`FifoQueue`], [`Stack`] | put, take | the removed element, or nil |
//! | [`Counter`] | add, read | the sum |
//! | [`Mutex`], [`FencedLock`], [`ReentrantLock`] | acquire, release | the fencing token, if any |
//! | [`BinarySemaphore`] | acquire, release by any client | none |
//! | [`VersionedRegister`] | read, write, compare-and-set | as for a register, plus the version |
//!
//! [`PerKey`] turns a model of one object into a model with one object per key. [`Model::key`]
//! partitions the history, and the partitions are checked independently and in parallel.
//!
//! # Writing a model
//!
//! A model needs three methods. The main one is [`Model::step`], which returns the state after an
//! operation, or `None` if the operation cannot have the given result in that state. If the result
//! is `None`, the operation is indeterminate and any result is acceptable.
//!
//! ```
//! use ordeal_checker::model::Model;
//!
//! /// Issues 0, 1, 2, …, each number exactly once.
//! struct Sequencer;
//!
//! impl Model for Sequencer {
//!     type Op = ();
//!     type Ret = u64;
//!     type State = u64;
//!     type Key = ();
//!
//!     fn init(&self) -> u64 {
//!         0
//!     }
//!     fn step(&self, next: &u64, (): &(), given: Option<&u64>) -> Option<u64> {
//!         given.is_none_or(|given| given == next).then_some(next + 1)
//!     }
//!     fn key(&self, (): &()) {}
//! }
//!
//! assert_eq!(Sequencer.step(&4, &(), Some(&4)), Some(5));
//! assert_eq!(Sequencer.step(&4, &(), Some(&3)), None); // 3 was already issued
//! assert_eq!(Sequencer.step(&4, &(), None), Some(5)); // the client got no response
//! ```
//!
//! Optional methods such as [`Model::is_read`] and [`Model::as_register`] speed up the search, and
//! the `describe` methods make explanations readable. If an operation can have several effects,
//! implement [`Nondeterministic`] and wrap it in [`AnyOf`]. `examples/custom_model.rs` shows both
//! kinds of model.

mod append;
mod counter;
mod describe;
mod keyed;
mod lock;
mod nondeterministic;
mod register;
mod semaphore;
mod sequence;
mod set;
mod transaction;
mod versioned;

pub use append::{AppendOp, AppendRet, AppendString};
pub use counter::{Counter, CounterOp, CounterRet, CounterStep};
pub(crate) use describe::{Describe, WithNames};
pub use keyed::{Keyed, PerKey};
pub use lock::{FencedLock, LockOp, LockRet, Mutex, ReentrantLock};
pub use nondeterministic::{AnyOf, Nondeterministic};
pub use register::{CasRegister, RegisterOp, RegisterRet, RegisterStep};
pub use semaphore::{BinarySemaphore, SemaphoreOp};
pub use sequence::{FifoQueue, QueueStep, SequenceOp, SequenceRet, Stack};
pub use set::{Set, SetOp, SetRet, SetStep};
pub use transaction::{Registers, RegistersOp};
pub use versioned::{VersionedOp, VersionedRegister, VersionedRet};

use std::fmt;
use std::hash::Hash;

/// A dependency of an operation on a value that only another operation can have stored, such as a
/// register's value, a set's element or a queue's item.
///
/// The first number identifies the part of the object, or is 0 if it has only one. The second is
/// the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// The operation may have stored the value.
    Left(i64, i64),
    /// The operation's result is possible only if another operation stored the value earlier.
    Seen(i64, i64),
    /// The operation stores its own values only if another operation stored this value earlier.
    Needed(i64, i64),
}

/// A function that maps each state to a representative of its equivalence class. See
/// [`Model::fold`].
pub type Folding<'a, S> = Box<dyn Fn(S) -> S + Sync + 'a>;

/// A sequential specification.
///
/// Only [`Model::init`], [`Model::step`] and [`Model::key`] are required. The other methods speed
/// up the search or make explanations readable.
pub trait Model: Sync {
    /// An operation, including its arguments.
    type Op: Eq + Hash + fmt::Debug + Sync;
    /// The result of an operation.
    type Ret: Eq + Hash + fmt::Debug + Sync;
    /// The state of one key.
    type State: Clone + Eq + Hash + fmt::Debug + Send + Sync;
    /// The key of an independent part of the object, or `()` if the object cannot be partitioned.
    ///
    /// A history is linearizable if and only if the history of each key is (Herlihy and Wing 1990,
    /// section 3.1), and the search space of one key is exponentially smaller than that of all
    /// keys.
    type Key: Clone + Ord + fmt::Debug + Send + Sync;

    /// Returns the initial state.
    fn init(&self) -> Self::State;

    /// Returns the state after applying `op` to `state`, or `None` if `op` cannot return `ret` in
    /// that state.
    ///
    /// `ret` is `None` if the operation is indeterminate. Any result is then acceptable.
    fn step(
        &self,
        state: &Self::State,
        op: &Self::Op,
        ret: Option<&Self::Ret>,
    ) -> Option<Self::State>;

    /// Returns the key that `op` applies to.
    fn key(&self, op: &Self::Op) -> Self::Key;

    /// Returns true if `op` with the result `ret` never changes the state.
    ///
    /// The search adds such an operation to the order as soon as it is possible, without trying
    /// alternatives, because no later operation can observe it. If `ret` is `None`, return true
    /// only if that holds for every result; the indeterminate operation is then dropped. Returning
    /// false is always safe.
    fn is_read(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> bool {
        let _ = (op, ret);
        false
    }

    /// Returns the equivalent operation on a register that is initially nil, if there is one.
    ///
    /// This enables a near-linear algorithm for histories in which all written values are distinct.
    fn as_register(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> Option<RegisterStep> {
        let _ = (op, ret);
        None
    }

    /// Returns the equivalent operation on an initially empty FIFO queue, if there is one.
    ///
    /// This enables a near-linear algorithm for histories in which all values are distinct. Return
    /// `None` for an indeterminate dequeue, which may have removed any value.
    fn as_queue(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> Option<QueueStep> {
        let _ = (op, ret);
        None
    }

    /// Returns the equivalent operation on an initially empty set, if there is one.
    ///
    /// This enables a near-linear algorithm for histories in which no element is added twice or
    /// removed twice. Return `None` for an indeterminate read or membership test.
    fn as_set<'a>(&self, op: &'a Self::Op, ret: Option<&'a Self::Ret>) -> Option<SetStep<'a>> {
        let _ = (op, ret);
        None
    }

    /// Returns the equivalent operation on a counter that starts at zero, if there is one.
    ///
    /// This enables a search that advances from read to read by comparing sums. Return `None` for
    /// an indeterminate read.
    fn as_counter(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> Option<CounterStep> {
        let _ = (op, ret);
        None
    }

    /// Calls `emit` with each [`Mark`] that the operation stores or depends on.
    ///
    /// If only one operation can have stored a value that was seen, then it took effect, and did so
    /// before the operation that saw the value completed. A model that emits [`Mark::Seen`] for a
    /// value must emit [`Mark::Left`] for every operation that can store it, whatever its result,
    /// including indeterminate operations. Emitting nothing is always safe.
    fn marks(&self, op: &Self::Op, ret: Option<&Self::Ret>, emit: &mut dyn FnMut(Mark)) {
        let _ = (op, ret, emit);
    }

    /// Returns the number of heap bytes that `state` owns. They count toward the search's memory
    /// budget.
    fn state_bytes(&self, state: &Self::State) -> usize {
        let _ = state;
        0
    }

    /// Maps `state` to a representative of the states that are equivalent to it.
    ///
    /// `all` lists every operation, including indeterminate ones. Two states are equivalent if no
    /// known result in `all` can distinguish them, now or after any sequence of those operations.
    /// Merging such states makes it feasible to explain violations of objects with very large state
    /// spaces.
    fn fold(&self, state: Self::State, all: &[(&Self::Op, Option<&Self::Ret>)]) -> Self::State {
        let _ = all;
        state
    }

    /// Returns a function that does the work of [`Model::fold`] but scans `all` only once, or
    /// `None` if that has no benefit.
    ///
    /// Unlike `fold`, this function is also used during the search itself.
    fn folding<'a>(
        &'a self,
        all: &mut dyn Iterator<Item = (&'a Self::Op, Option<&'a Self::Ret>)>,
    ) -> Option<Folding<'a, Self::State>> {
        let _ = all;
        None
    }

    /// Returns false if `op`, as an indeterminate operation that may take effect at any time or
    /// never, cannot help to explain the results in `known`.
    ///
    /// That is the case if every valid order that contains `op` remains valid when `op`, and
    /// possibly other indeterminate operations, are removed. This speeds up explanations. Returning
    /// true is always safe.
    fn helps(&self, op: &Self::Op, known: &[(&Self::Op, &Self::Ret)]) -> bool {
        let _ = (op, known);
        true
    }

    /// Describes an operation and its result, for example `read → 3`. `ret` is `None` if the
    /// operation is indeterminate.
    fn describe(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> String {
        match ret {
            Some(ret) => format!("{op:?} → {ret:?}"),
            None => format!("{op:?} → ?"),
        }
    }

    /// Describes an operation without any result, for example `write 3`.
    ///
    /// The default is the output of [`Model::describe`] for an indeterminate operation, without a
    /// trailing `(result unknown)` or `→ ?`.
    fn describe_invocation(&self, op: &Self::Op) -> String {
        let description = self.describe(op, None);
        let suffixes = [" (result unknown)", " → ?"];
        let invocation = suffixes
            .iter()
            .find_map(|suffix| description.strip_suffix(suffix));
        invocation.unwrap_or(&description).to_owned()
    }

    /// Describes a state, as a phrase that completes "the state is …".
    fn describe_state(&self, state: &Self::State) -> String {
        format!("{state:?}")
    }

    /// Describes an element of a set that [`Model::as_set`] returned.
    fn describe_element(&self, element: i64) -> String {
        element.to_string()
    }

    /// Describes what `op` would do in `state` instead of returning `ret`, as a phrase that
    /// completes "it would …", for example `return 2`. If this returns `None`, explanations show
    /// the state.
    fn describe_instead(
        &self,
        state: &Self::State,
        op: &Self::Op,
        ret: Option<&Self::Ret>,
    ) -> Option<String> {
        let _ = (state, op, ret);
        None
    }

    /// Describes a key, or returns `None` if the object has only one.
    fn describe_key(&self, key: &Self::Key) -> Option<String> {
        let description = format!("{key:?}");
        (description != "()").then_some(description)
    }
}
