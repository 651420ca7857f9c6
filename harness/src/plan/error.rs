//! Why a plan cannot be run.

use super::FORMAT;
use super::scenario::ScenarioError;
use crate::names::UnknownName;
use crate::target::SystemError;
use ordeal_nemesis::disk::DiskNameError;
use ordeal_nemesis::lever::OrderKind;
use ordeal_nemesis::network::NetworkNameError;
use ordeal_nemesis::planner::atlas::CATCH_UP_MS;
use ordeal_nemesis::planner::{self};
use ordeal_nemesis::schedule::ScheduleError;
use ordeal_workloads::WorkloadName;
use std::io::{self};
use std::path::PathBuf;

/// A plan that cannot be run. Nothing was started.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlanError {
    /// The file cannot be read.
    #[error("cannot read {path}: {source}", path = path.display())]
    Unreadable {
        /// Which.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// It is a target, and no plan.
    #[error("{path} describes a target: write `ordeal run --target {path}`", path = .0.display())]
    IsTarget(PathBuf),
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
    /// The target is not described as it must be, or has no such option.
    #[error("target {target}: {source}")]
    System {
        /// What it is called.
        target: String,
        /// Why.
        source: SystemError,
    },
    /// There is no such description, or it is none.
    #[error(transparent)]
    Described(SystemError),
    /// The target has nothing to choose.
    #[error("target {target} has no options; leave out {option}")]
    NoOptions {
        /// Which target.
        target: String,
        /// The first that was chosen.
        option: String,
    },
    /// A nemesis that does to the target what makes no sense for it.
    #[error("nemesis {nemesis} makes no sense for target {target}: {why}")]
    Senseless {
        /// Which nemesis.
        nemesis: String,
        /// Which target.
        target: String,
        /// The target's own reason.
        why: String,
    },
    /// The target cannot serve the workload.
    #[error("target {target} cannot serve workload {workload}; it serves {served}")]
    Unserved {
        /// Which target.
        target: String,
        /// Which workload.
        workload: WorkloadName,
        /// Those that it can.
        served: String,
    },
    /// Nothing tells a violation of the workload before the end.
    #[error(
        "workload {0} is judged only at the end, so a run with it cannot stop on a violation; \
         leave out stop_on_violation"
    )]
    Unwatched(WorkloadName),
    /// The file is no mix of workloads: the message shows the line and the key.
    #[error(
        "{path} is no mix of workloads, as `shares = {{ register = 3, queue = 1 }}`: {source}",
        path = path.display()
    )]
    BadMix {
        /// Which.
        path: PathBuf,
        /// Why.
        source: Box<toml::de::Error>,
    },
    /// A mix belongs to another workload.
    #[error("a [mix] goes with workload mixed, and this plan has workload {0}: leave out one")]
    Unmixed(WorkloadName),
    /// The workload has nothing to read before the end.
    #[error("workload {0} reads nothing while clients work; leave out readers")]
    Unread(WorkloadName),
    /// There is no such network.
    #[error(transparent)]
    Network(#[from] NetworkNameError),
    /// There is nothing of that name that makes disks ill.
    #[error(transparent)]
    Disk(#[from] DiskNameError),
    /// A number is out of its bounds.
    #[error("{key} = {value} is out of bounds: it must be from {least} to {most}")]
    Bounds {
        /// Which setting.
        key: &'static str,
        /// Its value.
        value: String,
        /// The smallest it may be.
        least: String,
        /// The largest it may be.
        most: String,
    },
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
    /// A node would forget what others may never have had.
    #[error(
        "fault {forgets} makes a node forget what it acknowledged, and fault {other} may keep \
         others from having it: nothing that stops, slows or separates nodes may be in force from \
         {} s before until {} s after; move them apart, or add --unsurvivable (in a plan: \
         `unsurvivable = true`)",
        CATCH_UP_MS / 1000,
        CATCH_UP_MS / 1000
    )]
    TooClose {
        /// Which.
        forgets: String,
        /// The other one.
        other: String,
    },
    /// The target does not take an order that a fault gives.
    #[error(
        "target {target} takes no orders of the kind `{kind}` with the flags of this plan; leave \
         out the faults that need it, or change node_flags"
    )]
    Disobeyed {
        /// Which target.
        target: String,
        /// Which kind.
        kind: OrderKind,
    },
    /// A step of a scenario cannot be done.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A flag does not go with the faults of the file.
    #[error("{flag} contradicts the plan: {why}; leave it out, or {or}")]
    Contradicted {
        /// The flag as it was given.
        flag: String,
        /// Why not.
        why: String,
        /// What else can be done.
        or: &'static str,
    },
    /// The script that finds a defect is for a cluster of another size.
    #[error(
        "what finds {defect} is a script for certain nodes: scenario {scenario} has {needed} \
         nodes, not {nodes}; leave out --nodes, or choose a --nemesis"
    )]
    Scripted {
        /// Which defect.
        defect: String,
        /// What finds it.
        scenario: &'static str,
        /// How many nodes that has.
        needed: u32,
        /// How many were asked for.
        nodes: u32,
    },
    /// The file is a plan without a scenario.
    #[error("{path} has no [scenario] in it; `ordeal run` runs plans", path = .0.display())]
    NoSteps(PathBuf),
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
