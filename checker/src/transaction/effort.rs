//! Tracks the resources that an analysis uses against its budget.
//!
//! The linear stages consume memory and time. The searches also consume states, one for each node
//! that they visit. If the search for *short* cycles runs out of states, the reported cycles may
//! not be the shortest, but the verdict is the same.

use std::cell::Cell;
use std::time::Instant;

use super::facts::Resource;
use crate::budget::Budget;

/// The number of steps of a linear stage between two checks of the time limit.
const TICKS: u64 = 4096;

/// The error of a search that ran out of budget before it had a result.
pub(super) struct BudgetExhausted;

/// The resources used so far, and their [`Budget`]. The counters are cells because callbacks update
/// them through a shared reference.
pub(super) struct Effort {
    budget: Budget,
    started: Instant,
    ticks: Cell<u64>,
    states: Cell<u64>,
    /// The value of `states` at which the current search must stop.
    states_max: Cell<u64>,
    bytes: Cell<u64>,
    exhausted: Cell<Option<Resource>>,
}

impl Effort {
    pub(super) fn new(budget: Budget) -> Self {
        Effort {
            budget,
            started: Instant::now(),
            ticks: Cell::new(0),
            states: Cell::new(0),
            states_max: Cell::new(budget.states_max),
            bytes: Cell::new(0),
            exhausted: Cell::new(None),
        }
    }

    /// Returns the first resource that ran out, if any.
    pub(super) fn exhausted(&self) -> Option<Resource> {
        self.exhausted.get()
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.exhausted.get().is_some()
    }

    pub(super) fn states(&self) -> u64 {
        self.states.get()
    }

    /// Runs `stage` with its own limit on states, which is at most `states_max`, and releases its
    /// memory afterward. If it runs out of states or memory, later stages can still run.
    pub(super) fn separately<T>(&self, states_max: u64, stage: impl FnOnce() -> T) -> T {
        let (bytes, exhausted, states) = (self.bytes.get(), self.exhausted(), self.states());
        let allowed = states_max.min(self.budget.states_max);
        let outer = self.states_max.replace(states.saturating_add(allowed));
        let result = stage();
        self.states_max
            .set(outer.saturating_add(self.states() - states));
        self.bytes.set(bytes);
        if self.exhausted() == Some(Resource::Memory) {
            self.exhausted.set(exhausted);
        }
        result
    }

    /// Counts one step of a linear stage. Returns false if memory or time has run out.
    pub(super) fn tick(&self) -> bool {
        self.ticks.set(self.ticks.get() + 1);
        if self.ticks.get().is_multiple_of(TICKS) {
            self.check_clock();
        }
        !self.is_exhausted()
    }

    /// Counts one node that a search visits. Returns false if the search must stop. Running out of
    /// states does not stop the linear stages.
    pub(super) fn visit(&self) -> bool {
        self.states.set(self.states.get() + 1);
        self.tick() && self.states.get() < self.states_max.get()
    }

    /// Accounts for an allocation of `bytes`. Returns false if memory or time has run out.
    pub(super) fn reserve(&self, bytes: usize) -> bool {
        self.bytes.set(self.bytes.get() + bytes as u64);
        if self.bytes.get() >= self.budget.bytes_max {
            self.exhaust(Resource::Memory);
        }
        !self.is_exhausted()
    }

    /// Accounts for the release of `bytes`.
    pub(super) fn release(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() - bytes as u64);
    }

    /// Reads the clock. Returns false if memory or time has run out.
    pub(super) fn check_clock(&self) -> bool {
        let wall = self.budget.wall_max;
        if wall.is_some_and(|wall| self.started.elapsed() >= wall) {
            self.exhaust(Resource::Time);
        }
        !self.is_exhausted()
    }

    fn exhaust(&self, resource: Resource) {
        self.exhausted.set(self.exhausted.get().or(Some(resource)));
    }
}
