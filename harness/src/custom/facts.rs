//! The data in a custom workload's findings. `render.rs` turns it into English.

use ordeal_workloads::Axis;
use serde::Serialize;
use serde_json::Value;

/// The details of a finding whose message already exists, because a checker program printed it or
/// the search produced it. `fields` is stored in the verdict, and `text` is displayed.
#[derive(Serialize)]
#[serde(transparent)]
pub(super) struct Worded<'a> {
    pub(super) fields: &'a Value,
    #[serde(skip)]
    pub(super) text: &'a str,
}

/// The reason why there is no result for the model, or for an axis (consistency or durability).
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
