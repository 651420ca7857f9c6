//! The facts of the trace check, which tests the nodes' protocol events for violations of Raft's
//! invariants.
//!
//! A protocol event is a step that a node reports about itself, such as a vote or a commit.

use ordeal_checker::history::Time;
use ordeal_checker::internal::named_by_sources;
use ordeal_checker::protocol::{Gap, Invariant, Kind, Need, Situation, Violation};
use ordeal_nemesis::Node;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The result of the `trace` check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct TraceSummary {
    /// The number of nodes, or of files, that have events.
    pub(crate) nodes: usize,
    pub(crate) elections: u64,
    /// The number of log entries applied, summed over all nodes.
    pub(crate) applied: u64,
    pub(crate) safety_violations: usize,
    /// Always 0, since events show only safety. The field stays because released formats have it.
    pub(crate) liveness_violations: usize,
    /// The number of events of each kind.
    pub(crate) events: BTreeMap<Kind, u64>,
    /// The invariants that were skipped, each with the kinds and fields of events that the nodes
    /// would have to report for it.
    pub(crate) skipped: BTreeMap<Invariant, Vec<Need>>,
    /// How often each dangerous situation was reached, if the events can show it.
    pub(crate) situations: BTreeMap<Situation, u64>,
    /// The invariants that were violated only as a consequence of a reported violation.
    pub(crate) consequences: Vec<Invariant>,
    /// The invariants that were violated only because a member's data was destroyed.
    pub(crate) excused: Vec<Invariant>,
    /// The violated invariants for which the events cannot show whether destroyed data is the
    /// reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) in_doubt: Vec<Invariant>,
    /// The kinds of responses that members have received, although none has reported sending one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unreported_responses: Vec<Kind>,
    /// The fields that occurred in a kind for which they have no meaning, as in `applied.term`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) ignored_fields: Vec<String>,
    #[serde(flatten)]
    pub(crate) outcome: TraceOutcome,
}

/// Whether the events violate an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum TraceOutcome {
    Clean,
    Violated {
        first: Box<TraceViolation>,
        /// Whether there are more violations than the finding lists.
        truncated: bool,
    },
    #[serde(untagged)]
    Unchecked(TraceGap),
}

/// The reason why some events were not checked. It makes a run undecided.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum TraceGap {
    /// These nodes are declared to report events, but reported none.
    Missing { silent: Vec<String> },
    /// A file could not be read to its end.
    Malformed { error: String },
    /// The reported kinds and fields enable no invariant.
    NoInvariant,
    /// Destroyed data may or may not explain the violations.
    UntracedDamage,
    /// The events show that some steps were not reported.
    Incomplete { gap: Gap },
    /// The output of `node` has this `line`, in which its adapter gives up.
    GaveUp { node: String, line: String },
}

/// One violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TraceViolation {
    /// The node or the file that reported the wrong step.
    pub(crate) node: String,
    pub(crate) class: InvariantClass,
    /// The line of that step.
    pub(crate) line: u64,
    /// What the Raft member did in that step, phrased to follow the member's name.
    pub(crate) detail: String,
    /// The time at which a run read that line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Time>,
    /// The time at which it read the latest earlier step that this one contradicts. A step of the
    /// same node is preferred.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) since: Option<Time>,
    #[serde(flatten)]
    pub(crate) violation: Violation,
}

impl TraceViolation {
    /// Returns the violation with its members named as nodes, if it is from a run.
    pub(crate) fn named(&self) -> Violation {
        named_as_nodes(&self.violation)
    }
}

/// Returns `violation` with its members named as nodes, if nodes reported the events.
pub(crate) fn named_as_nodes(violation: &Violation) -> Violation {
    let mut violation = violation.clone();
    violation
        .sources
        .retain(|_, source| source.parse::<Node>().is_ok());
    named_by_sources(&violation)
}

/// The kind of property that an invariant expresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum InvariantClass {
    Safety,
}

/// The part of a [`TraceSummary`] that a campaign, a series of many runs, adds up.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct ReachedSituations {
    pub(crate) situations: BTreeMap<String, u64>,
}
