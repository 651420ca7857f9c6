//! The implementation of [`Object`] for any [`Model`].

use std::borrow::Cow;

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::{ClassNumbers, Fact, KeyOperations, Object, Replay, StateTable, States, number};
use crate::history::{Operation, OperationId, Outcome, Process, Relaxation, Time};
use crate::linearizability::OperationSummary;
use crate::model::{CounterStep, Folding, Mark, Model, QueueStep, RegisterStep, SetStep};

/// A model and the operations on one of its keys.
pub(crate) struct Modelled<'a, M: Model> {
    pub(super) model: &'a M,
    operations: Cow<'a, [&'a Operation<M::Op, M::Ret>]>,
    relaxed: Option<Relaxed<'a, M>>,
    /// A function that merges the states that these operations cannot distinguish.
    folding: Option<Folding<'a, M::State>>,
}

/// The implementation of [`KeyOperations`] for any [`Model`].
pub(crate) struct ModelledOperations<M: Model> {
    pub(crate) model: M,
    pub(crate) operations: Vec<Operation<M::Op, M::Ret>>,
}

impl<M: Model> KeyOperations for ModelledOperations<M> {
    fn without(&self, removed: &[u32]) -> Box<dyn Object + '_> {
        let mut kept = Vec::with_capacity(self.operations.len());
        for (at, operation) in (0..).zip(&self.operations) {
            if !removed.contains(&at) {
                kept.push(operation);
            }
        }
        Box::new(Modelled::whole_of(&self.model, kept))
    }
}

/// The information that is taken into account for each operation, if some of it is ignored.
struct Relaxed<'a, M: Model> {
    relaxations: Vec<Relaxation>,
    /// Every operation, with its result if that is taken into account.
    all: Vec<(&'a M::Op, Option<&'a M::Ret>)>,
}

/// What is known about an operation's outcome: `None` if it is indeterminate, `Some(None)` if it
/// took effect but its result is ignored, and otherwise the result.
pub(super) type KnownResult<'a, R> = Option<Option<&'a R>>;

pub(super) fn known_result<O, R>(
    operation: &Operation<O, R>,
    relaxation: Relaxation,
) -> KnownResult<'_, R> {
    match (operation.outcome(), relaxation) {
        (Outcome::Ok(ret), Relaxation::Known | Relaxation::Early) => Some(Some(ret)),
        (Outcome::Ok(_), Relaxation::Timed) => Some(None),
        _ => None,
    }
}

impl<'a, M: Model> Modelled<'a, M> {
    /// Creates an object from `operations`, which must be in invocation order and pass
    /// [`counts`](crate::linearizability::problem::counts). States are not merged, so they remain
    /// valid for later operations.
    pub(crate) fn new(model: &'a M, operations: &'a [&'a Operation<M::Op, M::Ret>]) -> Self {
        Modelled {
            model,
            operations: Cow::Borrowed(operations),
            relaxed: None,
            folding: None,
        }
    }

    /// Creates an object from the complete history of a key, which allows equivalent states to be
    /// merged.
    pub(crate) fn whole_of(
        model: &'a M,
        operations: impl Into<Cow<'a, [&'a Operation<M::Op, M::Ret>]>>,
    ) -> Self {
        let operations = operations.into();
        let all = &mut operations.iter().map(|one| (one.op(), one.outcome().ok()));
        Modelled {
            folding: model.folding(all),
            model,
            operations,
            relaxed: None,
        }
    }

    /// Returns the representative of the states that these operations cannot distinguish from
    /// `state`.
    pub(super) fn folded(&self, state: M::State) -> M::State {
        match &self.folding {
            Some(fold) => fold(state),
            None => state,
        }
    }

    pub(super) fn operation(&self, index: u32) -> &'a Operation<M::Op, M::Ret> {
        self.operations[index as usize]
    }

    fn relaxation_of(&self, index: u32) -> Relaxation {
        let relaxed = self.relaxed.as_ref();
        relaxed.map_or(Relaxation::Known, |relaxed| {
            relaxed.relaxations[index as usize]
        })
    }

    /// Returns the operation and the part of its outcome that is taken into account.
    fn op_and_result(&self, index: u32) -> (&'a M::Op, KnownResult<'a, M::Ret>) {
        let operation = self.operation(index);
        (
            operation.op(),
            known_result(operation, self.relaxation_of(index)),
        )
    }

    /// Returns the operation and its result, or `None` if it took effect but its result is ignored.
    fn unless_result_ignored(&self, index: u32) -> Option<(&'a M::Op, Option<&'a M::Ret>)> {
        match self.op_and_result(index) {
            (_, Some(None)) => None,
            (op, known_result) => Some((op, known_result.flatten())),
        }
    }

    pub(super) fn step(&self, state: &M::State, index: u32) -> Option<M::State> {
        let (op, known_result) = self.op_and_result(index);
        let next = self.model.step(state, op, known_result.flatten())?;
        Some(match &self.relaxed {
            Some(_) if self.folding.is_some() => self.folded(next),
            Some(relaxed) => self.model.fold(next, &relaxed.all),
            None => next,
        })
    }
}

