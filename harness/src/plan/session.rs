//! The plan of a session. It has the defaults of a scenario, and becomes one step by step.

mod journal;
mod round;

pub(crate) use journal::Journal;

use super::faults::{Faults, Session};
use super::scenario::Scenario;
use super::workload::NO_WORKLOAD;
use super::{Draft, Plan, PlanError, draft, over};
use crate::config::span::Span;
use crate::target::{Target, Targets};
use ordeal_nemesis::internal::{FaultSpec, Step};
use ordeal_nemesis::network::NODES_MAX;
use std::path::Path;

/// The longest main phase that any plan may have.
const TIME_MAX: Span = Span::from_secs(24 * 3600);
const WORKERS_PER_NODE: u32 = 2;
/// The default number of operations per second and node.
const RATE_PER_NODE: u32 = 40;

/// The scenario with which the settings are validated.
const PLACEHOLDER: &str = "scenario = { name = 'session', summary = '', step = ['heal all'] }";

/// A fault for each instrument that must be in place before the nodes start.
const EXAMPLES: [&str; 16] = [
    "kill n1",
    "pause n1",
    "isolate n1",
    "packets all: delay 10ms",
    "kill n1 after reply",
    "kill n1 at new-point",
    "kill n1 on log text",
    "kill n1 at event leader",
    "clock n1: +1s",
    "power-loss n1",
    // The seccomp backend intercepts only the calls that planned faults affect.
    "disk n1: read-error",
    "disk n1: write-error",
    "disk n1: fsync-error",
    "disk n1: full",
    "disk n1: slow-fsync 10ms",
    "disk n1: lying-fsync",
];

/// Returns the plan of a session with `flags`, and with the settings but not the faults of `file`.
///
/// # Errors
/// The first invalid setting.
pub(crate) fn session(
    mut flags: Draft,
    file: Draft,
    targets: &Targets,
    fresh_seed: impl FnOnce() -> u64,
) -> Result<Plan, PlanError> {
    let file = Draft {
        scenario: draft::parse(PLACEHOLDER, Path::new("session"))?.scenario,
        time: Some(TIME_MAX),
        nemesis: None,
        fault: None,
        episode: None,
        crash_first_start: None,
        stop_on_violation: None,
        rotate_leaders: None,
        final_restart: None,
        ..file
    };
    let requested = flags.clone().or(file.clone());
    if (requested.system.as_ref()).is_some_and(|system| system.client.is_absent()) {
        flags.workload.get_or_insert_with(|| NO_WORKLOAD.to_owned());
    }
    let (mut plan, _) = over(flags, file, targets, fresh_seed).map_err(|error| match error {
        // The user did not write the placeholder, and cannot change its steps.
        PlanError::FlagConflict { reason, .. } => PlanError::Invalid(reason),
        other => other,
    })?;
    plan.lighten_workload(&requested);
    let examples = plan.example_faults(&*plan.resolve_target(targets).target);
    plan.faults = Faults::Session(Session { examples });
    Ok(plan)
}

impl Plan {
    /// Gives each node a few clients, unless the user has `requested` a number.
    fn lighten_workload(&mut self, requested: &Draft) {
        if requested.concurrency.is_some() || !self.capabilities().has_history {
            return;
        }
        let nodes = u32::from(self.topology().serving_count());
        self.clients.concurrency = WORKERS_PER_NODE * nodes;
        // A reader keeps asking an isolated node while the other clients wait for their writes.
        let has_reads = self.load().read_generator(self.seed, 0).is_some();
        if has_reads && requested.readers.is_none() {
            self.clients.readers = nodes;
        }
        if requested.rate.is_none() {
            self.clients.rate = self.clients.rate.min(RATE_PER_NODE * nodes);
        }
    }

    fn example_faults(&self, target: &dyn Target) -> Vec<FaultSpec> {
        let mut texts = Vec::from(EXAMPLES.map(str::to_owned));
        let nodes = self.cluster.nodes;
        if self.capabilities().needs_sandbox && nodes + 2 <= NODES_MAX {
            texts.push(format!("grow n{} n{}", nodes + 1, nodes + 2));
        }
        let parse = |text: &String| text.parse().expect("the notation is valid");
        let mut faults: Vec<FaultSpec> = texts.iter().map(parse).collect();
        faults.retain(|fault| self.obstacle_in_any_group(fault, target).is_none());
        faults
    }

    /// Returns the reason why `fault` is impossible in every group that it may affect, if it is.
    fn obstacle_in_any_group(&self, fault: &FaultSpec, target: &dyn Target) -> Option<String> {
        let mut model = self.model();
        model.admin = target.orders(&self.cluster.node_flags);
        let groups = match &fault.scope {
            Some(scope) => vec![model.topology.group(Some(scope))],
            None => model.topology.groups(),
        };
        let mut reason = None;
        for group in groups {
            reason = Some(self.obstacle(fault, &model, group, target)?);
        }
        reason
    }

    /// Returns the plan that repeats the `steps` of this session.
    ///
    /// # Errors
    /// If the last step would be invalid in a scenario, or needs more than the session has.
    pub(crate) fn with_steps(&self, steps: Vec<Step>, target: &dyn Target) -> Result<Plan, String> {
        let needs_clients = steps.last().is_some_and(round::counts_operations);
        if needs_clients && !self.capabilities().has_history {
            return Err("this step involves operations, so it needs a --workload".to_owned());
        }
        let mut plan = self.clone();
        plan.phases.time = TIME_MAX;
        let scenario = Scenario::of_session(steps, &plan)?;
        plan.phases.time = Span(scenario.longest(target.times().elect)).min(TIME_MAX);
        let faults = scenario.possible(&plan.model());
        plan.faults = Faults::Scenario(scenario);

        if let Some(latest) = faults.faults.last()
            && let Some(reason) = self.obstacle_in_any_group(&latest.fault, target)
        {
            return Err(format!("cannot inject `{}`: {reason}", latest.fault));
        }
        let available = self.processes();
        let needed = self.cluster.nodes + faults.spares(self.cluster.nodes);
        if needed > available {
            return Err(format!(
                "n{needed} does not exist; this session has nodes and spares up to n{available}"
            ));
        }
        Ok(plan)
    }

    /// Returns true if the run looks for violations while it is in progress.
    pub(crate) fn watches_for_violations(&self) -> bool {
        self.phases.stop_on_violation || self.faults.policy().reads_prompt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_flag_is_not_a_conflict_with_a_plan() {
        for text in ["time = '0s'", "nodes = 0"] {
            let flags = crate::tests::draft(text);
            let error = session(flags, Draft::default(), &Targets::default(), || 7).unwrap_err();
            assert!(!matches!(error, PlanError::FlagConflict { .. }), "{error}");
        }
    }
}
