//! The `crash-loop` fault. It is confirmed if at least two processes of a node were killed and a
//! final one serves.

use std::time::Instant;

use super::{notation, on_available_nodes, some_or_leader, to_u8};
use crate::{
    fault::generator::{DurationRule, Generator, StrengthStream},
    fault::injection::{
        FaultContext, FaultResult, HealTimer, Injection, Pending, Restarter, at_least_one_ended,
        each,
    },
    fault::{ActionSpec, FaultKind, Targets},
    probe::{N1, Probe, probe_failure},
    process::{Lifecycle, ProcessError, State},
    proof::{Confirmation, CrashLooped},
    sync::in_parallel,
    text::spaced,
};

/// A fault that kills a node each time it starts serving.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CrashLoop {
    /// The nodes to kill.
    pub targets: Targets,
    /// The maximum number of kills per node.
    pub kills: u16,
}

notation! {
    CrashLoop "crash-loop", kills: 2..=1000, "",
    "crash-loop n1: 5` (2 to 1000 kills) or `crash-loop leader: 3"
}

/// Generates crash loops of 3 to 10 kills, on a minority of the nodes or on the leader.
pub(crate) const SOME: Generator = Generator {
    duration: DurationRule::UntilServing,
    ..on_available_nodes(FaultKind::CrashLoop, |draw| {
        ActionSpec::CrashLoop(CrashLoop {
            targets: some_or_leader(draw),
            kills: to_u8(draw.strength(StrengthStream(1), &[3, 5, 10])).into(),
        })
    })
};

/// Kills the target nodes, and kills each again whenever it serves. Healing lets them run.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &CrashLoop) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let processes = context.processes()?;

    let action = format!("kill {} after each restart", spaced(nodes));
    let announced = pending.announce(nodes, &action);
    let kills = each(nodes, |node| processes.kill(node));
    let (killed, mut failures) = at_least_one_ended(kills)?;

    // Each node loops on its own thread, because the nodes start at different speeds.
    let mut active = announced.activate();
    let first_kills = killed.iter().map(|process| (process.node, process.pid));
    let loops = in_parallel(&first_kills.collect(), |(node, pid)| {
        let mut record = CrashLooped {
            node,
            pids: vec![pid],
            successor: None,
        };
        let result = kill_again(context, processes, &active.timer, fault.kills, &mut record);
        (record, result)
    });

    let mut looped = Vec::new();
    for (record, result) in loops.into_values() {
        if let Err(error) = result {
            failures.push_kill_error(&error);
        }
        looped.push(record);
    }
    let has_looped = looped.iter().any(|record| record.pids.len() > 1);
    if has_looped {
        active.confirm(&Confirmation::CrashLooped {
            nodes: looped.clone(),
        });
    }

    active.start_healing();
    Restarter::new(context, processes).restart_all(&mut looped, &mut failures);

    let proof = Confirmation::CrashLooped { nodes: looped };
    let otherwise = "no node restarted in time to be killed a second time";
    Ok(failures.confirm_if(has_looped, proof, otherwise))
}

/// Repeatedly starts the node of `record` and kills it once it serves, until `record` has `kills`
/// processes or it is time to heal.
fn kill_again(
    context: FaultContext<'_>,
    processes: &dyn Lifecycle,
    timer: &HealTimer<'_>,
    kills: u16,
    record: &mut CrashLooped,
) -> Result<(), ProcessError> {
    let node = record.node;
    while record.pids.len() < usize::from(kills) && !timer.is_over() {
        let started = Instant::now();
        let pid = processes.start(node)?;

        while !context.driver.observer.serves_since(node, pid, started) {
            let is_running = matches!(processes.state(node), State::Running { .. });
            // Many servers need longer to restart than a fault lasts, so the second kill may come
            // after the healing time.
            let may_be_late = record.pids.len() == 1
                && started.elapsed() < context.driver.timeouts.serving
                && !context.is_stopping();
            if (timer.is_over() && !may_be_late) || !is_running {
                return Ok(());
            }
            context.wait_to_poll();
        }

        let killed = processes.kill(node)?;
        record.pids.push(killed.pid);
    }
    Ok(())
}

/// The test of whether this machine supports the fault.
pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGKILL through a pidfd",
    description: "kill and restart a process three times",
    attempt: |context| {
        let processes = context.sleeper()?;
        let mut pids = vec![processes.kill(N1)?.pid];
        for _ in 0..2 {
            processes.start(N1)?;
            pids.push(processes.kill(N1)?.pid);
        }
        pids.dedup();
        match pids.len() {
            3 => Ok("three successive processes were killed".to_owned()),
            _ => probe_failure(format!("expected three distinct pids, got {pids:?}")),
        }
    },
};
