//! A type-erased view of one key, in which operations are indices and states are numbers.
//!
//! ```text
//!   operations   0: write 1    1: read → 1    2: write 2
//!   states       0: nil        1: 1           2: 2
//! ```
//!
//! The algorithms work on a `dyn` [`Object`], so that they are compiled once instead of once per
//! model. The inner loops cache transitions by number ([`super::class`]), and call the model only
//! for new ones.

mod modelled;
mod states;

use super::OperationSummary;
use crate::history::{OperationId, Process, Relaxation, Time};
use crate::model::{CounterStep, Mark, QueueStep, RegisterStep, SetStep};

pub(crate) use modelled::{Modelled, ModelledOperations};
pub(crate) use states::{StateTable, States};

/// The index of an operation, and how much of its record is taken into account.
pub(crate) type Fact = (u32, Relaxation);

/// The operations on one key in invocation order, together with their model.
pub(crate) trait Object: Sync {
    /// Returns the number of operations.
    fn count(&self) -> u32;

    /// Returns the operation's id in the history.
    fn id(&self, index: u32) -> OperationId;

    /// Returns the process that invoked the operation.
    fn process(&self, index: u32) -> Process;

    /// Returns the time of the invocation, or 0 if that time is ignored.
    fn invoked(&self, index: u32) -> Time;

    /// Returns the time by which the operation took effect, or `None` if it is treated as
    /// indeterminate.
    fn returned(&self, index: u32) -> Option<Time>;

    /// Calls [`Model::is_read`](crate::model::Model::is_read) with the result, if that is known.
    fn is_read(&self, index: u32) -> bool;

    /// Calls [`Model::as_register`](crate::model::Model::as_register). Returns `None` if the
    /// operation took effect but its result is ignored.
    fn as_register(&self, index: u32) -> Option<RegisterStep>;

    /// Calls [`Model::as_queue`](crate::model::Model::as_queue). Returns `None` if the operation
    /// took effect but its result is ignored.
    fn as_queue(&self, index: u32) -> Option<QueueStep>;

    /// Calls [`Model::as_set`](crate::model::Model::as_set). Returns `None` if the operation took
    /// effect but its result is ignored.
    fn as_set(&self, index: u32) -> Option<SetStep<'_>>;

    /// Calls [`Model::as_counter`](crate::model::Model::as_counter). Returns `None` if the
    /// operation took effect but its result is ignored.
    fn as_counter(&self, index: u32) -> Option<CounterStep>;

    /// Calls [`Model::as_register`](crate::model::Model::as_register) as if the operation were
    /// indeterminate.
    fn op_as_register(&self, index: u32) -> Option<RegisterStep>;

    /// Calls [`Model::marks`](crate::model::Model::marks). An operation that took effect but whose
    /// result is ignored emits only [`Mark::Left`].
    fn marks(&self, index: u32, emit: &mut dyn FnMut(Mark));

    /// Returns true if the two operations have the same function and arguments.
    fn has_same_op(&self, one: u32, other: u32) -> bool;

    /// Groups the operations into classes of equal operations.
    fn kinds(&self) -> ClassNumbers;

    /// Creates an empty table for the states of this object.
    fn states(&self) -> Box<dyn States + '_>;

    /// Returns true if the model can run `order` from its initial state.
    fn allows(&self, order: &[u32]) -> bool;

    /// Replays the valid order `order`, and tests which operations in `next` can follow it.
    fn replay(&self, order: &[u32], next: &[u32]) -> Replay;

    /// Returns the operation's id, process, description and times.
    fn summary(&self, index: u32) -> OperationSummary;

    /// Describes the operation with its result if `has_result` is true, and as indeterminate
    /// otherwise.
    fn describe(&self, index: u32, has_result: bool) -> String;

    /// Describes the operation without any result.
    fn describe_op(&self, index: u32) -> String;

    /// Calls [`Model::describe_element`](crate::model::Model::describe_element).
    fn describe_element(&self, element: i64) -> String;

    /// Returns an object that has only the operations in `facts`, in that order and with only the
    /// given information about each. States that those operations cannot distinguish are merged
    /// with [`Model::fold`](crate::model::Model::fold).
    fn relaxation(&self, facts: &[Fact]) -> Box<dyn Object + '_>;

    /// Returns true if the operation in `fact` must be ordered or can change the state.
    fn counts(&self, fact: Fact) -> bool;

    /// Returns a predicate on operations that calls [`Model::helps`](crate::model::Model::helps)
    /// with the results of the operations in `known`.
    fn helps(&self, known: &[u32]) -> Box<dyn Fn(u32) -> bool + '_>;
}

/// The owner of all operations on one key, and of their model.
pub(crate) trait KeyOperations {
    /// Returns the object that has all operations except those at the indices in `removed`.
    fn without(&self, removed: &[u32]) -> Box<dyn Object + '_>;
}

/// A numbering of operations in which equal operations share a number.
pub(crate) struct ClassNumbers {
    /// For each operation, a number that identifies its function, arguments and result.
    pub(crate) class: Vec<u32>,
    /// For each operation, a number that identifies its function and arguments.
    pub(crate) op_number: Vec<u32>,
    /// For each class, true if its operations never change the state.
    pub(crate) is_read: Vec<bool>,
}

/// The result of replaying an order.
pub(crate) struct Replay {
    /// The last operation that changed the state, if any did.
    pub(crate) writer: Option<u32>,
    /// The description of the final state.
    pub(crate) state: String,
    /// For each candidate operation, true if it can come next.
    pub(crate) can_follow: Vec<bool>,
}

/// Converts the length of a table to the number of its next entry.
fn number(count: usize) -> u32 {
    u32::try_from(count)
        .ok()
        .filter(|number| *number < u32::MAX - 1)
        .expect("the budget is exhausted long before a table has 2^32 entries")
}
