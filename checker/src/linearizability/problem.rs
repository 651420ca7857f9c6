//! The operations of one key as a sequence of ranked call and return events.
//!
//! ```text
//!   time        10      12      12      15      20
//!   events      call a  call b  ret a   call c  ret b     c is open: it has no return
//!   rank        0       1       2       3       4
//! ```
//!
//! An indeterminate operation has no return, and is called *open* in this module's identifiers. At
//! equal times, calls rank before returns, so operations that only touch are concurrent.

use super::object::Object;
use crate::history::{Operation, OperationId, Outcome, Time};
use crate::indirect::sort_nearly_sorted;
use crate::model::Model;

/// The indices of operations that cannot be linearized together.
pub(super) type ConflictSet = Vec<u32>;

/// The result of a search. Orders are lists of operation indices.
pub(crate) enum Answer {
    /// A linearization that is consistent with every known result.
    Order(Vec<u32>),
    /// No linearization exists.
    Refuted {
        /// A subset of the operations that proves this, if one is known.
        core: Option<ConflictSet>,
        /// The longest legal order found.
        deepest: Vec<u32>,
    },
    /// The budget is exhausted. `deepest` is the longest legal order found.
    Spent { deepest: Vec<u32> },
}

impl Answer {
    /// Returns a refutation by the conflict set `core`, found without a search.
    pub(super) fn refuted_by(core: ConflictSet) -> Self {
        let (core, deepest) = (Some(core), Vec::new());
        Answer::Refuted { core, deepest }
    }

    /// Returns a refutation by a search whose longest legal order was `deepest`.
    pub(super) fn refuted_after(deepest: Vec<u32>) -> Self {
        let core = None;
        Answer::Refuted { core, deepest }
    }
}

/// The result of a specialized algorithm for registers, queues, sets or counters.
pub(crate) enum MonitorOutcome {
    /// A linearization of all operations.
    Order(Vec<u32>),
    /// These operations cannot be linearized, regardless of the others.
    Contradiction(ConflictSet),
    /// The algorithm does not apply to this model or history.
    Undecided,
}

/// The return rank of an indeterminate operation.
pub(crate) const OPEN: u32 = u32::MAX;

/// Returns true if `operation` matters to the check. Failed operations and indeterminate reads do
/// not.
pub(crate) fn counts<M: Model>(model: &M, operation: &Operation<M::Op, M::Ret>) -> bool {
    match operation.outcome() {
        Outcome::Ok(_) => true,
        Outcome::Fail(_) => false,
        Outcome::Info(_) => !model.is_read(operation.op(), None),
    }
}

/// The operations of one key. The algorithms identify an operation by its *index* in invocation
/// order.
pub(crate) struct Problem<'a> {
    /// The operations and their model.
    pub(crate) object: &'a dyn Object,
    /// All calls and returns, in order. The position of an event is its *rank*.
    pub(crate) events: Vec<PackedEvent>,
    /// The position in `events` of each operation's call.
    pub(crate) calls: Vec<u32>,
    /// The position in `events` of each operation's return, or [`OPEN`] if it is indeterminate.
    pub(crate) returns: Vec<u32>,
}

/// A call or a return, packed into four bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PackedEvent(u32);

impl PackedEvent {
    pub(crate) fn call(index: u32) -> Self {
        PackedEvent(index << 1)
    }

    pub(crate) fn ret(index: u32) -> Self {
        PackedEvent(index << 1 | 1)
    }

    /// Returns the index of the event's operation.
    pub(crate) fn operation(self) -> u32 {
        self.0 >> 1
    }

    pub(crate) fn is_return(self) -> bool {
        self.0 & 1 == 1
    }
}

impl<'a> Problem<'a> {
    /// Builds the problem by sorting the calls and returns of `object` by time.
    ///
    /// # Panics
    /// If `object` has 2³¹ operations or more.
    pub(crate) fn new(object: &'a dyn Object) -> Self {
        let count = object.count();
        assert!(
            count < 1 << 31,
            "a key must have fewer than 2^31 operations"
        );
        let mut returned: Vec<(Time, u32)> = (0..count)
            .filter_map(|index| Some((object.returned(index)?, index)))
            .collect();
        sort_nearly_sorted(&mut returned, |returned| *returned);
        let mut problem = Problem::empty(object, count as usize + returned.len());
        let mut returned = returned.into_iter().peekable();
        for index in 0..count {
            let invoked = object.invoked(index);
            while let Some((_, index)) = returned.next_if(|(time, _)| *time < invoked) {
                problem.push(PackedEvent::ret(index));
            }
            problem.push(PackedEvent::call(index));
        }
        for (_, index) in returned {
            problem.push(PackedEvent::ret(index));
        }
        problem
    }

    /// Creates a problem with capacity for `events` events.
    fn empty(object: &'a dyn Object, events: usize) -> Self {
        let count = object.count() as usize;
        Problem {
            object,
            events: Vec::with_capacity(events),
            calls: vec![0; count],
            returns: vec![OPEN; count],
        }
    }

    /// Returns a problem with the same operations and the given sequence of events.
    pub(crate) fn with_events(&self, events: impl Iterator<Item = PackedEvent>) -> Self {
        let mut problem = Problem::empty(self.object, self.events.len());
        events.for_each(|event| problem.push(event));
        problem
    }

    fn push(&mut self, event: PackedEvent) {
        let rank = u32::try_from(self.events.len()).expect("fewer than 2^32 events, as asserted");
        self.events.push(event);
        let ranks = if event.is_return() {
            &mut self.returns
        } else {
            &mut self.calls
        };
        ranks[event.operation() as usize] = rank;
    }

    pub(crate) fn len(&self) -> u32 {
        u32::try_from(self.calls.len()).expect("asserted by Problem::new")
    }

    /// Returns true if operation `index` is indeterminate, so that an order may omit it.
    pub(crate) fn is_open(&self, index: u32) -> bool {
        self.returns[index as usize] == OPEN
    }

    pub(crate) fn ids(&self, indices: &[u32]) -> Vec<OperationId> {
        indices.iter().map(|index| self.object.id(*index)).collect()
    }

    /// Returns true if `order` is a linearization: it is legal for the model, includes every
    /// completed operation, and respects real-time order.
    pub(crate) fn replays(&self, order: &[u32]) -> bool {
        self.is_in_time(order) && self.object.allows(order)
    }

    /// Like [`Problem::replays`], but does not consult the model.
    pub(crate) fn is_in_time(&self, order: &[u32]) -> bool {
        let mut latest = 0;
        let mut is_done = vec![false; self.calls.len()];
        for index in order {
            let at = *index as usize;
            if is_done[at] || self.returns[at] <= latest {
                return false;
            }
            is_done[at] = true;
            latest = latest.max(self.calls[at]);
        }
        (0..)
            .zip(is_done)
            .all(|(index, is_done)| is_done || self.is_open(index))
    }
}
