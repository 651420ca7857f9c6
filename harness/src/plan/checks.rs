//! The section of a plan that says what the run is checked for, and how much it must test to pass.

use crate::config::guarantees::Guarantees;
use crate::config::level::RequestedLevels;
use crate::config::span::Span;
use ordeal_workloads::check::{HistoryCheck, Monitor};
use ordeal_workloads::workload::Workload;

/// The standard to which the run is held.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CheckSettings {
    /// The consistency or isolation levels that the user requested. `guarantees` already reflects
    /// them.
    pub(crate) level: Option<RequestedLevels>,
    /// The loss window that the user requested: writes that are acknowledged within this time of a
    /// fault or a change of leader may be lost. `guarantees` already reflects it.
    pub(crate) loss_window: Option<Span>,
    /// The guarantees that the run is checked for.
    pub(crate) guarantees: Guarantees,
    /// The number of rounds of faults that a run needs to pass if its time limit cuts it short.
    /// `None` selects the default.
    pub(crate) min_rounds: Option<u32>,
    /// The number of acknowledged operations that a run needs to pass if its time limit cuts it
    /// short. `None` selects the default.
    pub(crate) min_operations: Option<u32>,
}

impl CheckSettings {
    /// Returns the checks of `workload` at the guaranteed levels.
    pub(crate) fn history_checks(&self, workload: &dyn Workload) -> Vec<HistoryCheck> {
        self.guarantees.checks(workload)
    }

    /// Returns the monitor that checks `workload` at the guaranteed levels while the run is in
    /// progress. A plan with a loss window has none: a loss that looks like a violation may still
    /// be permitted by a fault that has yet to happen.
    pub(crate) fn monitor(&self, workload: &dyn Workload) -> Option<Box<dyn Monitor>> {
        if self.guarantees.loss_window.is_some() {
            return None;
        }
        self.guarantees.monitor(workload)
    }
}
