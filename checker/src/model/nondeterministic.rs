//! Models in which an operation can have more than one effect.

use std::collections::BTreeSet;
use std::fmt;
use std::hash::Hash;

use super::Model;

/// A specification in which an operation can lead to several states. Wrap it in [`AnyOf`] to use it
/// as a [`Model`].
pub trait Nondeterministic: Sync {
    /// An operation, including its arguments.
    type Op: Eq + Hash + fmt::Debug + Sync;
    /// The result of an operation.
    type Ret: Eq + Hash + fmt::Debug + Sync;
    /// One possible state of one key.
    type State: Clone + Ord + Hash + fmt::Debug + Send + Sync;
    /// The key of an independent part of the object, as in [`Model::Key`].
    type Key: Clone + Ord + fmt::Debug + Send + Sync;

    /// Returns all possible initial states.
    fn init(&self) -> Vec<Self::State>;

    /// Returns all states that can follow `state` if `op` returns `ret`, or none if that result is
    /// impossible. `ret` is `None` if the operation is indeterminate.
    fn step(&self, state: &Self::State, op: &Self::Op, ret: Option<&Self::Ret>)
    -> Vec<Self::State>;

    /// Returns the key that `op` applies to.
    fn key(&self, op: &Self::Op) -> Self::Key;

    /// Describes an operation and its result, for example `read → 3`.
    fn describe(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> String {
        match ret {
            Some(ret) => format!("{op:?} → {ret:?}"),
            None => format!("{op:?} → ?"),
        }
    }
}

/// An adapter that makes a [`Nondeterministic`] model deterministic. Its state is the set of all
/// possible states, and an order is valid if and only if that set never becomes empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct AnyOf<N>(pub N);

impl<N: Nondeterministic> Model for AnyOf<N> {
    type Op = N::Op;
    type Ret = N::Ret;
    type State = BTreeSet<N::State>;
    type Key = N::Key;

    fn init(&self) -> Self::State {
        self.0.init().into_iter().collect()
    }

    fn step(&self, state: &Self::State, op: &N::Op, ret: Option<&N::Ret>) -> Option<Self::State> {
        let next: BTreeSet<_> = state
            .iter()
            .flat_map(|state| self.0.step(state, op, ret))
            .collect();
        (!next.is_empty()).then_some(next)
    }

    fn key(&self, op: &N::Op) -> N::Key {
        self.0.key(op)
    }

    fn state_bytes(&self, state: &Self::State) -> usize {
        // A B-tree node has space for 11 elements, and holds about 8.
        state.len().div_ceil(8) * (11 * size_of::<N::State>() + 16)
    }

    fn describe(&self, op: &N::Op, ret: Option<&N::Ret>) -> String {
        self.0.describe(op, ret)
    }

    fn describe_state(&self, state: &Self::State) -> String {
        let states: Vec<String> = state.iter().map(|state| format!("{state:?}")).collect();
        states.join(" or ")
    }
}
