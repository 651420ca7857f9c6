//! `ordeal maelstrom`: runs the plan that Maelstrom's flags describe, or one of its nodes.
//!
//! Maelstrom is Jepsen's workbench for small distributed programs. `maelstrom test` accepts its
//! flags, and the harness starts the hidden `maelstrom node` once per node.

use super::{campaign, run};
use crate::args::{Cli, Command, MaelstromCommand};
use crate::campaign::Shard;
use crate::config::jobs::Jobs;
use crate::failure::Failure;
use crate::maelstrom::run_node;
use crate::output::console::print_error_line;
use crate::target::Targets;
use clap::Parser;
use std::process::ExitCode;

pub(super) fn maelstrom(command: &MaelstromCommand, targets: &Targets) -> ExitCode {
    let args = match command {
        MaelstromCommand::Node { command } => return run_node(command),
        MaelstromCommand::Test(args) => args,
    };

    // The test is a run with the default flags and the translated settings.
    let Command::Run(mut run_args) = Cli::parse_from(["ordeal", "run"]).command else {
        unreachable!("the arguments name the `run` command");
    };
    run_args.settings = match args.draft() {
        Ok(draft) => draft,
        Err(failure) => return failure.report().code().into(),
    };
    run_args.results.clone_from(&args.results);
    run_args.dry_run = args.dry_run;

    // Many published command lines have a typographic dash in place of a flag's hyphens.
    if let Some(argument) = args
        .arguments
        .iter()
        .find(|argument| argument.starts_with(['–', '—']))
    {
        print_error_line(format_args!(
            "ordeal: warning: {argument} starts with a dash instead of a hyphen, so it is not a \
             flag but an argument of the node"
        ));
    }
    for note in args.jepsen.notes(args.node_count.is_some()) {
        print_error_line(format_args!("ordeal: note: {note}"));
    }

    if args.jepsen.test_count == 1 || args.dry_run {
        return run::run(&run_args, targets, None).code().into();
    }
    // `--test-count` becomes a campaign that behaves like Jepsen: one run at a time, all on this
    // machine, until the first violation.
    run_args.runs = Some(args.jepsen.test_count);
    let options = &mut run_args.campaign;
    options.shard = Some(Shard::ALL);
    options.jobs = Some(Jobs::Fixed(1));
    options.stop_at_first = true;
    let exit = campaign::many(&run_args, targets);
    exit.unwrap_or_else(Failure::report).code().into()
}
