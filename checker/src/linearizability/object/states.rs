//! The states of an object, numbered as they are met: equal numbers, equal states.

use rustc_hash::FxHashMap;

use super::modelled::known_result;
use super::{Fact, Modelled, number};
use crate::linearizability::meter::{ALLOCATION_OVERHEAD, table_bytes};
use crate::model::Model;

/// States by number, and the steps between them.
pub(crate) trait States {
    /// The object before anything was done to it.
    fn init(&mut self) -> u32;

    /// What that operation makes of a state, if it is possible there.
    fn step(&mut self, state: u32, index: u32) -> Option<u32>;

    /// The same, with only so much known of the operation.
    fn step_by(&mut self, state: u32, fact: Fact) -> Option<u32>;

    /// How many there are.
    fn count(&self) -> usize;

    /// What they take in memory.
    fn bytes(&self) -> usize;

    /// Forgets all but these, which have the numbers from 0 on then.
    fn keep(&mut self, states: &[u32]);

    /// A state, in words that complete "the object holds …".
    fn describe(&self, state: u32) -> String;

    /// What the object would have done there, asked for that ([`Model::describe_instead`]).
    fn instead(&self, state: u32, index: u32) -> Option<String>;
}

/// The states of a model.
pub(crate) struct StateTable<'o, 'a, M: Model> {
    object: &'o Modelled<'a, M>,
    numbers: FxHashMap<M::State, u32>,
    states: Vec<M::State>,
    /// What they take beyond their own size.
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

    /// Begins with these, numbered from 0 on.
    pub(crate) fn of(object: &'o Modelled<'a, M>, states: &[M::State]) -> Self {
        let mut table = StateTable::new(object);
        for state in states {
            table.intern(state.clone());
        }
        table
    }

    /// The state of that number.
    pub(crate) fn get(&self, state: u32) -> &M::State {
        &self.states[state as usize]
    }

    fn intern(&mut self, state: M::State) -> u32 {
        if let Some(number) = self.numbers.get(&state) {
            return *number;
        }
        let number = number(self.states.len());
        // Once in the list, once in the map.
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

    fn step_by(&mut self, state: u32, (index, recall): Fact) -> Option<u32> {
        let operation = self.object.operation(index);
        let ret = known_result(operation, recall).flatten();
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

    fn keep(&mut self, states: &[u32]) {
        let kept: Vec<M::State> = states
            .iter()
            .map(|state| self.get(*state).clone())
            .collect();
        *self = StateTable::of(self.object, &kept);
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
