//! The `kill-starting` fault. It is confirmed if a process was killed before it listened or served.

use std::{
    collections::BTreeSet,
    thread,
    time::{Duration, Instant},
};

use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng};

use super::{notation, on_available_nodes, some_or_leader};
use crate::{
    fault::generator::{Generator, StrengthStream},
    fault::injection::{
        FaultContext, FaultResult, Injection, Pending, Restarter, at_least_one_ended, each,
        each_in_parallel,
    },
    fault::{ActionSpec, FaultKind, Targets},
    node::Node,
    probe::{N1, Probe, probe_failure},
    process::{Lifecycle, ProcessError},
    proof::{Confirmation, StartKilled},
    sync::micros,
    text::spaced,
};

/// The maximum number of attempts to kill a node during startup. Each attempt halves the delay.
const START_KILLS_MAX: u32 = 6;

/// A fault that kills a node during its startup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartKill {
    /// The nodes to kill.
    pub targets: Targets,
    /// The upper bound on the random delay between the start and the kill.
    pub within: Duration,
}

notation! {
    StartKill "kill-starting",
    within as Duration::from_millis | Duration::as_millis: 1..=10_000, "ms",
    "kill-starting n1: 20ms` (1ms to 10000ms) or `kill-starting all: 5ms"
}

/// Generates kills within 2 to 50 ms of a start, on a minority of the nodes or on the leader.
pub(crate) const SOME: Generator = on_available_nodes(FaultKind::StartKill, |draw| {
    ActionSpec::StartKill(StartKill {
        targets: some_or_leader(draw),
        within: Duration::from_millis(draw.strength(StrengthStream(2), &[2, 10, 50])),
    })
});

/// Kills the target nodes, starts them, and kills them again while they start. Healing restarts
/// them.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &StartKill) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let processes = context.processes()?;

    let action = format!("kill {}, then again during startup", spaced(nodes));
    let announced = pending.announce(nodes, &action);
    let kills = each(nodes, |node| processes.kill(node));
    let (mut killed, mut failures) = at_least_one_ended(kills)?;

    let mut active = announced.activate();
    let down: BTreeSet<Node> = killed.iter().map(|process| process.node).collect();
    let results = each_in_parallel(&down, |node| {
        kill_during_startup(context, processes, node, fault.within)
    });
    for error in &results.errors {
        failures.push_kill_error(error);
    }

    let mut startup_kills = results.done;
    let was_hit = startup_kills.iter().any(|process| !process.was_up);
    if was_hit {
        active.confirm(&Confirmation::StartKilled {
            processes: startup_kills.clone(),
        });
    }

    active.await_healing();

    // A node whose second kill failed is missing from `startup_kills`, but must be restarted too.
    // Restart the nodes of the first kills, and copy their new processes into the evidence.
    Restarter::new(context, processes).restart_all(&mut killed, &mut failures);
    for process in &mut startup_kills {
        let first_kill = killed.iter().find(|first| first.node == process.node);
        process.successor = first_kill.and_then(|first| first.successor.clone());
    }

    let proof = Confirmation::StartKilled {
        processes: startup_kills,
    };
    let otherwise = "startup finished before every attempt to kill the node";
    Ok(failures.confirm_if(was_hit, proof, otherwise))
}

/// Starts `node` and kills it after a random delay of at most `delay_max`. If it had already
/// finished starting, retries with half the delay.
fn kill_during_startup(
    context: FaultContext<'_>,
    processes: &dyn Lifecycle,
    node: Node,
    delay_max: Duration,
) -> Result<StartKilled, ProcessError> {
    let mut rng = ChaCha8Rng::seed_from_u64(context.seed_of(node));
    let mut delay = delay_max.mul_f64(rng.random_range(0.0..=1.0));
    let mut attempt = 1;
    loop {
        let before_start = Instant::now();
        let pid = processes.start(node)?;
        let started = Instant::now();
        thread::sleep(delay);

        // Freeze the process, so that its startup cannot advance between the check and the kill.
        let _ = processes.pause(node)?;
        let killed_after = started.elapsed();
        let observer = context.driver.observer;
        let serves = observer.serves_since(node, pid, before_start);
        let was_up = processes.listens(node)? || serves;
        let killed = processes.kill(node)?;

        if !was_up || attempt == START_KILLS_MAX {
            return Ok(StartKilled {
                node,
                pid: killed.pid,
                killed_after_us: micros(killed_after),
                was_up,
                successor: None,
            });
        }
        attempt += 1;
        delay /= 2;
    }
}

/// The test of whether this machine supports the fault.
pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGSTOP, a check for listening sockets, SIGKILL",
    description: "start a process and kill it before it listens",
    attempt: |context| {
        let processes = context.sleeper()?;
        let _ = processes.pause(N1)?;
        let listens = processes.listens(N1)?;
        let killed = processes.kill(N1)?;
        if listens {
            return probe_failure("`sleep` was wrongly reported to have a listening socket");
        }
        Ok(format!(
            "the process was killed in {} µs, before it listened",
            killed.gone_after_us
        ))
    },
};
