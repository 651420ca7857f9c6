//! Tracks a search's use of its budget.

use std::time::Instant;

use crate::budget::Budget;

/// The number of configurations to visit between two checks of the wall-clock limit.
const VISITS: u64 = 256;
/// The number of cheap steps between two checks of the limits.
const TICKS: u64 = 4096;
/// The number of configurations below which sharing a budget does not reduce its limit.
const SHARED_STATES_MIN: u64 = 1_000_000;

/// Counts configurations and bytes against a [`Budget`].
#[derive(Clone, Debug)]
pub(crate) struct Meter {
    budget: Budget,
    started: Instant,
    states: u64,
    /// The configurations of the full budget that are not part of this share of it.
    withheld: u64,
    ticks: u64,
    spent: Option<Limit>,
    /// Whether some attempt stopped at the memory limit.
    is_short_of_bytes: bool,
}

/// The limit that a search has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    States,
    Bytes,
    Wall,
}

/// Estimates the memory of a hash table in bytes: its buckets plus one control byte each. If the
/// table may grow before the next check, the estimate includes the doubled table, because both
/// exist during the resize.
pub(crate) fn table_bytes(len: usize, capacity: usize, entry: usize) -> usize {
    let buckets = (capacity + capacity / 7).next_power_of_two();
    let will_grow = capacity.saturating_sub(len) as u64 <= VISITS;
    let tables = if will_grow { 3 } else { 1 };
    tables * buckets * (entry + 1)
}

/// The allocator's overhead per allocation, in bytes.
pub(crate) const ALLOCATION_OVERHEAD: usize = 16;

impl Meter {
    /// Creates a meter whose wall-clock limit counts from `started`. Meters can share that instant.
    pub(crate) fn new(budget: Budget, started: Instant) -> Self {
        Meter {
            budget,
            started,
            states: 0,
            withheld: 0,
            ticks: 0,
            spent: None,
            is_short_of_bytes: false,
        }
    }

    /// Returns a meter for one attempt, limited to `states_max` configurations or the remaining
    /// budget, whichever is less.
    pub(crate) fn slice(&self, states_max: u64) -> Meter {
        let mut budget = self.budget;
        budget.states_max = states_max.min(budget.states_max.saturating_sub(self.states));
        Meter::new(budget, self.started)
    }

    /// Adds the consumption of a finished attempt.
    pub(crate) fn add(&mut self, attempt: &Meter) {
        self.states += attempt.states;
        self.is_short_of_bytes |= attempt.spent == Some(Limit::Bytes);
        self.spent = self.spent.or_else(|| self.limit(0));
    }

    /// Returns the budget, including withheld configurations, and the instant from which its
    /// wall-clock limit counts.
    pub(crate) fn terms(&self) -> (Budget, Instant) {
        let mut budget = self.budget;
        budget.states_max += self.withheld;
        (budget, self.started)
    }

    pub(crate) fn states(&self) -> u64 {
        self.states
    }

    /// Returns true if a higher memory limit might have changed the result.
    pub(crate) fn is_short_of_bytes(&self) -> bool {
        self.is_short_of_bytes || self.spent == Some(Limit::Bytes)
    }

    /// Returns a new meter whose limits on memory and configurations are divided by `parts`.
    pub(crate) fn share(&self, parts: u64) -> Meter {
        let mut budget = self.budget;
        budget.bytes_max /= parts;
        let share = (budget.states_max / parts).max(SHARED_STATES_MIN);
        budget.states_max = budget.states_max.min(share);
        Meter {
            withheld: self.budget.states_max - budget.states_max,
            ..Meter::new(budget, self.started)
        }
    }

    /// Returns true if this is a share of a budget that allows more configurations.
    pub(crate) fn withholds_states(&self) -> bool {
        self.withheld > 0
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.spent.is_some()
    }

    /// Returns the limit that was reached, if any.
    pub(crate) fn spent(&self) -> Option<Limit> {
        self.spent
    }

    /// Counts one configuration, with `bytes` of memory in use. Returns false if the budget is
    /// exhausted.
    pub(crate) fn visit(&mut self, bytes: usize) -> bool {
        self.states += 1;
        let is_due = self.states.is_multiple_of(VISITS);
        let is_over = self.states >= self.budget.states_max || self.is_full(bytes);
        if is_due || is_over {
            self.spent = self.spent.or_else(|| self.limit(bytes));
        }
        !self.is_spent()
    }

    /// Counts a step that visits no configuration. The number of such steps must be linear in the
    /// length of the history. Returns false if the budget is exhausted.
    pub(crate) fn tick(&mut self, bytes: usize) -> bool {
        self.ticks += 1;
        if self.ticks.is_multiple_of(TICKS) {
            self.spent = self.spent.or_else(|| self.limit(bytes));
        }
        !self.is_spent()
    }

    fn is_full(&self, bytes: usize) -> bool {
        bytes as u64 >= self.budget.bytes_max
    }

    fn limit(&self, bytes: usize) -> Option<Limit> {
        let wall = self.budget.wall_max;
        if self.states >= self.budget.states_max {
            Some(Limit::States)
        } else if self.is_full(bytes) {
            Some(Limit::Bytes)
        } else if wall.is_some_and(|wall| self.started.elapsed() >= wall) {
            Some(Limit::Wall)
        } else {
            None
        }
    }
}
