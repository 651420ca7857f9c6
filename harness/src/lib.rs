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
mod facts;
mod failure;
#[cfg(test)]
mod fuzz;
mod latencies;
mod names;
mod plan;
mod printable;
mod render;
mod report;
mod run;
mod span;
mod store;
pub mod target;
mod verdict;

use args::Cli;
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
    command::execute(command, targets)
}

/// Tells what clap has to say: help that was asked for, or what is wrong with the command line.
fn untried(error: &clap::Error) -> Exit {
    let is_asked = matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion
    );
    // It repeats what was typed, or what a shell made of a file's name.
    let is_fit = |word: OsString| printable::is_fit(&word.to_string_lossy());
    if std::env::args_os().all(is_fit) {
        // In colours, where the terminal has them; if it cannot be printed there is nobody to tell.
        drop(error.print());
    } else {
        console::say(error.render().to_string().trim_end());
    }
    if is_asked { Exit::Valid } else { Exit::Usage }
}
