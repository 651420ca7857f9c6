//! An object as every algorithm knows it: its operations by index, its states by number.
//!
//! ```text
//!   operations   0: write 1    1: read → 1    2: write 2
//!   states       0: nil        1: 1           2: 2
//! ```
//!
//! A model has types of its own, and searches, monitors and explanations are much code: so they ask
//! an [`Object`], and are compiled once, not once for every model. What is asked in the innermost
//! loops is remembered by number ([`super::class`]), so that a model is asked only for what is new.

mod modelled;
mod states;

use std::ops::Range;

use super::OperationSummary;
use crate::history::{OperationId, Process, Recall, Time};
use crate::model::{CounterStep, Mark, QueueStep, RegisterStep, SetStep};

pub(crate) use modelled::Modelled;
pub(crate) use states::{StateTable, States};

/// An operation, by its index, and how much of it is taken as known.
pub(crate) type Fact = (u32, Recall);

/// The operations on one object, in order of call, and all that their model says of them.
pub(crate) trait Object: Sync {
    /// How many operations there are.
    fn count(&self) -> u32;

    /// Which operation of the history that is.
    fn id(&self, index: u32) -> OperationId;

    /// Who did it.
    fn process(&self, index: u32) -> Process;

    /// When it was asked.
    fn invoked(&self, index: u32) -> Time;

    /// The instant before which it certainly took effect.
    fn returned(&self, index: u32) -> Option<Time>;

    /// [`Model::is_read`](crate::model::Model::is_read), with what is known of its result.
    fn is_read(&self, index: u32) -> bool;

    /// [`Model::as_register`](crate::model::Model::as_register); nothing where it
    /// happened and its result is not known.
    fn as_register(&self, index: u32) -> Option<RegisterStep>;

    /// [`Model::as_queue`](crate::model::Model::as_queue), likewise.
    fn as_queue(&self, index: u32) -> Option<QueueStep>;

    /// [`Model::as_set`](crate::model::Model::as_set), likewise.
    fn as_set(&self, index: u32) -> Option<SetStep<'_>>;

    /// [`Model::as_counter`](crate::model::Model::as_counter), likewise.
    fn as_counter(&self, index: u32) -> Option<CounterStep>;

    /// [`Model::as_register`](crate::model::Model::as_register), whatever came back.
    fn op_as_register(&self, index: u32) -> Option<RegisterStep>;

    /// [`Model::marks`](crate::model::Model::marks); who happened with an unknown
    /// result has seen nothing.
    fn marks(&self, index: u32, say: &mut dyn FnMut(Mark));

    /// True where both ask the same.
    fn has_same_op(&self, one: u32, other: u32) -> bool;

    /// Which of these operations are equal.
    fn kinds(&self, indices: Range<u32>) -> ClassNumbers;

    /// The states of the object, none of them numbered yet.
    fn states(&self) -> Box<dyn States + '_>;

    /// True where the object can go through these, one after the other, from its beginning.
    fn allows(&self, order: &mut dyn Iterator<Item = u32>) -> bool;

    /// What comes of an order that the object allows, and which of `next` it would allow then.
    fn replay(&self, order: &[u32], next: &[u32]) -> Replay;

    /// Who, what, when.
    fn tell(&self, index: u32) -> OperationSummary;

    /// What was asked, and what came back if `has_result`, in words.
    fn describe(&self, index: u32, has_result: bool) -> String;

    /// What was asked, in words.
    fn describe_op(&self, index: u32) -> String;

    /// The object with only these operations, in that order, and only so much known of each; and
    /// with no more of its states than that can tell apart:
    /// [`Model::fold`](crate::model::Model::fold).
    fn recall(&self, facts: &[Fact]) -> Box<dyn Object + '_>;

    /// True where an operation of which that is known has to be explained, or may explain others.
    fn counts(&self, fact: Fact) -> bool;

    /// [`Model::helps`](crate::model::Model::helps), where these are the results that are known.
    fn helps(&self, known: &[u32]) -> Box<dyn Fn(u32) -> bool + '_>;
}

/// Equal operations, by number.
pub(crate) struct ClassNumbers {
    /// Per operation: one number for all that ask the same, with the same result.
    pub(crate) class: Vec<u32>,
    /// Per operation: one number for all that ask the same, whatever the result.
    pub(crate) op_number: Vec<u32>,
    /// Per class: true where it changes no state.
    pub(crate) is_read: Vec<bool>,
}

/// What came of an order.
pub(crate) struct Replay {
    /// The last operation that changed the state, if any did.
    pub(crate) writer: Option<u32>,
    /// The state after it, in words.
    pub(crate) state: String,
    /// Per operation that was asked about: whether it could follow.
    pub(crate) can_follow: Vec<bool>,
}

/// The next number of a table that has so many.
fn number(count: usize) -> u32 {
    u32::try_from(count)
        .ok()
        .filter(|number| *number < u32::MAX - 1)
        .expect("a budget is spent long before")
}
