//! The operations on one key, for the models that have levels below sequential consistency.

use crate::history::Operation;
use crate::model::{AppendString, CasRegister, Counter, Model, Set};

/// The identity of an operation in a history with several keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin {
    /// The index of the key.
    pub(crate) key: usize,
    /// The number of the invocation in the file.
    pub(crate) event: usize,
}

/// The initial state of one key, and its operations in the order of their invocations. The id of an
/// operation is its [`Origin::event`]. Failed operations and indeterminate reads are left out.
pub(crate) struct KeyHistory<M: Model> {
    pub(crate) initial: M::State,
    pub(crate) operations: Vec<Operation<M::Op, M::Ret>>,
}

/// A [`KeyHistory`] of one of the supported models.
pub(crate) enum Object {
    Register(KeyHistory<CasRegister>),
    Set(KeyHistory<Set>),
    Counter(KeyHistory<Counter>),
    Text(KeyHistory<AppendString>),
}
