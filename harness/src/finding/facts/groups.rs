//! Anomalies that share a kind and a cause, and the outcomes of a run's operations.

use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use ordeal_checker::history::{EventKind, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The anomalies of one axis and workload that have the same symptom and the same likely cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) axis: Axis,
    /// The name under which the check stored the earliest member.
    pub(crate) kind: String,
    /// What went wrong. Older versions did not store it, so use [`Group::anomaly_kind`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) symptom: Option<AnomalyKind>,
    /// The workload whose check found the anomalies. In a mix, that is a component.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) workload: Option<String>,
    /// Whether the members only follow from the lost or duplicated writes of another group.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_consequence: bool,
    pub(crate) count: usize,
    /// The earliest member: the index of its finding in the axis, and its index in that finding.
    pub(crate) example: (usize, usize),
    /// The invocation of the write that was lost or duplicated in that member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) write: Option<u64>,
    /// The best estimate of when that member came about, which may be long before it was noticed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Time>,
    /// The fault that stands out, if one does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<Cause>,
}

impl Group {
    /// Returns what went wrong.
    pub(crate) fn anomaly_kind(&self) -> AnomalyKind {
        let stored = || AnomalyKind::named(&self.kind);
        self.symptom.clone().unwrap_or_else(stored)
    }
}

/// The fault that most likely caused an anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cause {
    /// The fault's id.
    pub(crate) fault: u32,
    pub(crate) link: Link,
}

/// The evidence that connects a fault with an anomaly, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Link {
    /// It affected other nodes, and was the only fault at the time.
    Elsewhere,
    /// It had affected a node involved just before.
    Preceded,
    /// It was active on a node involved.
    Active,
    /// It stopped a node involved, or cut it off.
    Removed,
    /// It began to do so while the duplicated write was in progress.
    Interrupted,
    /// It made the node whose answer shows the anomaly rebuild its state.
    Restarted,
    /// It stopped a majority of the nodes.
    StoppedMajority,
    /// It destroyed data on a node involved, or on a majority.
    Destroyed,
    /// A node answered one of the operations while the fault cut it off from the majority.
    AnsweredAlone,
}

/// The outcomes of a run's operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outcomes {
    /// The counts of each function, such as `read`.
    pub(crate) by_operation: BTreeMap<String, OutcomeCount>,
    /// The most frequent errors, in that order.
    pub(crate) errors: Vec<FrequentError>,
}

/// The number of completions of each type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OutcomeCount {
    pub(crate) ok: u64,
    pub(crate) fail: u64,
    pub(crate) info: u64,
}

/// The errors of one function whose messages differ only in their numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FrequentError {
    pub(crate) f: String,
    pub(crate) outcome: EventKind,
    pub(crate) code: String,
    /// The first of the messages.
    pub(crate) message: String,
    pub(crate) count: u64,
}
