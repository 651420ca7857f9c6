//! The `memory` fault, which limits each process to its current usage plus some *headroom*. It is
//! confirmed if a process reached its limit. A [`Starved`] records one limited process.
//!
//! Few programs still work after a failed allocation. Healing therefore replaces every process that
//! had one, whether it exited, reported the failure or hung.

use std::{collections::BTreeSet, time::Instant};

use super::{notation, on_available_nodes, some_or_leader, to_u8};
use crate::{
    fault::generator::{Generator, StrengthStream},
    fault::injection::{
        Active, Failures, FaultContext, FaultResult, Hits, Injection, LATE_EXIT, Pending,
        Restarter, STARTS_MAX, at_least_one, each,
        stimulus::{self, StimulusSchedule},
    },
    fault::{ActionSpec, FaultKind, Targets},
    probe::{N1, Probe, probe_failure},
    process::{Lifecycle, ProcessError, State},
    proof::{Confirmation, FaultEffect, Starved},
    text::spaced,
};

/// The most additional memory, in bytes, that a node is assumed to need during startup. A node with
/// more headroom than this would not reach its limit in a restart, so it is not restarted.
const STARTUP_HEADROOM_MAX: u64 = 64 << 20;

/// The number of times that nodes are restarted to make them reach their limits.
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

/// Generates limits with a headroom of 0 or, less often, 1 MiB.
pub(crate) const SOME: Generator = on_available_nodes(FaultKind::Memory, |draw| {
    ActionSpec::Memory(MemoryLimit {
        targets: some_or_leader(draw),
        room_mb: to_u8(draw.strength(StrengthStream(4), &[0, 0, 1])).into(),
    })
});

/// Limits the memory of the target nodes, and lifts the limits after the fault's duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &MemoryLimit) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let processes = context.processes()?;

    let room_mb = fault.room_mb;
    let action = format!(
        "limit {} to {room_mb} MiB of additional memory",
        spaced(nodes)
    );
    let announced = pending.announce(nodes, &action);
    let headroom = u64::from(room_mb) << 20;
    let limits = each(nodes, |node| processes.limit_memory(node, headroom));
    let (mut limited, mut failures) = at_least_one(limits)?;

    let limiter = Limiter { context, processes };
    let mut active = announced.activate();
    limiter.watch(&mut active, &mut limited);

    let mut healing = active.start_healing();
    limiter.heal(&mut limited, healing.hits(), &mut failures);

    let was_hit = limited.iter().any(Starved::reached_limit);
    let proof = Confirmation::Starved { processes: limited };
    if was_hit {
        healing.confirm(&proof);
    } else if !failures.is_empty() {
        return Ok(failures.conclude(FaultEffect::Indeterminate(failures.to_string())));
    }
    Ok(failures.confirm_if(was_hit, proof, "no process reached its memory limit"))
}

/// Watches and heals processes that have a memory limit.
struct Limiter<'a> {
    context: FaultContext<'a>,
    processes: &'a dyn Lifecycle,
}

