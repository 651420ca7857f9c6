//! A node that gets no more memory: by limits to its processes' data, as the kernel keeps one for
//! each.
//!
//! They bound private memory that can be written: heap, stacks of threads, anonymous mappings. What
//! asks for more is refused, at which most programs end themselves. A control group would kill
//! instead, but leaves a directory behind: see [`super::throttle`].
//!
//! Each process may have so much more than it has, and whoever comes of it no more than that. Where
//! the node is started again within its limits, each program may have what it might before: a
//! supervisor is often larger than the server that it starts.

use std::{collections::BTreeMap, fs, io};

use rustix::process::{Pid, Resource, Rlimit, prlimit};

use super::{
    ProcessError, crash_message, log,
    supervisor::{ProcessState, Supervisor},
};
use crate::{process_tree::ProcessTree, proof::Starved, sync::lock};

/// What each program of a node may have, by its name.
pub(super) type ProgramLimits = BTreeMap<String, u64>;

/// The limits that a node's processes got.
#[derive(Debug, Clone, Default)]
pub(super) struct MemoryLimits {
    /// How much more a process may have than it has.
    room: u64,
    /// What all of them may have: what they had, and the room for more.
    all: u64,
    /// Where the log ended when they came.
    log_from: u64,
    /// Each limit, by which a process is known that has it or was born with it; with the one
    /// before.
    before: BTreeMap<u64, Rlimit>,
    programs: ProgramLimits,
}

impl Supervisor {
    pub(super) fn limit_memory(&self, room: u64) -> Result<Starved, ProcessError> {
        let mut state = self.lock();
        let process = self.live_process("limit the memory of", &mut state)?;
        if process.limits.is_some() {
            return Err(self.wrong_state("limit the memory of", "is limited already"));
        }
        let had = data_of(&process.tree).map_err(|source| self.call("read /proc", source))?;
        let all = had.saturating_add(room);
        let mut programs = lock(&self.program_limits);
        let limits = process.limits.insert(MemoryLimits {
            room,
            all,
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
            limit: all,
            had,
            most: had,
            ended: None,
            successor: None,
        })
    }

    /// How many bytes of data they have now. Where they are limited, one of them may have met its
    /// limit while others have room: then it is as many as leave the least room of all.
    pub(super) fn memory(&self) -> Result<u64, ProcessError> {
        let mut state = self.lock();
        let process = self.live_process("look at", &mut state)?;
        let bytes = match &mut process.limits {
            None => data_of(&process.tree),
            Some(limits) => limits
                .set(&process.tree)
                .and_then(|()| limits.reached(&process.tree)),
        };
        bytes.map_err(|source| self.call("read /proc", source))
    }

    /// The last that was said since of memory that was refused.
    pub(super) fn refused_memory(&self) -> Option<String> {
        let state = self.lock();
        let ProcessState::Live(process) = &*state else {
            return None;
        };
        let said = log::tail(&self.command.log, process.limits.as_ref()?.log_from);
        said.into_iter()
            .rfind(|line| crash_message::is_out_of_memory(line))
    }

    pub(super) fn allow_memory(&self) -> Result<(), ProcessError> {
        let mut state = self.lock();
        lock(&self.program_limits).clear();
        let process = self.live_process("allow memory to", &mut state)?;
        let Some(limits) = &process.limits else {
            return Err(self.wrong_state("allow memory to", "is not limited"));
        };
        let lifted = limits.lift(&process.tree);
        lifted.map_err(|source| self.call("prlimit", source))?;
        process.limits = None;
        Ok(())
    }
}

