//! Selects a plan's workload, and checks that the target supports it.

use crate::config::names;
use crate::custom::{self, Definition};
use crate::maelstrom;
use crate::plan::clients::check_custom;
use crate::plan::draft::Draft;
use crate::plan::error::PlanError;
use crate::plan::faults::FaultSource;
use crate::target::Target;
use ordeal_workloads::internal::mix_of_all;
use ordeal_workloads::mix::RequestSettings;
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Mix, WorkloadName};

/// The number of workers for which a workload is built here. Validation only inspects it.
const ONE_WORKER: u32 = 1;

/// The workload that a plan's clients will run.
pub(super) struct SelectedWorkload {
    pub(super) name: WorkloadName,
    /// The parts and their weights, if the workload is `mixed`.
    pub(super) mix: Option<Mix>,
    /// Whether the workload has reads before its final phase, which readers could send.
    pub(super) has_reads: bool,
}

impl SelectedWorkload {
    fn new(name: WorkloadName, workload: &dyn Workload) -> Self {
        let (any_seed, any_worker) = (0, 0);
        SelectedWorkload {
            name,
            mix: None,
            has_reads: workload.read_generator(any_seed, any_worker).is_some(),
        }
    }

    fn of_mix(mix: Mix) -> Self {
        let mut selected = SelectedWorkload::new(WorkloadName::MIXED, &*mix.build(ONE_WORKER));
        selected.mix = Some(mix);
        selected
    }

    /// Returns the workload of a plan without workers, whose requests are never sent.
    fn placeholder() -> Self {
        SelectedWorkload::new(
            WorkloadName::CUSTOM,
            &*WorkloadName::CUSTOM.build(ONE_WORKER),
        )
    }
}

/// The selection of a workload from the keys of a draft.
pub(super) struct WorkloadSelector<'a> {
    draft: &'a Draft,
    target: &'a dyn Target,
}

impl<'a> WorkloadSelector<'a> {
    pub(super) fn new(draft: &'a Draft, target: &'a dyn Target) -> Self {
        WorkloadSelector { draft, target }
    }

    /// Returns the requested workload, or else a mix of all that the target supports.
    pub(super) fn select(&self) -> Result<SelectedWorkload, PlanError> {
        let draft = self.draft;
        if let Some(settings) = &draft.maelstrom {
            return self.select_maelstrom(settings);
        }
        if !draft.has_workload() {
            return self.select_none();
        }
        if draft.has_test_commands() {
            return self.select_test_commands();
        }

        if let Some(system) = &draft.system
            && system.client.is_absent()
        {
            return Err(PlanError::Invalid(format!(
                "target {} has no client.command; add a [client] table that has one, or explore \
                 it with `ordeal session --workload none`",
                system.name
            )));
        }
        check_custom(draft.workload.as_deref(), draft.custom.as_ref())
            .map_err(PlanError::Invalid)?;
        match &draft.custom {
            Some(definition) => self.select_custom(definition),
            None => self.select_built_in(),
        }
    }

    fn select_built_in(&self) -> Result<SelectedWorkload, PlanError> {
        let draft = self.draft;
        let served = self.target.serves_with(self.node_flags());
        let requested = draft.workload.as_deref().map(names::workload).transpose()?;
        if let Some(mix) = &draft.mix {
            return self.select_written_mix(mix, requested, &served);
        }

        // A new plan mixes all workloads that the target serves (`mix_of_all`). A stored plan that
        // names `mixed` without listing its parts must repeat its run, so it gets the narrower
        // default mix (`Mix::of_served`).
        let is_stored = draft.has_stored_workload();
        let can_mix = if is_stored {
            WorkloadName::MIXED.is_served(&served)
        } else {
            served.len() > 1
        };
        let default = match served.first() {
            // The user's own node binary may lack some of the HTTP API that a mix needs.
            _ if can_mix && draft.node_binary.is_none() => WorkloadName::MIXED,
            Some(first) if !served.contains(&WorkloadName::REGISTER) => *first,
            _ => WorkloadName::REGISTER,
        };

        let name = requested.unwrap_or(default);
        let is_mixed = name == WorkloadName::MIXED;
        let is_supported = (is_mixed && can_mix) || name.is_served(&served);
        if !is_supported {
            return Err(self.unsupported(name, &served));
        }

        Ok(if !is_mixed {
            SelectedWorkload::new(name, &*name.build(ONE_WORKER))
        } else if is_stored || !can_mix {
            SelectedWorkload::of_mix(Mix::of_served(&served))
        } else {
            SelectedWorkload::of_mix(mix_of_all(&served))
        })
    }

