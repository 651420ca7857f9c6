//! The excuses that a verdict has applied.
//!
//! An excuse is a rule by which a failure does not count against the target, such as an exit after
//! a disk error. `checks/excuses.rs` has the table of all excuses.

use super::FaultRef;
use ordeal_checker::history::Time;
use serde::{Deserialize, Serialize};

/// The failures of one kind that one row of the table of excuses has covered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AppliedExcuse {
    /// The name of the row.
    pub(crate) excuse: String,
    pub(crate) effect: Effect,
    pub(crate) failure: SymptomKind,
    pub(crate) count: u64,
    /// The nodes that failed, for failures of single nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) nodes: Vec<String>,
    /// The time of the first failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Time>,
    /// The fault that explains the first failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fault: Option<FaultRef>,
    /// The cluster that had the failures, if it is not the one whose evidence the run shows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<u16>,
}

/// The effect of an excuse on a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Effect {
    /// The run can still be valid.
    Excused,
    /// The failure is not a violation, but the run cannot be valid either.
    Undecided,
}

/// The kind of a failure that an excuse can cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SymptomKind {
    Exit,
    /// An error in a log, or a failed test command.
    Error,
    NoRecovery,
    /// A lack of service without any fault, other than a missed recovery.
    Stall,
    Outage,
    FailedExpectation,
    Violation,
}
