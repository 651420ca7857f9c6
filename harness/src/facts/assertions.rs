//! The facts of the checks on evidence from inside the nodes: logs, SDK assertions and digests.

use super::events::NodeEvent;
use serde::Serialize;
use std::collections::BTreeMap;

/// The result of the `assertions` check.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct AssertionSummary {
    /// The first violation, if there is one.
    pub(crate) first: Option<NodeEvent>,
    /// The number of distinct violations.
    pub(crate) violations: usize,
    /// The number of `always` and `unreachable` properties that the nodes reported.
    pub(crate) properties: usize,
    /// The number of patterns in `logs.fail`.
    pub(crate) patterns: usize,
    /// The number of matching lines that a fault explains.
    pub(crate) excused: usize,
    /// The number of state digests that were compared with another node's.
    pub(crate) digests: u64,
}

/// The result of the `events` check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct ReachedEvents {
    /// The number of occurrences of each log event and of each assertion that is meant to be
    /// reached. An SDK reports an assertion once per process.
    pub(crate) counts: BTreeMap<String, u64>,
}
