//! Pauses a run at a violation, so that the user can examine the frozen nodes at a prompt.
//!
//! The run stops as it would without the pause, except that its faults wait at a lock before they
//! heal. No step and no worker runs meanwhile, and the clock for deadlines stands still.

use super::access::Access;
use super::deadline_clock::LoadAwareClock;
use crate::prompt::{Mistake, Reply, Request};
use ordeal_nemesis::Node;
use ordeal_nemesis::process::{Lifecycle as _, State};

const GREETING: &str = "All nodes are frozen. Try `status`, `logs` or `help`, and then `continue`.";
const NO_STEPS: &str = "steps cannot run on frozen nodes; `continue` heals and finishes the run";

/// Freezes the nodes until the user continues. `stop_run` must ask all faults and workers to end.
pub(super) fn pause(mut access: Access, clock: &LoadAwareClock, stop_run: impl FnOnce()) {
    let nodes = access.nodes.clone();

    // Take the lock before stopping the run, so that no fault heals until this function returns.
    let exclusive = nodes.exclude_faults();
    clock.load.lock().begin_pause(clock.real.now());
    stop_run();

    let mut running = access.used_nodes();
    running.retain(|node| matches!(nodes.state(*node), State::Running { .. }));

    // A frozen node cannot respond to polls, so keep each node's last status for `status`.
    let report_of = |node: &Node| Some((*node, access.cluster.view(*node)?));
    access.frozen_reports = Some(running.iter().filter_map(report_of).collect());
    for node in &running {
        if let Err(error) = exclusive.processes.freeze(*node) {
            access.live.log("warning", error);
        }
    }

    access.serve(GREETING, &mut |request| answer(&access, request));

    for node in running {
        if let Err(error) = exclusive.processes.resume(node) {
            access.live.log("warning", error);
        }
    }
    clock.load.lock().end_pause(clock.real.now());
}

/// Executes a request at the prompt. Steps and placeholders such as `$leader` need running nodes,
/// and are rejected.
fn answer(access: &Access, request: Request) -> Reply {
    let mut refuse = |word: &str| {
        Err(format!(
            "a paused run has no `{word}`; name a node, like n1"
        ))
    };
    match request {
        Request::Query(query) => access.answer(query, &mut refuse),
        Request::Steps(steps) if steps.is_empty() => Reply::default(),
        _ => Reply::error(Mistake::Invalid, NO_STEPS),
    }
}
