//! Selects a plan's workload, and checks that the target supports it.

use super::draft::{read_target, read_text};
use super::error::ListProblem;
use super::faults::FaultPolicy;
use super::nemeses::theme_file_in;
use super::{Draft, PlanError};
use crate::config::file_kind::FileKind;
use crate::config::names;
use crate::config::toml_file;
use crate::custom::{self, Definition};
use crate::maelstrom;
use crate::target::Target;
use ordeal_workloads::internal::mix_of_all;
use ordeal_workloads::mix::{KeyLifetimes, RequestSettings};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Mix, WorkloadName};
use std::path::Path;

/// The number of workers for which a workload is built here. Validation only inspects it.
const ONE_WORKER: u32 = 1;

/// The value of `workload` with which no client runs.
pub(crate) const NO_WORKLOAD: &str = "none";

impl Draft {
    pub(super) fn has_workload(&self) -> bool {
        self.workload.as_deref() != Some(NO_WORKLOAD)
    }

    /// Returns the requested workload, or else a mix of all that the target supports. For `mixed`,
    /// also stores the mix in the draft.
    pub(super) fn select_workload(
        &mut self,
        target: &dyn Target,
        policy: FaultPolicy,
    ) -> Result<(WorkloadName, Box<dyn Workload>), PlanError> {
        if let Some(settings) = &self.maelstrom {
            return self.select_maelstrom(settings);
        }
        if !self.has_workload() {
            return self.select_none();
        }
        if self
            .system
            .as_ref()
            .is_some_and(|system| system.test_commands)
        {
            return self.select_test_commands();
        }
        if let Some(system) = &self.system
            && system.client.is_absent()
        {
            return Err(PlanError::Invalid(format!(
                "target {} has no client.command; add a [client] table that has one, or explore \
                 it with `ordeal session --workload none`",
                system.name
            )));
        }
        check_custom(self.workload.as_deref(), self.custom.as_ref()).map_err(PlanError::Invalid)?;
        if let Some(definition) = &self.custom {
            return self.select_custom(definition);
        }
        self.select_built_in(target, policy)
    }

    fn select_built_in(
        &mut self,
        target: &dyn Target,
        policy: FaultPolicy,
    ) -> Result<(WorkloadName, Box<dyn Workload>), PlanError> {
        let flags = self.node_flags.as_deref().unwrap_or_default();
        let served = target.serves_with(flags);
        // A stored plan that names `mixed` without its parts keeps the parts that it had.
        let is_stored = self.format.is_some() && self.workload.is_some();
        let can_mix = if is_stored {
            WorkloadName::MIXED.is_served(&served)
        } else {
            served.len() > 1
        };
        // The user's own node binary may lack some of the HTTP API that a mix needs.
        let prefers_mix = self.node_binary.is_none() && (policy.has_varied_load || !is_stored);
        let default = match served.first() {
            _ if can_mix && prefers_mix => WorkloadName::MIXED,
            Some(first) if !served.contains(&WorkloadName::REGISTER) => *first,
            _ => WorkloadName::REGISTER,
        };
        let workload = self
            .workload
            .as_deref()
            .map_or(Ok(default), names::workload)?;
        let unsupported = match &self.mix {
            Some(_) if self.workload.is_some() && workload != WorkloadName::MIXED => {
                return Err(PlanError::Invalid(format!(
                    "a [mix] table requires workload mixed, got {workload}; remove one of them"
                )));
            }
            Some(mix) => mix.parts().into_iter().find(|part| !served.contains(part)),
            None if workload == WorkloadName::MIXED && can_mix => None,
            None => (!workload.is_served(&served)).then_some(workload),
        };
        let target = if served == target.serves() {
            target.name().to_owned()
        } else {
            format!("{} with {}", target.name(), flags.join(" "))
        };
        match unsupported {
            Some(workload) => Err(PlanError::UnsupportedWorkload {
                target,
                workload,
                supported: join_names(&served),
            }),
            None => Ok(match &self.mix {
                Some(mix) => (WorkloadName::MIXED, mix.build(ONE_WORKER)),
                None if workload == WorkloadName::MIXED => {
                    let mix = if is_stored || !can_mix {
                        Mix::of_served(&served)
                    } else {
                        mix_of_all(&served)
                    };
                    let load = mix.build(ONE_WORKER);
                    self.mix = Some(mix);
                    (workload, load)
                }
                None => (workload, workload.build(ONE_WORKER)),
            }),
        }
    }

    /// Returns the rule for replacing keys. It defaults to fixed lifetimes in a stored plan, which
    /// must repeat its requests, and in a scenario, whose steps may need keys to outlive faults.
    pub(super) fn key_lifetimes(&self, policy: FaultPolicy) -> KeyLifetimes {
        let is_stored = self.format.is_some() && self.workload.is_some();
        let is_fixed = is_stored || !policy.has_varied_load;
        self.key_lifetimes.unwrap_or(if is_fixed {
            KeyLifetimes::Fixed
        } else {
            KeyLifetimes::Zipf
        })
    }

    /// Returns the workload of a target with test commands, whose requests are never sent.
    fn select_test_commands(&self) -> Result<(WorkloadName, Box<dyn Workload>), PlanError> {
        let own = WorkloadName::CUSTOM;
        let names_other_workload = self
            .workload
            .as_ref()
            .is_some_and(|name| name != own.as_str());
        if names_other_workload
            || self.custom.is_some()
            || self.mix.is_some()
            || self.scenario.is_some()
        {
            let message = "a target with `test_commands` runs no workload or scenario; remove it";
            return Err(PlanError::Invalid(message.to_owned()));
        }
        Ok((own, own.build(ONE_WORKER)))
    }

