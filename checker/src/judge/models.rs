//! What a [`Model`] needs to judge files: how its operations are read from events, and how its
//! objects get a first value. One file for each kind of object.

mod append;
mod counter;
mod lock;
mod register;
mod registers;
mod sequence;
mod set;
mod versioned;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::reading::InputError;
use crate::history::{Event, Operation};
use crate::model::Model;

/// So many first values are tried.
const TRIED_MAX: usize = 12;

/// An operation or a result that can be packed.
pub(super) trait Packable: Clone + Serialize + DeserializeOwned + Send {}
impl<T: Clone + Serialize + DeserializeOwned + Send> Packable for T {}

/// Operations that leave an object as it is at first, with their results.
pub(super) type Setup<M> = Vec<(<M as Model>::Op, <M as Model>::Ret)>;

/// A model that files are judged by.
pub(super) trait FileModel:
    Model<Op: Packable, Ret: Packable> + Send + Sized + 'static
{
    /// The number of a process says whose lock it is, in all its lives: one that is too large to be
    /// a process's own has to be that of a later life.
    const HAS_OWNERS: bool = false;

    /// The operation of an invocation.
    fn op(event: &Event) -> Result<Self::Op, InputError>;

    /// Its result, from its completion.
    fn ret(op: &Self::Op, event: &Event) -> Result<Self::Ret, InputError>;

    /// What was done to an object that begins with that value.
    fn setup(value: &Value) -> Result<Setup<Self>, InputError>;

    /// First values that may explain a violation: what these operations saw before anybody can have
    /// changed it.
    fn candidates(all: &[Operation<Self::Op, Self::Ret>]) -> Vec<Value>;

    /// The result, where the invocation names a key and the completion does not.
    fn ret_without_key(op: &Self::Op, event: &Event) -> Result<Self::Ret, InputError> {
        Self::ret(op, event)
    }

    /// True for a completion that does not tell the result: nobody knows what it was.
    fn lacks_result(_: &Event) -> bool {
        false
    }

    /// What no object answers, whatever was done to it.
    fn flaw(_: &Event) -> Option<String> {
        None
    }
}

/// What is known of operations that began before any change was over.
fn early<O, R>(
    all: &[Operation<O, R>],
    is_change: fn(&O) -> bool,
) -> impl Iterator<Item = (&O, &R)> {
    let changes = all.iter().filter(move |one| is_change(one.op()));
    let over = changes.filter_map(Operation::returned).min();
    let early = all.iter();
    let early = early.take_while(move |one| over.is_none_or(|over| one.invoked() <= over));
    early.filter_map(|one| Some((one.op(), one.outcome().ok()?)))
}

/// Each once, and not too many.
fn distinct<V: Into<Value>>(values: impl Iterator<Item = V>) -> Vec<Value> {
    let mut all: Vec<Value> = Vec::new();
    for value in values.map(Into::into) {
        if !all.contains(&value) {
            all.push(value);
        }
        if all.len() == TRIED_MAX {
            break;
        }
    }
    all
}
