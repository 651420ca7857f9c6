//! Limits a node's memory by setting `RLIMIT_DATA` on each of its processes.
//!
//! The limit covers private writable memory: the heap, thread stacks and anonymous mappings.
//! Allocations beyond it fail, which makes most programs exit. A cgroup would kill the process
//! instead, but can leave a directory behind (see [`super::throttle`]).
//!
//! Each process may grow by a fixed headroom, and its children inherit its limit. If the node
//! restarts while limited, each executable gets its previous limit again, because a supervisor is
//! often larger than the server that it starts.

use std::{collections::BTreeMap, fs, io};

use rustix::process::{Pid, Resource, Rlimit, prlimit};

use super::{
    ProcessError, log,
    supervisor::{ProcessState, Supervisor},
};
use crate::{process_tree::ProcessTree, proof::Starved, sync::lock};

/// The data limit in bytes for each executable of a node, by name.
pub(super) type ProgramLimits = BTreeMap<String, u64>;

/// The memory limits applied to a node's processes.
#[derive(Debug, Clone, Default)]
pub(super) struct MemoryLimits {
    /// The number of bytes by which each process may grow.
    headroom: u64,
    /// The limit for the whole node in bytes: its initial usage plus `headroom`.
    total: u64,
    /// The length of the log when the limits were set.
    log_from: u64,
    /// A map from each limit that was applied, in bytes, to the original limit that lifting it
    /// restores. The key also identifies the processes that were given that limit or inherited it.
    originals: BTreeMap<u64, Rlimit>,
    /// The limit that each executable got when it was first seen. Later processes get it too.
    programs: ProgramLimits,
}

impl Supervisor {
    /// Limits each process of the node to its current usage plus `headroom` bytes. Returns the
    /// record of the fault, in which the peak usage (`most`) starts at the initial usage (`had`).
    pub(super) fn limit_memory(&self, headroom: u64) -> Result<Starved, ProcessError> {
        let mut state = self.lock();
        let process = self.live_process("limit the memory of", &mut state)?;
        if process.limits.is_some() {
            return Err(self.wrong_state("limit the memory of", "is already limited"));
        }

        let had =
            total_data_bytes(&process.tree).map_err(|source| self.call("read /proc", source))?;
        let total = had.saturating_add(headroom);

        let mut programs = lock(&self.program_limits);
        let limits = process.limits.insert(MemoryLimits {
            headroom,
            total,
            programs: programs.clone(),
            log_from: fs::metadata(&self.command.log).map_or(0, |log| log.len()),
            ..MemoryLimits::default()
        });
        let done = limits.set(&process.tree);
        done.map_err(|source| self.call("prlimit", source))?;
        programs.clone_from(&limits.programs);

        Ok(Starved {
            node: self.node,
            pid: process.tree.number(),
            limit: total,
            had,
            most: had,
            ended: None,
            successor: None,
        })
    }

    /// Returns the node's data memory in bytes. One process can reach its limit while others have
    /// headroom, so for a limited node this is the total limit minus the smallest headroom.
    pub(super) fn memory(&self) -> Result<u64, ProcessError> {
        let mut state = self.lock();
        let process = self.live_process("inspect", &mut state)?;
        let bytes = match &mut process.limits {
            None => total_data_bytes(&process.tree),
            // Setting the limits again covers the processes that have started in the meantime.
            Some(limits) => limits
                .set(&process.tree)
                .and_then(|()| limits.effective_usage(&process.tree)),
        };
        bytes.map_err(|source| self.call("read /proc", source))
    }

    /// Returns the last allocation failure logged since the limits were set.
    pub(super) fn refused_memory(&self) -> Option<String> {
        let state = self.lock();
        let ProcessState::Live(process) = &*state else {
            return None;
        };
        self.allocation_failure(process.limits.as_ref()?)
    }

    /// Returns the last allocation failure logged under `limits`.
    pub(super) fn allocation_failure(&self, limits: &MemoryLimits) -> Option<String> {
        log::allocation_failure(&self.command.log, limits.log_from)
    }

    /// Lifts the limits that [`Self::limit_memory`] has set.
    pub(super) fn allow_memory(&self) -> Result<(), ProcessError> {
        let mut state = self.lock();
        lock(&self.program_limits).clear();
        let process = self.live_process("lift the memory limit of", &mut state)?;
        let Some(limits) = &process.limits else {
            return Err(self.wrong_state("lift the memory limit of", "is not limited"));
        };
        let lifted = limits.lift(&process.tree);
        lifted.map_err(|source| self.call("prlimit", source))?;
        process.earlier_refusal = self.allocation_failure(limits);
        process.limits = None;
        Ok(())
    }
}

impl MemoryLimits {
    /// Limits each process to the previous limit of its executable, or else to its current usage
    /// plus the headroom. Repeats until a scan finds no process to limit, because a process can
    /// start a child before it is limited.
    fn set(&mut self, tree: &ProcessTree) -> io::Result<()> {
        // The largest limit that this call gives to a process of each executable.
        let mut programs = ProgramLimits::new();
        loop {
            let mut is_done = true;
            for (pid, thread) in tree.scan()?.processes() {
                let has_changed = self.limit_process(pid, thread, &mut programs)?;
                is_done &= !has_changed;
            }

            if is_done {
                for (program, limit) in programs {
                    self.programs.entry(program).or_insert(limit);
                }
                return Ok(());
            }
        }
    }

