//! The budget for explaining a violation.
//!
//! An explanation consists mostly of rechecks of ever smaller histories. They share one budget of
//! configurations and work units, so the same history and budget always give the same explanation,
//! unless the budget has a wall-clock limit.

use std::cell::Cell;
use std::time::Instant;

use crate::budget::Budget;
use crate::linearizability::meter::Meter;
use crate::linearizability::problem::Problem;

/// The work limit of one explanation. A unit takes roughly a nanosecond.
const WORK_MAX: u64 = 1_500_000_000;
/// The memory limit of each search in an explanation, in bytes.
const BYTES_MAX: u64 = 48 << 20;
/// The work units charged for adding one operation to a search problem.
const OPERATION_WORK: u64 = 300;
/// The cap on the estimated number of successors of a configuration, which determines the work
/// units charged for visiting it.
const BREADTH_MAX: usize = 64;

/// The remaining budget of one explanation.
pub(in crate::linearizability) struct ExplanationBudget {
    budget: Budget,
    started: Instant,
    states: Cell<u64>,
    work: Cell<u64>,
}

impl ExplanationBudget {
    /// Returns the budget that remains after the check that `spent` measured.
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

    /// Returns a meter for one search of at most `states_max` configurations.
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

    /// Runs a search of `problem` within the remaining budget and charges for it. Returns its
    /// result and the number of configurations that it visited.
    pub(super) fn search<T>(
        &self,
        problem: &Problem<'_>,
        states_max: u64,
        run: impl FnOnce(&mut Meter) -> T,
    ) -> (T, u64) {
        let (count, classes) = (u64::from(problem.len()), problem.object.kinds().is_read);
        let changes = classes.iter().filter(|is_read| !**is_read).count();
        // `Model::fold` may examine every operation at each step.
        let visit = 1 + count * changes.clamp(1, BREADTH_MAX) as u64;
        let mut meter = self.meter(states_max.min(self.work.get() / visit));
        let answer = run(&mut meter);
        let states = meter.states();
        self.spend(states, OPERATION_WORK * count + visit * states);
        (answer, states)
    }
}
