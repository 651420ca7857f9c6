//! `stop` and `restart`: proven by an orderly end and the service of the successor.

use std::{collections::BTreeSet, time::Duration};

use super::{anybody, some, some_or_leader};
use crate::{
    fault::generator::Generator,
    fault::injection::{FaultResult, Injection, at_least_one_ended, each_in_parallel},
    fault::{Fault, FaultClass, Targets},
    node::Node,
    probe::{N1, Probe},
    process::Lifecycle,
    proof::{Effect, Proof},
    text::spaced,
};

/// How long a node that was told to end may take for it.
const ORDER_WITHIN: Duration = Duration::from_secs(5);

pub(crate) const SOME: Generator = some(FaultClass::Stop, |draw| Fault::Stop(some_or_leader(draw)));

pub(crate) const RESTART: Generator = some(FaultClass::Stop, |draw| {
    Fault::Restart(some_or_leader(draw))
});

pub(crate) const RESTART_ALL: Generator =
    anybody(FaultClass::Stop, |_| Fault::Restart(Targets::All));

impl Injection<'_> {
    /// SIGTERM; started again when healed, or at once.
    pub(crate) fn stop(&mut self, nodes: &BTreeSet<Node>, _: &Targets) -> FaultResult {
        let at_once = matches!(self.planned.fault, Fault::Restart(_));
        let processes = self.processes("that can be ended")?;
        let what = format!("stop {}", spaced(nodes));
        self.injecting_at(nodes, &what);
        let (mut stopped, mut failures) = at_least_one_ended(each_in_parallel(nodes, |node| {
            processes.terminate(node, ORDER_WITHIN)
        }))?;
        self.mark_in_force();
        let in_order = stopped.iter().all(|one| one.in_order);
        if in_order {
            self.installed(&Proof::Stopped {
                processes: stopped.clone(),
            });
        }
        if !at_once {
            self.await_healing();
        }
        self.bring_up(processes, &mut stopped, &mut failures);
        if at_once {
            // Who is back may have led: what that does to clients shows now.
            self.await_healing();
        }
        let proof = Proof::Stopped { processes: stopped };
        if !in_order && failures.is_empty() {
            return Ok(failures.conclude(Effect::Indeterminate(proof.to_string())));
        }
        Ok(failures.proven(proof))
    }
}

pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGTERM, held by pidfd",
    description: "tell a process to end, see how it ended",
    attempt: |rig| {
        let processes = rig.sleeper()?;
        let stopped = processes.terminate(N1, rig.budget.wait)?;
        if !stopped.in_order {
            return Err(rig
                .budget
                .timed_out("`sleep` did not end when it was told to"));
        }
        Ok(format!(
            "{} after {} µs",
            stopped.status, stopped.gone_after_us
        ))
    },
};