    /// Limits the process `pid`, of which `thread` is a live thread, and records the limit in
    /// `programs`. Returns false if the process has exited or is already limited strictly enough.
    fn limit_process(
        &mut self,
        pid: i32,
        thread: i32,
        programs: &mut ProgramLimits,
    ) -> io::Result<bool> {
        let known = (data_bytes(pid, thread), data_limit(pid), program(pid));
        let (Ok(usage), Ok(present), Ok(program)) = known else {
            // The process has exited since the scan.
            return Ok(false);
        };

        let program_limit = self.programs.get(&program).copied();
        // A limit set by this module, on the process or on one of its ancestors.
        let applied = present
            .current
            .filter(|limit| self.originals.contains_key(limit));
        let is_strict_enough = |limit: u64| program_limit.is_none_or(|max| limit <= max);
        if applied.is_some_and(is_strict_enough) {
            return Ok(false);
        }

        // If the present limit is this module's, the original is the one that it replaced.
        // The new limit never exceeds the original.
        let original = applied.map_or(present, |limit| self.originals[&limit]);
        let wanted = program_limit.unwrap_or(usage.saturating_add(self.headroom));
        let current = Some(original.current.map_or(wanted, |limit| limit.min(wanted)));
        let maximum = original.maximum;

        let updated = set_data_limit(pid, Rlimit { current, maximum })?;
        let unchanged = || io::Error::other("the memory limit did not take effect");
        let limit = updated.current.filter(|limit| *limit <= wanted);
        let limit = limit.ok_or_else(unchanged)?;

        self.originals.insert(limit, original);
        let largest = programs.entry(program).or_default();
        *largest = limit.max(*largest);
        Ok(true)
    }

    /// Restores the original limits, repeating until a scan finds no limited process.
    fn lift(&self, tree: &ProcessTree) -> io::Result<()> {
        loop {
            let mut is_done = true;
            for (pid, _) in tree.scan()?.processes() {
                let present = data_limit(pid).ok().and_then(|present| present.current);
                let original = present.and_then(|limit| self.originals.get(&limit));
                // If the original limit was already at least as strict, it was never changed.
                let Some(original) = original.filter(|original| original.current != present) else {
                    continue;
                };
                is_done = false;
                if set_data_limit(pid, *original)?.current != original.current {
                    let why = "the memory limit is still set after it was lifted";
                    return Err(io::Error::other(why));
                }
            }
            if is_done {
                return Ok(());
            }
        }
    }

    /// Returns the node's memory usage for comparison with its total limit: that limit minus the
    /// smallest amount that any process has left. It reaches the limit as soon as one process does.
    fn effective_usage(&self, tree: &ProcessTree) -> io::Result<u64> {
        let scan = tree.scan()?;
        let headrooms = scan.processes().filter_map(|(pid, thread)| {
            let limit = i128::from(data_limit(pid).ok()?.current?);
            Some(limit - i128::from(data_bytes(pid, thread).ok()?))
        });
        let least = headrooms.min().ok_or_else(exiting_error)?;
        Ok(u64::try_from(i128::from(self.total) - least).unwrap_or_default())
    }
}

/// Sets the data limit of process `pid` and reads it back.
fn set_data_limit(pid: i32, limit: Rlimit) -> io::Result<Rlimit> {
    let before = prlimit(Pid::from_raw(pid), Resource::Data, limit);
    match before {
        Ok(_) => data_limit(pid).or(Ok(limit)),
        // The process has exited since the scan.
        Err(rustix::io::Errno::SRCH) => Ok(limit),
        Err(errno) => Err(errno.into()),
    }
}

/// Returns the total data memory of all processes in `tree`, in bytes.
fn total_data_bytes(tree: &ProcessTree) -> io::Result<u64> {
    let scan = tree.scan()?;
    let sizes: Vec<u64> = scan
        .processes()
        .filter_map(|(pid, thread)| data_bytes(pid, thread).ok())
        .collect();
    if sizes.is_empty() {
        Err(exiting_error())
    } else {
        Ok(sizes.into_iter().sum())
    }
}

/// Returns `VmData` from `/proc/PID/task/TID/status` in bytes. `RLIMIT_DATA` limits this value.
fn data_bytes(pid: i32, thread: i32) -> io::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/task/{thread}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmData:"));
    let kib: Option<u64> = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse().ok());
    kib.map(|kib| kib << 10).ok_or_else(exiting_error)
}

/// Returns the executable name of process `pid` from `/proc/PID/comm`.
fn program(pid: i32) -> io::Result<String> {
    fs::read_to_string(format!("/proc/{pid}/comm"))
}

/// Returns the error for a zombie process, which has no memory statistics.
fn exiting_error() -> io::Error {
    io::Error::new(
        io::ErrorKind::NotFound,
        "the process is exiting and has no memory statistics",
    )
}

/// Parses the line `Max data size   SOFT   HARD   bytes` of `/proc/PID/limits`.
fn data_limit(pid: i32) -> io::Result<Rlimit> {
    let text = fs::read_to_string(format!("/proc/{pid}/limits"))?;
    let malformed = || io::Error::other("/proc/PID/limits has no valid `Max data size` line");
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("Max data size"));
    let mut values = line.ok_or_else(malformed)?.split_whitespace();
    let mut next = || match values.next() {
        Some("unlimited") => Ok(None),
        Some(bytes) => bytes.parse().map(Some).map_err(|_| malformed()),
        None => Err(malformed()),
    };
    Ok(Rlimit {
        current: next()?,
        maximum: next()?,
    })
}
