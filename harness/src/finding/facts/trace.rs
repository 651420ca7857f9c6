//! The facts of the trace check, which tests the bundled node's internal trace for violations of
//! Raft invariants.

use serde::Serialize;

/// The result of the `trace` check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct TraceSummary {
    /// The number of nodes that wrote a trace.
    pub(crate) nodes: usize,
    pub(crate) elections: u64,
    /// The number of log entries applied, summed over all nodes.
    pub(crate) applied: u64,
    pub(crate) safety_violations: usize,
    pub(crate) liveness_violations: usize,
    #[serde(flatten)]
    pub(crate) outcome: TraceOutcome,
}

/// Whether the traces violate an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum TraceOutcome {
    Clean,
    Violated {
        first: TraceViolation,
        /// Whether the audit stopped counting because it reached its limit of violations.
        truncated: bool,
    },
    /// Records are missing from a trace, and they could explain any apparent violation.
    Incomplete {
        gap: TraceViolation,
    },
    /// A trace could not be read or parsed.
    Unreadable {
        error: String,
    },
}

/// One violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct TraceViolation {
    pub(crate) node: String,
    /// The name of the invariant, such as `two_votes_in_a_term`.
    pub(crate) invariant: &'static str,
    pub(crate) class: InvariantClass,
    /// The incarnation of the node's process that wrote the offending record.
    pub(crate) incarnation: u64,
    /// The number of that record within the incarnation's trace.
    pub(crate) line: u64,
    /// The audit's description of the violation, which is phrased to follow the node's name.
    pub(crate) detail: String,
}

/// The kind of property that an invariant expresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum InvariantClass {
    Safety,
    Liveness,
}
