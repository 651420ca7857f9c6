//! Turns a draft into a plan: checks its settings and fills in the defaults.

#[cfg(test)]
mod tests;

use super::draft::{Draft, FULL_READ};
use super::episodes::{Episodes, TIME_MAX};
use super::error::{PlanError, within};
use super::external::limited_nemesis;
use super::nemeses::Nemeses;
use super::scenario::ScenarioDraft;
use super::schedule::{self, ExcludedFaults};
use super::size::size;
use super::worker::default_rate;
use super::{ClosingSteps, FORMAT, Plan, recipe};
use crate::config::names;
use crate::config::span::Span;
use crate::target::system::Description;
use crate::target::{System, Target, Targets, system};
use ordeal_nemesis::internal::{ClusterModel, FaultKind, FaultPlan, ScheduledFault, Topology};
use ordeal_nemesis::network::BackendPreference;
use ordeal_nemesis::planner::Nemesis;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

/// The allowed durations of the main phase. Longer tests should be split into several runs.
const TIME: RangeInclusive<Span> = Span::from_secs(1)..=Span::from_secs(24 * 3600);
const WARM_UP: RangeInclusive<Span> = Span::from_millis(0)..=Span::from_secs(300);
const OP_TIMEOUT: RangeInclusive<Span> = Span::from_millis(10)..=Span::from_secs(60);
const FULL_READ_TIMEOUT: RangeInclusive<Span> = Span::from_millis(10)..=Span::from_secs(600);
const RECOVERY: RangeInclusive<Span> = Span::from_secs(1)..=Span::from_secs(600);
const PROMOTE_AFTER: RangeInclusive<Span> = Span::from_millis(50)..=Span::from_secs(600);
const NODES: RangeInclusive<u32> = 1..=ordeal_nemesis::network::NODES_MAX as u32;
const RATE: RangeInclusive<u32> = 1..=100_000;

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
        let is_generated = !draft.lists_faults();
        let waits = [draft.await_elections, draft.await_recovery];
        let (closing, has_bound) = (draft.closing_keys(), draft.recovery_bound.is_some());
        let mut plan = draft.fill_defaults(&*target, defects, fresh_seed)?;
        if is_generated {
            plan.follow_target(&*target, waits);
        }
        plan.set_closing_steps(closing, is_generated);
        if !has_bound {
            plan.allow_for_tcp_backoff(*RECOVERY.end());
        }
        if has_random_flags && plan.faults().classes().contains(&FaultKind::Memory) {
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
        let (seed, key_lifetimes) = (self.seed.unwrap_or_else(fresh_seed), self.key_lifetimes());
        let (workload, load) = self.select_workload(target)?;
        let (node_binary, nodes) = (self.binary()?, self.node_count(target, seed)?);
        let model = self.model(nodes);
        let has_episodes = self.has_episodes(&model);
        // Hand-written faults or steps, and a custom node binary, get no random variation.
        let is_random = !self.lists_faults() && node_binary.is_none();
        let (episodes, (op_timeout, full_read)) = (self.take_episodes()?, self.timeouts()?);
        let workers = self.workers(workload, &*load, &model.topology, has_episodes)?;
        let time = self.default_time(&model, has_episodes);
        let [concurrency, long_timeout_clients, readers] = workers;
        let recovery = self.recovery_bound.unwrap_or(default_recovery(target));
        let random_flags = schedule::random_flags(target, seed, is_random);
        let directories = schedule::default_directories(target, is_random);
        let plan = Plan {
            format: FORMAT,
            target: target.name().to_owned(),
            workload,
            guarantees: self.resolve_guarantees(workload)?,
            level: self.level.clone(),
            loss_window: self.loss_window,
            nemesis: self.nemesis(&model, &episodes)?,
            nodes,
            sandbox: self.sandbox.unwrap_or_default(),
            network: self.network()?,
            disk: self.disk_setting()?,
            disk_capacity: self.disk_capacity,
            crash_first_start: self.crash_first_start.unwrap_or(false),
            time: within("time", self.time.unwrap_or(time), TIME)?,
            timing: self.timing(),
            closing: ClosingSteps::default(),
            warm_up: within("warm_up", self.warm_up(), WARM_UP)?,
            rate: within("rate", self.rate(workers), RATE)?,
            concurrency,
            long_timeout_clients,
            readers,
            key_lifetimes,
            op_timeout,
            full_read_timeout: full_read,
            recovery_bound: within("recovery_bound", recovery, RECOVERY)?,
            seed,
            stop_on_violation: self.stop_on_violation.unwrap_or(false),
            defects,
            directories: self.directories.unwrap_or(directories),
            tcp_backoff: self.tcp_backoff.unwrap_or_default(),
            unsurvivable: self.unsurvivable.unwrap_or(false),
            node_binary,
            node_flags: self.node_flags.unwrap_or(random_flags),
            promote_after: check_promote_after(self.promote_after)?,
            excluded_faults: ExcludedFaults::new(),
            admin_commands: self.admin_commands.unwrap_or(false),
            schedule: FaultPlan::default(),
            scenario: None,
            episodes,
            mix: self.mix,
            custom: self.custom,
            maelstrom: self.maelstrom,
            options: self.options.unwrap_or_default(),
            system: self.system,
        };
        let given = (self.fault, self.excluded_faults);
        with_faults(plan, target, self.scenario, given)
    }

    fn network(&self) -> Result<BackendPreference, PlanError> {
        let network = self.network.as_deref().map(BackendPreference::from_str);
        Ok(network.transpose()?.unwrap_or_default())
    }

    /// Returns the timeouts of a standard request and of a full read.
    fn timeouts(&self) -> Result<(Span, Span), PlanError> {
        let op_timeout = within("op_timeout", self.op_timeout.unwrap_or(secs(1)), OP_TIMEOUT)?;
        let full_read = self.full_read_timeout.unwrap_or(op_timeout.max(secs(10)));
        let full_read = within(self.spellings.name(FULL_READ), full_read, FULL_READ_TIMEOUT)?;
        Ok((op_timeout, full_read))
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

    /// Returns the default length of the main phase. Each further group adds to it.
    fn default_time(&self, model: &ClusterModel, has_episodes: bool) -> Span {
        if has_episodes {
            return TIME_MAX;
        }
        let further_groups = model.topology.groups().len() as u64 - 1;
        let generated = secs(30 + 20 * further_groups);
        let longest = |scenario: &ScenarioDraft| Span(scenario.longest().min(TIME.end().0));
        self.scenario.as_ref().map_or(generated, longest)
    }

    fn model(&self, nodes: u16) -> ClusterModel {
        let model = self.system.as_ref().map(|system| system.model(nodes));
        model.unwrap_or_else(|| ClusterModel::new(Topology::uniform(nodes)))
    }

    fn rate(&self, workers: [u32; 3]) -> u32 {
        let declared = self.system.as_ref().and_then(|system| system.rate);
        let rate = self.rate.or(declared.map(|rate| rate.get().into()));
        rate.unwrap_or(default_rate(workers))
    }

    fn node_count(&self, target: &dyn Target, seed: u64) -> Result<u16, PlanError> {
        let (options, system) = (
            self.options.clone().unwrap_or_default(),
            self.system.as_ref(),
        );
        let min = system.map_or(1, |system| system.min_nodes(&options));
        let listed = system
            .map(Description::external_nodes)
            .filter(|count| *count > 0);
        if let Some((listed, nodes)) = listed.zip(self.nodes).filter(|(it, nodes)| it != nodes) {
            return Err(PlanError::Invalid(format!(
                "the external cluster has {listed} nodes, but `nodes` is {nodes}; remove it"
            )));
        }
        // Flags or a binary of the user's own may be meant for the fixed default.
        let is_free = self.node_flags.is_none() && self.node_binary.is_none();
        let sizes = target
            .sizes()
            .filter(|_| is_free && self.has_default_faults());
        let varied =
            sizes.map(|sizes| size(&(min.max(*sizes.start())..=min.max(*sizes.end())), seed));
        let fixed = min.max(system.map_or(5, Description::default_nodes));
        let default = listed.or(varied).unwrap_or(fixed);
        let nodes = within("nodes", self.nodes.unwrap_or(default), min..=*NODES.end())?;
        Ok(u16::try_from(nodes).expect("the node count is within NODES"))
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

    fn nemesis(&self, model: &ClusterModel, episodes: &Episodes) -> Result<Nemeses, PlanError> {
        let system = self.system.as_ref().filter(|_| self.scenario.is_none());
        let (named, themes) = (self.nemesis.as_deref(), episodes.names());
        if let Some(limited) =
            system.and_then(|system| limited_nemesis(system, named, (model, &themes)))
        {
            return limited;
        }
        Ok(match &self.nemesis {
            Some(name) => Nemeses::parse(name, model, &themes)?,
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

/// Returns `plan` with its scenario, or else with the listed `faults` or generated ones.
fn with_faults(
    mut plan: Plan,
    target: &dyn Target,
    scenario: Option<ScenarioDraft>,
    (faults, excluded): (Option<Vec<ScheduledFault<String>>>, Option<ExcludedFaults>),
) -> Result<Plan, PlanError> {
    let faults = faults.or((!plan.episodes.is_empty()).then(Vec::new));
    let given = faults.map(|faults| (faults, excluded));
    let listed = given.as_ref().map_or(0, |(faults, _)| faults.len());
    if !plan.episodes.is_empty() && (listed > 0 || scenario.is_some()) {
        let message = "a plan with [[episode]] tables cannot also have [[fault]] tables or a \
                       [scenario]; remove one of them";
        return Err(PlanError::Invalid(message.to_owned()));
    }
    if let Some(scenario) = scenario {
        plan.scenario = Some(scenario.check(&plan, listed)?);
    } else {
        schedule::assign(&mut plan, target, given)?;
    }
    if plan.episodes.is_empty() {
        plan.episodes = Episodes::default();
    }
    let plan = plan.check_external()?.check_sandbox()?.check_disk()?;
    check_admin_commands(plan.check_network()?, target)
}

/// Returns `plan` if the target supports every admin command that its faults use.
fn check_admin_commands(plan: Plan, target: &dyn Target) -> Result<Plan, PlanError> {
    let supported = target.orders(&plan.node_flags);
    let is_declared = plan.capabilities().declares_admin_commands;
    let faults = plan.faults().into_owned();
    let needed = faults
        .faults
        .iter()
        .filter_map(|one| one.fault.admin_kind());
    match needed.filter(|kind| !supported.contains(kind)).min() {
        None => Ok(plan),
        Some(kind) if is_declared => Err(PlanError::Invalid(format!(
            "target {} does not support the admin command `{kind}`; remove the faults that use it, \
             or declare it under [admin]",
            plan.target
        ))),
        Some(kind) => Err(PlanError::Invalid(format!(
            "target {} does not support the admin command `{kind}` with these node flags; remove \
             the faults that use it, or change node_flags",
            plan.target
        ))),
    }
}

impl Plan {
    /// Returns the plan if its network backend can inject all of its faults.
    fn check_network(self) -> Result<Self, PlanError> {
        let faults = self.faults().into_owned().faults;
        match faults.iter().find(|one| one.fault.needs_switch()) {
            Some(one) if self.network == BackendPreference::Iptables => {
                Err(PlanError::Invalid(format!(
                    "iptables cannot inject fault {} ({}); remove it, or use `--network switch`",
                    one.id, one.fault
                )))
            }
            _ => Ok(self),
        }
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
