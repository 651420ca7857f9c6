//! The stable API's functions for generating a [`Schedule`], for checking its disk damage, and for
//! testing whether this machine can run it. Each delegates to the planner or the doctor.

use std::collections::BTreeSet;

use super::schedule::{PlannedFault, Schedule};
use crate::{
    disk::{DiskBackendPreference, DiskChoice},
    doctor::{self, Row},
    network::{BackendPreference, Choice},
    node::Node,
    planner::{
        Nemesis, PlanError, PlanSpec,
        internal::{self, Spacing},
    },
    sandbox::Sandbox,
};

/// Generates the fault schedule for `spec`. The same spec always gives the same schedule.
///
/// # Errors
///
/// Fails if the nemesis does not support the cluster size, if no fault fits into the main phase, or
/// if a range in `spec` is invalid.
pub fn plan(spec: &PlanSpec) -> Result<Schedule, PlanError> {
    plan_list(spec, &[spec.nemesis], Spacing::Overlapping)
}

/// Generates a schedule for a list of nemeses, like [`plan`].
///
/// # Errors
///
/// Fails in the same cases as [`plan`], for any member.
pub fn plan_list(
    spec: &PlanSpec,
    members: &[Nemesis],
    spacing: Spacing,
) -> Result<Schedule, PlanError> {
    Ok(internal::generate(spec, members, spacing)?.released())
}

/// Returns every node whose disk `schedule` could destroy. A role such as `leader` can match any
/// node.
pub fn destroyed(schedule: &Schedule, count: u16) -> BTreeSet<Node> {
    schedule.current().destroyed(count)
}

/// Returns a pair of faults that are too close in time, if there is one. The first makes a node
/// lose stored data, and the second may prevent other nodes from having a copy of that data.
pub fn too_close(schedule: &Schedule, count: u16) -> Option<(&PlannedFault, &PlannedFault)> {
    let plan = schedule.current();
    let (one, other) = plan.too_close(count)?;
    // The pair refers to the converted plan. Return the faults at the same positions in `schedule`.
    let original = |fault| {
        schedule
            .faults
            .get(plan.faults.iter().position(|planned| planned == fault)?)
    };
    original(one).zip(original(other))
}

/// Returns an upper bound on the number of disks that `schedule` destroys. A role such as `leader`
/// may match different nodes in each fault.
pub fn max_destroyed(schedule: &Schedule, count: u16) -> usize {
    schedule.current().max_destroyed(count)
}

/// Selects the network backend for `schedule`, and probes the schedule's faults with it, except for
/// disk faults. If any row is unavailable, the schedule cannot run here as requested.
pub fn choose(
    sandbox: &Sandbox,
    preference: BackendPreference,
    schedule: &Schedule,
) -> (Choice, Vec<Row>) {
    doctor::choose_network(sandbox, preference, &schedule.current())
}

/// Selects the disk backend for `schedule`, and probes the schedule's disk faults with it. If any
/// row is unavailable, the schedule cannot run here as requested. The choice is `None` if the
/// schedule has no disk faults.
pub fn choose_disk(
    sandbox: &Sandbox,
    preference: DiskBackendPreference,
    schedule: &Schedule,
) -> (Option<DiskChoice>, Vec<Row>) {
    doctor::seccomp::choose_disks(sandbox, preference, &schedule.current())
}
