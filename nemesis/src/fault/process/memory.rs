//! The `memory` fault. It is confirmed if a process reached its memory limit.

use std::{collections::BTreeSet, time::Instant};

use super::{notation, on_available_nodes, some_or_leader, to_u8};
use crate::{
    fault::generator::{Generator, StrengthStream},
    fault::injection::{FaultResult, Injection, LATE_EXIT, STARTS_MAX, at_least_one, each},
    fault::{ActionSpec, FaultKind, Targets},
    node::Node,
    probe::{N1, Probe, probe_failure},
    process::{Lifecycle, State},
    proof::{Confirmation, FaultEffect, Starved},
    text::spaced,
};

/// The most additional memory, in bytes, that a node is assumed to need during startup. A restart
/// is used as a stimulus only if the headroom is at most this.
const STARTUP_HEADROOM_MAX: u64 = 64 << 20;

/// The number of times that a restart is tried as a stimulus.
const RESTART_ROUNDS: usize = 2;

/// A fault that limits a node's memory to slightly more than its current usage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemoryLimit {
    /// The nodes to limit.
    pub targets: Targets,
    /// The headroom above the usage at injection time, in MiB.
    pub room_mb: u32,
}

notation! {
    MemoryLimit "memory", room_mb: 0..=1 << 20, "mb",
    "memory n1: 4mb` (0mb to 1048576mb) or `memory leader: 0mb"
}

pub(crate) const SOME: Generator = on_available_nodes(FaultKind::Memory, |draw| {
    ActionSpec::Memory(MemoryLimit {
        targets: some_or_leader(draw),
        room_mb: to_u8(draw.strength(StrengthStream(4), &[0, 0, 1])).into(),
    })
});

