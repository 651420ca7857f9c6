//! What the user said, from flags and from a plan file, and what it takes to make a plan of it.

#[cfg(test)]
mod tests;

use super::scenario::ScenarioDraft;
use super::schedule::{self, LeftOut};
use super::worker::usual_rate;
use super::workload::watched;
use super::{FORMAT, Plan, PlanError, attack};
use crate::names::{self};
use crate::span::Span;
use crate::target::system::{self, Description};
use crate::target::{System, Target, Targets};
use clap::Args;
use clap::builder::{PossibleValuesParser, StringValueParser, TypedValueParser};
use ordeal_nemesis::disk::{Directories, DiskWanted};
use ordeal_nemesis::network::{TcpBackoff, Wanted};
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::{FaultClass, PlannedFault, Schedule};
use ordeal_workloads::Mix;
use ordeal_workloads::set::WORKERS_MAX;
use serde::de::DeserializeOwned;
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

/// A plan with holes: each field is a key of a plan file and, unless skipped, a flag of a run.
#[derive(Args, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Draft {
    /// What to put on trial: a name of `ordeal list`, or a target.toml or its folder
    /// [default: raft]
    #[arg(long, value_name = "NAME|PATH")]
    pub(crate) target: Option<String>,
    /// What clients do: a name of `ordeal list`, or a file with a mix of them
    /// [default: mixed, where the target serves that]
    #[arg(long, value_name = "NAME|PATH")]
    pub(crate) workload: Option<String>,
    /// What to do to the target: see `ordeal list` [default: mixed]
    #[arg(long, value_name = "NAME")]
    pub(crate) nemesis: Option<String>,
    /// How many nodes [default: 5]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) nodes: Option<u32>,
    /// What carries their packets: auto, iptables (with tc) or switch [default: auto, which is
    /// iptables where it can do all that is planned]
    #[arg(long, value_name = "NAME")]
    pub(crate) network: Option<String>,
    /// What makes disks ill where faults do that: auto, fuse or seccomp, which needs no device but
    /// can neither lose power nor damage [default: auto, which is fuse where it works]
    #[arg(long, value_name = "NAME")]
    pub(crate) disk: Option<String>,
    /// How long faults come and go [default: 30s]
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true)]
    pub(crate) time: Option<Span>,
    /// How long clients work before the first fault may come [default: 1s]
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true)]
    pub(crate) warm_up: Option<Span>,
    /// Operations a second, over all workers [default: 20 for
    /// each worker; 4 for one that waits longer, 10 for one that only reads]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) rate: Option<u32>,
    /// How many workers do what the workload has; with this flag there are no others, unless they
    /// are asked for [default: 10]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) concurrency: Option<u32>,
    /// How many more do so, and wait six times as long for an answer [default: five a node]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) patient: Option<u32>,
    /// How many more only read, and wait a quarter as long for an answer [default: one a node,
    /// where the workload reads]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) readers: Option<u32>,
    /// How long a worker waits for an answer [default: 1s]
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true)]
    pub(crate) op_timeout: Option<Span>,
    /// How soon after the last heal every node must serve [default: 15s, or as the target says]
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true)]
    pub(crate) recovery_bound: Option<Span>,
    /// Everything random is derived from it [default: a fresh one]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) seed: Option<u64>,
    /// End the faults and the clients as soon as a violation is certain; the rest goes on as if the
    /// time were up
    #[arg(long, num_args = 0, default_missing_value = "true")]
    pub(crate) stop_on_violation: Option<bool>,
    /// Switch a defect on in the target; repeatable. Without --workload and --nemesis it also
    /// chooses those that bring it to light
    #[arg(long = "defect", value_name = "NAME")]
    pub(crate) defects: Option<Vec<String>>,
    /// When a name in a directory is durable, on disks that lose power: with any fsync, or strictly
    /// with one of that directory [default: journalled; for the bundled node under drawn faults
    /// strict]
    #[arg(long, value_parser = one_of::<Directories>(["journalled", "strict"]))]
    pub(crate) directories: Option<Directories>,
    /// How long TCP waits before it sends again what was lost: a second at most, where the kernel
    /// can bound it, and up to four if a fault lasts longer than four minutes, so that connections
    /// outlive it; or as the kernel has it, and what outlasts a cut is measured
    /// [default: bounded]
    #[arg(long, value_parser = one_of::<TcpBackoff>(["bounded", "kernel"]))]
    pub(crate) tcp_backoff: Option<TcpBackoff>,
    /// Allow faults that destroy more disks than the cluster can be expected to survive, or that
    /// make a node forget while others may not have what it had
    #[arg(long, num_args = 0, default_missing_value = "true")]
    pub(crate) unsurvivable: Option<bool>,
    /// Run this program as the node instead of the bundled one. It is started as the bundled one
    /// is, with `node` as its first argument and then the flags of `ordeal node` (see its --help),
    /// and serves the same HTTP API
    #[arg(long, value_name = "PATH", value_parser = StringValueParser::new().map(PathBuf::from))]
    pub(crate) node_binary: Option<PathBuf>,
    /// Start every node with this flag too; repeatable. Replaces those that --defect chooses
    #[arg(long = "node-flag", value_name = "FLAG", allow_hyphen_values = true)]
    pub(crate) node_flags: Option<Vec<String>>,
    /// Promote the most advanced node once a majority have not heard their primary for so long:
    /// for targets that elect none [default: never]
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true)]
    pub(crate) promote_after: Option<Span>,

    // What only a file says.
    /// Version of the file's format.
    #[arg(skip)]
    pub(crate) format: Option<u32>,
    /// What an earlier run of the plan used: this machine may have something else.
    #[serde(rename = "network_used")]
    #[arg(skip)]
    pub(crate) _network_used: Option<String>,
    #[serde(rename = "disk_used")]
    #[arg(skip)]
    pub(crate) _disk_used: Option<String>,
    /// What was not drawn.
    #[arg(skip)]
    pub(crate) left_out: Option<LeftOut>,
    #[arg(skip)]
    pub(crate) orders_between: Option<bool>,
    #[arg(skip)]
    pub(crate) whole_read_timeout: Option<Span>,
    /// The schedule, where it is not to be drawn.
    #[arg(skip)]
    pub(crate) fault: Option<Vec<PlannedFault>>,
    /// Steps, in the place of a schedule; flags have none.
    #[serde(skip_serializing)]
    #[arg(skip)]
    pub(crate) scenario: Option<ScenarioDraft>,
    #[arg(skip)]
    pub(crate) mix: Option<Mix>,
    #[arg(skip)]
    pub(crate) options: Option<BTreeMap<String, String>>,
    #[arg(skip)]
    pub(crate) system: Option<Description>,
}