    /// Selects the draft's `[mix]` table, if the target serves all of its parts.
    fn select_written_mix(
        &self,
        mix: &Mix,
        requested: Option<WorkloadName>,
        served: &[WorkloadName],
    ) -> Result<SelectedWorkload, PlanError> {
        if let Some(workload) = requested.filter(|name| *name != WorkloadName::MIXED) {
            return Err(PlanError::Invalid(format!(
                "a [mix] table requires workload mixed, got {workload}; remove one of them"
            )));
        }
        match mix.parts().into_iter().find(|part| !served.contains(part)) {
            Some(part) => Err(self.unsupported(part, served)),
            None => Ok(SelectedWorkload::of_mix(mix.clone())),
        }
    }

    /// Returns the error for a `workload` that is not among the `served` ones.
    fn unsupported(&self, workload: WorkloadName, served: &[WorkloadName]) -> PlanError {
        let name = self.target.name();
        let target = if served == self.target.serves() {
            name.to_owned()
        } else {
            format!("{name} with {}", self.node_flags().join(" "))
        };
        let supported = if served.is_empty() {
            "none; add one to its `workloads`, or pass a workload file".to_owned()
        } else {
            Vec::from_iter(served.iter().map(|name| name.as_str())).join(", ")
        };
        PlanError::UnsupportedWorkload {
            target,
            workload,
            supported,
        }
    }

    fn select_test_commands(&self) -> Result<SelectedWorkload, PlanError> {
        let draft = self.draft;
        if self.requests_other_than(WorkloadName::CUSTOM) || draft.scenario.is_some() {
            let message = "a target with `test_commands` runs no workload or scenario; remove it";
            return Err(PlanError::Invalid(message.to_owned()));
        }
        Ok(SelectedWorkload::placeholder())
    }

    /// Selects `--workload none`.
    fn select_none(&self) -> Result<SelectedWorkload, PlanError> {
        let draft = self.draft;
        let problem = if draft.fault_source() == FaultSource::Nemesis {
            "checks no history; choose another, or use it with `ordeal session`"
        } else if draft.custom.is_some() || draft.mix.is_some() {
            "cannot have a [mix] or [custom] table; remove it"
        } else if draft.level.is_some() {
            "has no levels; remove --level"
        } else {
            return Ok(SelectedWorkload::placeholder());
        };
        Err(PlanError::Invalid(format!("workload none {problem}")))
    }

    fn select_custom(&self, definition: &Definition) -> Result<SelectedWorkload, PlanError> {
        let problem = if definition.generator.is_none() {
            "needs a `generator` to be run; add one to its workload file"
        } else if self.draft.mix.is_some() {
            "cannot be mixed with others; remove the [mix] table"
        } else {
            return Ok(SelectedWorkload::new(
                WorkloadName::CUSTOM,
                &*custom::load(definition),
            ));
        };
        let name = &definition.name;
        Err(PlanError::Invalid(format!("workload {name} {problem}")))
    }

    fn select_maelstrom(
        &self,
        settings: &maelstrom::Settings,
    ) -> Result<SelectedWorkload, PlanError> {
        let base = settings.workload.base();
        if self.requests_other_than(base) {
            let name = settings.workload.name();
            return Err(PlanError::Invalid(format!(
                "the [maelstrom] table selects the workload {name}; remove the plan's `workload`, \
                 or start another test with `ordeal maelstrom test`"
            )));
        }

        let system = self.draft.system.as_ref();
        if system.is_none_or(|system| system.name != maelstrom::TARGET) {
            let message = "a [maelstrom] table requires the target that `ordeal maelstrom test` \
                           describes; remove --target";
            return Err(PlanError::Invalid(message.to_owned()));
        }
        settings
            .check_ids(self.draft.nodes)
            .map_err(PlanError::Invalid)?;

        let workload = maelstrom::load(settings, ONE_WORKER, RequestSettings::default());
        Ok(SelectedWorkload::new(base, &*workload))
    }

    /// Returns true if the draft names a workload other than `implied`, or defines its own.
    fn requests_other_than(&self, implied: WorkloadName) -> bool {
        let draft = self.draft;
        let names_other = draft
            .workload
            .as_ref()
            .is_some_and(|name| name != implied.as_str());
        names_other || draft.mix.is_some() || draft.custom.is_some()
    }

    fn node_flags(&self) -> &[String] {
        self.draft.node_flags.as_deref().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;

    #[test]
    fn node_binary_defaults_to_the_register_workload() {
        let workload = |more| {
            plan(&format!("node_binary = '/bin/sh'; {more}"))
                .unwrap()
                .clients
                .workload
        };
        assert_eq!(workload(""), WorkloadName::REGISTER);
        assert_eq!(workload("workload = 'mixed'"), WorkloadName::MIXED);
    }
}
