//! The records of a fault: a [`FaultUpdate`] each time it enters a phase, and one [`FaultReport`]
//! when it has finished. The checks read these to learn which faults were active, and when.

use serde::{Deserialize, Serialize};

use crate::{
    clock::ClockUsage,
    crash_point::PointTrigger,
    fault::{FaultKind, FaultSpec, ScheduledFault},
    node::{Edge, Node},
    proof::{Cause, Confirmation, FaultEffect},
    trigger::Trigger,
};

/// An event that reports a fault's entry into a phase. It is stored as one line of `faults.jsonl`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultUpdate {
    /// The time of the event, in nanoseconds on the harness's clock.
    pub time_ns: u64,
    /// The id of the fault.
    pub fault: u32,
    /// The class of the fault, such as `kill` or `partition`.
    pub class: FaultKind,
    /// The phase that the fault entered.
    pub what: FaultPhase,
    /// The affected nodes, once they are known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Node>,
    /// The affected network edges. An edge is one direction of the link between two endpoints.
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
    /// The fault's window: the start and end of the time in which it was active, in nanoseconds on
    /// the harness's clock. It is `None` if the fault was never active.
    pub window_ns: Option<(u64, u64)>,
    /// Whether the fault took effect, with the evidence or the reason.
    pub effect: FaultEffect,
    /// Whether the fault is known to be inactive.
    pub healed: bool,
    /// The node and pid of each process that was exposed to the fault, for example because one of
    /// its disk requests failed. The checks use this list to decide whether the fault explains a
    /// process's exit or stall. It is filled only by clock faults and by faults that can make a
    /// process exit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub met_by: Vec<(Node, u32)>,
    /// The time at which the injection began. A fault is applied to one node after another, and
    /// `window_ns` starts only after the last, so it can have an effect before that window. Runs of
    /// 0.1.2 and earlier have this time only if `met_by` is not empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began_ns: Option<u64>,
    /// For a clock fault, how the nodes used their clocks, including any use of an interface that
    /// the skew does not reach.
    #[serde(default, skip_serializing_if = "ClockUsage::is_empty")]
    pub clock_usage: ClockUsage,
    /// Whether the fault had no effect only because nothing was left to do: it requested a
    /// snapshot, and each node's latest snapshot already covered every applied entry.
    #[serde(skip)]
    pub was_needless: bool,
}

impl FaultReport {
    /// Returns the planned fault with the choices that were made during the run filled in, so that
    /// a replay can repeat them.
    pub fn fault_as_injected(&self) -> FaultSpec {
        let mut fault = self.planned.fault.clone();

        // A crash point is the moment before or after a disk operation. The trigger `at new-point`
        // leaves the point open, so replace it with the first occurrence of the point reached.
        if let Some(Trigger::Point(planned) | Trigger::FirstStart(planned)) = &mut fault.trigger
            && matches!(*planned, PointTrigger::New)
            && let Some(reached) = self.effect.point()
        {
            *planned = PointTrigger::Nth(reached.clone(), 1);
        }

        // The aim of disk damage names the files and the region to damage. A plan may leave both
        // open, as `in any-file` does, so take the aim that the evidence records.
        if let FaultEffect::Installed(Confirmation::Aimed { cause, .. }) = &self.effect
            && let Cause::Place(aim) = cause
        {
            fault.aim = Some(aim.clone());
        }
        fault
    }
}
