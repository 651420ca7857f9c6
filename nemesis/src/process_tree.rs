//! The process tree of one node: the process that was started, its root, and all descendants.
//!
//! A node may be a script that starts the server, a server with workers, a daemon that has let go
//! of its parent. What is done to a node is done to all of them. Who belongs to it is told by
//! descent, as the kernel has it; and where a parent has ended meanwhile, by the network namespace,
//! which no other node has. Both hold whatever the programs do with their groups, sessions and
//! environment. Commands that the harness itself runs in that namespace are its own children, and
//! none of the node's.
//!
//! A process is as alive as its threads: one whose main thread has ended goes on with the others,
//! though its own entry says that it is a zombie.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::fd::{AsRawFd, OwnedFd},
    path::Path,
    sync::Arc,
    time::Duration,
};

use nix::{time::clock_getcpuclockid, unistd};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::Errno,
    process::{
        Pid, PidfdFlags, Signal, getpid, kill_process, kill_process_group, pidfd_open,
        pidfd_send_signal,
    },
};

use crate::network::Namespace;

/// Who adopts whatever has lost its parent.
const INIT: i32 = 1;

/// One node's processes, from the start of the root until nobody is left.
///
/// The root is reaped last: until then its pid is nobody else's.
#[derive(Debug, Clone)]
pub(crate) struct ProcessTree {
    root: Pid,
    pidfd: Arc<OwnedFd>,
    namespace: Namespace,
}

impl ProcessTree {
    /// That of a child which was just started in this namespace.
    ///
    /// # Errors
    ///
    /// When there is no descriptor for it.
    pub(crate) fn of(root: Pid, namespace: Namespace) -> io::Result<Self> {
        let pidfd = Arc::new(pidfd_open(root, PidfdFlags::empty())?);
        Ok(Self {
            root,
            pidfd,
            namespace,
        })
    }

    /// The process that was started, after which the whole is named.
    pub(crate) fn root(&self) -> Pid {
        self.root
    }

    /// Its number, by which the node's present life is known.
    pub(crate) fn number(&self) -> u32 {
        raw(self.root).unsigned_abs()
    }

    pub(crate) fn pidfd(&self) -> &OwnedFd {
        &self.pidfd
    }

    /// Lists all of them, in this namespace or out of it.
    ///
    /// # Errors
    ///
    /// When `/proc` cannot be read, or the root was reaped.
    pub(crate) fn scan(&self) -> io::Result<ProcessScan> {
        let fd = self.namespace.fd();
        let namespace = fs::read_link(format!("/proc/self/fd/{}", fd.as_raw_fd()))?;
        let (root, parents) = (raw(self.root), parents()?);
        let is_in_namespace = |pid| is_in(pid, &namespace);
        let pids = descendants(root, raw(getpid()), &parents, is_in_namespace);
        let mut scan = ProcessScan {
            is_alone: pids.len() == 1,
            ..ProcessScan::default()
        };
        for pid in pids {
            match threads(pid) {
                // It has ended, and its parent has not reaped it yet.
                Ok(threads) if threads.is_empty() => {}
                Ok(threads) => drop(scan.processes.insert(pid, threads)),
                // The root is ours to reap: that it is gone has to be told.
                Err(error) if pid == root => return Err(error),
                Err(_) => {}
            }
        }
        Ok(scan)
    }

    /// Sends to the processes of `scan` that need it; to the root and its group at once, of which
    /// the kernel misses nobody who is being born.
    ///
    /// # Errors
    ///
    /// When the root may not be sent to. One that has ended is past it.
    pub(crate) fn signal(&self, scan: &ProcessScan, signal: Signal) -> io::Result<()> {
        // A shell that goes on before its children do would take them for stopped.
        if signal != Signal::CONT {
            self.signal_group(signal)?;
        }
        self.signal_others(scan, signal);
        if signal == Signal::CONT {
            self.signal_group(signal)?;
        }
        Ok(())
    }

