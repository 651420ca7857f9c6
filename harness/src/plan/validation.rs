//! Turns a draft into a plan: checks its settings, fills in the defaults, and adds the faults.
//!
//! The sections are built in a fixed order, which decides the error that the user sees first.

mod clients;
mod fault_defaults;
mod guarantees;
mod nodes;
#[cfg(test)]
mod tests;
mod workload;

use super::backends::BackendSettings;
use super::checks::CheckSettings;
use super::cluster::ClusterSettings;
use super::draft::Draft;
use super::error::{PlanError, within};
use super::fault_support::FaultSupport;
use super::faults::{Episodes, FaultSource, Faults, Pacing};
use super::generation::{FaultGenerator, check_schedule};
use super::injection::{ExcludedFaults, FaultTiming, InjectionSettings};
use super::nemeses::Nemeses;
use super::phases::{ClosingSteps, EPISODES_TIME_LIMIT, PhaseSettings, TIME_MAX};
use super::{FORMAT, Plan, recipe, themes, variation};
use crate::config::names;
use crate::config::span::Span;
use crate::target::system::{self, Description};
use crate::target::{System, Target, Targets};
use clients::ClientsBuilder;
use fault_defaults::FaultDefaults;
use ordeal_nemesis::disk::Directories;
use ordeal_nemesis::internal::{ClusterModel, FaultPlan, ScheduledFault};
use ordeal_nemesis::network::BackendPreference;
use ordeal_nemesis::planner::Nemesis;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use workload::{SelectedWorkload, WorkloadSelector};

// The allowed values of the plan keys with these names.
const TIME: RangeInclusive<Span> = Span::from_secs(1)..=TIME_MAX;
const WARM_UP: RangeInclusive<Span> = Span::from_millis(0)..=Span::from_secs(300);
const RECOVERY_BOUND: RangeInclusive<Span> = Span::from_secs(1)..=Span::from_secs(600);
const PROMOTE_AFTER: RangeInclusive<Span> = Span::from_millis(50)..=Span::from_secs(600);

/// Validates `draft`, fills in the defaults, and generates the faults unless it lists them.
///
/// `fresh_seed` is called only if the draft has no seed.
///
/// # Errors
/// The first invalid setting.
pub(crate) fn validate(
    mut draft: Draft,
    targets: &Targets,
    fresh_seed: impl FnOnce() -> u64,
) -> Result<Plan, PlanError> {
    if let Some(format) = draft.format.filter(|format| *format != FORMAT) {
        return Err(PlanError::Format(format));
    }
    let target = &*resolve_target(&mut draft, targets)?;
    let defects = known_defects(target, draft.defects.clone().unwrap_or_default())?;
    let mut draft = recipe::apply(draft, &defects)?;

    let seed = draft.seed.unwrap_or_else(fresh_seed);
    let node_binary = node_binary(&draft)?;
    let nodes = nodes::count(&draft, target, seed)?;
    let workload = WorkloadSelector::new(&draft, target).select()?;
    clients::inherit_pace(&mut draft, &workload);

    let builder = PlanBuilder {
        model: draft.model(nodes),
        draft: &draft,
        target,
        seed,
        nodes,
        node_binary,
        defects,
    };
    let mut plan = builder.build(workload)?;
    FaultSupport::new(&plan, target).check_plan()?;
    FaultDefaults::new(&mut plan, &draft, target).fill();
    Ok(plan)
}

/// The builder of a plan's sections, with the choices on which several of them depend.
struct PlanBuilder<'a> {
    draft: &'a Draft,
    target: &'a dyn Target,
    seed: u64,
    nodes: u16,
    model: ClusterModel,
    node_binary: Option<PathBuf>,
    defects: Vec<String>,
}

