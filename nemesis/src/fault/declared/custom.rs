//! Injection of custom faults, which run the target's own commands. Such a fault is confirmed by
//! its `confirm` command if it has one, and otherwise by the success of `inject`.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::CustomFault;
use crate::{
    backend::{CustomStep, DeclaredFaults},
    fault::injection::{
        Failures, FaultContext, FaultResult, HealTimer, Injection, Pending, Restarter,
    },
    node::Node,
    process::State,
    proof::{Confirmation, FaultEffect},
    sync::in_parallel,
    text::spaced,
};

/// The interval between two runs of a `confirm` or `heal` command.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &CustomFault) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let commands = Commands {
        context,
        backend: context.declared_faults()?,
        name: &fault.name,
    };
    let processes = context.processes()?;

    let announced = pending.announce(nodes, &format!("{} on {}", fault.name, spaced(nodes)));
    let may_exit = Vec::from_iter(nodes.iter().copied().filter(|_| fault.may_stop));
    let running = may_exit
        .iter()
        .filter_map(|&node| match processes.state(node) {
            State::Running { pid } => Some((node, pid)),
            _ => None,
        });
    let running = Vec::from_iter(running);

    // The command may take effect at any time, so the window opens before it runs.
    let mut active = announced.activate();
    for (node, pid) in running {
        active.hits().record(node, pid);
    }
    let injected = commands.run(CustomStep::Inject, nodes).unwrap_or_default();
    let mut failures = injected.failures;

    let mut proof = None;
    if failures.is_empty() {
        proof = commands.await_confirmation(&active.timer, nodes, &injected.outputs);
    }
    if let Some(proof) = &proof {
        active.confirm(proof);
    }

    // The nodes are restarted first, because the `heal` command may need them.
    let mut healing = active.await_healing();
    let restarter = Restarter::new(context, processes);
    for node in may_exit {
        let was_restarted = false;
        if let Err(reason) = restarter.restart_if_exited(node, was_restarted, healing.hits()) {
            failures.push(reason);
        }
    }
    commands.heal(nodes, &mut failures);
    healing.extend_window();

    let effect = match proof {
        _ if !failures.is_empty() => FaultEffect::Indeterminate(failures.to_string()),
        Some(proof) => FaultEffect::Installed(proof),
        None => FaultEffect::NoEffect("the confirm command never succeeded".to_owned()),
    };
    Ok(failures.conclude(effect))
}

/// The commands of one custom fault.
struct Commands<'a> {
    context: FaultContext<'a>,
    backend: &'a dyn DeclaredFaults,
    name: &'a str,
}

/// The results of one command on several nodes.
#[derive(Default)]
struct CommandResults {
    /// The nodes for which it succeeded, each with its output.
    outputs: Vec<(Node, String)>,
    failures: Failures,
}

impl Commands<'_> {
    /// Runs `step` for all `nodes` concurrently. Returns `None` if the fault has no such step.
    fn run(&self, step: CustomStep, nodes: &BTreeSet<Node>) -> Option<CommandResults> {
        let by_node = in_parallel(nodes, |node| self.backend.run(self.name, step, node));

        let mut results = CommandResults::default();
        for (node, result) in by_node {
            match result? {
                Ok(output) => results.outputs.push((node, output)),
                Err(reason) => results.failures.push(reason),
            }
        }
        Some(results)
    }

    /// Repeats the `confirm` command until it succeeds for one of `nodes`, or until it is time to
    /// heal. A fault without that command is confirmed by `injected`, the outputs of `inject`.
    fn await_confirmation(
        &self,
        timer: &HealTimer<'_>,
        nodes: &BTreeSet<Node>,
        injected: &[(Node, String)],
    ) -> Option<Confirmation> {
        loop {
            let (command, outputs) = match self.run(CustomStep::Confirm, nodes) {
                Some(confirmed) => ("confirm", confirmed.outputs),
                None => ("inject", injected.to_vec()),
            };
            if !outputs.is_empty() {
                return Some(Confirmation::Command {
                    command: command.to_owned(),
                    nodes: outputs,
                });
            }

            if timer.is_over() {
                return None;
            }
            let is_stopping = self.context.wait_for(RETRY_INTERVAL);
            if is_stopping {
                return None;
            }
        }
    }

    /// Runs the `heal` command. Another fault may keep a node from accepting it, so it is repeated
    /// for as long as a node may take to restart.
    fn heal(&self, nodes: &BTreeSet<Node>, failures: &mut Failures) {
        let driver = self.context.driver;
        let started = Instant::now();
        let mut unhealed = nodes.clone();
        while let Some(results) = self.run(CustomStep::Heal, &unhealed) {
            for (node, _) in &results.outputs {
                unhealed.remove(node);
            }
            if unhealed.is_empty() {
                return;
            }

            if driver.is_overdue(started, driver.timeouts.serving) {
                failures.push_unhealed(results.failures);
                return;
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }
}
