//! The plan of a session, in which the user enters steps at a prompt.
//!
//! A session has the same defaults as a scenario, which is a script of such steps. The entered
//! steps are saved as a scenario, so that the session can be replayed.

mod journal;
mod planner;

pub(crate) use journal::Journal;
pub(crate) use planner::SessionPlanner;

use super::Plan;
use super::clients::NO_WORKLOAD;
use super::draft::Draft;
use super::error::PlanError;
use super::fault_support::FaultSupport;
use super::faults::{Faults, Session};
use super::files;
use super::layer::validate_with_flags;
use super::phases::TIME_MAX;
use crate::target::{Target, Targets};
use ordeal_nemesis::internal::FaultSpec;
use ordeal_nemesis::network::NODES_MAX;
use std::path::Path;

const WORKERS_PER_NODE: u32 = 2;
/// The default number of operations per second and node.
const RATE_PER_NODE: u32 = 40;

/// A trivial scenario that stands in for the steps during validation, so that the session gets the
/// defaults of a scenario.
const PLACEHOLDER: &str = "scenario = { name = 'session', summary = '', step = ['heal all'] }";

/// One fault for each injection mechanism that must be set up before the nodes start. They are
/// never injected, but make the run set up whatever the user's steps may need.
const EXAMPLES: [&str; 16] = [
    "kill n1",
    "pause n1",
    "isolate n1",
    "packets all: delay 10ms",
    "kill n1 after reply",
    "kill n1 at new-point",
    "kill n1 on log text",
    "kill n1 at event leader",
    "clock n1: +1s",
    "power-loss n1",
    // The seccomp backend intercepts only the calls that planned faults affect.
    "disk n1: read-error",
    "disk n1: write-error",
    "disk n1: fsync-error",
    "disk n1: full",
    "disk n1: slow-fsync 10ms",
    "disk n1: lying-fsync",
];

/// Returns the plan of a session with `flags`, and with the settings but not the faults of `file`.
///
/// # Errors
/// The first invalid setting.
pub(crate) fn session(
    mut flags: Draft,
    file: Draft,
    targets: &Targets,
    fresh_seed: impl FnOnce() -> u64,
) -> Result<Plan, PlanError> {
    let file = Draft {
        scenario: files::parse(PLACEHOLDER, Path::new("session"))?.scenario,
        time: Some(TIME_MAX),
        nemesis: None,
        fault: None,
        episode: None,
        crash_first_start: None,
        stop_on_violation: None,
        rotate_leaders: None,
        final_restart: None,
        ..file
    };

    let requested = flags.clone().or(file.clone());
    let system = requested.system.as_ref();
    let lacks_client = system.is_some_and(|system| system.client.is_absent());
    if lacks_client && flags.workload.is_none() {
        flags.workload = Some(NO_WORKLOAD.to_owned());
    }

    let mut plan = match validate_with_flags(flags, file, targets, fresh_seed) {
        Ok(validated) => validated.plan,
        // The user did not write the placeholder, and cannot change its steps.
        Err(PlanError::FlagConflict { reason, .. }) => return Err(PlanError::Invalid(reason)),
        Err(error) => return Err(error),
    };

    lighten_workload(&mut plan, &requested);
    let examples = example_faults(&plan, &*plan.resolve_target(targets).target);
    plan.faults = Faults::Session(Session { examples });
    Ok(plan)
}

/// Gives each node a few clients, unless the user has `requested` a number.
fn lighten_workload(plan: &mut Plan, requested: &Draft) {
    if requested.concurrency.is_some() || !plan.capabilities().has_history {
        return;
    }
    let nodes = u32::from(plan.cluster.topology().serving_count());
    plan.clients.concurrency = WORKERS_PER_NODE * nodes;

    // A reader keeps querying an isolated node while the other clients wait for their writes.
    let has_reads = plan.load().read_generator(plan.seed, 0).is_some();
    if has_reads && requested.readers.is_none() {
        plan.clients.readers = nodes;
    }
    if requested.rate.is_none() {
        plan.clients.rate = plan.clients.rate.min(RATE_PER_NODE * nodes);
    }
}

/// Returns the [`EXAMPLES`] that `target` supports. If the cluster can grow, also returns a fault
/// that adds two members, so that the run starts two spare nodes.
fn example_faults(plan: &Plan, target: &dyn Target) -> Vec<FaultSpec> {
    let mut notations = Vec::from(EXAMPLES.map(str::to_owned));
    let nodes = plan.cluster.nodes;
    if plan.capabilities().needs_sandbox && nodes + 2 <= NODES_MAX {
        notations.push(format!("grow n{} n{}", nodes + 1, nodes + 2));
    }

    let support = FaultSupport::new(plan, target);
    let parse = |notation: &String| notation.parse().expect("the notation is valid");
    let mut faults: Vec<FaultSpec> = notations.iter().map(parse).collect();
    faults.retain(|fault| support.obstacle_in_every_group(fault).is_none());
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_flag_is_not_a_conflict_with_a_plan() {
        for text in ["time = '0s'", "nodes = 0"] {
            let flags = crate::tests::draft(text);
            let error = session(flags, Draft::default(), &Targets::default(), || 7).unwrap_err();
            assert!(!matches!(error, PlanError::FlagConflict { .. }), "{error}");
        }
    }
}
