//! Edits a *schedule*, which is a plan whose faults have fixed times.

use crate::config::span::Span;
use crate::plan::{Faults, Plan};
use ordeal_nemesis::internal::ScheduledFault;
use std::time::Duration;

/// The time that a shortened plan leaves before each fault, so that there are writes to lose.
const GAP_MS: u64 = 1_000;
/// The time for which a shortened plan continues after its last fault.
pub(super) const AFTERMATH: Duration = Duration::from_secs(3);

/// Returns `plan` with the faults that `keep` accepts.
pub(super) fn with_faults(plan: &Plan, keep: impl Fn(u32) -> bool) -> Plan {
    let mut plan = plan.clone();
    plan.faults.retain_scheduled(|fault| keep(fault.id));
    plan
}

/// Returns `plan`, ending soon after its last heal, or after `earliest` if that is later.
pub(super) fn ended_after(mut plan: Plan, earliest: Duration) -> Plan {
    let heals = plan.faults.scheduled().iter().map(ScheduledFault::heal_ms);
    let last_heal = Duration::from_millis(heals.max().unwrap_or(0));
    let end = Span::from_secs((last_heal.max(earliest) + AFTERMATH).as_secs());
    plan.phases.time = plan.phases.time.min(end);
    plan
}

/// Shortens the gaps between the faults of `plan`, and keeps overlapping faults aligned.
pub(super) fn without_gaps(plan: &Plan) -> Plan {
    let mut plan = plan.clone();

    // The end of the faults so far, before and after moving them.
    let mut end = 0;
    let mut moved_end = 0;
    let mut shift_ms = 0;
    for fault in plan.faults.scheduled_mut() {
        // This fault overlaps no earlier one, so it gets a new shift. The faults that overlap it
        // reuse that shift.
        if fault.at_ms >= end {
            shift_ms = fault.at_ms.saturating_sub(moved_end + GAP_MS);
        }
        end = end.max(fault.heal_ms());
        fault.at_ms -= shift_ms.min(fault.at_ms);
        moved_end = moved_end.max(fault.heal_ms());
    }
    ended_after(plan, Duration::ZERO)
}

/// Halves the duration of the long faults of `plan`.
pub(super) fn with_shorter_faults(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    for fault in plan.faults.scheduled_mut() {
        if fault.for_ms >= 2 * GAP_MS {
            fault.for_ms /= 2;
        }
    }
    plan
}

/// Returns a plan that plays `once` this many `times`. The first repetition keeps its ids.
pub(super) fn repeated(once: &Plan, times: u32) -> Plan {
    let faults = once.faults.scheduled();
    let last_id = faults.iter().map(|fault| fault.id).max().unwrap_or(0);
    let length_ms = u64::try_from(once.phases.time.0.as_millis()).unwrap_or(u64::MAX);

    let mut plan = once.clone();
    plan.phases.time = Span(once.phases.time.0.saturating_mul(times));
    if let Faults::Schedule(schedule) = &mut plan.faults {
        for repetition in 1..times {
            let shift_ms = length_ms.saturating_mul(repetition.into());
            let copies = faults.iter().map(|fault| ScheduledFault {
                id: fault.id.saturating_add(last_id.saturating_mul(repetition)),
                at_ms: fault.at_ms.saturating_add(shift_ms),
                ..fault.clone()
            });
            schedule.faults.extend(copies);
        }
    }
    plan
}
