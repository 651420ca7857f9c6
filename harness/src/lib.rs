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
mod anomaly_kind;
mod args;
mod build;
mod campaign;
mod capacity;
mod cause;
mod checks;
mod clock;
mod command;
mod compat;
mod compose;
mod console;
mod custom;
mod diagnosis;
mod evidence;
mod external;
mod facts;
mod failure;
mod fault_view;
mod finished;
#[cfg(test)]
mod fuzz;
mod guarantees;
mod image;
#[doc(hidden)]
pub mod internal;
mod known;
mod latencies;
mod level;
mod maelstrom;
mod names;
mod node_names;
mod outcomes;
mod plan;
mod printable;
mod render;
mod report;
mod run;
mod signature;
mod span;
mod store;
pub mod target;
#[cfg(test)]
mod tests;
mod text;
mod verdict;

use std::process::ExitCode;
use target::Targets;

/// Runs the `ordeal` command line with `targets`, and returns the exit code.
///
/// Call this first in `main`, because the process must enter its sandbox before it starts any
/// thread.
pub fn main_with(targets: &Targets) -> ExitCode {
    command::main(&Vec::from_iter(std::env::args_os()), targets, None)
}
