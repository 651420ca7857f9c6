//! The `stop` and `restart` faults. They are confirmed if the process exited gracefully and its
//! replacement serves.

use super::{on_any_node, on_available_nodes, some_or_leader};
use crate::{
    fault::generator::Generator,
    fault::injection::{
        FaultResult, Injection, Pending, Restarter, at_least_one_ended, each_in_parallel,
    },
    fault::{ActionSpec, FaultKind, Targets},
    probe::{N1, Probe},
    process::Lifecycle,
    proof::{Confirmation, FaultEffect},
    text::spaced,
};

/// Generates stops of a minority of the nodes or of the leader, for random schedules.
pub(crate) const SOME: Generator = on_available_nodes(FaultKind::Stop, |draw| {
    ActionSpec::Stop(some_or_leader(draw))
});

pub(crate) const RESTART: Generator = on_available_nodes(FaultKind::Stop, |draw| {
    ActionSpec::Restart(some_or_leader(draw))
});

pub(crate) const RESTART_ALL: Generator =
    on_any_node(FaultKind::Stop, |_| ActionSpec::Restart(Targets::All));

/// Sends SIGTERM to the targets. A `restart` starts them again immediately, and a `stop` when it is
/// healed.
pub(crate) fn inject(pending: Injection<'_, Pending>, _: &Targets) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let processes = context.processes()?;

    let announced = pending.announce(nodes, &format!("stop {}", spaced(nodes)));
    let timeout = context.driver.stop_timeout;
    let stops = each_in_parallel(nodes, |node| processes.terminate(node, timeout));
    let (mut stopped, mut failures) = at_least_one_ended(stops)?;

    let mut active = announced.activate();
    let is_graceful = stopped.iter().all(|process| process.in_order);
    if is_graceful {
        active.confirm(&Confirmation::Stopped {
            processes: stopped.clone(),
        });
    }

    let restarter = Restarter::new(context, processes);
    if matches!(context.fault().action, ActionSpec::Restart(_)) {
        restarter.restart_all(&mut stopped, &mut failures);
        // The fault stays active for its whole duration, because clients notice the loss of a
        // leader only after the restart.
        active.await_healing();
    } else {
        active.await_healing();
        restarter.restart_all(&mut stopped, &mut failures);
    }

    let proof = Confirmation::Stopped { processes: stopped };
    if !is_graceful && failures.is_empty() {
        return Ok(failures.conclude(FaultEffect::Indeterminate(proof.to_string())));
    }
    Ok(failures.confirm(proof))
}

/// The test of whether this machine supports the fault.
pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGTERM through a pidfd",
    description: "terminate a process and check its exit status",
    attempt: |context| {
        let processes = context.sleeper()?;
        let stopped = processes.terminate(N1, context.budget.wait)?;
        if !stopped.in_order {
            return Err(context
                .budget
                .timed_out("`sleep` did not exit after SIGTERM"));
        }
        Ok(format!(
            "the process exited ({}) after {} µs",
            stopped.status, stopped.gone_after_us
        ))
    },
};
