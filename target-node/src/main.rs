//! The standalone node executable, which runs the same code as `ordeal node`.
//!
//! It ignores a leading `node` argument, so that `ordeal run --node-binary` can start it.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser;
use target_node::NodeCommand;

/// A Raft key-value store with seeded defects, for testing ordeal
#[derive(Debug, Parser)]
#[command(version)]
struct Cli {
    #[command(flatten)]
    node: NodeCommand,
}

/// Removes the `node` subcommand, which `ordeal` passes, from the command line.
fn strip_subcommand(mut args: Vec<OsString>) -> Vec<OsString> {
    if args.get(1).is_some_and(|arg| arg == "node") {
        args.remove(1);
    }
    args
}

fn main() -> ExitCode {
    match Cli::try_parse_from(strip_subcommand(std::env::args_os().collect())) {
        Ok(cli) => target_node::run(cli.node),
        Err(error) => {
            let _ = error.print();
            ExitCode::from(if error.use_stderr() { 64 } else { 0 })
        }
    }
}
