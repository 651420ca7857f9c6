//! The subcommands. Each takes its parsed flags and returns an exit code.

mod approval;
mod campaign;
mod check;
mod clean;
mod doctor;
mod export;
mod heal;
mod list;
mod maelstrom;
mod manual;
mod merge;
mod mutants;
mod replay;
mod report;
mod run;
mod run_report;
mod serve;
mod source;
mod target;

use crate::args::Command;
use crate::failure::Failure;
use crate::target::Targets;
use crate::target::system::launch;
use std::process::ExitCode;

/// Executes `command` and returns the exit code of the process.
pub(crate) fn execute(command: Command, targets: &Targets) -> ExitCode {
    let exit = match command {
        Command::Run(args) => match args.runs {
            None => Ok(run::run(&args, targets)),
            Some(runs) => campaign::many(&args, runs, targets),
        },
        Command::Campaign(args) => campaign::campaign(&args, targets),
        Command::Replay(args) => replay::replay(&args),
        Command::Shrink(args) => replay::shrink(&args, targets),
        Command::Merge(args) => merge::merge(&args),
        Command::Scenario(args) => Ok(run::scenario(&args, targets)),
        Command::Mutants(args) => mutants::mutants(&args, targets),
        Command::Doctor => Ok(doctor::doctor()),
        Command::Target(command) => Ok(target::target(&command, targets)),
        Command::Check(args) => Ok(check::check(&args)),
        Command::Report(args) => Ok(report::report(&args)),
        Command::Serve(args) => serve::serve(&args),
        Command::Export(args) => export::export(&args),
        Command::Clean(args) => Ok(clean::clean(&args)),
        Command::List => Ok(list::list(targets)),
        Command::Completions(args) => Ok(manual::completions(&args, targets)),
        Command::Man(args) => manual::man(&args),
        Command::Heal(args) => return heal::heal(&args, targets),
        Command::Maelstrom(command) => return maelstrom::maelstrom(&command, targets),
        Command::Node(args) => return target_node::run(args),
        Command::Launch(args) => return launch(&args.json),
    };
    exit.unwrap_or_else(Failure::report).code().into()
}
