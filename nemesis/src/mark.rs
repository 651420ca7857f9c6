//! Marks, which identify the processes of a run and of each node where there are no namespaces.
//!
//! A mark is the value of `RLIMIT_LOCKS`, a limit that Linux ignores. Every descendant inherits it,
//! whatever it does with its session, its parent or its environment, and cannot raise it again.
//!
//! ```text
//!   bit 62   bits 40-61       bits 8-39                 bits 0-7
//!   1        creator's pid    microseconds since boot   node, or 0xff for the run
//! ```

use std::{collections::BTreeMap, fs, io, os::fd::OwnedFd, time::Duration};

use nix::{
    sys::resource::{Resource, setrlimit},
    time::{ClockId, clock_gettime},
};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::{node::Node, sys};

/// The bit that every mark has, and no plausible limit.
const TAG: u64 = 1 << 62;
/// The bits that hold a node's number. All are set in the mark of a run.
const NODE_BITS: u64 = 0xff;
/// The time that a killed process has to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The mark of a run, or of one of its nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark(u64);

impl Mark {
    /// Returns the mark of a new run. It consists of this process's id and the time since boot.
    pub(crate) fn fresh() -> Self {
        let now = clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(Duration::ZERO, Duration::from);
        let time = crate::sync::micros(now) & u64::from(u32::MAX);
        Self(TAG | u64::from(std::process::id()) << 40 | time << 8 | NODE_BITS)
    }

    /// Returns the mark whose [`Mark::number`] is `number`. Returns `None` for an ordinary limit:
    /// only a mark has bit 62 set and bit 63 clear.
    pub fn from_number(number: u64) -> Option<Self> {
        (number >> 62 == 1).then_some(Self(number))
    }

    /// Returns the mark as a number.
    pub fn number(self) -> u64 {
        self.0
    }

    /// Returns the mark of `node` in this run. A process can only lower its limit, so this is lower
    /// than the run's mark.
    pub(crate) fn of_node(self, node: Node) -> Self {
        Self(self.0 & !NODE_BITS | u64::from(node.0))
    }

    /// Returns the mark of the process `pid`, if it exists and has one.
    pub fn of_process(pid: i32) -> Option<Self> {
        let limits = fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
        let mut lines = limits.lines();
        let values = lines.find_map(|line| line.strip_prefix("Max file locks"))?;
        // The columns are the soft limit and the hard limit.
        Self::from_number(values.split_whitespace().nth(1)?.parse().ok()?)
    }

    /// Marks this process.
    pub(crate) fn apply(self) -> nix::Result<()> {
        setrlimit(Resource::RLIMIT_LOCKS, self.0, self.0)
    }

    /// Returns true if the process `pid` belongs to the same run as this mark.
    pub fn includes(self, pid: i32) -> bool {
        Self::of_process(pid).is_some_and(|mark| mark.0 | NODE_BITS == self.0 | NODE_BITS)
    }

    /// Returns the pid and a pidfd of each process of the run that has not exited. The children
    /// of `parent` count too.
    fn processes(self, parent: Option<u32>) -> impl Iterator<Item = (i32, OwnedFd)> {
        let belongs =
            move |pid| self.includes(pid) || parent.is_some_and(|parent| is_child(pid, parent));
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        pids.filter(move |pid| belongs(*pid))
            .filter_map(move |pid| {
                let pidfd = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
                // The pid may have been reused before the pidfd was opened.
                let is_alive = belongs(pid) && !sys::await_exit([&pidfd], Some(Duration::ZERO));
                is_alive.then_some((pid, pidfd))
            })
    }

    /// Returns true if a process of the run is alive.
    pub fn is_in_use(self) -> bool {
        self.processes(None).next().is_some()
    }

    /// Kills all processes of the run, and removes the System V shared memory that they created. It
    /// also kills the descendants of `parent`, the process that adopts the run's orphans, because a
    /// process can shed its mark by lowering the limit.
    ///
    /// # Errors
    ///
    /// Fails if a process cannot be killed or does not exit. The others are killed regardless.
    pub fn destroy(self, parent: Option<u32>) -> io::Result<()> {
        let has_exited = self.kill_all(parent);

        let segments = fs::read_to_string("/proc/sysvipc/shm").unwrap_or_default();
        let unused = segments.lines().filter_map(unused_segment);
        for (id, _) in unused.filter(|(_, creator)| has_exited.contains_key(creator)) {
            sys::remove_shared_memory(id);
        }

        match has_exited.into_iter().find(|&(_, exited)| !exited) {
            Some((pid, _)) => Err(io::Error::other(format!("process {pid} survived SIGKILL"))),
            None => Ok(()),
        }
    }

    /// Sends SIGKILL to the processes of the run and the children of `parent`, until scans of
    /// `/proc` find no more. Returns the pid of each, and whether it has exited.
    fn kill_all(self, parent: Option<u32>) -> BTreeMap<i32, bool> {
        let mut has_exited = BTreeMap::new();
        let mut empty_scans = 0;
        // One empty scan is not enough: a process can fork and exit during a scan.
        while empty_scans < 2 {
            let mut killed = Vec::new();
            for (pid, pidfd) in self.processes(parent) {
                // Skip a process that has already survived a kill, or the scans would never end.
                if has_exited.get(&pid) == Some(&false) {
                    continue;
                }
                // A process that does not get the signal is reported as a survivor.
                let _ = pidfd_send_signal(&pidfd, Signal::KILL);
                killed.push((pid, pidfd));
            }

            empty_scans = if killed.is_empty() {
                empty_scans + 1
            } else {
                0
            };
            for (pid, pidfd) in killed {
                has_exited.insert(pid, sys::await_exit([&pidfd], Some(EXIT_TIMEOUT)));
            }
        }
        has_exited
    }
}

fn is_child(pid: i32, parent: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    status.contains(&format!("\nPPid:\t{parent}\n"))
}

/// Parses `key shmid perms size cpid lpid nattch …`. Returns the id and the creator of a segment
/// that no process has attached.
fn unused_segment(line: &str) -> Option<(i32, i32)> {
    let fields = Vec::from_iter(line.split_whitespace());
    let [_, id, _, _, creator, _, "0", ..] = fields[..] else {
        return None;
    };
    id.parse().ok().zip(creator.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_limits_are_no_marks() {
        let mark = Mark::fresh();
        assert_eq!(Mark::from_number(mark.number()), Some(mark));
        assert!(mark.of_node(Node(50)).number() < mark.number());
        for limit in [0, 1024, u64::MAX] {
            assert_eq!(Mark::from_number(limit), None);
        }
        assert!(!mark.is_in_use());
    }

    #[test]
    fn attached_segments_are_not_unused() {
        assert_eq!(
            unused_segment("5432001 7 600 56 41 42 0 0 0"),
            Some((7, 41))
        );
        assert_eq!(unused_segment("5432001 7 600 56 41 42 6 0 0"), None);
        assert_eq!(
            unused_segment("key shmid perms size cpid lpid nattch"),
            None
        );
    }
}
