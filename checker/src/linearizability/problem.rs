//! One key's operations, as the algorithms want them: ranked on one line of events.
//!
//! ```text
//!   time        10      12      12      15      20
//!   events      call a  call b  ret a   call c  ret b     c is open: it has no return
//!   rank        0       1       2       3       4
//! ```
//!
//! At equal times calls rank before returns, so that operations which only touch are concurrent.

use std::ops::Range;

use super::object::{ClassNumbers, Object};
use crate::history::{Operation, OperationId, Outcome, Time};
use crate::model::{Mark, Model};

/// Operations that contradict each other.
pub(super) type ConflictSet = Vec<u32>;

/// What a search says of a problem. Orders are indices into it.
pub(crate) enum Answer {
    /// This order explains every known result.
    Order(Vec<u32>),
    /// There is no such order.
    Refuted {
        /// Operations that show it by themselves, if such are known.
        core: Option<ConflictSet>,
        /// The longest order that was found.
        deepest: Vec<u32>,
    },
    /// The budget ran out; so far an order got.
    Spent { deepest: Vec<u32> },
}

impl Answer {
    /// Refuted by these operations, before any order was looked for.
    pub(super) fn refuted_by(core: ConflictSet) -> Self {
        let (core, deepest) = (Some(core), Vec::new());
        Answer::Refuted { core, deepest }
    }

    /// Refuted by a search that got so far.
    pub(super) fn refuted_after(deepest: Vec<u32>) -> Self {
        let core = None;
        Answer::Refuted { core, deepest }
    }
}

/// What an algorithm says that needs no search: of a register, a queue, a set or a counter.
pub(crate) enum MonitorOutcome {
    /// This order explains everything.
    Order(Vec<u32>),
    /// These operations contradict each other, whatever the others did.
    Contradiction(ConflictSet),
    /// It is another kind of object, or the history is none of those that the algorithm decides.
    Undecided,
}

/// The rank of a return that never comes.
pub(crate) const OPEN: u32 = u32::MAX;

/// True where the operation has to be explained, or may explain others.
pub(crate) fn counts<M: Model>(model: &M, operation: &Operation<M::Op, M::Ret>) -> bool {
    match operation.outcome() {
        Outcome::Ok(_) => true,
        Outcome::Fail(_) => false,
        Outcome::Info(_) => !model.is_read(operation.op(), None),
    }
}

/// The operations of one key. Everywhere below an operation is its *index* among them.
pub(crate) struct Problem<'a> {
    /// In order of invocation.
    pub(crate) object: &'a dyn Object,
    /// Where these operations begin among the object's.
    first: u32,
    /// All events in their order.
    pub(crate) events: Vec<PackedEvent>,
    /// Per operation: the rank of its call.
    pub(crate) calls: Vec<u32>,
    /// Per operation: the rank of its return; [`OPEN`] where it has none.
    pub(crate) returns: Vec<u32>,
}

/// A call or a return, in four bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PackedEvent(u32);

impl PackedEvent {
    pub(crate) fn call(index: u32) -> Self {
        PackedEvent(index << 1)
    }

    pub(crate) fn ret(index: u32) -> Self {
        PackedEvent(index << 1 | 1)
    }

    /// The index of the operation that is called, or returns.
    pub(crate) fn operation(self) -> u32 {
        self.0 >> 1
    }

    pub(crate) fn is_return(self) -> bool {
        self.0 & 1 == 1
    }

    /// The same, where operations are counted from that index on.
    fn moved(self, first: u32) -> Self {
        PackedEvent(self.0 - (first << 1))
    }
}

impl<'a> Problem<'a> {
    /// # Panics
    /// With 2³¹ operations or more on one key.
    pub(crate) fn new(object: &'a dyn Object) -> Self {
        let count = object.count();
        assert!(
            count < 1 << 31,
            "an event is 31 bits of index and one of kind"
        );
        let mut returned: Vec<(Time, u32)> = (0..count)
            .filter_map(|index| Some((object.returned(index)?, index)))
            .collect();
        returned.sort_unstable();
        let mut problem = Problem::empty(object, 0..count, count as usize + returned.len());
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

    /// These operations of an object, without any event.
    fn empty(object: &'a dyn Object, indices: Range<u32>, events: usize) -> Self {
        Problem {
            object,
            first: indices.start,
            events: Vec::with_capacity(events),
            calls: vec![0; indices.len()],
            returns: vec![OPEN; indices.len()],
        }
    }

    /// The same operations with other events, in that order.
    pub(crate) fn with_events(&self, events: impl Iterator<Item = PackedEvent>) -> Self {
        let mut problem = Problem::empty(self.object, self.indices(), self.events.len());
        events.for_each(|event| problem.push(event));
        problem
    }

    /// A part of it, which begins and ends where nothing is in flight.
    pub(crate) fn part(&self, events: Range<usize>) -> Self {
        let calls = events.clone().filter(|at| !self.events[*at].is_return());
        let count = u32::try_from(calls.count()).expect("asserted by Problem::new");
        let first = self.events[events.start].operation();
        let begin = self.first + first;
        let mut problem = Problem::empty(self.object, begin..begin + count, events.len());
        for event in &self.events[events] {
            problem.push(event.moved(first));
        }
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

    /// Where they stand among the object's operations.
    pub(crate) fn indices(&self) -> Range<u32> {
        self.first..self.first + self.len()
    }

    /// Where that operation stands among the object's.
    pub(crate) fn of_object(&self, index: u32) -> u32 {
        self.first + index
    }

    /// True where the operation's result is unknown, so that it may be left out.
    pub(crate) fn is_open(&self, index: u32) -> bool {
        self.returns[index as usize] == OPEN
    }

    pub(crate) fn marks(&self, index: u32, say: &mut dyn FnMut(Mark)) {
        self.object.marks(self.of_object(index), say);
    }

    pub(crate) fn kinds(&self) -> ClassNumbers {
        self.object.kinds(self.indices())
    }

    pub(crate) fn ids(&self, indices: &[u32]) -> Vec<OperationId> {
        let ids = indices
            .iter()
            .map(|index| self.object.id(self.of_object(*index)));
        ids.collect()
    }

    /// True where the object can go through that order.
    pub(crate) fn allows(&self, order: &[u32]) -> bool {
        let mut order = order.iter().map(|index| self.of_object(*index));
        self.object.allows(&mut order)
    }

    /// True where the order gives every result, holds every operation that has one, and puts
    /// nothing before what preceded it.
    pub(crate) fn replays(&self, order: &[u32]) -> bool {
        self.is_in_time(order) && self.allows(order)
    }

    /// [`Problem::replays`], but for the results.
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