impl MemoryLimits {
    /// Lets each process have as much as its program might before, or else some bytes more than it
    /// has, until a scan finds nobody who may have more: what one that was not limited yet has
    /// started is seen by the next scan.
    fn set(&mut self, tree: &ProcessTree) -> io::Result<()> {
        let mut programs = ProgramLimits::new();
        loop {
            let mut is_done = true;
            for (pid, thread) in tree.scan()?.processes() {
                let known = (data_bytes(pid, thread), limits(pid), program(pid));
                let (Ok(had), Ok(now), Ok(program)) = known else {
                    // It has ended since the scan.
                    continue;
                };
                let most = self.programs.get(&program).copied();
                // Its own limit, or that of whoever started it.
                let ours = now.current.filter(|limit| self.before.contains_key(limit));
                if ours.is_some_and(|limit| most.is_none_or(|most| limit <= most)) {
                    continue;
                }
                is_done = false;
                let before = ours.map_or(now, |limit| self.before[&limit]);
                let wanted = most.unwrap_or(had.saturating_add(self.room));
                let current = Some(before.current.map_or(wanted, |most| most.min(wanted)));
                let now = set(pid, Rlimit { current, ..before })?;
                let unchanged = || io::Error::other("the limit is not there after it was set");
                let limit = now.current.filter(|limit| *limit <= wanted);
                let limit = limit.ok_or_else(unchanged)?;
                self.before.insert(limit, before);
                let largest = programs.entry(program).or_default();
                *largest = limit.max(*largest);
            }
            if is_done {
                for (program, limit) in programs {
                    self.programs.entry(program).or_insert(limit);
                }
                return Ok(());
            }
        }
    }

    /// Gives everybody the limit back that was there before, until a scan finds nobody limited.
    fn lift(&self, tree: &ProcessTree) -> io::Result<()> {
        loop {
            let mut is_done = true;
            for (pid, _) in tree.scan()?.processes() {
                let now = limits(pid).ok().and_then(|now| now.current);
                let before = now.and_then(|limit| self.before.get(&limit));
                // One that could have no more in any case keeps its own limit.
                let Some(before) = before.filter(|before| before.current != now) else {
                    continue;
                };
                is_done = false;
                if set(pid, *before)?.current != before.current {
                    let why = "the limit is still there after it was lifted";
                    return Err(io::Error::other(why));
                }
            }
            if is_done {
                return Ok(());
            }
        }
    }

    /// What all of them may have, but for the least room that one of them has left.
    fn reached(&self, tree: &ProcessTree) -> io::Result<u64> {
        let scan = tree.scan()?;
        let rooms = scan.processes().filter_map(|(pid, thread)| {
            let limit = i128::from(limits(pid).ok()?.current?);
            Some(limit - i128::from(data_bytes(pid, thread).ok()?))
        });
        let least = rooms.min().ok_or_else(gone)?;
        Ok(u64::try_from(i128::from(self.all) - least).unwrap_or_default())
    }
}

/// Sets one process's limit, and reads it back.
fn set(pid: i32, limit: Rlimit) -> io::Result<Rlimit> {
    let before = prlimit(Pid::from_raw(pid), Resource::Data, limit);
    match before {
        Ok(_) => limits(pid).or(Ok(limit)),
        // It has ended since the scan.
        Err(rustix::io::Errno::SRCH) => Ok(limit),
        Err(errno) => Err(errno.into()),
    }
}

/// How many bytes of data all of them have.
fn data_of(tree: &ProcessTree) -> io::Result<u64> {
    let scan = tree.scan()?;
    let each = scan.processes();
    let each: Vec<u64> = each
        .filter_map(|(pid, thread)| data_bytes(pid, thread).ok())
        .collect();
    if each.is_empty() {
        Err(gone())
    } else {
        Ok(each.into_iter().sum())
    }
}

/// `VmData:     1234 kB` in `/proc/PID/task/TID/status`: what `RLIMIT_DATA` bounds.
fn data_bytes(pid: i32, thread: i32) -> io::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/task/{thread}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmData:"));
    let kib: Option<u64> = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse().ok());
    kib.map(|kib| kib << 10).ok_or_else(gone)
}

/// The name of the program that a process runs, as `/proc/PID/comm` has it.
fn program(pid: i32) -> io::Result<String> {
    fs::read_to_string(format!("/proc/{pid}/comm"))
}

/// A process that has ended and is not reaped yet has no memory.
fn gone() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "it has no memory: it is ending")
}

/// `Max data size   SOFT   HARD   bytes` in `/proc/PID/limits`.
fn limits(pid: i32) -> io::Result<Rlimit> {
    let text = fs::read_to_string(format!("/proc/{pid}/limits"))?;
    let odd = || io::Error::other("no line `Max data size` in /proc/PID/limits");
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("Max data size"));
    let mut values = line.ok_or_else(odd)?.split_whitespace();
    let mut next = || match values.next() {
        Some("unlimited") => Ok(None),
        Some(bytes) => bytes.parse().map(Some).map_err(|_| odd()),
        None => Err(odd()),
    };
    Ok(Rlimit {
        current: next()?,
        maximum: next()?,
    })
}
