//! A Jepsen-style fault-injection tester for distributed systems. It starts a cluster, runs a
//! workload while injecting faults, and checks the recorded history.
//!
//! ```text
//!   flags, plan.toml ─▶ plan ─▶ sandbox ─▶ run ─▶ evidence ─▶ verdict ─▶ report
//! ```
//!
//! [`main_with`] is the entire `ordeal` program. To add a target in Rust, implement
//! [`target::Target`] and call it from your own binary.

mod args;
mod campaign;
mod checks;
mod command;
mod compat;
mod config;
mod custom;
mod evaluate;
mod evidence;
mod external;
mod failure;
mod finding;
#[doc(hidden)]
pub mod internal;
mod maelstrom;
mod output;
mod plan;
mod prompt;
mod report;
mod run;
mod store;
pub mod target;
#[cfg(test)]
mod tests;
mod time;
mod timeline;
mod verdict;

use std::process::ExitCode;
use target::Targets;

/// Runs the `ordeal` command line with `targets`, and returns the exit code.
///
/// Call this first in `main`, because the process must enter its sandbox before it starts any
/// thread.
pub fn main_with(targets: &Targets) -> ExitCode {
    ordeal_nemesis::internal::use_built_in_name_services();
    command::main(&Vec::from_iter(std::env::args_os()), targets, None)
}
