//! One node, whose process a test controls without the injector.

use std::{fs, path::Path, process::Command, sync::mpsc};

use ordeal_nemesis::{
    network::Switch,
    process::{Lifecycle, NodeCommand, Processes, SpawnOptions, UnexpectedExit},
    sandbox::Sandbox,
};
use tempfile::TempDir;

use super::{N1, TIMEOUT, eventually, node_command, switch};

/// Node n1, which is not started yet.
pub(crate) struct Single {
    pub(crate) processes: Processes,
    pub(crate) exits: mpsc::Receiver<UnexpectedExit>,
    pub(crate) directory: TempDir,
    _switch: Switch,
}

impl Single {
    pub(crate) fn new(sandbox: &Sandbox, command: &Command) -> Self {
        Self::with_options(sandbox, command, &SpawnOptions::default())
    }

    pub(crate) fn with_options(
        sandbox: &Sandbox,
        command: &Command,
        options: &SpawnOptions,
    ) -> Self {
        Self::with(sandbox, options, |cwd| node_command(command, cwd, "log"))
    }

    /// Creates the node with the command that `command` returns for its directory.
    pub(crate) fn with(
        sandbox: &Sandbox,
        options: &SpawnOptions,
        command: impl FnOnce(&Path) -> NodeCommand,
    ) -> Self {
        let (switch, directory) = (switch(sandbox, 1), tempfile::tempdir().unwrap());
        let commands = [(N1, command(directory.path()))].into();
        let (sender, exits) = mpsc::channel();
        let on_exit = move |exit| sender.send(exit).unwrap();
        Self {
            processes: Processes::with_options(&switch, commands, on_exit, options),
            exits,
            directory,
            _switch: switch,
        }
    }

    /// Starts the node and waits until it prints `ready`.
    pub(crate) fn start(&self) -> u32 {
        let before = self.count("ready");
        let pid = self.processes.start(N1).unwrap();
        self.await_count("ready", before + 1);
        pid
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }

    /// Returns the number of times that `text` is in the log.
    pub(crate) fn count(&self, text: &str) -> usize {
        self.log().matches(text).count()
    }

    /// Waits until `text` is in the log at least `count` times.
    pub(crate) fn await_count(&self, text: &str, count: usize) {
        let description = format!("the log has `{text}` {count} times");
        eventually(&description, || self.count(text) >= count);
    }

    /// Returns the numbers that follow `prefix` in the log.
    pub(crate) fn logged(&self, prefix: &str) -> Vec<u32> {
        let log = self.log();
        let logged = log.lines().filter_map(|line| line.strip_prefix(prefix));
        logged.map(|number| number.parse().unwrap()).collect()
    }

    pub(crate) fn await_exit(&self) -> UnexpectedExit {
        self.exits.recv_timeout(TIMEOUT).unwrap()
    }

    pub(crate) fn assert_no_deaths(&self) {
        assert_eq!(self.exits.try_recv(), Err(mpsc::TryRecvError::Empty));
    }
}
