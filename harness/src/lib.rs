//! A Jepsen-style fault-injection tester for distributed systems. It starts a cluster, runs a
//! workload while injecting faults, and checks the recorded history.
//!
//! ```text
//!   flags, plan.toml ─▶ plan ─▶ sandbox ─▶ run ─▶ evidence ─▶ verdict ─▶ report
//! ```
//!
//! [`main_with`] is the entire `ordeal` program. To add a target in Rust, implement
//! [`target::Target`] and call it from your own binary.

mod alias;
mod args;
mod campaign;
mod capacity;
mod clock;
mod command;
mod compat;
mod compose;
mod console;
mod custom;
mod evidence;
mod external;
mod facts;
mod failure;
#[cfg(test)]
mod fuzz;
mod guarantees;
mod image;
mod latencies;
mod level;
mod maelstrom;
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
use std::ffi::OsString;
use std::process::ExitCode;
use target::Targets;
use verdict::Exit;

/// Runs the `ordeal` command line with `targets`, and returns the exit code.
///
/// Call this first in `main`, because the process must enter its sandbox before it starts any
/// thread.
pub fn main_with(targets: &Targets) -> ExitCode {
    let mut command = match Cli::try_parse() {
        Ok(cli) => cli.command,
        Err(error) => return report_clap_error(&args::hide_old_flag(error)).code().into(),
    };
    if let Err(failure) = command.complete(targets) {
        return failure.report().code().into();
    }
    command::execute(command, targets)
}

/// Prints clap's output, which is either requested help or a usage error, and returns the exit
/// code.
fn report_clap_error(error: &clap::Error) -> Exit {
    let is_requested = matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion
    );
    // clap echoes the arguments, which may contain control characters from a file name.
    let is_printable = |arg: OsString| printable::is_printable(&arg.to_string_lossy());
    if std::env::args_os().all(is_printable) {
        // This uses color if the terminal supports it. A failure to print cannot be reported.
        drop(error.print());
    } else {
        console::print_error_line(error.render().to_string().trim_end());
    }
    if is_requested {
        Exit::Valid
    } else {
        Exit::Usage
    }
}
