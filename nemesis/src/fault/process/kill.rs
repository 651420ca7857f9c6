//! `kill`: proven by the reaped process and the service of its successor.

use std::collections::BTreeSet;

use super::{anybody, some};
use crate::{
    fault::generator::Generator,
    fault::injection::{FaultResult, Injection, at_least_one_ended, each},
    fault::{Fault, FaultClass, Targets},
    node::Node,
    probe::{N1, Probe},
    process::Lifecycle,
    proof::Proof,
    text::spaced,
};

pub(crate) const SOME: Generator = some(FaultClass::Kill, |draw| Fault::Kill(draw.some()));

pub(crate) const LEADER: Generator = anybody(FaultClass::Kill, |_| Fault::Kill(Targets::Leader));

pub(crate) const ALL: Generator = anybody(FaultClass::Kill, |_| Fault::Kill(Targets::All));

impl Injection<'_> {
    pub(crate) fn kill(&mut self, nodes: &BTreeSet<Node>, _: &Targets) -> FaultResult {
        let processes = self.processes("that can be killed")?;
        let what = format!("kill {}", spaced(nodes));
        self.injecting_at(nodes, &what);
        let (mut killed, mut failures) =
            at_least_one_ended(each(nodes, |node| processes.kill(node)))?;
        self.mark_in_force();
        self.installed(&Proof::Killed {
            processes: killed.clone(),
        });
        self.await_healing();
        self.bring_up(processes, &mut killed, &mut failures);
        Ok(failures.proven(Proof::Killed { processes: killed }))
    }
}

pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGKILL, held by pidfd",
    description: "kill a process, start another in its place",
    attempt: |rig| {
        let processes = rig.sleeper()?;
        let killed = processes.kill(N1)?;
        processes.start(N1)?;
        let _ = processes.kill(N1)?;
        Ok(format!("gone after {} µs", killed.gone_after_us))
    },
};
