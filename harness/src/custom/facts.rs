//! The facts of a custom workload's findings.

use ordeal_workloads::Axis;
use serde::Serialize;
use serde_json::Value;

/// Details whose wording is already given, such as those that a checker program printed.
#[derive(Serialize)]
#[serde(transparent)]
pub(super) struct Worded<'a> {
    pub(super) fields: &'a Value,
    #[serde(skip)]
    pub(super) text: &'a str,
}

/// The reason why there is no result for an axis or for the model.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum NoResult {
    /// The workload reports nothing on this axis.
    NotChecked { axis: Axis },
    /// No operation succeeded, so any model would accept the history.
    NoSuccess,
    /// The history is linearizable only if events with equal times happened out of file order.
    CoarseClock,
}
