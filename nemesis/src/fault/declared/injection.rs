//! Injection of custom faults and version changes.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::{CustomFault, VersionChange};
use crate::{
    backend::{CustomStep, DeclaredFaults},
    fault::injection::{Abort, Failures, FaultResult, Injection},
    node::Node,
    process::State,
    proof::{Confirmation, FaultEffect},
    sync::in_parallel,
    text::spaced,
};

/// The interval between two runs of a `confirm` or `heal` command.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The nodes for which a step succeeded, each with its output.
type Outputs = Vec<(Node, String)>;

impl<'a> Injection<'a> {
    fn declared(&self) -> Result<&'a dyn DeclaredFaults, Abort> {
        let declared = self.driver.declared;
        declared.ok_or_else(|| Abort::skipped("the target declares no such fault"))
    }

    /// Runs the commands of a custom fault. It is confirmed by its `confirm` command if it has
    /// one, and otherwise by the success of `inject`.
    pub(crate) fn custom(&mut self, nodes: &BTreeSet<Node>, fault: &CustomFault) -> FaultResult {
        let backend = self.declared()?;
        let processes = self.processes()?;
        let run = |step, nodes: &BTreeSet<Node>| run_step(backend, &fault.name, step, nodes);
        self.injecting_at(nodes, &format!("{} on {}", fault.name, spaced(nodes)));
        if fault.may_stop {
            for &node in nodes {
                if let State::Running { pid } = processes.state(node) {
                    self.record_hit(node, pid);
                }
            }
        }
        self.mark_active();
        let (injected, mut failures) = run(CustomStep::Inject, nodes).unwrap_or_default();
        let mut confirmation = None;
        while failures.is_empty() && confirmation.is_none() {
            let (command, nodes) = match run(CustomStep::Confirm, nodes) {
                Some((confirmed, _)) => ("confirm", confirmed),
                None => ("inject", injected.clone()),
            };
            let command = command.to_owned();
            if !nodes.is_empty() {
                confirmation = Some(Confirmation::Command { command, nodes });
            } else if self.is_over() || self.wait_to_poll_after(RETRY_INTERVAL) {
                break;
            }
        }
        if let Some(confirmation) = &confirmation {
            self.installed(confirmation);
        }
        self.await_healing();
        if fault.may_stop {
            for &node in nodes {
                let was_restarted = false;
                if let Err(reason) = self.settle(processes, node, was_restarted) {
                    failures.push(reason);
                }
            }
        }
        self.heal_custom(backend, &fault.name, nodes, &mut failures);
        self.extend_window();
        let effect = match confirmation {
            _ if !failures.is_empty() => FaultEffect::Indeterminate(failures.to_string()),
            Some(confirmation) => FaultEffect::Installed(confirmation),
            None => FaultEffect::NoEffect("the confirm command never succeeded".to_owned()),
        };
        Ok(failures.conclude(effect))
    }

    /// Runs the `heal` command. Another fault may keep a node from accepting it, so it is repeated
    /// for as long as a node may take to restart.
    fn heal_custom(
        &self,
        backend: &dyn DeclaredFaults,
        name: &str,
        nodes: &BTreeSet<Node>,
        failures: &mut Failures,
    ) {
        let start = Instant::now();
        let mut pending = nodes.clone();
        while let Some((healed, errors)) = run_step(backend, name, CustomStep::Heal, &pending) {
            pending.retain(|node| healed.iter().all(|(other, _)| other != node));
            if pending.is_empty() {
                return;
            }
            if self.driver.is_overdue(start, self.driver.timeouts.serving) {
                return failures.push_unhealed(errors);
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }

    /// Restarts one node after another with its other command. The fault is confirmed if all of
    /// them serve again.
    pub(crate) fn change_version(
        &mut self,
        nodes: &BTreeSet<Node>,
        fault: &VersionChange,
    ) -> FaultResult {
        let backend = self.declared()?;
        let processes = self.processes()?;
        let mut nodes = nodes.clone();
        nodes.retain(|node| backend.is_upgraded(*node) != fault.is_upgrade);
        if nodes.is_empty() {
            return Err(Abort::skipped("the nodes already run that version"));
        }
        let version = if fault.is_upgrade { "newer" } else { "older" };
        let action = format!("restart {} with the {version} command", spaced(&nodes));
        self.injecting_at(&nodes, &action);
        self.mark_active();
        let mut restarted = Vec::new();
        let mut failures = Failures::default();
        for node in nodes {
            let mut stopped = match processes.terminate(node, self.driver.stop_timeout) {
                Ok(stopped) => stopped,
                Err(error) => {
                    failures.push_kill_error(&error);
                    break;
                }
            };
            backend.set_upgraded(node, fault.is_upgrade);
            self.restart_all(processes, [&mut stopped], &mut failures);
            let is_serving = stopped.successor.is_some();
            restarted.push(stopped);
            // An operator does not take down the next node while one is missing.
            if !is_serving || self.driver.stop.is_requested() {
                break;
            }
        }
        let proof = Confirmation::Stopped {
            processes: restarted,
        };
        let outcome = failures.confirm(proof);
        if let (FaultEffect::Installed(proof), _) = &outcome {
            self.installed(proof);
        }
        self.healing();
        Ok(outcome)
    }
}

/// Runs `step` for all `nodes` concurrently. Returns `None` if the fault has no such step.
fn run_step(
    backend: &dyn DeclaredFaults,
    name: &str,
    step: CustomStep,
    nodes: &BTreeSet<Node>,
) -> Option<(Outputs, Failures)> {
    let mut outputs = Vec::new();
    let mut failures = Failures::default();
    for (node, result) in in_parallel(nodes, |node| backend.run(name, step, node)) {
        match result? {
            Ok(output) => outputs.push((node, output)),
            Err(reason) => failures.push(reason),
        }
    }
    Some((outputs, failures))
}