impl PlanBuilder<'_> {
    fn build(&self, workload: SelectedWorkload) -> Result<Plan, PlanError> {
        let clients = ClientsBuilder::new(self.draft, &self.model).build(workload)?;
        let episodes = self.episode_keys()?;
        let checks = CheckSettings {
            guarantees: guarantees::resolve(self.draft, &clients)?,
            level: self.draft.level.clone(),
            loss_window: self.draft.loss_window,
            min_rounds: self.draft.min_rounds,
            min_operations: self.draft.min_operations,
        };

        let mut plan = Plan {
            format: FORMAT,
            seed: self.seed,
            clients,
            checks,
            injection: self.injection(&episodes)?,
            backends: self.backends()?,
            phases: self.phases()?,
            cluster: self.cluster()?,
            // The faults depend on all other sections.
            faults: Faults::Schedule(FaultPlan::default()),
        };
        self.add_faults(&mut plan, episodes)?;
        Ok(plan)
    }

    /// Returns true if the seed may vary the target's settings. Faults or steps that the user
    /// wrote, and a custom node binary, may rely on the defaults.
    fn varies_settings(&self) -> bool {
        !self.draft.lists_faults() && self.node_binary.is_none()
    }

    /// Collects the draft's episodes and their settings. The episodes are validated later, by
    /// [`Self::add_faults`].
    fn episode_keys(&self) -> Result<Episodes, PlanError> {
        let draft = self.draft;
        // Themes are checked only if episodes will be generated from them. A stored plan already
        // lists its episodes, and its themes may have passed the laxer checks of an earlier
        // release.
        if draft.episode.is_none() {
            for theme in draft.theme.iter().flatten() {
                themes::check(theme, &self.model)?;
            }
        }

        // If the user sets a time, newly generated episodes repeat until it is up.
        let fills_time_by_default = draft.time.is_some() && draft.episode.is_none();
        Ok(Episodes {
            fills_time: Some(draft.fills_time.unwrap_or(fills_time_by_default)),
            is_limited: false,
            must_fail_over: draft.must_fail_over,
            availability: draft.availability,
            omitted_themes: draft.omitted_themes.clone().unwrap_or_default(),
            themes: draft.theme.clone().unwrap_or_default(),
            list: draft.episode.clone().unwrap_or_default(),
            possible: FaultPlan::default(),
        })
    }

    fn injection(&self, episodes: &Episodes) -> Result<InjectionSettings, PlanError> {
        let draft = self.draft;
        Ok(InjectionSettings {
            nemesis: self.nemesis(&episodes.names())?,
            timing: FaultTiming {
                fault_duration: draft.fault_duration,
                fault_interval: draft.fault_interval,
                await_elections: draft.await_elections.unwrap_or(false),
                await_recovery: draft.await_recovery.unwrap_or(false),
            },
            unsurvivable: draft.unsurvivable.unwrap_or(false),
            excluded_faults: ExcludedFaults::new(),
            admin_commands: draft.admin_commands.unwrap_or(false),
        })
    }

    /// Returns the requested or the default nemesis. It may name the plan's own `themes`.
    fn nemesis(&self, themes: &[&str]) -> Result<Nemeses, PlanError> {
        let needs_nemesis = self.draft.fault_source() == FaultSource::Nemesis;
        if needs_nemesis
            && let Some(system) = &self.draft.system
            && let Some(external) = &system.external
            && !external.has_commands()
        {
            return self.nemesis_without_commands(system, themes);
        }

        match &self.draft.nemesis {
            Some(list) => Nemeses::parse(list, &self.model, themes),
            None if needs_nemesis => Ok(Nemesis::Mixed.into()),
            None => Ok(Nemesis::None.into()),
        }
    }

    /// Returns the nemesis of an external cluster that has no commands for kills, pauses or
    /// partitions: by default its custom faults, if it has any.
    fn nemesis_without_commands(
        &self,
        system: &Description,
        themes: &[&str],
    ) -> Result<Nemeses, PlanError> {
        let custom_faults = Vec::from_iter(system.faults.keys().map(String::as_str)).join(",");
        let list = match &self.draft.nemesis {
            Some(list) => list,
            None if custom_faults.is_empty() => return Ok(Nemesis::None.into()),
            None => &custom_faults,
        };

        let nemesis = Nemeses::parse(list, &self.model, themes)?;
        if nemesis.is_combined() {
            return Err(PlanError::Invalid(format!(
                "nemesis {nemesis} needs fault commands, and target {} has none; add \
                 [external.ssh] or [external.containers], or omit the nemesis",
                system.name
            )));
        }
        Ok(nemesis)
    }

    fn backends(&self) -> Result<BackendSettings, PlanError> {
        let draft = self.draft;
        let network = draft.network.as_deref().map(BackendPreference::from_str);
        let disk = draft.disk.as_deref().map(str::parse);
        // Under the strict rule, a power loss drops new files whose directory was not synced. Only
        // a target that claims to sync its directories (`distrusts_disks`) can survive that.
        let default_directories = if self.varies_settings() && self.target.distrusts_disks() {
            Directories::Strict
        } else {
            Directories::default()
        };

        Ok(BackendSettings {
            sandbox: draft.sandbox.unwrap_or_default(),
            network: network.transpose()?.unwrap_or_default(),
            tcp_backoff: draft.tcp_backoff.unwrap_or_default(),
            disk: disk
                .transpose()
                .map_err(PlanError::Invalid)?
                .unwrap_or_default(),
            prefers_fuse: false,
            disk_capacity: draft.disk_capacity,
            directories: draft.directories.unwrap_or(default_directories),
            event_obstacle: None,
        })
    }

    fn phases(&self) -> Result<PhaseSettings, PlanError> {
        let draft = self.draft;
        let time = draft.time.unwrap_or(self.default_time());
        let recovery_bound = draft
            .recovery_bound
            .unwrap_or(self.default_recovery_bound());
        Ok(PhaseSettings {
            crash_first_start: draft.crash_first_start.unwrap_or(false),
            time: within("time", time, TIME)?,
            warm_up: within("warm_up", draft.warm_up(), WARM_UP)?,
            stop_on_violation: draft.stop_on_violation.unwrap_or(false),
            recovery_bound: within("recovery_bound", recovery_bound, RECOVERY_BOUND)?,
            closing: ClosingSteps::default(),
        })
    }

    /// Returns the default length of the main phase.
    fn default_time(&self) -> Span {
        if let Some(scenario) = &self.draft.scenario {
            return Span(scenario.longest(self.target.times().elect)).min(TIME_MAX);
        }
        if self.draft.pacing(&self.model) == Pacing::Rounds {
            return EPISODES_TIME_LIMIT;
        }
        // A schedule lasts 30 s, plus 20 s for each further group of nodes, since groups take
        // turns.
        let further_groups = self.model.topology.groups().len() as u64 - 1;
        Span::from_secs(30 + 20 * further_groups)
    }

    /// Returns the default recovery bound. It allows a node that restarts at the last heal its full
    /// restart timeout, and then some time to serve a request.
    fn default_recovery_bound(&self) -> Span {
        let request = Duration::from_secs(5);
        let restart = self
            .target
            .times()
            .serve
            .min(RECOVERY_BOUND.end().0 - request);
        Span(restart + request).max(Span::from_secs(15))
    }

    fn cluster(&self) -> Result<ClusterSettings, PlanError> {
        let draft = self.draft;
        if let Some(after) = draft.promote_after {
            within("promote_after", after, PROMOTE_AFTER)?;
        }
        let node_flags = match &draft.node_flags {
            Some(flags) => flags.clone(),
            None if self.varies_settings() => variation::random_flags(self.target, self.seed),
            None => Vec::new(),
        };

        Ok(ClusterSettings {
            target: self.target.name().to_owned(),
            system: draft.system.clone(),
            options: draft.options.clone().unwrap_or_default(),
            nodes: self.nodes,
            node_binary: self.node_binary.clone(),
            node_flags,
            defects: self.defects.clone(),
            promote_after: draft.promote_after,
        })
    }

    /// Gives `plan` the faults that the draft lists, or else generated ones.
    fn add_faults(&self, plan: &mut Plan, episodes: Episodes) -> Result<(), PlanError> {
        let draft = self.draft;
        let fault_tables = draft.fault.as_ref().map_or(0, Vec::len);
        let stored_exclusions = draft.excluded_faults.clone().unwrap_or_default();

        if !episodes.list.is_empty() {
            if fault_tables > 0 || draft.scenario.is_some() {
                let message = "a plan with [[episode]] tables cannot also have [[fault]] tables or \
                               a [scenario]; remove one of them";
                return Err(PlanError::Invalid(message.to_owned()));
            }
            let episodes = episodes.checked(&plan.cluster.model(), plan.injection.unsurvivable)?;
            plan.faults = Faults::Episodes(episodes);
            plan.injection.excluded_faults = stored_exclusions;
        } else if let Some(scenario) = &draft.scenario {
            plan.faults = Faults::Scenario(scenario.check(plan, fault_tables)?);
        } else if let Some(written) = &draft.fault {
            let schedule = parse_schedule(written, &plan.cluster.model())?;
            check_schedule(&schedule, plan)?;
            plan.faults = Faults::Schedule(schedule);
            plan.injection.excluded_faults = stored_exclusions;
        } else {
            FaultGenerator::new(plan, self.target).generate(episodes)?;
        }
        Ok(())
    }
}

