//! What the user said, from flags and from a plan file, and what it takes to make a plan of it.

#[cfg(test)]
mod tests;

use super::scenario::{ScenarioDraft, ScenarioError};
use super::schedule::{self, LeftOut};
use super::worker::usual_rate;
use super::workload::watched;
use super::{FORMAT, Plan, attack};
use crate::names::{self, UnknownName};
use crate::span::Span;
use crate::target::system::{self, Description};
use crate::target::{System, SystemError, Target, Targets};
use ordeal_nemesis::disk::{Directories, DiskNameError, DiskWanted};
use ordeal_nemesis::lever::OrderKind;
use ordeal_nemesis::network::{NetworkNameError, TcpBackoff, Wanted};
use ordeal_nemesis::planner::atlas::CATCH_UP_MS;
use ordeal_nemesis::planner::{self, Nemesis};
use ordeal_nemesis::schedule::ScheduleError;
use ordeal_nemesis::{FaultClass, PlannedFault, Schedule};
use ordeal_workloads::set::WORKERS_MAX;
use ordeal_workloads::{Mix, WorkloadName};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A day of faults, one a second, stays below this.
const PLAN_BYTES_MAX: u64 = 16 << 20;
/// Longer runs are several runs.
const TIME: RangeInclusive<Span> = Span::from_secs(1)..=Span::from_secs(24 * 3600);
const WARM_UP: RangeInclusive<Span> = Span::from_millis(0)..=Span::from_secs(300);
const OP_TIMEOUT: RangeInclusive<Span> = Span::from_millis(10)..=Span::from_secs(60);
const WHOLE_READ_TIMEOUT: RangeInclusive<Span> = Span::from_millis(10)..=Span::from_secs(600);
const RECOVERY: RangeInclusive<Span> = Span::from_secs(1)..=Span::from_secs(600);
const PROMOTE_AFTER: RangeInclusive<Span> = Span::from_millis(50)..=Span::from_secs(600);
const NODES: RangeInclusive<u32> = 1..=ordeal_nemesis::network::NODES_MAX as u32;
const RATE: RangeInclusive<u32> = 1..=100_000;
pub(super) const CONCURRENCY: RangeInclusive<u32> = 1..=WORKERS_MAX;

/// A plan with holes. A stored plan is one without.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Draft {
    /// Version of the file's format.
    pub(crate) format: Option<u32>,
    /// See [`Plan`], as all that follow.
    pub(crate) target: Option<String>,
    pub(crate) workload: Option<String>,
    pub(crate) nemesis: Option<String>,
    pub(crate) nodes: Option<u32>,
    pub(crate) network: Option<String>,
    /// What an earlier run of the plan used: this machine may have something else.
    #[serde(rename = "network_used")]
    pub(crate) _network_used: Option<String>,
    pub(crate) disk: Option<String>,
    #[serde(rename = "disk_used")]
    pub(crate) _disk_used: Option<String>,
    /// What was not drawn.
    pub(crate) left_out: Option<LeftOut>,
    pub(crate) orders_between: Option<bool>,
    pub(crate) time: Option<Span>,
    pub(crate) warm_up: Option<Span>,
    pub(crate) rate: Option<u32>,
    pub(crate) concurrency: Option<u32>,
    pub(crate) patient: Option<u32>,
    pub(crate) readers: Option<u32>,
    pub(crate) op_timeout: Option<Span>,
    pub(crate) whole_read_timeout: Option<Span>,
    pub(crate) recovery_bound: Option<Span>,
    pub(crate) seed: Option<u64>,
    pub(crate) stop_on_violation: Option<bool>,
    pub(crate) defects: Option<Vec<String>>,
    pub(crate) directories: Option<Directories>,
    pub(crate) tcp_backoff: Option<TcpBackoff>,
    pub(crate) unsurvivable: Option<bool>,
    pub(crate) node_binary: Option<PathBuf>,
    pub(crate) node_flags: Option<Vec<String>>,
    pub(crate) promote_after: Option<Span>,
    /// The schedule, where it is not to be drawn.
    pub(crate) fault: Option<Vec<PlannedFault>>,
    /// Steps, in the place of a schedule; flags have none.
    #[serde(skip_serializing)]
    pub(crate) scenario: Option<ScenarioDraft>,
    pub(crate) mix: Option<Mix>,
    pub(crate) options: Option<BTreeMap<String, String>>,
    pub(crate) system: Option<Description>,
}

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

/// Reads a plan file.
///
/// # Errors
/// If it cannot be read, or is not a plan.
pub(crate) fn read(path: &Path) -> Result<Draft, PlanError> {
    let folder = path.parent().unwrap_or(path);
    if !path.exists() && folder.join("target.toml").is_file() {
        return Err(PlanError::IsTarget(folder.to_owned()));
    }
    let mut draft = parse(&text(path)?, path)?;
    if let Some(system) = &mut draft.system {
        system.find_beside(folder);
    }
    Ok(draft)
}