impl Limiter<'_> {
    /// Samples the `limited` processes until it is time to heal, and confirms the fault once one of
    /// them reaches its limit. While none has, periodically restarts them under the same limit.
    fn watch(&self, active: &mut Injection<'_, Active>, limited: &mut [Starved]) {
        // Recording a process as a hit lets the fault explain its exit.
        for process in limited.iter() {
            active.hits().record(process.node, process.pid);
        }

        let mut stimuli = StimulusSchedule::new(self.context);
        while !active.timer.is_over() {
            for process in limited.iter_mut() {
                self.sample(process, active.hits());
            }

            if !active.is_confirmed() {
                if limited.iter().any(Starved::reached_limit) {
                    active.confirm(&Confirmation::Starved {
                        processes: limited.to_vec(),
                    });
                } else if let Some(0..RESTART_ROUNDS) = stimuli.poll() {
                    for process in limited.iter_mut() {
                        self.restart_under_limit(active, process);
                    }
                }
            }
            self.context.wait_to_poll();
        }
    }

    /// Restarts `process` if it has little headroom, and applies the same limit to its replacement.
    /// Startup may need more memory than steady operation.
    fn restart_under_limit(&self, active: &mut Injection<'_, Active>, process: &mut Starved) {
        if process.headroom() > STARTUP_HEADROOM_MAX {
            return;
        }

        let node = process.node;
        for _ in 0..STARTS_MAX {
            let restarted = stimulus::restart(active, &BTreeSet::from([node]));
            if restarted.is_empty() {
                return;
            }

            let usage = self.processes.memory(node).unwrap_or(0);
            let headroom = process.limit.saturating_sub(usage);
            let Ok(replacement) = self.processes.limit_memory(node, headroom) else {
                return;
            };
            active.hits().record(node, replacement.pid);

            // The replacement may have outgrown the old limit before it was applied. If so, retry.
            if replacement.limit <= process.limit {
                *process = replacement;
                return;
            }
        }
    }

    /// Lifts the limits, and replaces the processes that ran out of memory.
    fn heal(&self, limited: &mut [Starved], hits: &Hits, failures: &mut Failures) {
        for process in limited.iter_mut() {
            if let Err(error) = self.lift_limit(process, hits) {
                failures.push_unhealed(error);
            }
            self.detect_hang(process, hits);
        }

        for process in limited.iter().filter(|process| process.ran_out()) {
            if let Err(error) = self.kill_if_running(process) {
                failures.push_kill_error(&error);
            }
        }

        let down = limited.iter_mut().filter(|process| process.ran_out());
        self.restarter().restart_all(down, failures);
    }

    /// Takes a last sample and lifts the limit. Fails if a running process is still limited.
    fn lift_limit(&self, process: &mut Starved, hits: &Hits) -> Result<(), ProcessError> {
        self.sample(process, hits);
        let lifted = self.processes.allow_memory(process.node);
        let is_up = matches!(self.processes.state(process.node), State::Running { .. });

        // An allocation that failed earlier may make the process exit only now, so wait for that.
        // The process is not sampled again, because its usage without a limit is not evidence.
        if process.has_grown_under_limit() {
            self.restarter().await_exit(process.node, LATE_EXIT);
        }
        self.detect_exit(process, hits);

        // A process that has exited has no limit left to lift.
        if is_up { lifted } else { Ok(()) }
    }

    /// Kills `process`, as the OOM killer would, unless it has already exited.
    fn kill_if_running(&self, process: &Starved) -> Result<(), ProcessError> {
        if !self.is_running(process) {
            return Ok(());
        }
        match self.processes.kill(process.node) {
            Ok(_) => Ok(()),
            // A process that was still writing its crash report may have exited first.
            Err(_) if matches!(self.processes.state(process.node), State::Died(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Records the peak memory usage of `process`, and whether it has run out of memory.
    fn sample(&self, process: &mut Starved, hits: &Hits) {
        self.detect_exit(process, hits);
        if !self.is_running(process) {
            return;
        }

        if let Ok(bytes) = self.processes.memory(process.node) {
            process.most = process.most.max(bytes);
        }
        if !process.ran_out() {
            process.ended = self.processes.refused_memory(process.node);
        }
    }

    /// Records an exit of `process` that the limit explains.
    fn detect_exit(&self, process: &mut Starved, hits: &Hits) {
        if let State::Died(exit) = self.processes.state(process.node)
            && hits.explains(self.context, &exit)
        {
            process.ended = Some(exit.status);
        }
    }

    /// Records if `process` reached its limit, and does not respond now that it is lifted. A failed
    /// allocation can hang a program before it has printed anything.
    fn detect_hang(&self, process: &mut Starved, hits: &Hits) {
        if process.ran_out() || !process.reached_limit() || !self.is_running(process) {
            return;
        }

        let restarter = self.restarter();
        let response = restarter.await_serving(process.node, process.pid, Instant::now());
        if response.is_err() && self.is_running(process) {
            process.ended = Some("stopped responding".to_owned());
        }
        self.detect_exit(process, hits);
    }

    /// Returns true if `process` itself is running. A replacement has another pid, and no limit.
    fn is_running(&self, process: &Starved) -> bool {
        self.processes.state(process.node) == State::Running { pid: process.pid }
    }

    fn restarter(&self) -> Restarter<'_> {
        Restarter::new(self.context, self.processes)
    }
}

/// A shell script that allocates 1 MiB about every 10 ms. It grows slowly enough to be small when
/// the limit is applied, even on a busy machine.
const GROWING_SCRIPT: &str = "a=x; for i in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; \
                              do a=$a$a; done; b=; while :; do b=$b$a; sleep 0.01; done";

/// The test of whether this machine supports the fault.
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
