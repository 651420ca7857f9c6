//! The errors that prevent a history from being checked.

use std::path::PathBuf;

use super::level::Level;
use super::model_name::ModelName;
use crate::format::{Format, FormatError};
use crate::history::MalformedHistory;

/// An error from [`check_file`](crate::check::check_file).
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The file cannot be read as a history.
    #[error(transparent)]
    File(#[from] FileError),
    /// The file's model does not support the requested level or initial value.
    #[error("{path}: {source}")]
    Unsupported {
        /// The path of the file.
        path: PathBuf,
        /// The unsupported option.
        source: UnsupportedOptions,
    },
}

/// The reason that a file cannot be read as a history.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file cannot be opened or read.
    #[error("{path}: {source}")]
    Io {
        /// The path of the file.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// The file has a syntax error, or an event that the model does not support.
    #[error("{path}: {source}")]
    Format {
        /// The path of the file.
        path: PathBuf,
        /// The line number and the problem.
        source: FormatError,
    },
    /// The events of a process do not alternate between invocations and completions.
    #[error("{path}: line {line}: {}", source.without_time())]
    Malformed {
        /// The path of the file.
        path: PathBuf,
        /// The line of the offending event, starting at 1.
        line: usize,
        /// The rule that the event breaks.
        source: MalformedHistory,
    },
    /// The file, read in this format, has no client operations.
    #[error("{0}: nothing to check: the file has no client operations (read as {1})")]
    Empty(PathBuf, Format),
    /// The format of the file cannot be detected.
    #[error(
        "{0}: cannot detect the format: the file is empty or does not start like a history; pass \
         --format jsonl, edn, json or console"
    )]
    UnknownFormat(PathBuf),
    /// The model cannot be detected from the operations in the file.
    #[error(
        "{path}: cannot detect the model from the operations ({operations}): {why}; pass --model \
         with one of: {models}",
        models = ModelName::names()
    )]
    UnknownModel {
        /// The path of the file.
        path: PathBuf,
        /// The distinct function names in the file, separated by commas.
        operations: String,
        /// A message that states whether no model or several models match.
        why: String,
    },
}

/// The reason that a [`Checker`](super::Checker) rejected an event.
#[derive(Debug, thiserror::Error)]
pub enum EventError {
    /// The event is not a valid operation of the model.
    #[error(transparent)]
    Foreign(#[from] FormatError),
    /// The event cannot follow the previous event of its process.
    #[error("line {line}: {source}")]
    Malformed {
        /// The line of the event, starting at 1.
        line: usize,
        /// The rule that the event breaks.
        source: MalformedHistory,
    },
}

/// An option that a model does not support.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnsupportedOptions {
    /// The model cannot be checked at the requested consistency level.
    #[error("the {model} model does not support --level {level}; {}", level_advice(*model))]
    Level {
        /// The model of the history.
        model: ModelName,
        /// The requested level.
        level: Level,
    },
    /// The initial value has the wrong type for the model.
    #[error("invalid --initial {initial} for the {model} model: {why}")]
    FirstValue {
        /// The model of the history.
        model: ModelName,
        /// The requested initial value, in command-line syntax.
        initial: String,
        /// A message that describes the accepted values.
        why: String,
    },
}

fn level_advice(model: ModelName) -> String {
    let supported = Level::ALL.iter().filter(|(_, level)| level.fits(model));
    let names = Vec::from_iter(supported.map(|(name, _)| *name));
    if names.is_empty() {
        "it has no levels, so omit --level".to_owned()
    } else {
        format!("use one of: {}", names.join(", "))
    }
}
