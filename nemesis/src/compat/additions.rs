//! Functions of the stable API that add faults to a generated schedule. The harness no longer calls
//! them, because the themes of a default run, which are lists of steps, provide these faults.

use super::{Schedule, plan};
use crate::{
    fault::{FaultKind, FaultSpec, ScheduledFault},
    planner::{PlanError, PlanSpec, atlas},
    schedule::FaultPlan,
    text::spaced,
    topology::Topology,
};

/// The duration of an added fault, and the fault-free time before it and at the end of the run.
const SLOT_MS: u64 = 500;

/// Generates the same schedule as [`plan`]. It adds no compound faults, because their steps need a
/// running cluster. The harness provides them as themes.
///
/// # Errors
///
/// Fails in the same cases as [`plan`].
pub fn plan_with_compound_faults(spec: &PlanSpec) -> Result<Schedule, PlanError> {
    plan(spec)
}

/// Adds background faults to `schedule`: latency between nodes, a brief partition of the leader and
/// a graceful restart. A single-node cluster gets only the restart.
#[must_use]
pub fn with_background_faults(schedule: Schedule, spec: &PlanSpec) -> Schedule {
    let mut plan = fill_gaps(schedule.into(), spec, &["restart leader", "isolate leader"]);
    let end_ms = spec.time_ms.saturating_sub(SLOT_MS);
    plan.faults
        .extend(scheduled("packets all: delay 3ms ±1ms", spec, 0, end_ms));
    plan.numbered().released()
}

/// Adds admin commands to the fault-free intervals of `schedule`. A single-node cluster gets none.
#[must_use]
pub fn with_admin_commands(schedule: Schedule, spec: &PlanSpec) -> Schedule {
    let commands = ["transfer any", "campaign any", "step-down"];
    let commands = if spec.nodes > 1 { &commands[..] } else { &[] };
    fill_gaps(schedule.into(), spec, commands).released()
}

/// Adds bit rot to `schedule`, for targets that claim to detect disk corruption. For every third
/// seed, the run ends with bit flips on a minority of the disks, and the faults that would be too
/// close to that damage are removed. Runs shorter than 20 s are unchanged.
#[must_use]
pub fn with_bit_rot(schedule: Schedule, spec: &PlanSpec) -> Schedule {
    if spec.seed % 3 != 1 || spec.time_ms < 20_000 {
        return schedule;
    }
    let text = format!("damage {}: bit-flip 3", spaced(atlas::expendable(spec)));
    // The damage lasts for two slots, and leaves the last slot of the run fault-free.
    let at_ms = spec.time_ms.saturating_sub(3 * SLOT_MS);
    let Some(damage) = scheduled(&text, spec, at_ms, 2 * SLOT_MS) else {
        return schedule;
    };
    let mut plan = FaultPlan::from(schedule);
    plan.faults.retain(|other| {
        atlas::is_damage_safe(&other.fault) || other.heal_ms() + atlas::CATCH_UP_MS <= at_ms
    });
    plan.faults.push(damage);
    plan.numbered().released()
}

/// Returns the fault `text` at these times, unless `spec` does not permit it.
fn scheduled(text: &str, spec: &PlanSpec, at_ms: u64, for_ms: u64) -> Option<ScheduledFault> {
    let fault: FaultSpec = text.parse().ok()?;
    fault.check_nodes(0, &Topology::uniform(spec.nodes)).ok()?;
    (for_ms > 0 && !spec.excludes(fault.class())).then_some(ScheduledFault {
        id: 0,
        at_ms,
        for_ms,
        fault,
    })
}

/// Adds each of `texts` in the first interval of `plan` that has room for it.
fn fill_gaps(mut plan: FaultPlan, spec: &PlanSpec, texts: &[&str]) -> FaultPlan {
    for text in texts {
        let mut at_ms = SLOT_MS;
        for other in plan
            .faults
            .iter()
            .filter(|other| !other.fault.is_background_latency())
        {
            let is_damage = other.fault.class() == FaultKind::Damage;
            let margin_ms = if is_damage {
                atlas::CATCH_UP_MS
            } else {
                SLOT_MS
            };
            // If the new fault would come too close to `other`, try the time after it. Disk damage
            // needs the longer margin, in which the nodes catch up.
            if other.at_ms < at_ms + SLOT_MS + margin_ms {
                at_ms = at_ms.max(other.heal_ms().saturating_add(margin_ms));
            }
        }
        let fits = at_ms.saturating_add(2 * SLOT_MS) <= spec.time_ms;
        if fits && let Some(fault) = scheduled(text, spec, at_ms, SLOT_MS) {
            plan.faults.push(fault);
        }
        plan = plan.numbered();
    }
    plan
}
