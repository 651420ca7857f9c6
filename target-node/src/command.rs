//! The node's commands: run a node, or inspect the data directory of a stopped one.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};

use crate::NodeArgs;
use crate::console::escape_controls;
use crate::node::{self, NodeError};
use crate::storage::{Condition, inspect};

/// A parsed command line: either the flags for running a node, or a subcommand.
#[derive(Clone, Debug)]
pub struct NodeCommand(Action);

#[derive(Clone, Debug)]
enum Action {
    Run(Box<NodeArgs>),
    Offline(Offline),
}

// Implemented by hand because clap's derive does not support an optional flattened struct that
// itself has flattened fields.
impl FromArgMatches for NodeCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(match matches.subcommand_name() {
            Some(_) => Action::Offline(Offline::from_arg_matches(matches)?),
            None => Action::Run(Box::new(NodeArgs::from_arg_matches(matches)?)),
        }))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for NodeCommand {
    fn augment_args(command: Command) -> Command {
        Offline::augment_subcommands(NodeArgs::augment_args(command))
            .args_conflicts_with_subcommands(true)
            .subcommand_negates_reqs(true)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

/// Subcommands that do not start a node.
#[derive(Clone, Debug, clap::Subcommand)]
enum Offline {
    /// Print the contents and damage of a data directory as JSON, without modifying it
    ///
    /// Exits with 0 if the node could start from the directory, 65 if the data is corrupt, 66 if it
    /// is not a node's data directory, and 70 if it cannot be read.
    Inspect {
        /// The data directory
        dir: PathBuf,
        /// Also list every log entry
        #[arg(long)]
        entries: bool,
    },
}

/// Runs `command` to completion and returns the process exit code. See [`node::run`] for the exit
/// codes of a node.
#[must_use]
pub fn run(command: NodeCommand) -> ExitCode {
    match command.0 {
        Action::Offline(Offline::Inspect { dir, entries }) => print_inspection(&dir, entries),
        Action::Run(args) => node::run(*args),
    }
}

fn print_inspection(dir: &std::path::Path, entries: bool) -> ExitCode {
    match inspect(dir, entries) {
        Ok(report) => {
            let json =
                serde_json::to_string_pretty(&report).expect("the report serializes to JSON");
            // Ignore write errors: the reader may have closed the pipe.
            let _ = writeln!(std::io::stdout(), "{}", escape_controls(&json));
            ExitCode::from(match report.condition() {
                Condition::Sound | Condition::TornTail | Condition::SnapshotUnreadable => 0,
                Condition::Corrupt => 65,
            })
        }
        Err(error) => {
            eprintln!("target-node: {}", escape_controls(&error.to_string()));
            ExitCode::from(NodeError::from(error).exit_code())
        }
    }
}