/// The text of a plan file, which is no longer than a plan may be.
pub(super) fn text(path: &Path) -> Result<String, PlanError> {
    let unreadable = |source| PlanError::Unreadable {
        path: path.to_owned(),
        source,
    };
    let mut text = String::new();
    let file = std::fs::File::open(path).map_err(unreadable)?;
    file.take(PLAN_BYTES_MAX)
        .read_to_string(&mut text)
        .map_err(unreadable)?;
    if text.len() as u64 == PLAN_BYTES_MAX {
        return Err(unreadable(io::ErrorKind::FileTooLarge.into()));
    }
    Ok(text)
}

/// Reads the text of a plan, which stands in that file.
///
/// # Errors
/// If it is not a plan.
pub(super) fn parse(text: &str, path: &Path) -> Result<Draft, PlanError> {
    let draft: Result<Draft, _> = toml::from_str(text);
    let mut draft = draft.map_err(|source| PlanError::Malformed {
        path: path.to_owned(),
        source: Box::new(source),
    })?;
    if let Some(scenario) = &mut draft.scenario {
        scenario.locate(&path.display().to_string(), text);
    }
    Ok(draft)
}

impl Draft {
    /// The plan, with what was left open filled in and the schedule drawn.
    ///
    /// `fresh_seed` is asked only where no seed was given.
    ///
    /// # Errors
    /// The first thing that cannot be.
    pub(crate) fn validate(
        mut self,
        targets: &Targets,
        fresh_seed: impl FnOnce() -> u64,
    ) -> Result<Plan, PlanError> {
        self.check_format()?;
        let target = self.find_target(targets)?;
        let defects = known_defects(&*target, self.defects.clone().unwrap_or_default())?;
        let mut this = attack::attacked(self, &defects)?;
        this.target = Some(target.name().to_owned());
        let are_flags_drawn = this.node_flags.is_none();
        let mut plan = this.filled(&*target, defects, fresh_seed)?;
        if are_flags_drawn && plan.schedule.classes().contains(&FaultClass::Memory) {
            plan.node_flags.retain(|flag| !target.saves_memory(flag));
        }
        Ok(plan)
    }

    fn filled(
        mut self,
        target: &dyn Target,
        defects: Vec<String>,
        fresh_seed: impl FnOnce() -> u64,
    ) -> Result<Plan, PlanError> {
        let seed = self.seed.unwrap_or_else(fresh_seed);
        let (workload, load) = self.served_by(target)?;
        let nemesis = self.nemesis()?;
        let network = self.network.as_deref().map(str::parse::<Wanted>);
        let disk = self.disk.as_deref().map(str::parse::<DiskWanted>);
        let node_binary = self.binary()?;
        let least = self.least_nodes();
        let nodes = self.nodes.unwrap_or(least.max(5));
        let nodes = within("nodes", nodes, least..=*NODES.end())?;
        let op_timeout = within("op_timeout", self.op_timeout.unwrap_or(secs(1)), OP_TIMEOUT)?;
        let whole_read = self.whole_read_timeout.unwrap_or(op_timeout.max(secs(10)));
        let workers @ [concurrency, patient, readers] = self.workers(workload, &*load, nodes)?;
        let recovery = self.recovery_bound.unwrap_or_else(|| recovery_of(target));
        // Whoever wrote faults or steps knows what for.
        let is_drawn = self.scenario.is_none() && self.fault.is_none();
        let drawn = schedule::flags(target, seed, is_drawn && node_binary.is_none());
        let directories = || schedule::directories(target, is_drawn);
        let usual_time = self.scenario.as_ref().map_or(secs(30), |scenario| {
            Span(scenario.longest().min(TIME.end().0))
        });
        let mut plan = Plan {
            format: FORMAT,
            target: target.name().to_owned(),
            workload,
            nemesis,
            nodes: u16::try_from(nodes).expect("within its bounds"),
            network: network.transpose()?.unwrap_or_default(),
            network_used: None,
            disk: disk.transpose()?.unwrap_or_default(),
            disk_used: None,
            time: within("time", self.time.unwrap_or(usual_time), TIME)?,
            warm_up: within("warm_up", self.warm_up.unwrap_or(secs(1)), WARM_UP)?,
            rate: within("rate", self.rate.unwrap_or(usual_rate(workers)), RATE)?,
            concurrency,
            patient,
            readers,
            op_timeout,
            whole_read_timeout: within("whole_read_timeout", whole_read, WHOLE_READ_TIMEOUT)?,
            recovery_bound: within("recovery_bound", recovery, RECOVERY)?,
            seed,
            stop_on_violation: watched(self.stop_on_violation.unwrap_or(false), workload, &*load)?,
            defects,
            directories: self.directories.unwrap_or_else(directories),
            tcp_backoff: self.tcp_backoff.unwrap_or_default(),
            unsurvivable: self.unsurvivable.unwrap_or(false),
            node_binary,
            node_flags: self.node_flags.unwrap_or(drawn),
            promote_after: promotion(self.promote_after)?,
            left_out: LeftOut::new(),
            orders_between: self.orders_between.unwrap_or(false),
            schedule: Schedule::default(),
            scenario: None,
            mix: self.mix,
            options: self.options.unwrap_or_default(),
            system: self.system,
        };
        if let Some(scenario) = self.scenario {
            plan.scenario = Some(scenario.check(&plan, self.fault.as_deref())?);
        } else {
            let given = self.fault.map(|faults| (faults, self.left_out));
            schedule::give(&mut plan, target, given)?;
        }
        obeyed(plan, target)
    }

