//! What may be asked of a file, and what is answered.

use std::path::PathBuf;

use super::FileError;
use super::initial::Initial;
use super::level::{Level, levels_of};
use super::model_name::ModelName;
use crate::budget::Budget;
use crate::finding::Finding;
use crate::format::Format;

/// What is asked of a history. All that is left out is told from the history, or is the strictest.
///
/// ```
/// use ordeal_checker::check::{Level, ModelName, CheckOptions};
///
/// let mut question = CheckOptions::default();
/// question.model = Some(ModelName::Register);
/// question.initial = "0".parse()?; // as Jepsen's (cas-register 0)
/// # Ok::<(), ordeal_checker::check::ParseInitialError>(())
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CheckOptions {
    /// How the file is written.
    pub format: Option<Format>,
    /// What the history is of.
    pub model: Option<ModelName>,
    /// What must hold of it.
    pub level: Option<Level>,
    /// What objects hold at first.
    pub initial: Initial,
    /// How much the search may spend on each key.
    pub budget: Budget,
}

/// What became of one file.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FileResult {
    /// Which file.
    pub path: PathBuf,
    /// How it was read.
    pub format: Format,
    /// What it was judged as.
    pub model: ModelName,
    /// How many events it has.
    pub events: usize,
    /// The last line, where it is cut off and left out ([`Reading`](crate::format::Reading)).
    pub torn: Option<usize>,
    /// The verdict.
    pub finding: Finding,
    /// The verdict with its evidence drawn for a terminal, where there is something to explain.
    pub explanation: Option<String>,
    /// A sentence each: what ordered the events where their times do not, and the like.
    pub notes: Vec<String>,
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The file is none that can be judged.
    #[error(transparent)]
    File(#[from] FileError),
    /// It can be judged, but not at that level, or not with that first value.
    #[error("{path}: {source}")]
    Unsupported {
        /// Which file.
        path: PathBuf,
        /// What was asked.
        source: UnsupportedOptions,
    },
}

/// What a model is not asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnsupportedOptions {
    /// It is not judged at that level.
    #[error("{model} is not judged at the level {level}: {fits}", fits = levels_of(*model))]
    Level {
        /// What the history is of.
        model: ModelName,
        /// What was asked for.
        level: Level,
    },
    /// It does not begin with that.
    #[error("--initial {initial}: it is judged as {model}, which {why}")]
    FirstValue {
        /// What the history is of.
        model: ModelName,
        /// What was said to be there at first.
        initial: String,
        /// What may be.
        why: String,
    },
}
