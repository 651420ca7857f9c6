//! The events that a fault emits, and its final record.

use serde::{Deserialize, Serialize};

use crate::{
    fault::{FaultClass, PlannedFault},
    node::{Edge, Node},
    proof::{Effect, Proof},
};

/// One line of `faults.jsonl`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEvent {
    /// The time of the event, in nanoseconds on the harness's clock.
    pub time_ns: u64,
    /// The id of the planned fault.
    pub fault: u32,
    /// The class of the fault.
    pub class: FaultClass,
    /// The phase that the fault entered.
    pub what: FaultPhase,
    /// The affected nodes, once they are known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Node>,
    /// The affected network edges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edges: Vec<Edge>,
    /// The evidence that the fault took effect, if there is any yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
    /// A human-readable description of the event.
    pub message: String,
}

/// The phases of a fault's lifecycle.
///
/// ```text
///  injecting ──▶ installed ──▶ healing ──▶ healed
///      │  └──────────────────────▲  └────▶ no-effect | indeterminate
///      └▶ skipped | indeterminate
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultPhase {
    /// The targets are resolved and the fault is about to be injected.
    Injecting,
    /// The fault is confirmed to be active.
    Installed,
    /// The fault is about to be healed.
    Healing,
    /// The fault was healed, and the healing was verified.
    Healed,
    /// The fault was not attempted.
    Skipped,
    /// The fault was active but affected nothing.
    NoEffect,
    /// The fault may or may not have taken effect, or may not be fully healed.
    Indeterminate,
}

/// The outcome of one planned fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// The fault as it was planned.
    pub planned: PlannedFault,
    /// The affected nodes. For a network fault, the nodes at the ends of its edges, or the holders
    /// of the role that a partition names.
    pub nodes: Vec<Node>,
    /// The start and end of the fault's active window, in nanoseconds on the harness's clock, or
    /// `None` if it was never active.
    pub window_ns: Option<(u64, u64)>,
    /// Whether the fault took effect, with the evidence or the reason.
    pub effect: Effect,
    /// Whether the fault is known to be inactive. False only if healing failed.
    pub healed: bool,
    /// The node and pid of each process that was affected by the fault. Recorded only for faults
    /// that can make a process exit, so that such an exit can be attributed to them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub met_by: Vec<(Node, u32)>,
}
