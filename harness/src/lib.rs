//! Puts replicated systems through a trial, and gives a verdict.
//!
//! ```text
//!   flags, plan.toml ─▶ plan ─▶ sandbox ─▶ run ─▶ evidence ─▶ verdict ─▶ report
//! ```
//!
//! [`main_with`] is the whole program; a binary of your own adds targets to it.

mod args;
mod campaign;
mod clock;
mod command;
mod console;
mod evidence;
mod failure;
#[cfg(test)]
mod fuzz;
mod latencies;
mod names;
mod plan;
mod printable;
mod report;
mod run;
mod span;
mod store;
pub mod target;
mod verdict;

use args::{Cli, Command};
use clap::Parser;
use clap::error::ErrorKind;
use failure::Failure;
use std::ffi::OsString;
use std::process::ExitCode;
use target::Targets;
use verdict::Exit;

/// The program, with these targets: reads the command line, does what it says, and returns the
/// exit code.
///
/// Call it first thing in `main`: the sandbox has to be entered before any thread is started.
pub fn main_with(targets: &Targets) -> ExitCode {
    let mut command = match Cli::try_parse() {
        Ok(cli) => cli.command,
        Err(error) => return untried(&error).code().into(),
    };
    if let Err(unknown) = command.complete(targets) {
        return Failure::from(unknown).report().code().into();
    }
    let exit = match command {
        Command::Run(args) => match args.runs {
            None => Ok(command::run(&args, targets)),
            Some(runs) => command::many(&args, runs, targets),
        },
        Command::Campaign(args) => command::campaign(&args, targets),
        Command::Replay(args) => command::replay(&args),
        Command::Shrink(args) => command::shrink(&args, targets),
        Command::Merge(args) => command::merge(&args),
        Command::Scenario(args) => Ok(command::scenario(&args, targets)),
        Command::Mutants(args) => command::mutants(&args, targets),
        Command::Doctor => Ok(command::doctor()),
        Command::Target(command) => Ok(command::target(&command, targets)),
        Command::Check(args) => Ok(command::check(&args)),
        Command::Report(args) => Ok(command::report(&args)),
        Command::Serve(args) => command::serve(&args),
        Command::Export(args) => command::export(&args),
        Command::Clean(args) => Ok(command::clean(&args)),
        Command::List => Ok(command::list(targets)),
        Command::Completions(args) => Ok(command::completions(&args, targets)),
        Command::Man(args) => command::man(&args),
        Command::Node(args) => return target_node::run(args),
        Command::Launch(args) => return target::system::launch(&args.json),
    };
    exit.unwrap_or_else(Failure::report).code().into()
}

/// Tells what clap has to say: help that was asked for, or what is wrong with the command line.
fn untried(error: &clap::Error) -> Exit {
    let is_asked = matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion
    );
    // It repeats what was typed, or what a shell made of a file's name.
    let is_fit = |word: OsString| printable::is_fit(&word.to_string_lossy());
    match std::env::args_os().all(is_fit) {
        // In colours, where the terminal has them; if it cannot be printed there is nobody to tell.
        true => drop(error.print()),
        false => console::say(error.render().to_string().trim_end()),
    }
    match is_asked {
        true => Exit::Valid,
        false => Exit::Usage,
    }
}
