//! The draft of a plan: the settings from flags and plan files, and their validation.

#[cfg(test)]
mod tests;

use super::nemeses::Nemeses;
use super::scenario::ScenarioDraft;
use super::schedule::{self, ExcludedFaults};
use super::timing::SpanRange;
use super::worker::default_rate;
use super::workload::check_stop_on_violation;
use super::{FORMAT, Plan, PlanError, recipe};
use crate::alias::{Alias, HiddenKeys, Spellings};
use crate::capacity::Capacity;
use crate::names;
use crate::span::Span;
use crate::target::system::{self, Description};
use crate::target::{System, Target, Targets};
use clap::Args;
use clap::builder::{PossibleValuesParser, StringValueParser, TypedValueParser};
use ordeal_nemesis::disk::Directories;
use ordeal_nemesis::network::{BackendPreference, TcpBackoff};
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::{FaultClass, PlannedFault, Schedule};
use ordeal_workloads::Mix;
use ordeal_workloads::set::WORKERS_MAX;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

/// The size limit of a plan file. It fits a day of faults at one per second.
const PLAN_BYTES_MAX: u64 = 16 << 20;
/// The allowed durations of the main phase. Longer tests should be split into several runs.
const TIME: RangeInclusive<Span> = Span::from_secs(1)..=Span::from_secs(24 * 3600);
const WARM_UP: RangeInclusive<Span> = Span::from_millis(0)..=Span::from_secs(300);
const OP_TIMEOUT: RangeInclusive<Span> = Span::from_millis(10)..=Span::from_secs(60);
const FULL_READ_TIMEOUT: RangeInclusive<Span> = Span::from_millis(10)..=Span::from_secs(600);
const RECOVERY: RangeInclusive<Span> = Span::from_secs(1)..=Span::from_secs(600);
const PROMOTE_AFTER: RangeInclusive<Span> = Span::from_millis(50)..=Span::from_secs(600);
const NODES: RangeInclusive<u32> = 1..=ordeal_nemesis::network::NODES_MAX as u32;
const RATE: RangeInclusive<u32> = 1..=100_000;
pub(super) const CONCURRENCY: RangeInclusive<u32> = 1..=WORKERS_MAX;

pub(super) const LONG_TIMEOUT_CLIENTS: Alias = Alias::new("patient", "long_timeout_clients");
const FULL_READ: Alias = Alias::new("whole_read_timeout", "full_read_timeout");
pub(super) const HIDDEN_KEYS: HiddenKeys = HiddenKeys {
    aliases: &[
        LONG_TIMEOUT_CLIENTS,
        FULL_READ,
        Alias::new("left_out", "excluded_faults"),
        Alias::new("orders_between", "admin_commands"),
    ],
    unlisted: &["network_used", "disk_used"],
};

