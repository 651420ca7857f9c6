//! The section of a plan that sets the standard for its verdict.

use crate::config::guarantees::Guarantees;
use crate::config::level::RequestedLevels;
use crate::config::span::Span;
use ordeal_workloads::check::{HistoryCheck, Monitor};
use ordeal_workloads::internal::{checks_at, monitor_at};
use ordeal_workloads::workload::Workload;

/// The standard to which the run is held.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CheckSettings {
    /// The levels that the user requested. `guarantees` already reflects them.
    pub(crate) level: Option<RequestedLevels>,
    /// The loss window that the user requested. `guarantees` already reflects it.
    pub(crate) loss_window: Option<Span>,
    /// The guarantees that the run is checked for.
    pub(crate) guarantees: Guarantees,
    /// The rounds that a run needs if its time cuts it short, if the user set them.
    pub(crate) min_rounds: Option<u32>,
    /// The acknowledged operations that such a run needs, if the user set them.
    pub(crate) min_operations: Option<u32>,
}

impl CheckSettings {
    /// Returns the checks of `workload` at the guaranteed levels.
    pub(crate) fn history_checks(&self, workload: &dyn Workload) -> Vec<HistoryCheck> {
        checks_at(workload, &self.guarantees.levels)
    }

    /// Returns the monitor of `workload` at the guaranteed levels. A plan with a loss window has
    /// none, because only a later fault can show that a loss is permitted.
    pub(crate) fn monitor(&self, workload: &dyn Workload) -> Option<Box<dyn Monitor>> {
        if self.guarantees.loss_window.is_some() {
            return None;
        }
        monitor_at(workload, &self.guarantees.levels)
    }
}
