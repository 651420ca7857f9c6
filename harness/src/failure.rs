//! The error type of all commands: a message for the user and an exit code.

use crate::config::names::UnknownName;
use crate::custom::CustomError;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::plan::PlanError;
use crate::store::confined::UnsafePath;
use crate::store::{HistoryError, StoreError};
use crate::verdict::Exit;
use std::fmt::Display;
use std::io;
use std::path::Path;

/// An error that ends a command.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Failure {
    message: String,
    /// The process's exit code.
    pub(crate) exit: Exit,
    /// The explanation of a run without a verdict, if the cause is not a harness failure.
    pub(crate) no_verdict_reason: Option<&'static str>,
}

impl Failure {
    /// Returns a failure with the exit code `exit`.
    pub(crate) fn new(exit: Exit, message: impl Display) -> Self {
        Failure {
            message: message.to_string(),
            exit,
            no_verdict_reason: None,
        }
    }

    /// Returns a usage error: the command line, or something that it names, is invalid.
    pub(crate) fn usage(message: impl Display) -> Self {
        Failure::new(Exit::Usage, message)
    }

    /// Returns an error for a failure of the harness or of the machine that it runs on.
    pub(crate) fn harness(message: impl Display) -> Self {
        Failure::new(Exit::Harness, message)
    }

    /// Returns a usage error about the input file `path`.
    pub(crate) fn in_file(path: &Path, message: impl Display) -> Self {
        Failure::usage(format!("{}: {message}", printable::path(path)))
    }

    /// Returns a function for `map_err` that reports a failure to write `path`.
    pub(crate) fn writing(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Failure::harness(format!("cannot write {}: {error}", printable::path(path)))
    }

    /// Prints the message to stderr and returns the exit code.
    pub(crate) fn report(self) -> Exit {
        print_error_line(format_args!("ordeal: {self}"));
        self.exit
    }
}

impl From<ordeal_workloads::check::HistoryError> for Failure {
    fn from(error: ordeal_workloads::check::HistoryError) -> Self {
        Failure::harness(format!(
            "internal error: the harness recorded a malformed history: {error}"
        ))
    }
}

impl From<PlanError> for Failure {
    fn from(error: PlanError) -> Self {
        Failure::usage(error)
    }
}

impl From<CustomError> for Failure {
    fn from(error: CustomError) -> Self {
        Failure {
            no_verdict_reason: Some("a program of the workload failed, not the target"),
            ..Failure::harness(error)
        }
    }
}

impl From<UnknownName> for Failure {
    fn from(error: UnknownName) -> Self {
        Failure::usage(error)
    }
}

impl From<UnsafePath> for Failure {
    fn from(error: UnsafePath) -> Self {
        Failure::usage(error)
    }
}

impl From<HistoryError> for Failure {
    fn from(error: HistoryError) -> Self {
        Failure::harness(error)
    }
}

/// An unusable results directory is a usage error, unless its disk is full.
impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        if error.is_full() {
            Failure::harness(error)
        } else {
            Failure::usage(error)
        }
    }
}
