//! The `kill` fault. It is confirmed if the process was reaped and its replacement serves.

use super::{on_any_node, on_available_nodes};
use crate::{
    fault::generator::Generator,
    fault::injection::{FaultResult, Injection, Pending, Restarter, at_least_one_ended, each},
    fault::{ActionSpec, FaultKind, Targets},
    probe::{N1, Probe},
    process::Lifecycle,
    proof::Confirmation,
    text::spaced,
};

/// Generates kills of up to a minority of the nodes, for random schedules.
pub(crate) const SOME: Generator =
    on_available_nodes(FaultKind::Kill, |draw| ActionSpec::Kill(draw.some()));

pub(crate) const LEADER: Generator =
    on_any_node(FaultKind::Kill, |_| ActionSpec::Kill(Targets::Leader));

pub(crate) const ALL: Generator = on_any_node(FaultKind::Kill, |_| ActionSpec::Kill(Targets::All));

/// Kills the target nodes, and restarts them after the fault's duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, _: &Targets) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let processes = context.processes()?;

    let announced = pending.announce(nodes, &format!("kill {}", spaced(nodes)));
    let kills = each(nodes, |node| processes.kill(node));
    let (mut killed, mut failures) = at_least_one_ended(kills)?;

    let mut active = announced.activate();
    active.confirm(&Confirmation::Killed {
        processes: killed.clone(),
    });

    active.await_healing();
    Restarter::new(context, processes).restart_all(&mut killed, &mut failures);
    Ok(failures.confirm(Confirmation::Killed { processes: killed }))
}

/// The test of whether this machine supports the fault.
pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGKILL through a pidfd",
    description: "kill a process and start a replacement",
    attempt: |context| {
        let processes = context.sleeper()?;
        let killed = processes.kill(N1)?;
        processes.start(N1)?;
        let _ = processes.kill(N1)?;
        Ok(format!(
            "the process was killed in {} µs",
            killed.gone_after_us
        ))
    },
};
