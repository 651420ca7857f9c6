//! The reasons why a plan is rejected.

use super::FORMAT;
use crate::config::file_kind::{FileKind, misplaced};
use crate::config::names::UnknownName;
use crate::config::unreadable::with_fix;
use crate::output::printable::abridged;
use crate::target::SystemError;
use ordeal_nemesis::network::NetworkNameError;
use ordeal_nemesis::planner::{self, Nemesis};
use ordeal_nemesis::schedule::ScheduleError;
use ordeal_workloads::WorkloadName;
use std::fmt::Display;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

/// The reason why a name cannot be in a list of nemeses.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ListProblem {
    #[error("it has an empty name; remove the extra comma")]
    EmptyName,
    #[error("{0} is listed twice; remove one")]
    Repeated(Nemesis),
    #[error("{0} cannot be combined with another nemesis; use it alone, or name only classes")]
    NotAlone(Nemesis),
    #[error("the run is too short for a fault of {0}; raise --time, or shorten the list")]
    NoTime(Nemesis),
    #[error(
        "the theme file {0} cannot be part of a list; use it alone, or copy it into a plan as a \
         [[theme]] table and list its name"
    )]
    ThemeFile(String),
}

/// An invalid plan. Nothing has been started when this is returned.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlanError {
    /// A violation of a rule that has no variant of its own.
    #[error("{}", abridged(.0))]
    Invalid(String),
    /// A number or duration is outside its allowed range.
    #[error("{key} must be between {min} and {max}, got {value}")]
    OutOfRange {
        key: &'static str,
        value: String,
        min: String,
        max: String,
    },
    /// The target's client does not implement the workload.
    #[error("target {target} does not support workload {workload}; it supports: {supported}")]
    UnsupportedWorkload {
        /// The target's name, followed by its node flags if they restrict the workloads.
        target: String,
        workload: WorkloadName,
        supported: String,
    },
    /// A flag conflicts with the faults or steps in the plan file.
    #[error("{flag} conflicts with the plan: {reason}; remove the flag, or {remedy}")]
    FlagConflict {
        /// The flag and its value.
        flag: String,
        reason: String,
        remedy: &'static str,
    },
    /// The plan file is unreadable.
    #[error("cannot read {}: {}", path.display(), with_fix(path, source))]
    Unreadable { path: PathBuf, source: io::Error },
    /// The file does not parse as a plan. The message shows the line and the key.
    #[error("invalid plan {path}: {reason}", path = path.display())]
    Malformed { path: PathBuf, reason: String },
    /// The file has an unsupported format version.
    #[error("the plan has format version {0}, but this ordeal supports only version {FORMAT}")]
    Format(u32),
    /// A target, workload, nemesis or defect name is unknown.
    #[error(transparent)]
    Name(#[from] UnknownName),
    /// A list of nemeses is invalid.
    #[error("invalid nemesis list {list:?}: {problem}")]
    NemesisList { list: String, problem: ListProblem },
    /// The target description is unreadable or invalid.
    #[error(transparent)]
    Target(SystemError),
    /// The network backend is unknown.
    #[error(transparent)]
    Network(#[from] NetworkNameError),
    /// The planner cannot generate a schedule.
    #[error(transparent)]
    Planner(#[from] planner::PlanError),
    /// The fault schedule is invalid.
    #[error(transparent)]
    Schedule(#[from] ScheduleError),
    /// The faults may destroy more disks than a correct cluster tolerates.
    #[error(
        "the faults may destroy {destroyed} of {nodes} disks, but a cluster of this size \
         tolerates the loss of at most {tolerated}; add --unsurvivable (in a plan: `unsurvivable = \
         true`) to allow this"
    )]
    Unsurvivable {
        destroyed: usize,
        nodes: u16,
        tolerated: usize,
    },
    /// The plan has both a scenario and the named other source of faults.
    #[error("a plan cannot have both a [scenario] and {0}; remove one")]
    ScenarioConflict(&'static str),
    /// The node binary cannot be used.
    #[error("cannot use {path} as the node binary: {reason}", path = path.display())]
    Binary { path: PathBuf, reason: String },
}

impl PlanError {
    /// Replaces this error about the file at `path` with advice, if its kind is not `accepted`.
    pub(super) fn or_misplaced(self, path: &Path, accepted: &[FileKind]) -> Self {
        misplaced(path, accepted).map_or(self, PlanError::Invalid)
    }
}

/// Returns `value` if it is within `bounds`, and otherwise an error that names `key`.
pub(super) fn within<T: PartialOrd + Display + Copy>(
    key: &'static str,
    value: T,
    bounds: RangeInclusive<T>,
) -> Result<T, PlanError> {
    if bounds.contains(&value) {
        return Ok(value);
    }
    Err(PlanError::OutOfRange {
        key,
        value: value.to_string(),
        min: bounds.start().to_string(),
        max: bounds.end().to_string(),
    })
}
