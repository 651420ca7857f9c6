//! What is told of a fault: each step of it as an event, and at last what became of it.

use serde::{Deserialize, Serialize};

use crate::{
    fault::{FaultClass, PlannedFault},
    node::{Edge, Node},
    proof::{Effect, Proof},
};

/// One line of `faults.jsonl`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEvent {
    /// When, in nanoseconds on the harness's clock.
    pub time_ns: u64,
    /// The planned fault's id.
    pub fault: u32,
    /// Its class.
    pub class: FaultClass,
    /// What happened to it.
    pub what: FaultPhase,
    /// The nodes concerned, once they are known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Node>,
    /// The edges concerned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edges: Vec<Edge>,
    /// The evidence, where there is some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
    /// The same for a person.
    pub message: String,
}

/// The steps in a fault's life.
///
/// ```text
///  injecting ──▶ installed ──▶ healing ──▶ healed
///      │  └──────────────────────▲  └────▶ no-effect | indeterminate
///      └▶ skipped | indeterminate
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultPhase {
    /// The target is known and the lever about to be pulled.
    Injecting,
    /// It is proven to be in force.
    Installed,
    /// The lever is about to be put back.
    Healing,
    /// It is gone, and that was verified.
    Healed,
    /// It was not tried.
    Skipped,
    /// It was in place and changed nothing.
    NoEffect,
    /// It may or may not have happened, or may not be fully undone.
    Indeterminate,
}

/// What became of one planned fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// What was planned.
    pub planned: PlannedFault,
    /// The nodes it was done to, or that its cut names.
    pub nodes: Vec<Node>,
    /// From the lever pulled to the lever put back, in nanoseconds on the harness's clock.
    pub window_ns: Option<(u64, u64)>,
    /// What it did.
    pub effect: Effect,
    /// Whether nothing of it is left. `false` only when healing failed.
    pub healed: bool,
    /// The processes that met it, of a fault that may end a process.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub met_by: Vec<(Node, u32)>,
}