    /// The target: one of this program's own, or one that is described, in the file or ready-made.
    fn find_target(&mut self, targets: &Targets) -> Result<Arc<dyn Target>, PlanError> {
        let name = self.target.clone();
        let described = self.system.as_ref().map(|system| system.name.clone());
        let name = name.or(described).unwrap_or_else(|| "raft".to_owned());
        let options = self.options.clone().unwrap_or_default();
        if self.system.is_none() {
            names::exact("target", &name, targets.names())?;
            self.system = match targets.get(&name) {
                None => system::ready_made(&name),
                Some(target) => match options.into_keys().next() {
                    None => return Ok(target.clone()),
                    Some(option) => {
                        let target = name;
                        return Err(PlanError::NoOptions { target, option });
                    }
                },
            };
        }
        let options = self.options.clone().unwrap_or_default();
        let system = self.system.clone().expect("it is described");
        let system = System::new(system, &options).map_err(|source| PlanError::System {
            target: name,
            source,
        })?;
        Ok(Arc::new(system))
    }

    /// How many nodes the target needs with its options.
    fn least_nodes(&self) -> u32 {
        let options = self.options.clone().unwrap_or_default();
        let system = self.system.as_ref();
        system.map_or(1, |system| system.nodes_with(&options))
    }

    fn binary(&self) -> Result<Option<PathBuf>, PlanError> {
        match (&self.node_binary, &self.system) {
            (Some(path), Some(_)) => Err(PlanError::Binary {
                path: path.clone(),
                why: "the target is described by a file, whose `command` names the program; put \
                      your build first in PATH, or copy it (`ordeal target new DIR --like NAME`)"
                    .to_owned(),
            }),
            (path, _) => path.as_deref().map(runnable).transpose(),
        }
    }

    fn nemesis(&self) -> Result<Nemesis, PlanError> {
        Ok(match &self.nemesis {
            Some(name) => names::nemesis(name)?,
            None if self.scenario.is_some() => Nemesis::None,
            None => Nemesis::Mixed,
        })
    }

    fn check_format(&self) -> Result<(), PlanError> {
        match self.format.filter(|format| *format != FORMAT) {
            Some(format) => Err(PlanError::Format(format)),
            None => Ok(()),
        }
    }
}

/// The plan, if its target takes all orders that its faults give.
fn obeyed(plan: Plan, target: &dyn Target) -> Result<Plan, PlanError> {
    let taken = target.orders(&plan.node_flags);
    let needed = plan.faults().orders().into_iter();
    match needed.filter(|kind| !taken.contains(kind)).min() {
        None => Ok(plan),
        Some(kind) => Err(PlanError::Disobeyed {
            target: plan.target,
            kind,
        }),
    }
}

fn promotion(after: Option<Span>) -> Result<Option<Span>, PlanError> {
    after
        .map(|after| within("promote_after", after, PROMOTE_AFTER))
        .transpose()
}

/// Within which time after the last heal nodes must serve: one that was started again last has all
/// the time that the target grants it for that, and is asked then.
fn recovery_of(target: &dyn Target) -> Span {
    let serve = target.times().serve.min(RECOVERY.end().0 - secs(5).0);
    secs(15).max(Span(serve + secs(5).0))
}

const fn secs(count: u64) -> Span {
    Span::from_secs(count)
}

/// Each defect once, if the target has them all.
fn known_defects(target: &dyn Target, mut defects: Vec<String>) -> Result<Vec<String>, PlanError> {
    let mut first = BTreeSet::new();
    defects.retain(|defect| first.insert(defect.clone()));
    for defect in &defects {
        let known = target.defects();
        names::exact("defect", defect, known.iter().map(|(name, _)| *name))?;
    }
    Ok(defects)
}

pub(super) fn within<T: PartialOrd + Display + Copy>(
    key: &'static str,
    value: T,
    bounds: RangeInclusive<T>,
) -> Result<T, PlanError> {
    if bounds.contains(&value) {
        return Ok(value);
    }
    Err(PlanError::Bounds {
        key,
        value: value.to_string(),
        least: bounds.start().to_string(),
        most: bounds.end().to_string(),
    })
}

/// The program with its whole path: nodes are started elsewhere.
fn runnable(path: &Path) -> Result<PathBuf, PlanError> {
    use std::os::unix::fs::PermissionsExt;
    let binary = |why: String| PlanError::Binary {
        path: path.to_owned(),
        why,
    };
    let metadata = path.metadata().map_err(|error| binary(error.to_string()))?;
    if !metadata.is_file() {
        return Err(binary("it is not a file".into()));
    }
    if metadata.permissions().mode() & 0o111 == 0 {
        return Err(binary("it is not executable".into()));
    }
    path.canonicalize()
        .map_err(|error| binary(error.to_string()))
}
