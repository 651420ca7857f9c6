//! The excuses by which the nodes did not get the time that they were owed.
//!
//! Example: a node answers nothing for 20 s, and its bound is 15 s. But the machine was so busy
//! that its threads had a CPU for only half of that time.

use super::{Circumstances, Ground};
use crate::checks::symptom::Symptom;
use crate::finding::axis::Axis;
use crate::timeline::{Interval, Run};
use ordeal_nemesis::internal::Halt;

/// Applies to a stall in which the nodes did not get as much time to work as the recovery bound.
pub(super) fn slowed_machine(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let Symptom::Stall(silence) = symptom else {
        return None;
    };
    is_within_bound(silence.during, circumstances.run?).then_some(Ground::Plain)
}

/// Returns true if the nodes had less time to work during `period` than the recovery bound.
pub(super) fn is_within_bound(period: Interval, Run { plan, timeline }: Run<'_>) -> bool {
    timeline.load.worked(period.start, period.last()) < plan.phases.recovery_bound.0
}

/// Applies to a missed recovery if ordeal stopped waiting before the bound had passed.
pub(super) fn recovery_cut_short(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let timeline = circumstances.run?.timeline;
    if !symptom.is_missed_recovery() || !timeline.recovery.is_cut_short {
        return None;
    }
    let after_outage = timeline.last_halt() == Some(Halt::Abandoned);
    Some(Ground::CutShort { after_outage })
}

/// Applies to a difference between the nodes that more time might have removed.
pub(super) fn convergence_cut_short(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let wait = circumstances.run?.timeline.convergence?;
    (matches!(symptom, Symptom::PossibleLag) && wait.is_cut_short).then_some(Ground::Plain)
}

/// Applies to a lack of service during which the machine gave the nodes too little CPU time.
pub(super) fn starved_machine(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let timeline = circumstances.run?.timeline;
    let starvation = |period: Interval| timeline.load.starvation(period.start, period.last());
    let overload = match symptom {
        // Another node served a write quickly. That takes a majority, so most of the cluster had
        // enough CPU time, and the load does not explain the node that never served.
        Symptom::NoRecovery { has_quick_peer, .. } if has_quick_peer => None,
        Symptom::NoRecovery { .. } | Symptom::StalledGroups { .. } => timeline.recovery.starvation,
        Symptom::Outage { outage, .. } => starvation(outage.during),
        Symptom::Stall(silence) => starvation(silence.during),
        _ => None,
    };
    overload.map(Ground::Overload)
}

/// Applies to a violation in the history if the replicas lacked the CPU time to agree before the
/// final reads. A replica that merely lags then looks as if it had lost writes.
pub(super) fn starved_convergence(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let Symptom::Violation(Axis::Consistency | Axis::Durability) = symptom else {
        return None;
    };
    let timeline = circumstances.run?.timeline;
    timeline.starvation_in_convergence.map(Ground::Overload)
}

/// Applies to an `expect` step that failed on a busy machine.
pub(super) fn overloaded_machine(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let Symptom::FailedExpectation(step) = symptom else {
        return None;
    };
    // Load can delay an event, but it cannot make an operation succeed that should have failed.
    if step.forbids_success() {
        return None;
    }

    let timeline = circumstances.run?.timeline;
    let overload = |period: Interval| timeline.load.overload(period.start, period.last());
    let overload = overload(timeline.main_phase()).or_else(|| overload(step.during));
    overload.map(Ground::Overload)
}
