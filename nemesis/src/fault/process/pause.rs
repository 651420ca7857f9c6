//! The `pause` fault. It is confirmed once all threads of the node are in state `T` (stopped).

use super::{on_any_node, on_available_nodes};
use crate::{
    fault::generator::Generator,
    fault::injection::{Abort, Failures, FaultResult, Injection, NodeResults, Pending, each},
    fault::{ActionSpec, FaultKind, Targets},
    node::Node,
    probe::{N1, Probe},
    process::{Lifecycle, ProcessError, State},
    proof::Confirmation,
    text::spaced,
};

/// Generates pauses of up to a minority of the nodes, for random schedules.
pub(crate) const SOME: Generator =
    on_available_nodes(FaultKind::Pause, |draw| ActionSpec::Pause(draw.some()));

pub(crate) const LEADER: Generator =
    on_any_node(FaultKind::Pause, |_| ActionSpec::Pause(Targets::Leader));

pub(crate) const ALL: Generator =
    on_any_node(FaultKind::Pause, |_| ActionSpec::Pause(Targets::All));

/// Pauses the target nodes, and resumes them after the fault's duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, _: &Targets) -> FaultResult {
    let nodes = &pending.targets.nodes;
    let processes = pending.context.processes()?;

    let announced = pending.announce(nodes, &format!("pause {}", spaced(nodes)));
    let NodeResults { done, errors } = each(nodes, |node| processes.pause(node));

    let mut active = announced.activate();
    let has_paused = !done.is_empty();
    let proof = Confirmation::Paused { processes: done };
    if has_paused {
        active.confirm(&proof);
        active.await_healing();
    }

    // Resume every node that is paused now, because a node whose pause timed out may have stopped
    // later. Leave out the nodes that rejected the request: another fault has paused those.
    let mut to_resume = nodes.clone();
    to_resume.retain(|node| !errors.iter().any(|error| is_rejection(error, *node)));
    to_resume.retain(|node| matches!(processes.state(*node), State::Paused { .. }));
    let resumed = each(&to_resume, |node| processes.resume(node));

    if !has_paused {
        return Err(Abort::nothing_done(&errors));
    }
    let mut failures = Failures::of(&errors);
    for error in resumed.errors {
        failures.push_unhealed(error);
    }
    Ok(failures.confirm(proof))
}

/// Returns true if `error` shows that `target` was in the wrong state and was left untouched.
fn is_rejection(error: &ProcessError, target: Node) -> bool {
    matches!(error, ProcessError::State { node, .. } if *node == target)
}

/// The test of whether this machine supports the fault.
pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGSTOP through a pidfd",
    description: "pause a process and check that all its threads are in state T",
    attempt: |context| {
        let processes = context.sleeper()?;
        let paused = processes.pause(N1)?;
        processes.resume(N1)?;
        let _ = processes.kill(N1)?;
        Ok(format!(
            "the process was paused in {} µs",
            paused.stopped_after_us
        ))
    },
};
