//! The environments in which tests run, and waits for conditions.

pub(crate) mod backend;
pub(crate) mod cluster;
pub(crate) mod connection;
mod expectations;
pub(crate) mod line;
pub(crate) mod probes;
pub(crate) mod run;
pub(crate) mod single;
pub(crate) mod sys;

use std::{
    fs,
    path::Path,
    process::{Child, Command},
};

use nix::mount::{MsFlags, mount};
use ordeal_nemesis::{
    Node,
    disk::{Directories, DiskError, FuseDisks},
    internal::{Mark, enter_unprivileged},
    network::{Network, Switch, SwitchOptions},
    process::NodeCommand,
    sandbox::{self, Sandbox, SandboxError},
};

pub(crate) use self::expectations::{TIMEOUT, eventually, eventually_some, matched};
pub(crate) use crate::runner::{case, lacking, lacks, require, skip};

pub(crate) const N1: Node = Node(1);
pub(crate) const N2: Node = Node(2);

/// The port on which test nodes listen.
pub(crate) const PORT: u16 = 9000;

/// Lists a module's cases, each as `PLACE FUNCTION`. A long test adds `: SECONDS`.
///
/// | place | the function runs |
/// |---|---|
/// | `Inside` | in a sandbox, as the harness does |
/// | `OnDisks` | in a sandbox in which FUSE disks can be mounted |
/// | `Unprivileged` | as the harness does without namespaces, and without capabilities |
/// | `Outside` | in an ordinary process, which can start sandboxes and observe them |
/// | `Anywhere` | in an ordinary process, on any machine |
/// | `Program` | only if a test starts it |
#[macro_export]
macro_rules! cases {
    (@ Program $name:ident) => { Case::program(stringify!($name), $name) };
    (@ Anywhere $name:ident) => { Case::test(cases!(@ $name), $name) };
    (@ Inside $name:ident) => { Case::test(cases!(@ $name), || support::inside($name)) };
    (@ OnDisks $name:ident) => { Case::test(cases!(@ $name), || support::on_disks($name)) };
    (@ Unprivileged $name:ident) => { Case::test(cases!(@ $name), || support::guarded($name)) };
    (@ Outside $name:ident) => { Case::test(cases!(@ $name), || support::outside($name)) };
    (@ $name:ident) => { concat!(module_path!(), "::", stringify!($name)) };
    ($($place:ident $name:ident $(: $seconds:literal)?),+ $(,)?) => {
        vec![$(cases!(@ $place $name)$(.lasting($seconds))?),+]
    };
}

/// Runs `test` in a sandbox, or marks it as ignored if namespaces are forbidden.
pub(crate) fn inside(test: impl FnOnce(&Sandbox)) {
    match sandbox::enter() {
        Ok(sandbox) => test(&sandbox),
        Err(error @ SandboxError::Forbidden(_)) => lacks("namespaces", error),
        Err(error) => panic!("{error}"),
    }
}

pub(crate) fn guarded(test: fn(Mark)) {
    let none = rustix::thread::CapabilitySet::empty();
    let sets = rustix::thread::CapabilitySets {
        effective: none,
        permitted: none,
        inheritable: none,
    };
    rustix::thread::set_capabilities(None, sets).unwrap();
    test(enter_unprivileged(|| ()).unwrap());
}

pub(crate) fn on_disks(test: fn(&Sandbox)) {
    inside(|sandbox| {
        require_disks(sandbox);
        test(sandbox);
    });
}

/// Runs `test` in this process, or marks it as ignored if a child cannot enter a sandbox.
pub(crate) fn outside(test: fn()) {
    let output = case("enters").output().unwrap().stdout;
    match lacking(&String::from_utf8_lossy(&output)) {
        Some(why) => lacks("namespaces", why.trim_start_matches("namespaces: ")),
        None => test(),
    }
}

