//! Injection of upgrades and downgrades, which restart one node after another with its other
//! command. The fault is confirmed if all of them serve again.

use super::VersionChange;
use crate::{
    fault::injection::{Abort, Failures, FaultResult, Injection, Pending, Restarter},
    proof::Confirmation,
    text::spaced,
};

/// Performs a rolling restart of the target nodes that do not run the wanted version yet. The new
/// version stays, so there is nothing to heal.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &VersionChange) -> FaultResult {
    let context = pending.context;
    let backend = context.declared_faults()?;
    let processes = context.processes()?;

    let mut nodes = pending.targets.nodes.clone();
    nodes.retain(|node| backend.is_upgraded(*node) != fault.is_upgrade);
    if nodes.is_empty() {
        return Err(Abort::skipped("the nodes already run that version"));
    }

    let version = if fault.is_upgrade { "newer" } else { "older" };
    let action = format!("restart {} with the {version} command", spaced(&nodes));
    let mut active = pending.announce(&nodes, &action).activate();

    let mut restarted = Vec::new();
    let mut failures = Failures::default();
    for node in nodes {
        let mut stopped = match processes.terminate(node, context.driver.stop_timeout) {
            Ok(stopped) => stopped,
            Err(error) => {
                failures.push_kill_error(&error);
                break;
            }
        };
        backend.set_upgraded(node, fault.is_upgrade);
        Restarter::new(context, processes).restart_all([&mut stopped], &mut failures);

        // The successor is the new process, which is recorded only once it serves. Like an
        // operator, do not stop the next node while this one is missing.
        let is_serving = stopped.successor.is_some();
        restarted.push(stopped);
        if !is_serving || context.is_stopping() {
            break;
        }
    }

    let outcome = failures.confirm(Confirmation::Stopped {
        processes: restarted,
    });
    active.confirm_if_installed(&outcome.effect);
    active.start_healing();
    Ok(outcome)
}
