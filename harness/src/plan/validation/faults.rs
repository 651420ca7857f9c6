//! Gives a plan its faults, and checks that its target and its backends support them.

use crate::plan::faults::{Episodes, FaultSource, Faults};
use crate::plan::{Draft, Plan, PlanError, schedule};
use crate::target::Target;
use ordeal_nemesis::network::BackendPreference;

/// Returns `plan` with the faults that `draft` or its `episodes` list, or else with generated ones.
pub(super) fn add(
    mut plan: Plan,
    draft: Draft,
    episodes: Episodes,
    target: &dyn Target,
) -> Result<Plan, PlanError> {
    let scheduled = draft.fault.as_ref().map_or(0, Vec::len);
    if !episodes.list.is_empty() {
        if scheduled > 0 || draft.scenario.is_some() {
            let message = "a plan with [[episode]] tables cannot also have [[fault]] tables or a \
                           [scenario]; remove one of them";
            return Err(PlanError::Invalid(message.to_owned()));
        }
        plan.faults = episodes.checked(&plan)?;
        plan.injection.excluded_faults = draft.excluded_faults.unwrap_or_default();
    } else if let Some(scenario) = draft.scenario {
        plan.faults = Faults::Scenario(scenario.check(&plan, scheduled)?);
    } else if let Some(written) = &draft.fault {
        plan.faults = Faults::Schedule(schedule::listed(&plan, written)?);
        plan.injection.excluded_faults = draft.excluded_faults.unwrap_or_default();
    } else {
        schedule::generate_supported(&mut plan, episodes, target)?;
    }
    let plan = plan.check_external()?.check_sandbox()?.check_disk()?;
    check_admin_commands(plan.check_network()?, target)
}

/// Returns `plan` if the target supports every admin command that its faults use.
fn check_admin_commands(plan: Plan, target: &dyn Target) -> Result<Plan, PlanError> {
    let supported = target.orders(&plan.cluster.node_flags);
    let is_declared = plan.capabilities().declares_admin_commands;
    let faults = plan.possible_faults().into_owned();
    let needed = faults
        .faults
        .iter()
        .filter_map(|planned| planned.fault.admin_kind());
    match needed.filter(|kind| !supported.contains(kind)).min() {
        None => Ok(plan),
        Some(kind) if is_declared => Err(PlanError::Invalid(format!(
            "target {} does not support the admin command `{kind}`; remove the faults that use it, \
             or declare it under [admin]",
            plan.cluster.target
        ))),
        Some(kind) => Err(PlanError::Invalid(format!(
            "target {} does not support the admin command `{kind}` with these node flags; remove \
             the faults that use it, or change node_flags",
            plan.cluster.target
        ))),
    }
}

impl Plan {
    /// Returns the plan if its network backend can inject all of its faults.
    fn check_network(self) -> Result<Self, PlanError> {
        let faults = self.possible_faults().into_owned().faults;
        match faults.iter().find(|planned| planned.fault.needs_switch()) {
            Some(planned) if self.backends.network == BackendPreference::Iptables => {
                Err(PlanError::Invalid(format!(
                    "iptables cannot inject fault {} ({}); remove it, or use `--network switch`",
                    planned.id, planned.fault
                )))
            }
            _ => Ok(self),
        }
    }
}
