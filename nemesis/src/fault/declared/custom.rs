//! Injection of custom faults, which a target defines by up to three commands of its own: `inject`
//! starts the fault, `confirm` succeeds once it has had an effect, and `heal` ends it. A fault
//! without a `confirm` command is confirmed by the success of `inject`.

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
    process::{Lifecycle, State},
    proof::{Confirmation, FaultEffect},
    sync::in_parallel,
    text::spaced,
};

/// The interval between two runs of a `confirm` or `heal` command.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Runs the `inject` command for each target node, waits for confirmation, and runs the `heal`
/// command when the fault's duration has passed. If the fault may stop nodes, also restarts those
/// that it made exit.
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
    let may_exit: Vec<Node> = if fault.may_stop {
        nodes.iter().copied().collect()
    } else {
        Vec::new()
    };
    let running = running_pids(processes, &may_exit);

    // The command may take effect before it returns, so the fault counts as active before it runs.
    let mut active = announced.activate();

    // Only the exit of a process that is recorded as a hit can be attributed to the fault.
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

    // Exited nodes are restarted before the `heal` command runs, because it may need them.
    let mut healing = active.await_healing();
    let restarter = Restarter::new(context, processes);
    for node in may_exit {
        // Unlike a disk fault, a custom fault never restarts a node while it is active.
        let was_restarted = false;
        if let Err(reason) = restarter.restart_if_exited(node, was_restarted, healing.hits()) {
            failures.push(reason);
        }
    }
    commands.heal(nodes, &mut failures);

    // The fault stays in effect until `heal` returns, so its recorded active time ends only now.
    healing.extend_window();

    let effect = match proof {
        _ if !failures.is_empty() => FaultEffect::Indeterminate(failures.to_string()),
        Some(proof) => FaultEffect::Installed(proof),
        None => FaultEffect::NoEffect("the confirm command never succeeded".to_owned()),
    };
    Ok(failures.conclude(effect))
}

/// Returns each of `nodes` that is running, with the pid of its process.
fn running_pids(processes: &dyn Lifecycle, nodes: &[Node]) -> Vec<(Node, u32)> {
    let mut running = Vec::new();
    for &node in nodes {
        if let State::Running { pid } = processes.state(node) {
            running.push((node, pid));
        }
    }
    running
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

    /// Runs the `heal` command, if there is one. Another fault may keep a node from accepting the
    /// command, so it is repeated for the nodes on which it failed, until the restart timeout.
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
