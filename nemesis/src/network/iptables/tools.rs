//! Locates the iptables and tc commands, and runs them in a namespace with a batch on stdin.

use std::{path::PathBuf, process::Command};

use super::{removal, run};
use crate::{
    network::{Namespace, NetworkError},
    sys,
    text::named_enum,
};

named_enum! {
    /// The kernel interface that `iptables` uses.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
    pub enum Variant {
        /// The system's default `iptables`.
        #[default]
        Installed = "iptables",
        /// The nf_tables interface.
        Nft = "iptables-nft",
        /// The legacy x_tables interface.
        Legacy = "iptables-legacy",
    }
}

/// The paths of the commands.
#[derive(Debug)]
pub(super) struct Tools {
    restore: PathBuf,
    save: PathBuf,
    tc: PathBuf,
}

impl Tools {
    pub(super) fn find(variant: Variant) -> Result<Self, NetworkError> {
        let iptables = |verb| find(&format!("{variant}-{verb}"), "iptables");
        Ok(Self {
            restore: iptables("restore")?,
            save: iptables("save")?,
            tc: find("tc", "iproute2")?,
        })
    }

    /// Applies the batch `rules` as one transaction, keeping the existing rules.
    pub(super) fn restore(&self, namespace: &Namespace, rules: &str) -> Result<(), NetworkError> {
        run(self.restore_command(), namespace, rules, until_exit).map(drop)
    }

    /// Runs the batch of a [`removal::Removal`] and returns its output.
    pub(super) fn remove(
        &self,
        namespace: &Namespace,
        batch: &str,
    ) -> Result<String, NetworkError> {
        run(
            self.restore_command(),
            namespace,
            batch,
            removal::is_complete,
        )
    }

    fn restore_command(&self) -> Command {
        let mut command = Command::new(&self.restore);
        command.args(["--noflush", "--wait", "5"]);
        command
    }

    /// Returns the error for `iptables-restore` output that cannot be parsed.
    pub(super) fn parse_error(&self, output: &str) -> NetworkError {
        NetworkError::Tool {
            program: self.restore.display().to_string(),
            said: format!(
                "expected a rule listing, got `{}`",
                output.trim().replace('\n', "; ")
            ),
        }
    }

    /// Returns the current rules with their counters.
    pub(super) fn save(&self, namespace: &Namespace) -> Result<String, NetworkError> {
        let mut command = Command::new(&self.save);
        command.args(["-c", "-t", "filter"]);
        run(command, namespace, "", until_exit)
    }

    /// Runs a batch of `tc` commands, stopping at the first failure. Returns their output.
    pub(super) fn tc(&self, namespace: &Namespace, commands: &str) -> Result<String, NetworkError> {
        if commands.is_empty() {
            return Ok(String::new());
        }
        let mut command = Command::new(&self.tc);
        command.args(["-batch", "-"]);
        run(command, namespace, commands, until_exit)
    }

    /// Runs all `commands`, ignoring failures, and then runs `query` and returns its output.
    pub(super) fn tc_force(
        &self,
        namespace: &Namespace,
        commands: &str,
        query: &str,
    ) -> Result<String, NetworkError> {
        let mut command = Command::new(&self.tc);
        command.args(["-force", "-batch", "-"]);
        // The result of the query shows whether the commands had the intended effect.
        let _ = run(command, namespace, commands, until_exit);
        self.tc(namespace, query)
    }
}

fn find(program: &str, package: &'static str) -> Result<PathBuf, NetworkError> {
    sys::find_program(program).ok_or_else(|| NetworkError::Missing {
        program: program.to_owned(),
        package,
    })
}

fn run(
    mut command: Command,
    namespace: &Namespace,
    input: &str,
    is_complete: impl Fn(&str) -> bool,
) -> Result<String, NetworkError> {
    // Use the namespace itself as the lock file. This needs no write access to /run, and commands
    // in different namespaces do not block each other.
    command.env("XTABLES_LOCKFILE", "/proc/self/ns/net");
    namespace.contain(&mut command);
    run::run(command, input, is_complete)
}

/// A completion test that waits for the command to exit.
fn until_exit(_: &str) -> bool {
    false
}