/// Parses the `[[fault]]` tables of a plan file.
fn parse_schedule(
    written: &[ScheduledFault<String>],
    model: &ClusterModel,
) -> Result<FaultPlan, PlanError> {
    let mut faults = Vec::new();
    for planned in written {
        let invalid = |problem| PlanError::Invalid(format!("fault {}: {problem}", planned.id));
        let fault = model.parse(&planned.fault).map_err(invalid)?;
        faults.push(planned.with(fault));
    }
    Ok(FaultPlan { faults })
}

/// Resolves the target: the draft's own description, one of `targets`, or a built-in system. For a
/// built-in system, also stores its description in the draft.
fn resolve_target(draft: &mut Draft, targets: &Targets) -> Result<Arc<dyn Target>, PlanError> {
    let described_name = draft.system.as_ref().map(|system| system.name.clone());
    let name = draft.target.clone().or(described_name);
    let name = name.unwrap_or_else(|| "raft".to_owned());
    let options = draft.options.clone().unwrap_or_default();

    if draft.system.is_none() {
        names::exact("target", &name, targets.names())?;
        if let Some(target) = targets.get(&name) {
            if let Some(option) = options.keys().next() {
                let reason = format!("target {name} has no options; remove the option {option}");
                return Err(PlanError::Invalid(reason));
            }
            return Ok(target.clone());
        }
        draft.system = system::built_in(&name);
    }

    let description = draft.system.clone();
    let description = description.expect("a target that is not in Rust has a description");
    let system = System::new(description, &options)
        .map_err(|source| PlanError::Invalid(format!("target {name}: {source}")))?;
    Ok(Arc::new(system))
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

/// Returns the executable that replaces the bundled node, if the draft names one.
fn node_binary(draft: &Draft) -> Result<Option<PathBuf>, PlanError> {
    let Some(path) = &draft.node_binary else {
        return Ok(None);
    };
    let unusable = |reason: String| PlanError::Binary {
        path: path.clone(),
        reason,
    };

    if draft.system.is_some() {
        let reason = "this target is configured by a target.toml, whose `command` names the \
                      executable; put your build first in PATH, or edit a copy of the target \
                      (`ordeal target new DIR --like NAME`)";
        return Err(unusable(reason.to_owned()));
    }
    resolve_executable(path).map(Some).map_err(unusable)
}

/// Checks that `path` is executable and makes it absolute, because nodes run in other directories.
fn resolve_executable(path: &Path) -> Result<PathBuf, String> {
    let metadata = path.metadata().map_err(|error| error.to_string())?;
    if !metadata.is_file() {
        return Err("it is not a file".to_owned());
    }
    if metadata.permissions().mode() & 0o111 == 0 {
        return Err("it is not executable".to_owned());
    }
    path.canonicalize().map_err(|error| error.to_string())
}