    /// Sends to the root, and to nobody else.
    pub(crate) fn signal_root(&self, signal: Signal) -> io::Result<()> {
        match pidfd_send_signal(&self.pidfd, signal) {
            Ok(()) | Err(Errno::SRCH) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    fn signal_group(&self, signal: Signal) -> io::Result<()> {
        match pidfd_send_signal(&self.pidfd, signal) {
            // It is there, so its group is its own. Sending fails only where nobody is left in it.
            Ok(()) => drop(kill_process_group(self.root, signal)),
            Err(Errno::SRCH) => {}
            Err(errno) => return Err(errno.into()),
        }
        Ok(())
    }

    /// Sends to each of `scan` but the root: SIGSTOP only to who runs, SIGCONT to who is stopped.
    pub(crate) fn signal_others(&self, scan: &ProcessScan, signal: Signal) {
        let wanted = |state: &char| match signal {
            Signal::STOP => *state != 'T',
            Signal::CONT => *state == 'T',
            _ => true,
        };
        for (pid, threads) in &scan.processes {
            let other = *pid != raw(self.root) && threads.values().any(wanted);
            if let Some(pid) = Pid::from_raw(*pid).filter(|_| other) {
                // One that has ended meanwhile is past it.
                let _ = kill_process(pid, signal);
            }
        }
    }

    /// Waits until the root has ended, but no longer than this; returns whether it has.
    pub(crate) fn await_root_exit(&self, within: Option<Duration>) -> bool {
        await_exit_of_any(std::slice::from_ref(&*self.pidfd), within)
    }
}

/// A node's processes and the states of their threads, as one pass over `/proc` found them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ProcessScan {
    /// Each process that has not ended, with its threads that have not, and their state letters.
    processes: BTreeMap<i32, BTreeMap<i32, char>>,
    /// Whether there was nobody but the root, not even one that has ended: somebody who still
    /// ran when all were listed may have started another since.
    is_alone: bool,
}

impl ProcessScan {
    /// Each process, with a thread of it that lives: what `/proc` tells of a process it tells of
    /// its main thread, and nothing where that has ended.
    pub(crate) fn processes(&self) -> impl Iterator<Item = (i32, i32)> {
        let processes = self.processes.iter();
        processes.filter_map(|(pid, threads)| Some((*pid, *threads.keys().next()?)))
    }

    pub(crate) fn process_count(&self) -> usize {
        self.processes.len()
    }

    pub(crate) fn thread_count(&self) -> usize {
        self.processes.values().map(BTreeMap::len).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.processes.is_empty()
    }

    /// Whether nobody is left, and nobody can come any more.
    pub(crate) fn is_over(&self) -> bool {
        self.is_empty() && self.is_alone
    }

    /// Whether there is one, and no thread of any of them runs.
    pub(crate) fn is_frozen(&self) -> bool {
        !self.is_empty() && self.states().all(|state| state == 'T')
    }

    /// Whether none of their threads is stopped.
    pub(crate) fn is_thawed(&self) -> bool {
        self.states().all(|state| state != 'T')
    }

    /// The processor time that all of them have had.
    pub(crate) fn cpu_time(&self) -> Duration {
        let times = self.processes.keys().filter_map(|pid| {
            let clock = clock_getcpuclockid(unistd::Pid::from_raw(*pid)).ok()?;
            clock.now().map(Duration::from).ok()
        });
        times.sum()
    }

    /// Waits until one of them has ended, but no longer than this; not at all where there is none.
    pub(crate) fn await_any_exit(&self, within: Duration) {
        if self.is_empty() {
            return;
        }
        let pids = self.processes.keys().filter_map(|pid| Pid::from_raw(*pid));
        let fds = pids.map(|pid| pidfd_open(pid, PidfdFlags::empty()));
        // Where there is none, one has ended since the scan.
        if let Ok(fds) = fds.collect::<Result<Vec<_>, _>>() {
            await_exit_of_any(&fds, Some(within));
        }
    }

