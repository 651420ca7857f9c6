//! The flags that `maelstrom test` inherits from Jepsen, other than its durations and clients.

use crate::config::unreadable::with_fix;
use crate::failure::Failure;
use clap::{Args, value_parser};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::PathBuf;

/// The number of bytes of `--nodes-file` that are read, which is far more than a valid one has.
const FILE_BYTES_MAX: u64 = 64 << 10;

#[derive(Args, Debug)]
#[command(next_help_heading = "Options from Jepsen")]
pub(crate) struct JepsenArgs {
    /// Ids of the nodes, separated by commas
    #[arg(long, value_name = "IDS")]
    nodes: Option<String>,
    /// Id of one node; repeatable
    #[arg(short, long, value_name = "ID")]
    node: Vec<String>,
    /// File with the id of a node on each line
    #[arg(long, value_name = "FILE")]
    nodes_file: Option<PathBuf>,
    /// Repeat the test up to N times, one after another, and stop at the first violation
    #[arg(long, value_name = "N", default_value = "1")]
    #[arg(value_parser = value_parser!(u64).range(1..=1_000_000))]
    pub(crate) test_count: u64,
    /// Has no effect
    #[arg(long, value_name = "USER")]
    username: Option<String>,
    /// Has no effect
    #[arg(long, value_name = "PASSWORD", allow_hyphen_values = true)]
    password: Option<String>,
    /// Has no effect
    #[arg(long, value_name = "FILE")]
    ssh_private_key: Option<PathBuf>,
    /// Has no effect
    #[arg(long)]
    strict_host_key_checking: bool,
    /// Has no effect
    #[arg(long)]
    no_ssh: bool,
    /// Has no effect
    #[arg(long)]
    leave_db_running: bool,
    /// Has no effect
    #[arg(long)]
    logging_json: bool,
}

impl JepsenArgs {
    /// Returns the ids in `--nodes-file`, `--nodes` and `--node`, or `None` without those flags.
    pub(super) fn node_ids(&self) -> Result<Option<Vec<String>>, Failure> {
        let read = |path: &PathBuf| {
            let text =
                File::open(path).and_then(|file| io::read_to_string(file.take(FILE_BYTES_MAX)));
            text.map_err(|error| with_fix(path, &error))
                .map_err(|error| Failure::in_file(path, format!("cannot read the nodes: {error}")))
        };
        let file = self.nodes_file.as_ref().map(read).transpose()?;
        let lines = file.iter().flat_map(|text| text.lines());
        let listed = self.nodes.iter().flat_map(|list| list.split(','));
        let ids = lines
            .chain(listed)
            .chain(self.node.iter().map(String::as_str));
        let ids = ids.map(str::trim).filter(|id| !id.is_empty());
        Ok(self.names_nodes().then(|| ids.map(str::to_owned).collect()))
    }

    fn names_nodes(&self) -> bool {
        self.nodes_file.is_some() || self.nodes.is_some() || !self.node.is_empty()
    }

    /// Returns a note for each flag that was passed but cannot apply.
    pub(crate) fn notes(&self, has_node_count: bool) -> Vec<String> {
        let ssh_reason = "the nodes run on this machine, without SSH";
        let shutdown_reason =
            "the nodes end with the run; their logs and files stay in its directory";
        let json_reason = "the run directory has the history, the faults and the verdict as JSON";
        let is_overridden = has_node_count && self.names_nodes();
        let flags = [
            (self.username.is_some(), "--username", ssh_reason),
            (self.password.is_some(), "--password", ssh_reason),
            (
                self.ssh_private_key.is_some(),
                "--ssh-private-key",
                ssh_reason,
            ),
            (
                self.strict_host_key_checking,
                "--strict-host-key-checking",
                ssh_reason,
            ),
            (self.no_ssh, "--no-ssh", ssh_reason),
            (self.leave_db_running, "--leave-db-running", shutdown_reason),
            (self.logging_json, "--logging-json", json_reason),
            (
                is_overridden,
                "the list of nodes",
                "--node-count overrides it",
            ),
        ];
        let passed = flags.into_iter().filter(|(is_passed, ..)| *is_passed);
        Vec::from_iter(passed.map(|(_, flag, reason)| format!("{flag} has no effect: {reason}")))
    }
}
