//! The `crash-loop` fault. It is confirmed if at least two processes of a node were killed and a
//! final one serves.

use std::{collections::BTreeSet, time::Instant};

use super::{notation, on_available_nodes, some_or_leader, to_u8};
use crate::{
    fault::generator::{DurationRule, Generator, StrengthStream},
    fault::injection::{FaultResult, Injection, at_least_one_ended, each},
    fault::{ActionSpec, FaultKind, Targets},
    node::Node,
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

pub(crate) const SOME: Generator = Generator {
    duration: DurationRule::UntilServing,
    ..on_available_nodes(FaultKind::CrashLoop, |draw| {
        ActionSpec::CrashLoop(CrashLoop {
            targets: some_or_leader(draw),
            kills: to_u8(draw.strength(StrengthStream(1), &[3, 5, 10])).into(),
        })
    })
};

impl Injection<'_> {
    pub(crate) fn crash_loop(&mut self, nodes: &BTreeSet<Node>, fault: &CrashLoop) -> FaultResult {
        let processes = self.processes()?;
        let action = format!("kill {} after each restart", spaced(nodes));
        self.injecting_at(nodes, &action);
        let (killed, mut failures) = at_least_one_ended(each(nodes, |node| processes.kill(node)))?;
        self.mark_active();
        let mut looped = Vec::new();
        let first_kills = killed
            .iter()
            .map(|process| (process.node, process.pid))
            .collect();
        let loops = in_parallel(&first_kills, |(node, pid)| {
            let mut pids = vec![pid];
            let result = self.kill_again(processes, node, fault.kills, &mut pids);
            (pids, result)
        });
        for ((node, _), (pids, result)) in loops {
            if let Err(error) = result {
                failures.push_kill_error(&error);
            }
            looped.push(CrashLooped {
                node,
                pids,
                successor: None,
            });
        }
        let is_loop = looped.iter().any(|process| process.pids.len() > 1);
        if is_loop {
            self.installed(&Confirmation::CrashLooped {
                nodes: looped.clone(),
            });
        }
        self.healing();
        self.restart_all(processes, &mut looped, &mut failures);
        let otherwise = "no node restarted in time to be killed a second time";
        Ok(failures.confirm_if(
            is_loop,
            Confirmation::CrashLooped { nodes: looped },
            otherwise,
        ))
    }

    /// Repeatedly starts `node` and kills it once it serves, until `pids` holds `kills` killed
    /// processes or it is time to heal. The second kill may be late, because many servers need
    /// longer to restart than a fault lasts.
    fn kill_again(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
        kills: u16,
        pids: &mut Vec<u32>,
    ) -> Result<(), ProcessError> {
        while pids.len() < usize::from(kills) && !self.is_over() {
            let since = Instant::now();
            let pid = processes.start(node)?;
            while !self.driver.observer.serves_since(node, pid, since) {
                let runs = matches!(processes.state(node), State::Running { .. });
                let may_be_late = pids.len() == 1
                    && since.elapsed() < self.driver.timeouts.serving
                    && !self.driver.stop.is_requested();
                if (self.is_over() && !may_be_late) || !runs {
                    return Ok(());
                }
                self.wait_to_poll();
            }
            pids.push(processes.kill(node)?.pid);
        }
        Ok(())
    }
}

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
