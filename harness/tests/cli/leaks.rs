//! Detects processes, network interfaces and mounts that a run leaked.
//!
//! Other processes run on the same machine, so those of a run are identified by the results
//! directory in their command line, or by a namespace that they share with such a process.

use crate::read;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

/// A pid and the start time of its process. The pid alone could be reused.
pub(crate) type Identity = (u32, u64);

/// A snapshot of the machine's network interfaces and mounts.
#[derive(Clone, Debug)]
pub(crate) struct Machine {
    interfaces: BTreeSet<String>,
    mounts: BTreeSet<String>,
}

impl Machine {
    /// Takes a snapshot.
    pub(crate) fn snapshot() -> Self {
        let interfaces = fs::read_dir("/sys/class/net").unwrap();
        let mounts = read("/proc/self/mountinfo");
        Machine {
            interfaces: interfaces
                .map(|i| i.unwrap().file_name().into_string().unwrap())
                .collect(),
            mounts: mounts.lines().map(str::to_owned).collect(),
        }
    }

    /// Asserts that, within `timeout`, no process has `marker` in its command line, all `processes`
    /// have exited, and no interface or mount exists that is not in this snapshot.
    pub(crate) fn assert_clean(
        &self,
        marker: &Path,
        processes: &BTreeSet<Identity>,
        timeout: Duration,
    ) {
        let start = Instant::now();
        loop {
            let marked = processes_with(marker);
            let alive: Vec<_> = processes.iter().filter(|id| is_alive(id)).collect();
            let now = Machine::snapshot();
            let interfaces: Vec<_> = now.interfaces.difference(&self.interfaces).collect();
            let mounts: Vec<_> = now.mounts.difference(&self.mounts).collect();
            let clean =
                marked.is_empty() && alive.is_empty() && interfaces.is_empty() && mounts.is_empty();
            if clean {
                return;
            }
            assert!(
                start.elapsed() < timeout,
                "leaked: {marked:#?} {alive:?} {interfaces:?} {mounts:?}"
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Returns the processes that have `marker` in their command line.
pub(crate) fn processes_with(marker: &Path) -> Vec<u32> {
    let marker = marker.display().to_string();
    let has_it = |pid: &u32| {
        let command_line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&command_line).contains(&marker)
    };
    all_processes().into_iter().filter(has_it).collect()
}

/// Returns the processes of a run: those with `marker` in their command line, and those that share
/// a namespace with them that the test process is not in.
pub(crate) fn processes_of(marker: &Path) -> BTreeSet<Identity> {
    let own = namespaces(std::process::id());
    let theirs: BTreeSet<String> = processes_with(marker)
        .into_iter()
        .flat_map(namespaces)
        .collect();
    let theirs: BTreeSet<_> = theirs.difference(&own).cloned().collect();
    let marked = processes_with(marker).into_iter();
    let inside = all_processes()
        .into_iter()
        .filter(|pid| !namespaces(*pid).is_disjoint(&theirs));
    marked
        .chain(inside)
        .filter_map(|pid| Some((pid, start_of(pid)?)))
        .collect()
}

fn all_processes() -> Vec<u32> {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect()
}

/// Returns the namespaces of process `pid`, or none if it has exited.
fn namespaces(pid: u32) -> BTreeSet<String> {
    let link = |kind| fs::read_link(format!("/proc/{pid}/ns/{kind}")).ok();
    let all = ["net", "pid", "mnt", "uts", "ipc"]
        .into_iter()
        .filter_map(link);
    all.map(|name| name.display().to_string()).collect()
}

/// Returns the start time of process `pid` in clock ticks, or `None` if it has exited.
///
/// A zombie counts as exited: it holds no resources, and the test does not control when it is
/// reaped.
pub(crate) fn start_of(pid: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The command name can contain spaces, but the fields after it cannot.
    let fields = stat.rsplit_once(')')?.1;
    let mut fields = fields.split_whitespace();
    let state = fields.next()?;
    fields.nth(18).filter(|_| state != "Z")?.parse().ok()
}

/// Returns the first child process of `pid`.
pub(crate) fn child_of(pid: u32) -> Option<u32> {
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
    children.split_whitespace().next()?.parse().ok()
}

pub(crate) fn send(pid: u32, signal: Signal) {
    kill(Pid::from_raw(pid.cast_signed()), signal).unwrap();
}

fn is_alive((pid, start): &Identity) -> bool {
    start_of(*pid).is_some_and(|now| now == *start)
}
