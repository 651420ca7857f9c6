//! Which workload a plan has: one that the target serves, or a mix of several.

use super::draft::text;
use super::{Draft, PlanError};
use crate::names;
use crate::target::Target;
use crate::target::system::Description;
use ordeal_workloads::workload::Workload as Load;
use ordeal_workloads::{Mix, WorkloadName};
use std::path::PathBuf;

impl Draft {
    /// The workload asked for, or the first of the usual ones that the target serves; what it is a
    /// mix of is in the draft afterwards.
    pub(super) fn served_by(
        &mut self,
        target: &dyn Target,
    ) -> Result<(WorkloadName, Box<dyn Load>), PlanError> {
        let flags = self.node_flags.as_deref().unwrap_or_default();
        let served = target.serves_with(flags);
        // A script counts on what it was written for.
        let several = (self.scenario.is_none()).then_some(WorkloadName::MIXED);
        let mut usual = several.into_iter().chain([WorkloadName::REGISTER]);
        let usual = usual.find(|workload| workload.is_served(&served));
        let usual = usual.or(served.first().copied());
        let usual = usual.unwrap_or(WorkloadName::REGISTER);
        let workload = self
            .workload
            .as_deref()
            .map_or(Ok(usual), names::workload)?;
        let unserved = match &self.mix {
            Some(_) if self.workload.is_some() && workload != WorkloadName::MIXED => {
                return Err(PlanError::Invalid(format!(
                    "a [mix] goes with workload mixed, and this plan has workload {workload}: \
                     leave out one"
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
        match unserved {
            Some(workload) => Err(PlanError::Invalid(format!(
                "target {target} cannot serve workload {workload}; it serves {}",
                in_words(&served)
            ))),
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

    /// Where target or workload is a path, takes the description or the mix that is there.
    ///
    /// # Errors
    /// If it is none.
    pub(crate) fn read_files(&mut self) -> Result<(), PlanError> {
        if let Some(path) = self.target.take_if(|name| names::is_path(name)) {
            let system = Description::read(path.as_ref()).map_err(PlanError::Described)?;
            self.target = Some(system.name.clone());
            self.system = Some(system);
        }
        let Some(path) = self.workload.take_if(|name| names::is_path(name)) else {
            return Ok(());
        };
        let path = PathBuf::from(path);
        let mix = toml::from_str(&text(&path)?).map_err(|source| {
            PlanError::Invalid(format!(
                "{} is no mix of workloads, as `shares = {{ register = 3, queue = 1 }}`: {source}",
                path.display()
            ))
        });
        self.mix = Some(mix?);
        self.workload = Some(WorkloadName::MIXED.to_string());
        Ok(())
    }
}

fn in_words(served: &[WorkloadName]) -> String {
    let names: Vec<&str> = served.iter().map(|name| name.as_str()).collect();
    match names.as_slice() {
        [] => "none".to_owned(),
        names => names.join(", "),
    }
}

/// What is asked, if the workload can be judged while it goes on.
pub(super) fn watched(
    is_asked: bool,
    workload: WorkloadName,
    load: &dyn Load,
) -> Result<bool, PlanError> {
    match load.monitor() {
        None if is_asked => Err(PlanError::Invalid(format!(
            "workload {workload} is judged only at the end, so a run with it cannot stop on a \
             violation; leave out stop_on_violation"
        ))),
        _ => Ok(is_asked),
    }
}
