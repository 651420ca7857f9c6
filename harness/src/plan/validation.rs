//! Turns a draft into a plan: checks its settings and fills in the defaults.

mod faults;
mod nodes;
#[cfg(test)]
mod tests;

use super::draft::{Draft, FULL_READ};
use super::episodes::TIME_MAX;
use super::error::{PlanError, within};
use super::external::limited_nemesis;
use super::faults::{Episodes, FaultPolicy, Faults};
use super::nemeses::Nemeses;
use super::pace::DEFAULT_TIMEOUT;
use super::scenario::ScenarioDraft;
use super::schedule::{self, ExcludedFaults};
use super::settings::{
    BackendSettings, CheckSettings, ClientSettings, ClusterSettings, InjectionSettings,
    PhaseSettings,
};
use super::timing::WaitKeys;
use super::{ClosingSteps, FORMAT, Plan, recipe, variation};
use crate::config::names;
use crate::config::span::Span;
use crate::target::{System, Target, Targets, system};
use ordeal_nemesis::internal::{ClusterModel, FaultKind, FaultPlan, Topology};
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
        let waits = WaitKeys {
            elections: draft.await_elections,
            recovery: draft.await_recovery,
        };
        let closing = draft.closing_keys();
        let has_recovery_bound = draft.recovery_bound.is_some();
        let has_warm_up = draft.warm_up.is_some();
        let mut plan = draft.fill_defaults(&*target, defects, fresh_seed)?;
        if is_generated {
            plan.follow_target(&*target, waits);
        }
        plan.set_closing_steps(closing, is_generated);
        if !has_recovery_bound {
            plan.allow_for_tcp_backoff(*RECOVERY.end());
        }
        if is_generated && !has_warm_up {
            plan.warm_up_beyond_loss_window(*WARM_UP.end());
        }
        if has_random_flags && favors_memory_faults(&plan) {
            plan.cluster
                .node_flags
                .retain(|flag| !target.saves_memory(flag));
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
        let node_binary = self.binary()?;
        let nodes = self.node_count(target, seed)?;
        let model = self.model(nodes);
        let policy = self.fault_policy(&model);
        // Hand-written faults or steps, and a custom node binary, get no random variation.
        let is_random = !self.lists_faults() && node_binary.is_none();
        let clients = self.client_settings(target, &model.topology, policy)?;
        let episodes = self.take_episodes(&model)?;
        let random_flags = variation::random_flags(target, seed, is_random);
        let plan = Plan {
            format: FORMAT,
            seed,
            checks: CheckSettings {
                guarantees: self.resolve_guarantees(clients.workload)?,
                level: self.level.clone(),
                loss_window: self.loss_window,
                min_rounds: self.min_rounds,
                min_operations: self.min_operations,
            },
            injection: InjectionSettings {
                nemesis: self.nemesis(&model, &episodes, policy)?,
                timing: self.timing(),
                unsurvivable: self.unsurvivable.unwrap_or(false),
                excluded_faults: ExcludedFaults::new(),
                event_obstacle: None,
                admin_commands: self.admin_commands.unwrap_or(false),
            },
            backends: self.backend_settings(target, is_random)?,
            phases: self.phase_settings(target, self.default_time(&model, policy, target))?,
            cluster: ClusterSettings {
                target: target.name().to_owned(),
                system: self.system.take(),
                options: self.options.take().unwrap_or_default(),
                nodes,
                node_binary,
                node_flags: self.node_flags.take().unwrap_or(random_flags),
                defects,
                promote_after: check_promote_after(self.promote_after)?,
            },
            clients,
            faults: Faults::Schedule(FaultPlan::default()),
        };
        faults::add(plan, self, episodes, target)
    }

    fn client_settings(
        &mut self,
        target: &dyn Target,
        topology: &Topology,
        policy: FaultPolicy,
    ) -> Result<ClientSettings, PlanError> {
        let key_lifetimes = self.key_lifetimes(policy);
        let (workload, load) = self.select_workload(target, policy)?;
        let (any_seed, any_worker) = (0, 0);
        let has_reads = load.read_generator(any_seed, any_worker).is_some();

        self.inherit_pace(has_reads);
        let (op_timeout, full_read_timeout) = self.timeouts()?;
        let workers = self.workers(workload, has_reads, topology, policy)?;
        Ok(ClientSettings {
            workload,
            has_workload: self.has_workload(),
            mix: self.mix.clone(),
            custom: self.custom.clone(),
            maelstrom: self.maelstrom.clone(),
            key_lifetimes,
            rate: within("rate", self.rate.unwrap_or(workers.default_rate()), RATE)?,
            concurrency: workers.standard,
            long_timeout_clients: workers.long_timeout,
            readers: workers.readers,
            measure: self.measurable(),
            measured_rate: self.measured_rate,
            op_timeout,
            full_read_timeout,
        })
    }

    fn backend_settings(
        &self,
        target: &dyn Target,
        is_random: bool,
    ) -> Result<BackendSettings, PlanError> {
        let directories = schedule::default_directories(target, is_random);
        Ok(BackendSettings {
            sandbox: self.sandbox.unwrap_or_default(),
            network: self.network()?,
            tcp_backoff: self.tcp_backoff.unwrap_or_default(),
            disk: self.disk_setting()?,
            prefers_fuse: false,
            disk_capacity: self.disk_capacity,
            directories: self.directories.unwrap_or(directories),
        })
    }

    fn phase_settings(
        &self,
        target: &dyn Target,
        default_time: Span,
    ) -> Result<PhaseSettings, PlanError> {
        let recovery = self.recovery_bound.unwrap_or(default_recovery(target));
        Ok(PhaseSettings {
            crash_first_start: self.crash_first_start.unwrap_or(false),
            time: within("time", self.time.unwrap_or(default_time), TIME)?,
            warm_up: within("warm_up", self.warm_up(), WARM_UP)?,
            stop_on_violation: self.stop_on_violation.unwrap_or(false),
            recovery_bound: within("recovery_bound", recovery, RECOVERY)?,
            closing: ClosingSteps::default(),
        })
    }

    fn network(&self) -> Result<BackendPreference, PlanError> {
        let network = self.network.as_deref().map(BackendPreference::from_str);
        Ok(network.transpose()?.unwrap_or_default())
    }

    /// Returns the timeouts of a standard request and of a full read.
    fn timeouts(&self) -> Result<(Span, Span), PlanError> {
        let op_timeout = within(
            "op_timeout",
            self.op_timeout.unwrap_or(DEFAULT_TIMEOUT),
            OP_TIMEOUT,
        )?;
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
    fn default_time(&self, model: &ClusterModel, policy: FaultPolicy, target: &dyn Target) -> Span {
        if !policy.is_timed && self.scenario.is_none() {
            return TIME_MAX;
        }
        let further_groups = model.topology.groups().len() as u64 - 1;
        let generated = secs(30 + 20 * further_groups);
        let election = target.times().elect;
        let longest = |scenario: &ScenarioDraft| Span(scenario.longest(election).min(TIME.end().0));
        self.scenario.as_ref().map_or(generated, longest)
    }

    fn model(&self, nodes: u16) -> ClusterModel {
        let model = self.system.as_ref().map(|system| system.model(nodes));
        model.unwrap_or_else(|| ClusterModel::new(Topology::uniform(nodes)))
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

    fn nemesis(
        &self,
        model: &ClusterModel,
        episodes: &Episodes,
        policy: FaultPolicy,
    ) -> Result<Nemeses, PlanError> {
        let themes = episodes.names();
        if policy.can_be_generated
            && let Some(system) = &self.system
            && let Some(limited) = limited_nemesis(system, self.nemesis.as_deref(), model, &themes)
        {
            return limited;
        }
        Ok(match &self.nemesis {
            Some(name) => Nemeses::parse(name, model, &themes)?,
            None if policy.can_be_generated => Nemesis::Mixed.into(),
            None => Nemesis::None.into(),
        })
    }

    fn check_format(&self) -> Result<(), PlanError> {
        match self.format.filter(|format| *format != FORMAT) {
            Some(format) => Err(PlanError::Format(format)),
            None => Ok(()),
        }
    }
}

/// Returns true if `plan` does without the random flags that could leave its memory faults without
/// effect. Every default plan has such a fault, so there the flags take precedence.
fn favors_memory_faults(plan: &Plan) -> bool {
    let is_default = plan.injection.nemesis == Nemesis::Mixed && !plan.faults.episodes().is_empty();
    let has_memory_fault = plan
        .possible_faults()
        .classes()
        .contains(&FaultKind::Memory);
    has_memory_fault && !is_default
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
    let unusable = |reason: String| PlanError::Binary {
        path: path.to_owned(),
        reason,
    };
    let metadata = path
        .metadata()
        .map_err(|error| unusable(error.to_string()))?;
    if !metadata.is_file() {
        return Err(unusable("it is not a file".into()));
    }
    if metadata.permissions().mode() & 0o111 == 0 {
        return Err(unusable("it is not executable".into()));
    }
    path.canonicalize()
        .map_err(|error| unusable(error.to_string()))
}
