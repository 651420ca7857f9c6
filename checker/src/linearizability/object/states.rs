//! Interns the states of an object, so that equal states have equal numbers.

use rustc_hash::FxHashMap;

use super::modelled::known_result;
use super::{Fact, Modelled, number};
use crate::linearizability::meter::{ALLOCATION_OVERHEAD, table_bytes};
use crate::model::Model;

/// A table of numbered states, and the transitions between them.
pub(crate) trait States {
    /// Returns the initial state.
    fn init(&mut self) -> u32;

    /// Returns the state after applying the operation `index` to `state`, or `None` if that is
    /// impossible.
    fn step(&mut self, state: u32, index: u32) -> Option<u32>;

    /// Applies an operation like [`States::step`], but uses only the information in `fact` and does
    /// not merge equivalent states.
    fn step_by(&mut self, state: u32, fact: Fact) -> Option<u32>;

    /// Returns the number of states in the table.
    fn count(&self) -> usize;

    /// Returns the estimated size of the table, in bytes.
    fn bytes(&self) -> usize;

    /// Calls [`Model::describe_state`].
    fn describe(&self, state: u32) -> String;

    /// Calls [`Model::describe_instead`] for the operation `index` in `state`.
    fn instead(&self, state: u32, index: u32) -> Option<String>;
}

/// The implementation of [`States`] for any [`Model`].
pub(crate) struct StateTable<'o, 'a, M: Model> {
    object: &'o Modelled<'a, M>,
    numbers: FxHashMap<M::State, u32>,
    states: Vec<M::State>,
    /// The heap memory that the states own, in bytes.
    heap: usize,
}

impl<'o, 'a, M: Model> StateTable<'o, 'a, M> {
    pub(super) fn new(object: &'o Modelled<'a, M>) -> Self {
        StateTable {
            object,
            numbers: FxHashMap::default(),
            states: Vec::new(),
            heap: 0,
        }
    }

    /// Creates a table that holds `states`, numbered from 0.
    pub(crate) fn of(object: &'o Modelled<'a, M>, states: &[M::State]) -> Self {
        let mut table = StateTable::new(object);
        for state in states {
            table.intern(state.clone());
        }
        table
    }

    /// Returns the state with the number `state`.
    pub(crate) fn get(&self, state: u32) -> &M::State {
        &self.states[state as usize]
    }

    fn intern(&mut self, state: M::State) -> u32 {
        if let Some(number) = self.numbers.get(&state) {
            return *number;
        }
        let number = number(self.states.len());
        // Each state is stored twice: in the list and in the map.
        let copy = state.clone();
        for state in [&state, &copy] {
            let bytes = self.object.model.state_bytes(state);
            self.heap += bytes + if bytes == 0 { 0 } else { ALLOCATION_OVERHEAD };
        }
        self.states.push(copy);
        self.numbers.insert(state, number);
        number
    }
}

impl<M: Model> States for StateTable<'_, '_, M> {
    fn init(&mut self) -> u32 {
        self.intern(self.object.folded(self.object.model.init()))
    }

    fn step(&mut self, state: u32, index: u32) -> Option<u32> {
        let next = self.object.step(&self.states[state as usize], index)?;
        let next = self.object.folded(next);
        Some(if next == *self.get(state) {
            state
        } else {
            self.intern(next)
        })
    }

    fn step_by(&mut self, state: u32, (index, relaxation): Fact) -> Option<u32> {
        let operation = self.object.operation(index);
        let ret = known_result(operation, relaxation).flatten();
        let state = &self.states[state as usize];
        let next = self.object.model.step(state, operation.op(), ret)?;
        Some(self.intern(next))
    }

    fn count(&self) -> usize {
        self.states.len()
    }

    fn bytes(&self) -> usize {
        let entry = size_of::<(M::State, u32)>();
        table_bytes(self.numbers.len(), self.numbers.capacity(), entry)
            + self.states.len() * size_of::<M::State>()
            + self.heap
    }

    fn describe(&self, state: u32) -> String {
        self.object.model.describe_state(self.get(state))
    }

    fn instead(&self, state: u32, index: u32) -> Option<String> {
        let operation = self.object.operation(index);
        let ret = operation.outcome().ok();
        self.object
            .model
            .describe_instead(self.get(state), operation.op(), ret)
    }
}
