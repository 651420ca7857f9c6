//! Decides whether an injected fault excuses a node's exit or error.
//!
//! This is the only such rule. The verdict applies it, and so do the decisions during a run to stop
//! early and to restart a node.

use crate::time::clock::nanos;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::FaultReport;
use ordeal_nemesis::process::UnexpectedExit;
use std::time::Duration;

/// The time after a fault is healed during which a node may still give up because of it.
pub(super) const EXCUSED_WITHIN: Duration = Duration::from_secs(10);

/// A sign that a node has given up.
#[derive(Clone, Copy)]
pub(crate) enum Symptom<'a> {
    Exit(&'a UnexpectedExit),
    /// An error in the node's log, or a failed test command in its container.
    Error(Node),
}

impl Symptom<'_> {
    /// Returns true if the node hit `fault`, which can cause this symptom and was active at `time`
    /// or shortly before.
    pub(crate) fn is_excused_by(self, fault: &FaultReport, time: Time) -> bool {
        let is_recent = fault.window_ns.is_some_and(|(from, to)| {
            let from = fault.began_ns.map_or(from, |began| began.min(from));
            // A fault that could not be healed stays active.
            from <= time.0 && (!fault.healed || time.0 <= to.saturating_add(nanos(EXCUSED_WITHIN)))
        });
        let can_cause = match self {
            Symptom::Exit(exit) => fault.explains(exit),
            Symptom::Error(node) => {
                fault.planned.fault.may_stop_nodes() && fault.met_by.iter().any(|it| it.0 == node)
            }
        };
        is_recent && can_cause
    }

    /// Returns true if one of `faults` excuses this symptom at `time`.
    pub(crate) fn is_excused(self, faults: &[FaultReport], time: Time) -> bool {
        faults.iter().any(|fault| self.is_excused_by(fault, time))
    }
}