/// An unvalidated plan in which every setting is optional. Each field is a key of a plan file and,
/// unless it is skipped, a flag of `ordeal run`.
#[derive(Args, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(crate) struct Draft {
    /// System to test: a name from `ordeal list`, or the path of a target.toml or its directory
    /// [default: raft]
    #[arg(long, value_name = "NAME|PATH")]
    pub(crate) target: Option<String>,
    /// Workload to run: a name from `ordeal list`, or the path of a workload mix file [default:
    /// mixed, if the target supports it; register with --node-binary]
    #[arg(long, value_name = "NAME|PATH")]
    pub(crate) workload: Option<String>,
    /// Kinds of faults to inject: a nemesis from `ordeal list`, or several, such as kill,partition
    /// [default: mixed]
    #[arg(long, value_name = "NAME")]
    pub(crate) nemesis: Option<String>,
    /// Duration of each fault, such as 5s or 2s..8s. Faults then do not overlap [default: 1s..5s;
    /// a fault that takes out the leader also lasts until there is a new one]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) fault_duration: Option<SpanRange>,
    /// Time from one fault's heal to the next fault, such as 5s or 2s..8s [default: faults start
    /// every 1s..5s, and wait for the cluster to recover unless they overlap]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) fault_interval: Option<SpanRange>,
    /// Number of nodes [default: 5]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) nodes: Option<u32>,
    /// Network backend: auto, iptables (with tc) or switch [default: auto, which uses iptables if
    /// it supports all planned faults]
    #[arg(long, value_name = "NAME")]
    pub(crate) network: Option<String>,
    /// Disk backend: auto, fuse (a simulated disk), seccomp (no power loss or corruption), or a
    /// real ext4 or xfs on a loop device, which needs root [default: auto, which uses fuse if it is
    /// available]
    #[arg(long, value_name = "NAME")]
    pub(crate) disk: Option<String>,
    /// Capacity of each node's disk, with the fuse, ext4 and xfs backends [default: 4GiB]
    #[arg(long, value_name = "SIZE")]
    pub(crate) disk_capacity: Option<Capacity>,
    /// Cut power to all nodes right after the first acknowledged write, instead of waiting for all
    /// nodes and flushing their new installation
    #[arg(long, num_args = 0, default_missing_value = "true")]
    pub(crate) crash_first_start: Option<bool>,
    /// Duration of the fault injection phase [default: 30s]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) time: Option<Span>,
    /// Time that clients run before the first fault [default: 1s]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) warm_up: Option<Span>,
    /// Total request rate in operations per second [default: 20 per standard client, 4 per
    /// long-timeout client, 10 per reader]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) rate: Option<u32>,
    /// Number of standard clients. If set, long-timeout clients and readers default to 0 [default:
    /// 10]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) concurrency: Option<u32>,
    /// Number of additional clients with six times the request timeout [default: 5 per node]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    #[serde(rename(serialize = "patient"))]
    pub(crate) long_timeout_clients: Option<u32>,
    /// Number of additional clients that only read, with a quarter of the request timeout [default:
    /// 1 per node, if the workload has reads]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) readers: Option<u32>,
    /// Request timeout [default: 1s]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) op_timeout: Option<Span>,
    /// Time after the last heal within which every node must serve requests [default: 15s, or the
    /// target's restart timeout plus 5s if that is longer]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) recovery_bound: Option<Span>,
    /// Seed for all random choices [default: random]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) seed: Option<u64>,
    /// End the fault injection phase as soon as a violation is certain, then heal and check as
    /// usual
    #[arg(long, num_args = 0, default_missing_value = "true")]
    pub(crate) stop_on_violation: Option<bool>,
    /// Enable a seeded defect in the target; repeatable. Unless --workload and --nemesis are set,
    /// also selects ones that expose it
    #[arg(long = "defect", value_name = "NAME")]
    pub(crate) defects: Option<Vec<String>>,
    /// When a directory entry survives a power loss: after any fsync (journalled), or only after an
    /// fsync of that directory (strict) [default: journalled; strict for the bundled node with
    /// random faults]
    #[arg(long, value_parser = one_of::<Directories>(["journalled", "strict"]))]
    pub(crate) directories: Option<Directories>,
    /// TCP retransmission backoff. bounded limits it to 1s if the kernel allows, or to at most 4s
    /// if a fault lasts over 4 minutes, so that connections survive the fault. kernel keeps the
    /// kernel's backoff, and the delay that it adds after a partition is measured [default:
    /// bounded]
    #[arg(long, value_parser = one_of::<TcpBackoff>(["bounded", "kernel"]))]
    pub(crate) tcp_backoff: Option<TcpBackoff>,
    /// Allow faults that a correct cluster may not survive: destroying too many disks, or erasing a
    /// node's data while the other nodes may not have a copy
    #[arg(long, num_args = 0, default_missing_value = "true")]
    pub(crate) unsurvivable: Option<bool>,
    /// Run this executable instead of the bundled node. It gets the same arguments (`node`, then
    /// the flags in `ordeal node --help`) and must serve the same HTTP API
    #[arg(long, value_name = "PATH", value_parser = StringValueParser::new().map(PathBuf::from))]
    pub(crate) node_binary: Option<PathBuf>,
    /// Pass an extra flag to every node; repeatable. Replaces the flags that --defect selects
    #[arg(long = "node-flag", value_name = "FLAG", allow_hyphen_values = true)]
    pub(crate) node_flags: Option<Vec<String>>,
    /// For targets without leader election: promote the most up-to-date node after a majority has
    /// had no contact with the primary for this long [default: never]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub(crate) promote_after: Option<Span>,

    // The remaining keys have no flags.
    /// The version of the plan format.
    #[arg(skip)]
    pub(crate) format: Option<u32>,
    /// The backends that an earlier run used. Ignored, because this machine may have different
    /// ones.
    #[serde(rename = "network_used")]
    #[arg(skip)]
    pub(crate) _network_used: Option<String>,
    #[serde(rename = "disk_used")]
    #[arg(skip)]
    pub(crate) _disk_used: Option<String>,
    #[arg(skip)]
    #[serde(rename(serialize = "left_out"))]
    pub(crate) excluded_faults: Option<ExcludedFaults>,
    #[arg(skip)]
    #[serde(rename(serialize = "orders_between"))]
    pub(crate) admin_commands: Option<bool>,
    #[arg(skip)]
    #[serde(rename(serialize = "whole_read_timeout"))]
    pub(crate) full_read_timeout: Option<Span>,
    #[arg(skip)]
    pub(crate) await_elections: Option<bool>,
    #[arg(skip)]
    pub(crate) await_recovery: Option<bool>,
    /// An explicit fault schedule. If absent, one is generated.
    #[arg(skip)]
    pub(crate) fault: Option<Vec<PlannedFault>>,
    /// A script that replaces the schedule.
    #[serde(skip_serializing)]
    #[arg(skip)]
    pub(crate) scenario: Option<ScenarioDraft>,
    #[arg(skip)]
    pub(crate) mix: Option<Mix>,
    #[arg(skip)]
    pub(crate) options: Option<BTreeMap<String, String>>,
    #[arg(skip)]
    pub(crate) system: Option<Description>,
    #[arg(skip)]
    #[serde(skip)]
    pub(crate) spellings: Spellings,
}

