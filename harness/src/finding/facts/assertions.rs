//! The facts of the checks on evidence from inside the nodes: logs, SDK assertions and digests.
//!
//! SDK assertions and test commands follow the conventions of Antithesis. Test commands are
//! programs of the target that replace ordeal's clients, and *drivers* are those that generate
//! load. A *template* is a set of test commands, of which a run uses one.

use super::events::NodeEvent;
use ordeal_checker::history::Time;
use serde::{Deserialize, Serialize};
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
    /// The number of test commands that exited with 0, if the target has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) commands: Option<u64>,
}

/// The result of the `events` check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReachedEvents {
    /// The number of occurrences of each log event and of each assertion that is meant to be
    /// reached. An SDK reports an assertion once per process.
    pub(crate) counts: BTreeMap<String, u64>,
}

/// The result of the `test_commands` check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommandCoverage {
    /// The counts of each command of the run's template, by name.
    pub(crate) commands: BTreeMap<String, CommandCounts>,
    /// Whether some driver succeeded after the first fault began.
    pub(crate) has_driven: bool,
    /// The first command that ran without faults and did not end by itself.
    pub(crate) unfinished: Option<String>,
    /// The number of SDK assertions that were evaluated, each counted once per process and result.
    pub(crate) assertions: usize,
}

/// The number of times that a test command ended in each way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommandCounts {
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
    pub(crate) killed: u64,
}

/// The result of a check that would use the history, in a run that has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum WithoutHistory {
    /// The target has test commands instead of a client.
    NotChecked,
    /// The user asked for a run without clients.
    NoWorkload,
    /// Every node was up after the last heal.
    NodesUp,
}

/// The fact that the user ran programs from a prompt, whose requests the history lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnCommands {
    /// The time at which the first one started.
    pub(crate) since: Time,
}
