//! `ordeal maelstrom`: runs the plan that Maelstrom's flags describe, or one of its nodes.

use super::run;
use crate::args::{Cli, Command, MaelstromCommand};
use crate::console::print_error_line;
use crate::maelstrom::run_node;
use crate::target::Targets;
use clap::Parser;
use std::process::ExitCode;

pub(super) fn maelstrom(command: &MaelstromCommand, targets: &Targets) -> ExitCode {
    let args = match command {
        MaelstromCommand::Node { command } => return run_node(command),
        MaelstromCommand::Test(args) => args,
    };
    let Command::Run(mut run_args) = Cli::parse_from(["ordeal", "run"]).command else {
        unreachable!("the arguments name the `run` command");
    };
    run_args.settings = match args.draft() {
        Ok(draft) => draft,
        Err(failure) => return failure.report().code().into(),
    };
    (run_args.results, run_args.dry_run) = (args.results.clone(), args.dry_run);
    // Many published command lines have this typo.
    if let Some(argument) = args.arguments.iter().find(|it| it.starts_with(['–', '—'])) {
        print_error_line(format_args!(
            "ordeal: warning: {argument} starts with a dash instead of a hyphen, so it is not a \
             flag but an argument of the node"
        ));
    }
    run::run(&run_args, targets, None).code().into()
}
