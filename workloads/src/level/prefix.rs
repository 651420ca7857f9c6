//! Monitors a run by checking its history again whenever that has grown by a quarter.
//!
//! An invocation is recorded before its request is sent, so the recorded prefix contains every
//! write that its reads can have observed. Pending operations count as indeterminate, so a
//! violation in the prefix is also one in the complete history.

use crate::check::{DEFAULT_BUDGET, HistoryCheck, HistoryError, Monitor};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::Event;

/// The length of the first prefix that is checked, and the least growth between two checks.
const STEP_MIN: usize = 100;
/// The number of events after which monitoring ends, to bound its memory.
const EVENTS_MAX: usize = 200_000;
/// A small search budget, because the check competes with the cluster for the CPU.
const BUDGET: Budget = Budget {
    states_max: 20_000,
    ..DEFAULT_BUDGET
};

/// A monitor for any check whose violations are permanent.
pub(super) struct PrefixMonitor {
    check: HistoryCheck,
    events: Vec<Event>,
    /// The length of the next prefix to check.
    due: usize,
}

impl PrefixMonitor {
    pub(super) fn new(check: HistoryCheck) -> Self {
        PrefixMonitor {
            check,
            events: Vec::new(),
            due: STEP_MIN,
        }
    }
}

impl Monitor for PrefixMonitor {
    fn observe(&mut self, event: &Event) -> Result<Option<Finding>, HistoryError> {
        if self.due > EVENTS_MAX {
            self.events = Vec::new();
            return Ok(None);
        }
        self.events.push(event.clone());
        if self.events.len() < self.due {
            return Ok(None);
        }
        self.due += STEP_MIN.max(self.due / 4);
        let finding = self.check.run(&self.events, &BUDGET)?.finding;
        let is_violated = finding.validity == Validity::Invalid && !finding.anomalies.is_empty();
        Ok(is_violated.then_some(finding))
    }
}
