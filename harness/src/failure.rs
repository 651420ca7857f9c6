//! Why a command cannot go on: a message for the user, and the exit code that goes with it.

use crate::console::say;
use crate::names::UnknownName;
use crate::plan::PlanError;
use crate::printable;
use crate::store::{HistoryError, StoreError};
use crate::verdict::Exit;
use std::fmt::Display;
use std::io;
use std::path::Path;

/// The error of every command.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Failure {
    message: String,
    /// What the command ends with.
    pub(crate) exit: Exit,
    /// Why a run has no verdict, where the harness is not to blame.
    pub(crate) meaning: Option<&'static str>,
}

impl Failure {
    /// A failure with any exit code.
    pub(crate) fn new(exit: Exit, message: impl Display) -> Self {
        Failure {
            message: message.to_string(),
            exit,
            meaning: None,
        }
    }

    /// The command line is wrong, or something that it names.
    pub(crate) fn usage(message: impl Display) -> Self {
        Failure::new(Exit::Usage, message)
    }

    /// The harness or its machine failed.
    pub(crate) fn harness(message: impl Display) -> Self {
        Failure::new(Exit::Harness, message)
    }

    /// A file that the user named cannot be used.
    pub(crate) fn in_file(path: &Path, why: impl Display) -> Self {
        Failure::usage(format!("{}: {why}", printable::path(path)))
    }

    /// For `map_err`, where that path is written.
    pub(crate) fn writing(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Failure::harness(format!("cannot write {}: {error}", printable::path(path)))
    }

    /// Writes the message to stderr, and returns the exit code.
    pub(crate) fn report(self) -> Exit {
        say(format_args!("ordeal: {self}"));
        self.exit
    }
}

impl From<PlanError> for Failure {
    fn from(error: PlanError) -> Self {
        Failure::usage(error)
    }
}

impl From<UnknownName> for Failure {
    fn from(error: UnknownName) -> Self {
        Failure::usage(error)
    }
}

impl From<HistoryError> for Failure {
    fn from(error: HistoryError) -> Self {
        Failure::harness(error)
    }
}

/// A folder for results that cannot be used is bad usage, unless its disk is full.
impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        if error.is_full() {
            Failure::harness(error)
        } else {
            Failure::usage(error)
        }
    }
}