impl Serialize for Draft {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Draft::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Draft {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut spellings = Spellings::default();
        let draft = Draft::deserialize(HIDDEN_KEYS.resolve(deserializer, &mut spellings))?;
        Ok(Draft { spellings, ..draft })
    }
}

/// Returns a parser for a flag that accepts one of `names`, spelled as in a plan file.
fn one_of<T>(names: [&'static str; 2]) -> impl TypedValueParser<Value = T>
where
    T: DeserializeOwned + Clone + Send + Sync + 'static,
{
    PossibleValuesParser::new(names).try_map(|name| serde_json::from_value(name.into()))
}

/// Reads a plan file.
///
/// # Errors
/// If the file is unreadable or is not a plan.
pub(crate) fn read(path: &Path) -> Result<Draft, PlanError> {
    let directory = path.parent().unwrap_or(path);
    if !path.exists() && directory.join("target.toml").is_file() {
        return Err(PlanError::Invalid(format!(
            "{0} is a target directory, not a plan; use `ordeal run --target {0}`",
            directory.display()
        )));
    }
    let mut draft = parse(&read_text(path)?, path)?;
    if let Some(system) = &mut draft.system {
        let resolved = system.resolve_programs(directory);
        resolved.map_err(|error| PlanError::Invalid(error.to_string()))?;
    }
    Ok(draft)
}

/// Reads a file of less than [`PLAN_BYTES_MAX`] bytes.
pub(super) fn read_text(path: &Path) -> Result<String, PlanError> {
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

/// Parses `text` as a plan. `path` is used in error messages only.
///
/// # Errors
/// If `text` is not a plan.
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
    /// Validates the draft, fills in the defaults and generates the fault schedule.
    ///
    /// `fresh_seed` is called only if the draft has no seed.
    ///
    /// # Errors
    /// The first invalid setting.
    pub(crate) fn validate(
        mut self,
        targets: &Targets,
        fresh_seed: impl FnOnce() -> u64,
    ) -> Result<Plan, PlanError> {
        self.check_format()?;
        let target = self.find_target(targets)?;
        let defects = known_defects(&*target, self.defects.clone().unwrap_or_default())?;
        let mut draft = recipe::apply(self, &defects)?;
        draft.target = Some(target.name().to_owned());
        let has_random_flags = draft.node_flags.is_none();
        let is_generated = draft.fault.is_none() && draft.scenario.is_none();
        let waits = [draft.await_elections, draft.await_recovery];
        let mut plan = draft.fill_defaults(&*target, defects, fresh_seed)?;
        if is_generated {
            plan.follow_target(&*target, waits);
        }
        if has_random_flags && plan.schedule.classes().contains(&FaultClass::Memory) {
            plan.node_flags.retain(|flag| !target.saves_memory(flag));
        }
        Ok(plan)
    }

    fn fill_defaults(
        mut self,
        target: &dyn Target,
        defects: Vec<String>,
        fresh_seed: impl FnOnce() -> u64,
    ) -> Result<Plan, PlanError> {
        let seed = self.seed.unwrap_or_else(fresh_seed);
        let (workload, load) = self.select_workload(target)?;
        let network = self.network.as_deref().map(BackendPreference::from_str);
        let (node_binary, min_nodes) = (self.binary()?, self.min_nodes());
        let nodes = self.nodes.unwrap_or(min_nodes.max(5));
        let nodes = within("nodes", nodes, min_nodes..=*NODES.end())?;
        let op_timeout = within("op_timeout", self.op_timeout.unwrap_or(secs(1)), OP_TIMEOUT)?;
        let full_read = self.full_read_timeout.unwrap_or(op_timeout.max(secs(10)));
        let full_read = within(self.spellings.name(FULL_READ), full_read, FULL_READ_TIMEOUT)?;
        let workers = self.workers(workload, &*load, nodes)?;
        let [concurrency, long_timeout_clients, readers] = workers;
        let recovery = self.recovery_bound.unwrap_or(default_recovery(target));
        let stops = self.stop_on_violation.unwrap_or(false);
        // Hand-written faults or steps, and a custom node binary, get no random variation.
        let is_random = self.scenario.is_none() && self.fault.is_none() && node_binary.is_none();
        let random_flags = schedule::random_flags(target, seed, is_random);
        let directories = || schedule::default_directories(target, is_random);
        let mut plan = Plan {
            format: FORMAT,
            target: target.name().to_owned(),
            workload,
            nemesis: self.nemesis()?,
            nodes: u16::try_from(nodes).expect("the node count is within NODES"),
            network: network.transpose()?.unwrap_or_default(),
            network_used: None,
            disk: self.disk_setting()?,
            disk_capacity: self.disk_capacity,
            crash_first_start: self.crash_first_start.unwrap_or(false),
            disk_used: None,
            time: within("time", self.time.unwrap_or(self.default_time()), TIME)?,
            timing: self.timing(),
            warm_up: within("warm_up", self.warm_up(), WARM_UP)?,
            rate: within("rate", self.rate.unwrap_or(default_rate(workers)), RATE)?,
            concurrency,
            long_timeout_clients,
            readers,
            op_timeout,
            full_read_timeout: full_read,
            recovery_bound: within("recovery_bound", recovery, RECOVERY)?,
            seed,
            stop_on_violation: check_stop_on_violation(stops, workload, &*load)?,
            defects,
            directories: self.directories.unwrap_or_else(directories),
            tcp_backoff: self.tcp_backoff.unwrap_or_default(),
            unsurvivable: self.unsurvivable.unwrap_or(false),
            node_binary,
            node_flags: self.node_flags.unwrap_or(random_flags),
            promote_after: check_promote_after(self.promote_after)?,
            excluded_faults: ExcludedFaults::new(),
            admin_commands: self.admin_commands.unwrap_or(false),
            schedule: Schedule::default(),
            scenario: None,
            mix: self.mix,
            options: self.options.unwrap_or_default(),
            system: self.system,
        };
        if let Some(scenario) = self.scenario {
            plan.scenario = Some(scenario.check(&plan, self.fault.as_deref())?);
        } else {
            let given = self.fault.map(|faults| (faults, self.excluded_faults));
            schedule::assign(&mut plan, target, given)?;
        }
        check_admin_commands(plan.check_disk()?, target)
    }

    /// Resolves the target: the draft's own description, one of `targets`, or a built-in system.
    /// For a built-in system, also stores its description in the draft.
    fn find_target(&mut self, targets: &Targets) -> Result<Arc<dyn Target>, PlanError> {
        let name = self.target.clone();
        let embedded = self.system.as_ref().map(|system| system.name.clone());
        let name = name.or(embedded).unwrap_or_else(|| "raft".to_owned());
        let options = self.options.clone().unwrap_or_default();
        if self.system.is_none() {
            names::exact("target", &name, targets.names())?;
            self.system = match targets.get(&name) {
                None => system::built_in(&name),
                Some(target) => match options.keys().next().cloned() {
                    None => return Ok(target.clone()),
                    Some(option) => {
                        let reason =
                            format!("target {name} has no options; remove the option {option}");
                        return Err(PlanError::Invalid(reason));
                    }
                },
            };
        }
        let system = self
            .system
            .clone()
            .expect("a target that is not in Rust has a description");
        let system = System::new(system, &options)
            .map_err(|source| PlanError::Invalid(format!("target {name}: {source}")))?;
        Ok(Arc::new(system))
    }

    fn default_time(&self) -> Span {
        let longest = |scenario: &ScenarioDraft| Span(scenario.longest().min(TIME.end().0));
        self.scenario.as_ref().map_or(secs(30), longest)
    }

    /// Returns the minimum cluster size for the target and its options.
    fn min_nodes(&self) -> u32 {
        let options = self.options.clone().unwrap_or_default();
        let system = self.system.as_ref();
        system.map_or(1, |system| system.min_nodes(&options))
    }

    fn binary(&self) -> Result<Option<PathBuf>, PlanError> {
        match (&self.node_binary, &self.system) {
            (Some(path), Some(_)) => Err(PlanError::Binary {
                path: path.clone(),
                reason: "this target is configured by a target.toml, whose `command` names the \
                     executable; put your build first in PATH, or edit a copy of the target \
                     (`ordeal target new DIR --like NAME`)"
                    .to_owned(),
            }),
            (path, _) => path.as_deref().map(resolve_executable).transpose(),
        }
    }

    fn nemesis(&self) -> Result<Nemeses, PlanError> {
        Ok(match &self.nemesis {
            Some(name) => name.parse()?,
            None if self.scenario.is_some() => Nemesis::None.into(),
            None => Nemesis::Mixed.into(),
        })
    }

    fn check_format(&self) -> Result<(), PlanError> {
        match self.format.filter(|format| *format != FORMAT) {
            Some(format) => Err(PlanError::Format(format)),
            None => Ok(()),
        }
    }
}

/// Returns `plan` if the target supports every admin command that its faults use.
fn check_admin_commands(plan: Plan, target: &dyn Target) -> Result<Plan, PlanError> {
    let supported = target.orders(&plan.node_flags);
    let needed = plan.faults().admin_command_kinds().into_iter();
    match needed.filter(|kind| !supported.contains(kind)).min() {
        None => Ok(plan),
        Some(kind) => Err(PlanError::Invalid(format!(
            "target {} does not support the admin command `{kind}` with these node flags; remove \
             the faults that use it, or change node_flags",
            plan.target
        ))),
    }
}

fn check_promote_after(after: Option<Span>) -> Result<Option<Span>, PlanError> {
    after
        .map(|after| within("promote_after", after, PROMOTE_AFTER))
        .transpose()
}

/// Returns the default recovery bound. It allows a node that restarts at the last heal its full
/// restart timeout, plus 5 s to serve a request.
fn default_recovery(target: &dyn Target) -> Span {
    let serve = target.times().serve.min(RECOVERY.end().0 - secs(5).0);
    secs(15).max(Span(serve + secs(5).0))
}

const fn secs(count: u64) -> Span {
    Span::from_secs(count)
}

/// Removes duplicates from `defects`, and checks that the target has all of them.
fn known_defects(target: &dyn Target, mut defects: Vec<String>) -> Result<Vec<String>, PlanError> {
    let mut seen = BTreeSet::new();
    defects.retain(|defect| seen.insert(defect.clone()));
    for defect in &defects {
        let known = target.defects();
        names::exact("defect", defect, known.iter().map(|(name, _)| *name))?;
    }
    Ok(defects)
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

/// Checks that `path` is executable and makes it absolute, because nodes run in other directories.
fn resolve_executable(path: &Path) -> Result<PathBuf, PlanError> {
    use std::os::unix::fs::PermissionsExt;
    let binary = |reason: String| PlanError::Binary {
        path: path.to_owned(),
        reason,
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
