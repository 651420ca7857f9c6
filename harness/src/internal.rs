//! Items for this crate's own executable and tests. They are not part of the stable API.

use crate::command;
use crate::target::Targets;
use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;

pub use crate::config::version::set_commit;
pub use crate::output::console::{Printed, capture};
pub use crate::run::{
    Backends, Deployment, DeploymentRequest, ExitHandler, Fact, Provider, StepResult, UndoRecorder,
};

/// Runs the command line `args`, whose first element names the program, on a simulated cluster. A
/// run gets its nodes from `provider`, starts no process, and executes all of its tasks on the
/// calling thread.
pub fn main_on(provider: &Arc<dyn Provider>, args: &[OsString]) -> ExitCode {
    let targets = Targets::default().with(provider.target());
    command::main(args, &targets, Some(provider))
}