/// Skips the test unless a FUSE disk can be mounted.
pub(crate) fn require_disks(sandbox: &Sandbox) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let paths = [(N1, directory.path().to_owned())].into();
    let mounted = FuseDisks::mount(sandbox, paths, Directories::Journalled).map(drop);
    drop(directory);
    match mounted {
        Ok(()) => {}
        Err(error @ DiskError::Fuse { .. }) => skip("fuse", error),
        Err(error) => panic!("{error}"),
    }
}

pub(crate) fn switch(sandbox: &Sandbox, nodes: u16) -> Switch {
    Switch::create(sandbox, nodes, &SwitchOptions::default()).unwrap()
}

/// Runs `work` in the network namespace of `node`, and returns its result.
pub(crate) fn in_node<T: Send + 'static>(
    network: &dyn Network,
    node: Node,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let thread = network.namespace(node).spawn("in a node", work);
    thread.unwrap().join().unwrap()
}

/// Converts `command` to that of a node that runs in `directory` and has its `log` there.
pub(crate) fn node_command(command: &Command, directory: &Path, log: &str) -> NodeCommand {
    let variables = command.get_envs();
    let env = variables.map(|(name, value)| (name.into(), value.unwrap().into()));
    NodeCommand {
        program: command.get_program().into(),
        args: command.get_args().map(Into::into).collect(),
        env: env.collect(),
        cwd: directory.to_owned(),
        log: directory.join(log),
    }
}

/// Covers `path` with an empty file system.
pub(crate) fn mount_tmpfs(path: &str) {
    let tmpfs = Some("tmpfs");
    mount(tmpfs, path, tmpfs, MsFlags::empty(), None::<&str>).unwrap();
}

/// Returns true if there is a process `pid`, even if it is a zombie.
pub(crate) fn exists(pid: u32) -> bool {
    fs::exists(format!("/proc/{pid}")).unwrap()
}

/// Returns the IDs of all processes in ascending order, including zombies.
pub(crate) fn pids() -> Vec<u32> {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.collect()
}

/// Returns the state letters of a process's threads, independently of the code under test.
pub(crate) fn thread_states(pid: u32) -> String {
    let letter = |task: fs::DirEntry| {
        let stat = fs::read_to_string(task.path().join("stat")).ok()?;
        stat.rsplit_once(") ")?.1.chars().next()
    };
    // Skip a process or thread that has exited in the meantime.
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).into_iter();
    tasks.flatten().flatten().filter_map(letter).collect()
}

/// Returns a process's soft limit on its data in bytes, or `None` if it has none.
pub(crate) fn data_limit(pid: u32) -> Option<u64> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).unwrap();
    let (_, values) = limits.split_once("Max data size").unwrap();
    values.split_whitespace().next()?.parse().ok()
}

/// Returns the number of bits in which two equally long byte strings differ.
pub(crate) fn flipped_bits(one: &[u8], other: &[u8]) -> u32 {
    assert_eq!(one.len(), other.len());
    let pairs = one.iter().zip(other);
    pairs.map(|(a, b)| (a ^ b).count_ones()).sum()
}

/// Busy loops that run until this value is dropped.
pub(crate) struct BusyLoops(Vec<Child>);

impl BusyLoops {
    /// Starts two loops in separate sessions, because the scheduler divides CPU time between
    /// sessions. The concurrent tests add to the load.
    pub(crate) fn start() -> Self {
        let spin = ["sh", "-c", "while kill -0 $PPID; do :; done"];
        let start = |_| Command::new("setsid").args(spin).spawn().unwrap();
        Self((0..2).map(start).collect())
    }
}

impl Drop for BusyLoops {
    fn drop(&mut self) {
        for process in &mut self.0 {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

/// Returns a mark for a relay inside a sandbox, whose pid namespace has no other run.
pub(crate) fn mark_in_sandbox() -> Mark {
    Mark::from_number(1 << 62 | 0xff).unwrap()
}
