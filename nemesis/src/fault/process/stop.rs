//! The `stop` and `restart` faults. They are confirmed if the process exited gracefully and its
//! replacement serves.

use std::collections::BTreeSet;

use super::{on_any_node, on_available_nodes, some_or_leader};
use crate::{
    fault::generator::Generator,
    fault::injection::{FaultResult, Injection, at_least_one_ended, each_in_parallel},
    fault::{ActionSpec, FaultKind, Targets},
    node::Node,
    probe::{N1, Probe},
    process::Lifecycle,
    proof::{Confirmation, FaultEffect},
    text::spaced,
};

pub(crate) const SOME: Generator = on_available_nodes(FaultKind::Stop, |draw| {
    ActionSpec::Stop(some_or_leader(draw))
});

pub(crate) const RESTART: Generator = on_available_nodes(FaultKind::Stop, |draw| {
    ActionSpec::Restart(some_or_leader(draw))
});

pub(crate) const RESTART_ALL: Generator =
    on_any_node(FaultKind::Stop, |_| ActionSpec::Restart(Targets::All));

impl Injection<'_> {
    /// Sends SIGTERM to `nodes`. A `restart` starts them again immediately, and a `stop` when it is
    /// healed.
    pub(crate) fn stop(&mut self, nodes: &BTreeSet<Node>, _: &Targets) -> FaultResult {
        let is_restart = matches!(self.planned.fault.action, ActionSpec::Restart(_));
        let processes = self.processes()?;
        let action = format!("stop {}", spaced(nodes));
        self.injecting_at(nodes, &action);
        let (mut stopped, mut failures) = at_least_one_ended(each_in_parallel(nodes, |node| {
            processes.terminate(node, self.driver.stop_timeout)
        }))?;
        self.mark_active();
        let is_graceful = stopped.iter().all(|process| process.in_order);
        if is_graceful {
            self.installed(&Confirmation::Stopped {
                processes: stopped.clone(),
            });
        }
        if !is_restart {
            self.await_healing();
        }
        self.restart_all(processes, &mut stopped, &mut failures);
        if is_restart {
            // Keep the window open: if the node was the leader, clients see the effect only now.
            self.await_healing();
        }
        let proof = Confirmation::Stopped { processes: stopped };
        if !is_graceful && failures.is_empty() {
            return Ok(failures.conclude(FaultEffect::Indeterminate(proof.to_string())));
        }
        Ok(failures.confirm(proof))
    }
}

pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGTERM through a pidfd",
    description: "terminate a process and check its exit status",
    attempt: |context| {
        let processes = context.sleeper()?;
        let stopped = processes.terminate(N1, context.budget.wait)?;
        if !stopped.in_order {
            return Err(context
                .budget
                .timed_out("`sleep` did not exit after SIGTERM"));
        }
        Ok(format!(
            "the process exited ({}) after {} µs",
            stopped.status, stopped.gone_after_us
        ))
    },
};
