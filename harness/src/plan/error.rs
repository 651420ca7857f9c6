//! Why a plan cannot be run.

use super::FORMAT;
use crate::names::UnknownName;
use crate::target::SystemError;
use ordeal_nemesis::disk::DiskNameError;
use ordeal_nemesis::network::NetworkNameError;
use ordeal_nemesis::planner::{self};
use ordeal_nemesis::schedule::ScheduleError;
use std::io::{self};
use std::path::PathBuf;

/// A plan that cannot be run. Nothing was started.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlanError {
    /// A rule is broken that one place checks; the message is written there.
    #[error("{0}")]
    Invalid(String),
    /// The file cannot be read.
    #[error("cannot read {path}: {source}", path = path.display())]
    Unreadable {
        /// Which.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The file is not a plan: the message shows the line and the key.
    #[error("{path} is not a plan: {source}", path = path.display())]
    Malformed {
        /// Which.
        path: PathBuf,
        /// Why.
        source: Box<toml::de::Error>,
    },
    /// The file is of another version.
    #[error("the plan has format {0}, but this ordeal reads format {FORMAT}")]
    Format(u32),
    /// Something has no such name.
    #[error(transparent)]
    Name(#[from] UnknownName),
    /// There is no such description, or it is none.
    #[error(transparent)]
    Described(SystemError),
    /// There is no such network.
    #[error(transparent)]
    Network(#[from] NetworkNameError),
    /// There is nothing of that name that makes disks ill.
    #[error(transparent)]
    Disk(#[from] DiskNameError),
    /// No schedule can be drawn.
    #[error(transparent)]
    Drawing(#[from] planner::PlanError),
    /// The schedule in the file cannot be run.
    #[error(transparent)]
    Schedule(#[from] ScheduleError),
    /// The faults would destroy more disks than a cluster can be expected to survive.
    #[error(
        "the faults may destroy {destroyed} of {nodes} disks, and a cluster of this size can be \
         expected to survive the loss of {most}; add --unsurvivable (in a plan: `unsurvivable = \
         true`) to do it all the same"
    )]
    Unsurvivable {
        /// How many.
        destroyed: usize,
        /// Of how many.
        nodes: u16,
        /// How many it may be.
        most: usize,
    },
    /// Faults are planned in two ways.
    #[error("a scenario has its own faults: leave out {0}")]
    TwoNemeses(&'static str),
    /// The program is not one that can be run.
    #[error("cannot run {path} as a node: {why}", path = path.display())]
    Binary {
        /// Which.
        path: PathBuf,
        /// Why not.
        why: String,
    },
}
