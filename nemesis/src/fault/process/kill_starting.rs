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
    fault::injection::{FaultResult, Injection, at_least_one_ended, each, each_in_parallel},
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

pub(crate) const SOME: Generator = on_available_nodes(FaultKind::StartKill, |draw| {
    ActionSpec::StartKill(StartKill {
        targets: some_or_leader(draw),
        within: Duration::from_millis(draw.strength(StrengthStream(2), &[2, 10, 50])),
    })
});

impl Injection<'_> {
    pub(crate) fn kill_starting(
        &mut self,
        nodes: &BTreeSet<Node>,
        fault: &StartKill,
    ) -> FaultResult {
        let processes = self.processes()?;
        let action = format!("kill {}, then again during startup", spaced(nodes));
        self.injecting_at(nodes, &action);
        let (mut killed, mut failures) =
            at_least_one_ended(each(nodes, |node| processes.kill(node)))?;
        self.mark_active();
        let hit: BTreeSet<Node> = killed.iter().map(|process| process.node).collect();
        let (mut startup_kills, errors) =
            each_in_parallel(&hit, |node| self.kill_one_starting(processes, node, fault));
        errors
            .iter()
            .for_each(|error| failures.push_kill_error(error));
        let was_hit = startup_kills.iter().any(|process| !process.was_up);
        if was_hit {
            self.installed(&Confirmation::StartKilled {
                processes: startup_kills.clone(),
            });
        }
        self.await_healing();
        self.restart_all(processes, &mut killed, &mut failures);
        for process in &mut startup_kills {
            let initial_kill = killed
                .iter()
                .find(|initial_kill| initial_kill.node == process.node);
            process.successor =
                initial_kill.and_then(|initial_kill| initial_kill.successor.clone());
        }
        let otherwise = "startup finished before every attempt to kill the node";
        Ok(failures.confirm_if(
            was_hit,
            Confirmation::StartKilled {
                processes: startup_kills,
            },
            otherwise,
        ))
    }

    /// Starts `node` and kills it after a random delay. If it had already finished starting,
    /// retries with half the delay.
    fn kill_one_starting(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
        fault: &StartKill,
    ) -> Result<StartKilled, ProcessError> {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed_of(node));
        let mut delay = fault.within.mul_f64(rng.random_range(0.0..=1.0));
        let mut tries = 1;
        loop {
            let since = Instant::now();
            let pid = processes.start(node)?;
            let started = Instant::now();
            thread::sleep(delay);
            // Freeze the process, so that its startup cannot advance between the check and the
            // kill.
            let _ = processes.pause(node)?;
            let killed_after = started.elapsed();
            let serves = self.driver.observer.serves_since(node, pid, since);
            let was_up = processes.listens(node)? || serves;
            let killed = processes.kill(node)?;
            if !was_up || tries == START_KILLS_MAX {
                return Ok(StartKilled {
                    node,
                    pid: killed.pid,
                    killed_after_us: micros(killed_after),
                    was_up,
                    successor: None,
                });
            }
            tries += 1;
            delay /= 2;
        }
    }
}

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