    /// Returns the placeholder for `--workload none`, whose requests are never sent.
    fn select_none(&self) -> Result<(WorkloadName, Box<dyn Workload>), PlanError> {
        let problem = if self.scenario.is_none() {
            "checks no history; choose another, or use it with `ordeal session`"
        } else if self.custom.is_some() || self.mix.is_some() {
            "cannot have a [mix] or [custom] table; remove it"
        } else if self.level.is_some() {
            "has no levels; remove --level"
        } else {
            return Ok((WorkloadName::CUSTOM, WorkloadName::CUSTOM.build(ONE_WORKER)));
        };
        Err(PlanError::Invalid(format!("workload none {problem}")))
    }

    fn select_custom(
        &self,
        definition: &Definition,
    ) -> Result<(WorkloadName, Box<dyn Workload>), PlanError> {
        let problem = match (&definition.generator, &self.mix) {
            (Some(_), None) => return Ok((WorkloadName::CUSTOM, custom::load(definition))),
            (None, _) => "needs a `generator` to be run; add one to its workload file",
            (_, Some(_)) => "cannot be mixed with others; remove the [mix] table",
        };
        let name = &definition.name;
        Err(PlanError::Invalid(format!("workload {name} {problem}")))
    }

    fn select_maelstrom(
        &self,
        settings: &maelstrom::Settings,
    ) -> Result<(WorkloadName, Box<dyn Workload>), PlanError> {
        let name = settings.workload.name();
        let base = settings.workload.base();
        let names_other_workload = self
            .workload
            .as_ref()
            .is_some_and(|name| name != base.as_str());
        if names_other_workload || self.mix.is_some() || self.custom.is_some() {
            return Err(PlanError::Invalid(format!(
                "the [maelstrom] table selects the workload {name}; remove the plan's `workload`, \
                 or start another test with `ordeal maelstrom test`"
            )));
        }
        if self
            .system
            .as_ref()
            .is_none_or(|system| system.name != maelstrom::TARGET)
        {
            let message = "a [maelstrom] table requires the target that `ordeal maelstrom test` \
                           describes; remove --target";
            return Err(PlanError::Invalid(message.to_owned()));
        }
        settings.check_ids(self.nodes).map_err(PlanError::Invalid)?;
        Ok((
            base,
            maelstrom::load(settings, ONE_WORKER, RequestSettings::default()),
        ))
    }

    /// Loads the target description if `target` is a path, the theme if `nemesis` is one, and the
    /// mix or the custom workload if `workload` is one.
    ///
    /// # Errors
    /// If one of these files is unreadable or invalid.
    pub(crate) fn read_files(&mut self) -> Result<(), PlanError> {
        if let Some(path) = self.target.take_if(|name| names::is_path(name)) {
            let system = read_target(path.as_ref())?;
            self.target = Some(system.name.clone());
            self.system = Some(system);
        }
        if let Some(list) = &self.nemesis
            && let Some(file) = theme_file_in(list)
        {
            return Err(PlanError::NemesisList {
                list: list.clone(),
                problem: ListProblem::ThemeFile(file.to_owned()),
            });
        }
        if let Some(path) = self.nemesis.take_if(|name| names::is_path(name)) {
            let theme = super::themes::read(path.as_ref())
                .map_err(|error| error.or_misplaced(path.as_ref(), &[FileKind::Theme]))?;
            self.nemesis = Some(theme.name.clone());
            self.theme = Some(vec![theme]);
        }
        let Some(path) = self.workload.take_if(|name| names::is_path(name)) else {
            return Ok(());
        };
        let path = Path::new(&path);
        self.read_mix_or_custom(path)
            .map_err(|error| error.or_misplaced(path, &[FileKind::Workload, FileKind::Mix]))
    }

    fn read_mix_or_custom(&mut self, path: &Path) -> Result<(), PlanError> {
        let text = read_text(path)?;
        if Definition::is_meant_by(&text) {
            self.custom = Some(Definition::parse(&text, path).map_err(PlanError::Invalid)?);
            self.workload = Some(WorkloadName::CUSTOM.to_string());
            return Ok(());
        }
        let mix = toml_file::parse(&text).map_err(|source| {
            PlanError::Invalid(format!(
                "invalid workload mix {} (example: `shares = {{ register = 3, queue = 1 }}`): \
                 {source}",
                path.display()
            ))
        });
        self.mix = Some(mix?);
        self.workload = Some(WorkloadName::MIXED.to_string());
        Ok(())
    }
}

/// Reads the custom workload in the file at `path`.
///
/// # Errors
/// If the file is unreadable or invalid.
pub(crate) fn read_workload(path: &Path) -> Result<Definition, PlanError> {
    read_text(path)
        .and_then(|text| Definition::parse(&text, path).map_err(PlanError::Invalid))
        .map_err(|error| error.or_misplaced(path, &[FileKind::Workload]))
}

/// Checks that the `[custom]` table of a plan is valid, and agrees with its `workload`.
pub(super) fn check_custom(
    workload: Option<&str>,
    custom: Option<&Definition>,
) -> Result<(), String> {
    let is_custom = workload == Some(WorkloadName::CUSTOM.as_str());
    match (custom, workload) {
        (None, _) if is_custom => Err("workload custom requires a [custom] table".to_owned()),
        (None, _) => Ok(()),
        (Some(_), Some(name)) if !is_custom => Err(format!(
            "a [custom] table requires workload custom, got {name}; remove one of them"
        )),
        (Some(custom), _) => custom.validate().map_err(|why| format!("[custom]: {why}")),
    }
}

fn join_names(served: &[WorkloadName]) -> String {
    let names: Vec<&str> = served.iter().map(|name| name.as_str()).collect();
    match names.as_slice() {
        [] => "none; add one to its `workloads`, or pass a workload file".to_owned(),
        names => names.join(", "),
    }
}