impl<M: Model> Object for Modelled<'_, M> {
    fn count(&self) -> u32 {
        u32::try_from(self.operations.len()).expect("indices are 32 bits")
    }

    fn id(&self, index: u32) -> OperationId {
        self.operation(index).id()
    }

    fn process(&self, index: u32) -> Process {
        self.operation(index).process()
    }

    fn invoked(&self, index: u32) -> Time {
        match self.relaxation_of(index) {
            Relaxation::Forgotten | Relaxation::Early => Time(0),
            Relaxation::Known | Relaxation::Timed | Relaxation::Begun => {
                self.operation(index).invoked()
            }
        }
    }

    fn returned(&self, index: u32) -> Option<Time> {
        let operation = self.operation(index);
        known_result(operation, self.relaxation_of(index)).and(operation.returned())
    }

    fn is_read(&self, index: u32) -> bool {
        let (op, known_result) = self.op_and_result(index);
        self.model.is_read(op, known_result.flatten())
    }

    fn as_register(&self, index: u32) -> Option<RegisterStep> {
        let (op, ret) = self.unless_result_ignored(index)?;
        self.model.as_register(op, ret)
    }

    fn as_queue(&self, index: u32) -> Option<QueueStep> {
        let (op, ret) = self.unless_result_ignored(index)?;
        self.model.as_queue(op, ret)
    }

    fn op_as_register(&self, index: u32) -> Option<RegisterStep> {
        self.model.as_register(self.operation(index).op(), None)
    }

    fn as_set(&self, index: u32) -> Option<SetStep<'_>> {
        let (op, ret) = self.unless_result_ignored(index)?;
        self.model.as_set(op, ret)
    }

    fn as_counter(&self, index: u32) -> Option<CounterStep> {
        let (op, ret) = self.unless_result_ignored(index)?;
        self.model.as_counter(op, ret)
    }

    fn marks(&self, index: u32, emit: &mut dyn FnMut(Mark)) {
        let (op, known_result) = self.op_and_result(index);
        if !matches!(known_result, Some(None)) {
            return self.model.marks(op, known_result.flatten(), emit);
        }
        // Without the result, it is unknown whether the operation observed any value.
        self.model.marks(op, None, &mut |mark| match mark {
            Mark::Left(..) => emit(mark),
            Mark::Seen(..) | Mark::Needed(..) => {}
        });
    }

    fn has_same_op(&self, one: u32, other: u32) -> bool {
        self.operation(one).op() == self.operation(other).op()
    }

    fn kinds(&self) -> ClassNumbers {
        let indices = 0..self.count();
        let capacity = indices.len().min(50);
        let mut ops = FxHashMap::with_capacity_and_hasher(capacity, FxBuildHasher);
        let mut classes = FxHashMap::with_capacity_and_hasher(capacity, FxBuildHasher);
        let mut kinds = ClassNumbers {
            class: Vec::with_capacity(indices.len()),
            op_number: Vec::with_capacity(indices.len()),
            is_read: Vec::with_capacity(capacity),
        };
        for index in indices {
            let (op, known_result) = self.op_and_result(index);
            let (class, op_number) = *classes.entry((op, known_result)).or_insert_with(|| {
                let (class, next) = (number(kinds.is_read.len()), number(ops.len()));
                let is_read = self.model.is_read(op, known_result.flatten());
                kinds.is_read.push(is_read);
                (class, *ops.entry(op).or_insert(next))
            });
            kinds.op_number.push(op_number);
            kinds.class.push(class);
        }
        kinds
    }

    fn states(&self) -> Box<dyn States + '_> {
        Box::new(StateTable::new(self))
    }

    fn allows(&self, order: &[u32]) -> bool {
        let step = |state, index: &u32| self.step(&state, *index);
        order.iter().try_fold(self.model.init(), step).is_some()
    }

    fn replay(&self, order: &[u32], next: &[u32]) -> Replay {
        let mut state = self.model.init();
        let mut writer = None;
        for index in order {
            let after = self.step(&state, *index);
            let after = after.expect("the search only takes possible steps");
            if after != state {
                writer = Some(*index);
            }
            state = after;
        }
        let can_follow = next.iter().map(|index| self.step(&state, *index).is_some());
        Replay {
            writer,
            can_follow: can_follow.collect(),
            state: self.model.describe_state(&state),
        }
    }

    fn summary(&self, index: u32) -> OperationSummary {
        let operation = self.operation(index);
        OperationSummary {
            operation: operation.id(),
            process: operation.process(),
            what: self.describe(index, true),
            invoked: self.invoked(index),
            returned: self.returned(index),
        }
    }

    fn describe(&self, index: u32, has_result: bool) -> String {
        let (op, known_result) = self.op_and_result(index);
        let ret = known_result.flatten().filter(|_| has_result);
        self.model.describe(op, ret)
    }

    fn describe_op(&self, index: u32) -> String {
        self.model.describe_invocation(self.operation(index).op())
    }

    fn describe_element(&self, element: i64) -> String {
        self.model.describe_element(element)
    }

    fn relaxation(&self, facts: &[Fact]) -> Box<dyn Object + '_> {
        let operations = facts.iter().map(|(index, _)| self.operation(*index));
        let all = facts.iter().map(|(index, relaxation)| {
            let operation = self.operation(*index);
            (
                operation.op(),
                known_result(operation, *relaxation).flatten(),
            )
        });
        let all: Vec<_> = all.collect();
        Box::new(Modelled {
            model: self.model,
            operations: operations.collect(),
            folding: self.model.folding(&mut all.iter().copied()),
            relaxed: Some(Relaxed {
                all,
                relaxations: facts.iter().map(|(_, relaxation)| *relaxation).collect(),
            }),
        })
    }

    fn counts(&self, (index, relaxation): Fact) -> bool {
        let operation = self.operation(index);
        known_result(operation, relaxation).is_some() || !self.model.is_read(operation.op(), None)
    }

    fn helps(&self, known: &[u32]) -> Box<dyn Fn(u32) -> bool + '_> {
        let known = known.iter().filter_map(|index| {
            let operation = self.operation(*index);
            Some((operation.op(), operation.outcome().ok()?))
        });
        let known: Vec<(&M::Op, &M::Ret)> = known.collect();
        Box::new(move |index| self.model.helps(self.operation(index).op(), &known))
    }
}
