//! The `kill` fault. It is confirmed if the process was reaped and its replacement serves.

use std::collections::BTreeSet;

use super::{on_any_node, on_available_nodes};
use crate::{
    fault::generator::Generator,
    fault::injection::{FaultResult, Injection, at_least_one_ended, each},
    fault::{ActionSpec, FaultKind, Targets},
    node::Node,
    probe::{N1, Probe},
    process::Lifecycle,
    proof::Confirmation,
    text::spaced,
};

pub(crate) const SOME: Generator =
    on_available_nodes(FaultKind::Kill, |draw| ActionSpec::Kill(draw.some()));

pub(crate) const LEADER: Generator =
    on_any_node(FaultKind::Kill, |_| ActionSpec::Kill(Targets::Leader));

pub(crate) const ALL: Generator = on_any_node(FaultKind::Kill, |_| ActionSpec::Kill(Targets::All));

impl Injection<'_> {
    pub(crate) fn kill(&mut self, nodes: &BTreeSet<Node>, _: &Targets) -> FaultResult {
        let processes = self.processes()?;
        let action = format!("kill {}", spaced(nodes));
        self.injecting_at(nodes, &action);
        let (mut killed, mut failures) =
            at_least_one_ended(each(nodes, |node| processes.kill(node)))?;
        self.mark_active();
        self.installed(&Confirmation::Killed {
            processes: killed.clone(),
        });
        self.await_healing();
        self.restart_all(processes, &mut killed, &mut failures);
        Ok(failures.confirm(Confirmation::Killed { processes: killed }))
    }
}

pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGKILL through a pidfd",
    description: "kill a process and start a replacement",
    attempt: |context| {
        let processes = context.sleeper()?;
        let killed = processes.kill(N1)?;
        processes.start(N1)?;
        let _ = processes.kill(N1)?;
        Ok(format!(
            "the process was killed in {} µs",
            killed.gone_after_us
        ))
    },
};
