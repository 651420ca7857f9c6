//! The `pause` fault. It is confirmed once all threads of the node are in state `T` (stopped).

use std::collections::BTreeSet;

use super::{on_any_node, on_available_nodes};
use crate::{
    fault::generator::Generator,
    fault::injection::{Abort, Failures, FaultResult, Injection, each},
    fault::{ActionSpec, FaultKind, Targets},
    node::Node,
    probe::{N1, Probe},
    process::{Lifecycle, ProcessError, State},
    proof::Confirmation,
    text::spaced,
};

pub(crate) const SOME: Generator =
    on_available_nodes(FaultKind::Pause, |draw| ActionSpec::Pause(draw.some()));

pub(crate) const LEADER: Generator =
    on_any_node(FaultKind::Pause, |_| ActionSpec::Pause(Targets::Leader));

pub(crate) const ALL: Generator =
    on_any_node(FaultKind::Pause, |_| ActionSpec::Pause(Targets::All));

impl Injection<'_> {
    pub(crate) fn pause(&mut self, nodes: &BTreeSet<Node>, _: &Targets) -> FaultResult {
        let processes = self.processes()?;
        let action = format!("pause {}", spaced(nodes));
        self.injecting_at(nodes, &action);
        let (paused, errors) = each(nodes, |node| processes.pause(node));
        self.mark_active();
        let proof = (!paused.is_empty()).then_some(Confirmation::Paused { processes: paused });
        if let Some(proof) = &proof {
            self.installed(proof);
            self.await_healing();
        }
        // Resume by current state, which includes a node that stopped but was not confirmed in
        // time. A node that was already paused rejected the request, and stays paused.
        let refused = |node: &Node| errors.iter().any(|error| is_rejection(error, *node));
        let to_resume = nodes.iter().copied().filter(|node| !refused(node));
        let to_resume: BTreeSet<Node> = to_resume
            .filter(|node| matches!(processes.state(*node), State::Paused { .. }))
            .collect();
        let (_, stuck) = each(&to_resume, |node| processes.resume(node));
        let proof = proof.ok_or_else(|| Abort::nothing_done(&errors))?;
        let mut failures = Failures::of(&errors);
        for error in stuck {
            failures.push_unhealed(error);
        }
        Ok(failures.confirm(proof))
    }
}

/// Returns true if `error` shows that node `which` was in the wrong state and was left untouched.
fn is_rejection(error: &ProcessError, which: Node) -> bool {
    matches!(error, ProcessError::State { node, .. } if *node == which)
}

pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGSTOP through a pidfd",
    description: "pause a process and check that all its threads are in state T",
    attempt: |context| {
        let processes = context.sleeper()?;
        let paused = processes.pause(N1)?;
        processes.resume(N1)?;
        let _ = processes.kill(N1)?;
        Ok(format!(
            "the process was paused in {} µs",
            paused.stopped_after_us
        ))
    },
};
