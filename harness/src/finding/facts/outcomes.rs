//! The outcomes of a run's operations.

use ordeal_checker::history::EventKind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The outcomes of a run's operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outcomes {
    /// The counts of each function, such as `read`.
    pub(crate) by_operation: BTreeMap<String, OutcomeCount>,
    /// The most frequent errors, in that order.
    pub(crate) errors: Vec<FrequentError>,
}

/// The number of operations that succeeded (`ok`), definitely had no effect (`fail`), or are
/// indeterminate (`info`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OutcomeCount {
    pub(crate) ok: u64,
    pub(crate) fail: u64,
    pub(crate) info: u64,
}

/// The errors of one function whose messages differ only in their numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FrequentError {
    /// The name of the function, such as `read`.
    pub(crate) f: String,
    pub(crate) outcome: EventKind,
    pub(crate) code: String,
    /// The first of the messages.
    pub(crate) message: String,
    pub(crate) count: u64,
}
