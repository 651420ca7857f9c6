//! `pause`: proven by state `T` of all threads.

use std::collections::BTreeSet;

use super::{anybody, some};
use crate::{
    fault::generator::Generator,
    fault::injection::{Abort, Failures, FaultResult, Injection, each},
    fault::{Fault, FaultClass, Targets},
    node::Node,
    probe::{N1, Probe},
    process::{Lifecycle, ProcessError, State},
    proof::Proof,
    text::spaced,
};

pub(crate) const SOME: Generator = some(FaultClass::Pause, |draw| Fault::Pause(draw.some()));

pub(crate) const LEADER: Generator = anybody(FaultClass::Pause, |_| Fault::Pause(Targets::Leader));

pub(crate) const ALL: Generator = anybody(FaultClass::Pause, |_| Fault::Pause(Targets::All));

impl Injection<'_> {
    pub(crate) fn pause(&mut self, nodes: &BTreeSet<Node>, _: &Targets) -> FaultResult {
        let processes = self.processes("that can be paused")?;
        let what = format!("pause {}", spaced(nodes));
        self.injecting_at(nodes, &what);
        let (paused, errors) = each(nodes, |node| processes.pause(node));
        self.mark_in_force();
        let proof = (!paused.is_empty()).then_some(Proof::Paused { processes: paused });
        if let Some(proof) = &proof {
            self.installed(proof);
            self.await_healing();
        }
        // Resumes by state, so that one that was stopped but could not be proven to be is resumed
        // too; one that somebody else paused was refused and is not in `ours`.
        let refused = |node: &Node| errors.iter().any(|error| refuses(error, *node));
        let ours = nodes.iter().copied().filter(|node| !refused(node));
        let ours: BTreeSet<Node> = ours
            .filter(|node| matches!(processes.state(*node), State::Paused { .. }))
            .collect();
        let (_, stuck) = each(&ours, |node| processes.resume(node));
        let proof = proof.ok_or_else(|| Abort::nothing_done(&errors))?;
        let mut failures = Failures::of(&errors);
        for error in stuck {
            failures.push_unhealed(error);
        }
        Ok(failures.proven(proof))
    }
}

/// Whether this says that the node was not in a state for it, so that nothing was done to it.
fn refuses(error: &ProcessError, which: Node) -> bool {
    matches!(error, ProcessError::State { node, .. } if *node == which)
}

pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGSTOP, held by pidfd",
    description: "stop a process, see all its threads in state T",
    attempt: |rig| {
        let processes = rig.sleeper()?;
        let paused = processes.pause(N1)?;
        processes.resume(N1)?;
        let _ = processes.kill(N1)?;
        Ok(format!("stopped after {} µs", paused.stopped_after_us))
    },
};