/// A flag that takes one of these words, as a plan file does.
fn one_of<T>(words: [&'static str; 2]) -> impl TypedValueParser<Value = T>
where
    T: DeserializeOwned + Clone + Send + Sync + 'static,
{
    PossibleValuesParser::new(words).try_map(|word| serde_json::from_value(word.into()))
}

/// Reads a plan file.
///
/// # Errors
/// If it cannot be read, or is not a plan.
pub(crate) fn read(path: &Path) -> Result<Draft, PlanError> {
    let folder = path.parent().unwrap_or(path);
    if !path.exists() && folder.join("target.toml").is_file() {
        return Err(PlanError::Invalid(format!(
            "{0} describes a target: write `ordeal run --target {0}`",
            folder.display()
        )));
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
        let is_drawn = self.scenario.is_none() && self.fault.is_none() && node_binary.is_none();
        let drawn = schedule::flags(target, seed, is_drawn);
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
                Some(target) => match options.keys().next().cloned() {
                    None => return Ok(target.clone()),
                    Some(option) => {
                        let why = format!("target {name} has no options; leave out {option}");
                        return Err(PlanError::Invalid(why));
                    }
                },
            };
        }
        let system = self.system.clone().expect("it is described");
        let system = System::new(system, &options)
            .map_err(|source| PlanError::Invalid(format!("target {name}: {source}")))?;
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
        Some(kind) => Err(PlanError::Invalid(format!(
            "target {} takes no orders of the kind `{kind}` with the flags of this plan; leave \
             out the faults that need it, or change node_flags",
            plan.target
        ))),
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
    let (least, most) = bounds.into_inner();
    Err(PlanError::Invalid(format!(
        "{key} = {value} is out of bounds: it must be from {least} to {most}"
    )))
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
