//! Finds the resources that a sandbox has leaked, by inspecting every process on the machine.

use std::{fs, path::PathBuf, process::Command};

use crate::support;

/// An environment variable that identifies a process and all its descendants.
pub(crate) struct EnvMarker(String);

impl EnvMarker {
    pub(crate) fn new(number: u32) -> Self {
        Self(format!("ORDEAL_TEST_MARK={}-{number}", std::process::id()))
    }

    pub(crate) fn put_on<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        let (name, value) = self.0.split_once('=').expect("a mark has a value");
        command.env(name, value)
    }

    /// Returns the live processes that have the marker. Zombies have no environment.
    pub(crate) fn processes(&self) -> Vec<u32> {
        let marked = |pid: &u32| {
            let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
            let mut variables = environment.split(|byte| *byte == 0);
            variables.any(|variable| variable == self.0.as_bytes())
        };
        support::pids().into_iter().filter(marked).collect()
    }
}

/// The host state that a sandbox could leak into: the test's own interfaces and mounts.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HostState {
    interfaces: Vec<String>,
    mounts: String,
}

impl HostState {
    pub(crate) fn capture() -> Self {
        let interfaces = fs::read_to_string("/proc/net/dev").expect("our own interfaces");
        let name = |line: &str| line.split(':').next().unwrap_or_default().trim().to_owned();
        Self {
            interfaces: interfaces.lines().skip(2).map(name).collect(),
            mounts: fs::read_to_string("/proc/self/mounts").expect("our own mounts"),
        }
    }
}

/// Returns the links in `/proc` through which other processes are in, or hold a descriptor of, one
/// of `namespaces` (such as `net:[4026532000]`).
pub(crate) fn holders(namespaces: &[String]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for pid in pids().into_iter().filter(|pid| *pid != std::process::id()) {
        for directory in ["ns", "fd"] {
            let Ok(entries) = fs::read_dir(format!("/proc/{pid}/{directory}")) else {
                continue;
            };
            let is_held = |path: &PathBuf| {
                fs::read_link(path).is_ok_and(|to| namespaces.contains(&to.display().to_string()))
            };
            found.extend(entries.flatten().map(|entry| entry.path()).filter(is_held));
        }
    }
    found
}

/// Returns the live children of `parent`.
pub(crate) fn children(parent: u32) -> Vec<u32> {
    pids()
        .into_iter()
        .filter(|pid| stat(*pid).is_some_and(|(_, of)| of == parent))
        .collect()
}

/// Returns the live processes. Zombies are excluded, because they hold no resources and, after the
/// outer process dies, wait for the host's init to reap them.
fn pids() -> Vec<u32> {
    let mut pids = support::pids();
    pids.retain(|pid| stat(*pid).is_some_and(|(state, _)| state != "Z"));
    pids
}

/// Returns the state letter and parent pid of a process.
fn stat(pid: u32) -> Option<(String, u32)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.to_owned(), fields.next()?.parse().ok()?))
}
