//! `kill-starting`: proven by a reaped process that was not up yet.

use std::{
    collections::BTreeSet,
    thread,
    time::{Duration, Instant},
};

use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng};

use super::{notation, some, some_or_leader};
use crate::{
    fault::generator::{Generator, StrengthStream},
    fault::injection::{FaultResult, Injection, at_least_one_ended, each, each_in_parallel},
    fault::{Fault, FaultClass, Targets},
    node::Node,
    probe::{N1, Probe, cannot},
    process::{Lifecycle, ProcessError},
    proof::{Proof, StartKilled},
    sync::micros,
    text::spaced,
};

/// How often a start is tried to be met before it is over, each time in half the time.
const START_KILLS_MAX: u32 = 6;

/// A node that is killed while it starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartKill {
    /// Who.
    pub targets: Targets,
    /// The longest time from its start to the kill; the time itself is drawn.
    pub within: Duration,
}

notation! {
    StartKill "kill-starting",
    within as Duration::from_millis | Duration::as_millis: 1..=10_000, "ms",
    "kill-starting n1: 20ms` (1ms to 10000ms) or `kill-starting all: 5ms"
}

pub(crate) const SOME: Generator = some(FaultClass::StartKill, |draw| {
    Fault::StartKill(StartKill {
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
        let processes = self.processes("that can be ended")?;
        let what = format!("kill {}, and once more while it starts", spaced(nodes));
        self.injecting_at(nodes, &what);
        let (mut killed, mut failures) =
            at_least_one_ended(each(nodes, |node| processes.kill(node)))?;
        self.mark_in_force();
        let hit: BTreeSet<Node> = killed.iter().map(|one| one.node).collect();
        let (mut done, more) =
            each_in_parallel(&hit, |node| self.kill_one_starting(processes, node, fault));
        more.iter().for_each(|error| failures.push_of_kill(error));
        let met = done.iter().any(|one| !one.was_up);
        if met {
            self.installed(&Proof::StartKilled {
                processes: done.clone(),
            });
        }
        self.await_healing();
        self.bring_up(processes, &mut killed, &mut failures);
        for one in &mut done {
            let first = killed.iter().find(|first| first.node == one.node);
            one.successor = first.and_then(|first| first.successor.clone());
        }
        let otherwise = "it was up before it was killed, however soon";
        Ok(failures.proven_if(met, Proof::StartKilled { processes: done }, otherwise))
    }

    /// Starts a node and kills it after a drawn time. One that is up by then is started once more,
    /// and killed in half the time.
    fn kill_one_starting(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
        fault: &StartKill,
    ) -> Result<StartKilled, ProcessError> {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed_of(node));
        let mut after = fault.within.mul_f64(rng.random_range(0.0..=1.0));
        let mut tries = 1;
        loop {
            let since = Instant::now();
            let pid = processes.start(node)?;
            let started = Instant::now();
            thread::sleep(after);
            let _ = processes.pause(node)?;
            let killed_after = started.elapsed();
            let serves = self.injector.observer.serves_since(node, pid, since);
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
            (tries, after) = (tries + 1, after / 2);
        }
    }
}

pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGSTOP, a look at its sockets, SIGKILL",
    description: "start a process, kill it before it listens",
    attempt: |rig| {
        let processes = rig.sleeper()?;
        let _ = processes.pause(N1)?;
        let listens = processes.listens(N1)?;
        let killed = processes.kill(N1)?;
        if listens {
            return cannot("a `sleep` was seen to listen");
        }
        Ok(format!(
            "gone after {} µs, not listening yet",
            killed.gone_after_us
        ))
    },
};