impl Injection<'_> {
    pub(crate) fn limit_memory(
        &mut self,
        nodes: &BTreeSet<Node>,
        fault: &MemoryLimit,
    ) -> FaultResult {
        let headroom = u64::from(fault.room_mb) << 20;
        let processes = self.processes()?;
        let action = format!(
            "limit {} to {} MiB of additional memory",
            spaced(nodes),
            headroom >> 20
        );
        self.injecting_at(nodes, &action);
        let (mut limited, mut failures) =
            at_least_one(each(nodes, |node| processes.limit_memory(node, headroom)))?;
        self.mark_active();
        for process in &limited {
            self.record_hit(process.node, process.pid);
        }
        while !self.is_over() {
            for process in &mut limited {
                self.sample(processes, process);
            }
            if !self.is_installed && limited.iter().any(Starved::reached_limit) {
                self.installed(&Confirmation::Starved {
                    processes: limited.clone(),
                });
            }
            if !self.is_installed
                && self
                    .next_stimulus()
                    .is_some_and(|round| round < RESTART_ROUNDS)
            {
                self.restart_under_limit(processes, &mut limited);
            }
            self.wait_to_poll();
        }
        self.healing();
        for process in &mut limited {
            if let Some(error) = self.lift_limit(processes, process) {
                failures.push_unhealed(error);
            }
            self.sample_hang(processes, process);
        }
        // Few programs still work after a failed allocation. Kill them, as the OOM killer would.
        for process in limited.iter().filter(|process| process.ended.is_some()) {
            if processes.state(process.node) == (State::Running { pid: process.pid })
                && let Err(error) = processes.kill(process.node)
                // One that was still writing its crash report may have exited first.
                && !matches!(processes.state(process.node), State::Died(_))
            {
                failures.push_kill_error(&error);
            }
        }
        let down = limited.iter_mut().filter(|process| process.ended.is_some());
        self.restart_all(processes, down, &mut failures);
        let was_hit = limited.iter().any(Starved::reached_limit);
        let proof = Confirmation::Starved { processes: limited };
        if was_hit {
            self.installed(&proof);
        } else if !failures.is_empty() {
            return Ok(failures.conclude(FaultEffect::Indeterminate(failures.to_string())));
        }
        let otherwise = "no process reached its memory limit";
        Ok(failures.confirm_if(was_hit, proof, otherwise))
    }

    /// Takes a last sample and lifts the memory limit. Returns the error if a running process is
    /// still limited.
    fn lift_limit(&self, processes: &dyn Lifecycle, process: &mut Starved) -> Option<String> {
        self.sample(processes, process);
        let lifted = processes.allow_memory(process.node);
        // A process that has exited has no limit left to lift.
        let is_up = matches!(processes.state(process.node), State::Running { .. });
        // An allocation that failed earlier may make the process exit only now.
        if process.most > process.had {
            self.exits_within(processes, process.node, LATE_EXIT);
        }
        // Check only for an exit: usage after the limit was lifted is not evidence.
        self.sample_exit(processes, process);
        match lifted {
            Err(error) if is_up => Some(error.to_string()),
            _ => None,
        }
    }

    /// Records the node's memory usage, and any exit of its processes for lack of memory.
    fn sample(&self, processes: &dyn Lifecycle, process: &mut Starved) {
        self.sample_exit(processes, process);
        // A process with a different pid is a replacement, which has no limit.
        if processes.state(process.node) == (State::Running { pid: process.pid }) {
            if let Ok(bytes) = processes.memory(process.node) {
                process.most = process.most.max(bytes);
            }
            if process.ended.is_none() {
                process.ended = processes.refused_memory(process.node);
            }
        }
    }

    /// Notes if a process that reached its limit does not respond once that is lifted. A failed
    /// allocation can hang a program before it has printed anything.
    fn sample_hang(&self, processes: &dyn Lifecycle, process: &mut Starved) {
        let (node, pid) = (process.node, process.pid);
        let is_running = || processes.state(node) == State::Running { pid };
        if process.ended.is_some() || !process.reached_limit() || !is_running() {
            return;
        }
        if self
            .await_serving(processes, node, pid, Instant::now())
            .is_err()
            && is_running()
        {
            process.ended = Some("stopped responding".to_owned());
        }
        self.sample_exit(processes, process);
    }

    fn sample_exit(&self, processes: &dyn Lifecycle, process: &mut Starved) {
        if let State::Died(exit) = processes.state(process.node)
            && self.explains(&exit)
        {
            process.ended = Some(exit.status);
        }
    }

    /// Restarts the nodes that have little headroom and applies the same limit again, because
    /// startup may need more memory than steady operation.
    fn restart_under_limit(&mut self, processes: &dyn Lifecycle, limited: &mut [Starved]) {
        let is_tight = |process: &&mut Starved| {
            process.limit.saturating_sub(process.had) <= STARTUP_HEADROOM_MAX
        };
        for process in limited.iter_mut().filter(is_tight) {
            // Retry if the new process outgrew the old limit before it could be applied.
            for _ in 0..STARTS_MAX {
                if self
                    .force_restart(&BTreeSet::from([process.node]))
                    .is_empty()
                {
                    break;
                }
                let had = processes.memory(process.node).unwrap_or(0);
                let headroom = process.limit.saturating_sub(had);
                let Ok(replacement) = processes.limit_memory(process.node, headroom) else {
                    break;
                };
                self.record_hit(process.node, replacement.pid);
                if replacement.limit <= process.limit {
                    *process = replacement;
                    break;
                }
            }
        }
    }
}

/// A shell script that allocates 1 MiB about every 10 ms. It grows slowly enough to be small when
/// the limit is applied, even on a busy machine.
const GROWING_SCRIPT: &str = "a=x; for i in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; \
                              do a=$a$a; done; b=; while :; do b=$b$a; sleep 0.01; done";

pub(crate) const PROBE: Probe = Probe {
    mechanism: "RLIMIT_DATA, set with prlimit",
    description: "limit a growing process and check that an allocation fails",
    attempt: |context| {
        let processes = context.start("sh", &["-c", GROWING_SCRIPT])?;
        let _ = processes.pause(N1)?;
        let limited = processes.limit_memory(N1, 8 << 20)?;
        processes.resume(N1)?;
        let usage = || processes.memory(N1).unwrap_or_default();
        let has_reached_limit =
            || matches!(processes.state(N1), State::Died(_)) || usage() > limited.limit;
        context.budget.until(
            "the process did not reach its memory limit",
            has_reached_limit,
        )?;
        let kib = limited.limit >> 10;
        match processes.state(N1) {
            State::Died(_) => Ok(format!(
                "the process exited at its {kib} KiB limit, as expected"
            )),
            _ => probe_failure(format!("the process exceeded its {kib} KiB data limit")),
        }
    },
};
