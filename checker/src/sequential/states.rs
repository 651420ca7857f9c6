//! Numbers the states of a model, so that the search is compiled once instead of once per model.

use rustc_hash::FxHashMap;

use crate::history::Operation;
use crate::model::Model;

/// A table of numbered states, and the operations that lead from one to another.
pub(super) trait States {
    /// Returns true if the operation at `index` is valid in `state`. An indeterminate operation
    /// must also change the state, because it could be omitted otherwise.
    fn can_apply(&self, state: u32, index: usize) -> bool;

    /// Returns the state after the operation at `index`, which must be valid in `state`.
    fn apply(&mut self, state: u32, index: usize) -> u32;

    /// Returns the estimated size of the table, in bytes.
    fn bytes(&self) -> usize;
}

/// The implementation of [`States`] for any [`Model`].
pub(super) struct StateTable<'h, M: Model> {
    model: &'h M,
    operations: &'h [Operation<M::Op, M::Ret>],
    states: Vec<M::State>,
    numbers: FxHashMap<M::State, u32>,
    bytes: usize,
}

impl<'h, M: Model> StateTable<'h, M> {
    pub(super) fn new(model: &'h M, operations: &'h [Operation<M::Op, M::Ret>]) -> Self {
        StateTable {
            model,
            operations,
            states: Vec::new(),
            numbers: FxHashMap::default(),
            bytes: 0,
        }
    }

    /// Returns the number of `state`, and adds it to the table if it is new.
    pub(super) fn number(&mut self, state: M::State) -> u32 {
        if let Some(number) = self.numbers.get(&state) {
            return *number;
        }
        let number =
            u32::try_from(self.states.len()).expect("the budget runs out long before 2^32 states");
        self.bytes += 2 * (size_of::<M::State>() + self.model.state_bytes(&state));
        self.states.push(state.clone());
        self.numbers.insert(state, number);
        number
    }

    fn after(&self, state: u32, index: usize) -> Option<M::State> {
        let (state, operation) = (&self.states[state as usize], &self.operations[index]);
        (self.model).step(state, operation.op(), operation.outcome().ok())
    }
}

impl<M: Model> States for StateTable<'_, M> {
    fn can_apply(&self, state: u32, index: usize) -> bool {
        self.after(state, index).is_some_and(|after| {
            self.operations[index].outcome().ok().is_some() || after != self.states[state as usize]
        })
    }

    fn apply(&mut self, state: u32, index: usize) -> u32 {
        let after = self.after(state, index);
        self.number(after.expect("the operation is valid in this state"))
    }

    fn bytes(&self) -> usize {
        self.bytes
    }
}
