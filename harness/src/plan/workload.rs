//! Selects a plan's workload, and checks that the target supports it.

use super::draft::read_text;
use super::{Draft, PlanError};
use crate::names;
use crate::target::Target;
use crate::target::system::Description;
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Mix, WorkloadName};
use std::path::PathBuf;

impl Draft {
    /// Returns the requested workload, or else the first of `mixed`, `register` and the target's
    /// own workloads that the target supports. For `mixed`, also stores the mix in the draft.
    /// A scenario or a custom node binary never defaults to `mixed`.
    pub(super) fn select_workload(
        &mut self,
        target: &dyn Target,
    ) -> Result<(WorkloadName, Box<dyn Workload>), PlanError> {
        let flags = self.node_flags.as_deref().unwrap_or_default();
        let served = target.serves_with(flags);
        // Scenarios are written for `register` unless they name a workload.
        // A node binary may have only the first release's HTTP API, which `mixed` exceeds.
        let allows_mixed = self.scenario.is_none() && self.node_binary.is_none();
        let mixed = allows_mixed.then_some(WorkloadName::MIXED);
        let mut default = mixed.into_iter().chain([WorkloadName::REGISTER]);
        let default = default.find(|workload| workload.is_served(&served));
        let default = default.or(served.first().copied());
        let default = default.unwrap_or(WorkloadName::REGISTER);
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
                Some(mix) => (WorkloadName::MIXED, mix.build(1)),
                None if workload == WorkloadName::MIXED => {
                    let mix = Mix::of_served(&served);
                    let load = mix.build(1);
                    self.mix = Some(mix);
                    (workload, load)
                }
                None => (workload, workload.build(1)),
            }),
        }
    }

    /// Loads the target description if `target` is a path, and the mix if `workload` is a path.
    ///
    /// # Errors
    /// If one of these files is unreadable or invalid.
    pub(crate) fn read_files(&mut self) -> Result<(), PlanError> {
        if let Some(path) = self.target.take_if(|name| names::is_path(name)) {
            let system = Description::read(path.as_ref()).map_err(PlanError::Target)?;
            self.target = Some(system.name.clone());
            self.system = Some(system);
        }
        let Some(path) = self.workload.take_if(|name| names::is_path(name)) else {
            return Ok(());
        };
        let path = PathBuf::from(path);
        let mix = toml::from_str(&read_text(&path)?).map_err(|source| {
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

fn join_names(served: &[WorkloadName]) -> String {
    let names: Vec<&str> = served.iter().map(|name| name.as_str()).collect();
    match names.as_slice() {
        [] => "none".to_owned(),
        names => names.join(", "),
    }
}

/// Returns `is_requested`, or an error if it is true and the workload cannot be checked during the
/// run.
pub(super) fn check_stop_on_violation(
    is_requested: bool,
    workload: WorkloadName,
    load: &dyn Workload,
) -> Result<bool, PlanError> {
    match load.monitor() {
        None if is_requested => Err(PlanError::Invalid(format!(
            "stop_on_violation is not supported for workload {workload}, which is checked only \
             after the run; remove it"
        ))),
        _ => Ok(is_requested),
    }
}