    fn states(&self) -> impl Iterator<Item = char> {
        self.processes.values().flat_map(BTreeMap::values).copied()
    }
}

/// Waits until one of these processes has ended; returns whether one has.
fn await_exit_of_any(pidfds: &[OwnedFd], within: Option<Duration>) -> bool {
    let within = within.and_then(|within| Timespec::try_from(within).ok());
    let mut fds: Vec<_> = pidfds
        .iter()
        .map(|fd| PollFd::new(fd, PollFlags::IN))
        .collect();
    loop {
        // Interrupted by a signal: wait again. Nothing else can go wrong with an open pidfd.
        if let Ok(ended) = poll(&mut fds, within.as_ref()) {
            return ended > 0;
        }
    }
}

pub(crate) fn raw(pid: Pid) -> i32 {
    pid.as_raw_nonzero().get()
}

/// Every process that can be seen, and its parent.
fn parents() -> io::Result<BTreeMap<i32, i32>> {
    let mut parents = BTreeMap::new();
    for entry in fs::read_dir("/proc")? {
        let name = entry?.file_name();
        let Some(pid) = name.to_str().and_then(|name| name.parse::<i32>().ok()) else {
            continue;
        };
        // One that has ended since the listing has no parent any more.
        let Ok(stat) = fs::read_to_string(format!("/proc/{pid}/stat")) else {
            continue;
        };
        let mut after_name = after_name(&stat).unwrap_or_default().split_whitespace();
        if let Some(parent) = after_name.nth(1).and_then(|parent| parent.parse().ok()) {
            parents.insert(pid, parent);
        }
    }
    Ok(parents)
}

/// The root, all whose ancestor it is, and those that init has adopted and that are in the
/// same network namespace.
fn descendants(
    root: i32,
    harness: i32,
    parents: &BTreeMap<i32, i32>,
    is_in_namespace: impl Fn(i32) -> bool,
) -> BTreeSet<i32> {
    let is_ours = |pid: &i32| {
        let mut ancestor = *pid;
        // As many steps as there are processes: what is read one after another may have loops.
        for _ in 0..=parents.len() {
            match ancestor {
                _ if ancestor == root => return true,
                _ if ancestor == harness => return false,
                INIT | 0 => return *pid != INIT && is_in_namespace(*pid),
                _ => ancestor = parents.get(&ancestor).copied().unwrap_or(INIT),
            }
        }
        false
    };
    let mut pids: BTreeSet<i32> = parents.keys().copied().filter(|pid| is_ours(pid)).collect();
    pids.insert(root);
    pids
}

/// Whether a process is in that network namespace, by any thread that has not ended. One that is
/// just ending is in none any more, and may have files and connections yet: it counts.
fn is_in(pid: i32, namespace: &Path) -> bool {
    let tasks = fs::read_dir(format!("/proc/{pid}/task"));
    let mut is_ending = false;
    for thread in tasks.into_iter().flatten().flatten() {
        match fs::read_link(thread.path().join("ns/net")) {
            Ok(its) => return its == namespace,
            Err(error) => is_ending |= error.kind() == io::ErrorKind::NotFound,
        }
    }
    is_ending
}

/// The threads of a process that have not ended, each with its state letter, from
/// `/proc/PID/task/TID/stat`.
fn threads(pid: i32) -> io::Result<BTreeMap<i32, char>> {
    let mut threads = BTreeMap::new();
    for entry in fs::read_dir(format!("/proc/{pid}/task"))? {
        let entry = entry?;
        // A thread that ended since the listing has no state.
        let Ok(stat) = fs::read_to_string(entry.path().join("stat")) else {
            continue;
        };
        let thread = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok());
        let state = after_name(&stat).and_then(|rest| rest.chars().next());
        if let (Some(thread), Some(state)) = (thread, state)
            && !matches!(state, 'Z' | 'X')
        {
            threads.insert(thread, state);
        }
    }
    Ok(threads)
}

/// `TID (name) S …`, where the name may itself hold parentheses and spaces.
fn after_name(stat: &str) -> Option<&str> {
    stat.rsplit_once(") ").map(|(_, rest)| rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_is_told_by_descent_and_adopted_processes_by_their_namespace() {
        // 2 is the harness, 10 the node's first process, 20 another node's; 30 is a command of the
        // harness in the node's namespace, 40 and 50 are orphans, of which 40 is there.
        let parents = [
            (1, 0),
            (2, 1),
            (10, 2),
            (11, 10),
            (12, 11),
            (20, 2),
            (21, 20),
            (30, 2),
            (31, 30),
            (40, 1),
            (41, 40),
            (50, 1),
        ];
        let parents: BTreeMap<i32, i32> = parents.into();
        let there = [10, 11, 12, 30, 31, 40, 41];
        let tree = descendants(10, 2, &parents, |pid| there.contains(&pid));
        assert_eq!(tree, [10, 11, 12, 40, 41].into());
    }

    #[test]
    fn a_name_of_a_process_may_look_like_anything() {
        assert_eq!(after_name("7 (a) (b)) S 1 2"), Some("S 1 2"));
        assert_eq!(after_name("7"), None);
    }
}
