//! What an explanation may spend: what judging left of its budget, and only a small share of it.
//!
//! Most of an explanation is the same question asked again and again of a little less. All of them
//! draw on one account, in configurations and in work, so that the same history with the same
//! budget is always explained in the same words. Only where a budget has a clock, that counts too.

use std::cell::Cell;
use std::time::Instant;

use crate::budget::Budget;
use crate::linearizability::meter::Meter;
use crate::linearizability::problem::Problem;

/// Work for all of one explanation: about as many nanoseconds.
const WORK_MAX: u64 = 1_500_000_000;
/// Bytes that a search of an explanation may take.
const BYTES_MAX: u64 = 48 << 20;
/// Work to take one operation into a problem.
const OPERATION_WORK: u64 = 300;
/// So many different changes are taken to be tried in a configuration, at most.
const BREADTH_MAX: usize = 64;

/// What is left to one explanation.
pub(in crate::linearizability) struct ExplanationBudget {
    budget: Budget,
    started: Instant,
    states: Cell<u64>,
    work: Cell<u64>,
}

impl ExplanationBudget {
    /// What judging left of its budget.
    pub(in crate::linearizability) fn after(spent: &Meter) -> Self {
        let (mut budget, started) = spent.terms();
        budget.bytes_max = budget.bytes_max.min(BYTES_MAX);
        ExplanationBudget {
            budget,
            started,
            states: Cell::new(budget.states_max.saturating_sub(spent.states())),
            work: Cell::new(WORK_MAX),
        }
    }

    /// A meter for one search.
    pub(super) fn meter(&self, states_max: u64) -> Meter {
        let mut budget = self.budget;
        budget.states_max = states_max.min(self.states.get());
        Meter::new(budget, self.started)
    }

    pub(super) fn spend(&self, states: u64, work: u64) {
        self.states.set(self.states.get().saturating_sub(states));
        self.work.set(self.work.get().saturating_sub(work));
    }

    pub(super) fn is_spent(&self) -> bool {
        let wall = self.budget.wall_max;
        self.states.get() == 0
            || self.work.get() == 0
            || wall.is_some_and(|wall| self.started.elapsed() >= wall)
    }

    /// Runs a search of that problem as far as the work that is left goes, and pays for it; gives
    /// its answer, and the configurations that it took.
    pub(super) fn search<T>(
        &self,
        problem: &Problem<'_>,
        states_max: u64,
        run: impl FnOnce(&mut Meter) -> T,
    ) -> (T, u64) {
        let (count, classes) = (u64::from(problem.len()), problem.kinds().is_read);
        let changes = classes.iter().filter(|is_read| !**is_read).count();
        // A model's fold goes through all operations at each step.
        let visit = 1 + count * changes.clamp(1, BREADTH_MAX) as u64;
        let mut meter = self.meter(states_max.min(self.work.get() / visit));
        let answer = run(&mut meter);
        let states = meter.states();
        self.spend(states, OPERATION_WORK * count + visit * states);
        (answer, states)
    }
}
