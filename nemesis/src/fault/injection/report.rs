//! The events that a fault emits, and its final record.

use serde::{Deserialize, Serialize};

use crate::{
    clock::ClockUsage,
    crash_point::PointTrigger,
    fault::{FaultKind, FaultSpec, ScheduledFault},
    node::{Edge, Node},
    proof::{Cause, Confirmation, FaultEffect},
    trigger::Trigger,
};

/// One line of `faults.jsonl`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultUpdate {
    /// The time of the event, in nanoseconds on the harness's clock.
    pub time_ns: u64,
    /// The id of the fault.
    pub fault: u32,
    /// The class of the fault.
    pub class: FaultKind,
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
    pub proof: Option<Confirmation>,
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

/// The outcome of one scheduled fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultReport {
    /// The fault as it was scheduled.
    pub planned: ScheduledFault,
    /// The affected nodes.
    pub nodes: Vec<Node>,
    /// The start and end of the active window, or `None` if the fault was never active.
    pub window_ns: Option<(u64, u64)>,
    /// Whether the fault took effect, with the evidence or the reason.
    pub effect: FaultEffect,
    /// Whether the fault is known to be inactive.
    pub healed: bool,
    /// The node and pid of each process that the fault may have made exit, or whose clock it reset.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub met_by: Vec<(Node, u32)>,
    /// When the injection began, if the fault may have made a process exit. The first node can hit
    /// it from then on, whereas the window starts only when it is in place on all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began_ns: Option<u64>,
    /// For a clock fault, how the nodes used their clocks.
    #[serde(default, skip_serializing_if = "ClockUsage::is_empty")]
    pub clock_usage: ClockUsage,
    /// Whether the fault had no effect because the nodes were already in the state that it orders.
    #[serde(skip)]
    pub was_needless: bool,
}

impl FaultReport {
    /// Returns the planned fault, with the crash point and the files that were chosen during the
    /// run in place of `new-point` and `any-file`.
    pub fn fault_as_injected(&self) -> FaultSpec {
        let mut fault = self.planned.fault.clone();
        if let Some(Trigger::Point(wanted) | Trigger::FirstStart(wanted)) = &mut fault.trigger
            && let (PointTrigger::New, Some(point)) = (&wanted, self.effect.point())
        {
            *wanted = PointTrigger::Nth(point.clone(), 1);
        }
        if let FaultEffect::Installed(Confirmation::Aimed { cause, .. }) = &self.effect
            && let Cause::Place(aim) = cause
        {
            fault.aim = Some(aim.clone());
        }
        fault
    }
}
