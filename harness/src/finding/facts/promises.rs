//! The facts about systems that may promise less than they were checked for: the use of their
//! disks, and the hints on what a violation depends on.

use ordeal_checker::finding::Operation;
use ordeal_nemesis::Node;
use serde::{Deserialize, Serialize};

/// The initial nodes, by whether they changed their data directory while clients wrote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskUse {
    pub(crate) used: Vec<Node>,
    pub(crate) unused: Vec<Node>,
    /// The nodes whose directory could not be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unknown: Vec<Node>,
}

impl DiskUse {
    /// Returns true if every node is known to have left its disk unchanged.
    pub(crate) fn is_nothing_stored(&self) -> bool {
        self.used.is_empty() && self.unknown.is_empty()
    }
}

/// The result of the `disk_use` check, which is reported if faults were aimed at unused disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnusedDisks {
    /// The nodes that did not use their disks.
    pub(crate) nodes: Vec<Node>,
    /// The number of power losses that count only as kills.
    pub(crate) power_losses: usize,
    /// The number of other confirmed faults, which do not count.
    pub(crate) other_faults: usize,
    /// Whether the target chooses what is on the disks, through `{data}`. A node with a literal
    /// command has all its files there.
    pub(crate) has_data_placeholder: bool,
    /// Set if no node stored anything, and the target does not declare that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) suggestion: Option<Suggestion>,
}

/// A fact that tells the user where to look for the cause of a violation. It changes no result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Hint {
    /// The first violation happened before any fault had started.
    NeededNoFault {
        /// Set if the history passes with local reads.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        suggestion: Option<Suggestion>,
    },
    /// No node stored anything, and every violation follows a restart.
    NothingStored {
        /// Set if the loss of the nodes' state can explain the violations.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        suggestion: Option<Suggestion>,
    },
    DependsOnRule(Box<RuleDependence>),
}

/// A line of `target.toml` that declares a weaker promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Suggestion {
    pub(crate) promise: WeakerPromise,
    /// Whether the target declares other guarantees, and so may have a `[guarantees]` table.
    pub(crate) has_guarantees: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WeakerPromise {
    LocalReads,
    NoPersistence,
}

/// Violations that disappear if the failures that the user's `rules` declare are indeterminate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RuleDependence {
    /// The keys of the rules in `target.toml`, such as `client.http.write.fail`.
    pub(crate) rules: Vec<String>,
    /// Whether the history has no other violation.
    pub(crate) explains_all: bool,
    /// A write that one of the rules declared as failed.
    pub(crate) operation: Operation,
    /// The client's description of the response to that write.
    pub(crate) response: String,
}
