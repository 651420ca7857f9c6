//! `slow-cpu`: proven by the stops that were seen.

use std::collections::BTreeSet;

use super::{notation, small, some, some_or_leader};
use crate::{
    fault::generator::{Generator, StrengthStream},
    fault::injection::{FaultResult, Injection, at_least_one, each},
    fault::{Fault, FaultClass, Targets},
    node::Node,
    probe::{N1, Probe},
    process::Lifecycle,
    proof::{Proof, Slowed},
    text::spaced,
};

/// A node that gets a share of the processor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlowCpu {
    /// Who.
    pub targets: Targets,
    /// How much of the time it runs, in percent: 1 to 99.
    pub percent: u8,
}

notation! {
    SlowCpu "slow-cpu", percent: 1..=99, "%",
    "slow-cpu n1: 20%` (1% to 99%) or `slow-cpu leader: 5%"
}

pub(crate) const SOME: Generator = some(FaultClass::SlowCpu, |draw| {
    Fault::SlowCpu(SlowCpu {
        targets: some_or_leader(draw),
        percent: small(draw.strength(StrengthStream(3), &[5, 20, 50])),
    })
});

impl Injection<'_> {
    pub(crate) fn slow_cpu(&mut self, nodes: &BTreeSet<Node>, fault: &SlowCpu) -> FaultResult {
        let percent = fault.percent;
        let processes = self.processes("that can be slowed down")?;
        let what = format!("let {} run {percent} % of the time", spaced(nodes));
        self.injecting_at(nodes, &what);
        let (slowed, mut failures) = at_least_one(each(nodes, |node| {
            processes.slow(node, percent).map(|_| node)
        }))?;
        self.mark_in_force();
        while !self.is_over() && !self.is_installed {
            let so_far = slowed.iter().filter_map(|node| processes.slowed(*node));
            let so_far: Vec<Slowed> = so_far.collect();
            if so_far.iter().any(|one| one.stops > 0) {
                self.installed(&Proof::Slowed { processes: so_far });
            } else {
                self.wait_to_poll();
            }
        }
        self.await_healing();
        let slowed: BTreeSet<Node> = slowed.into_iter().collect();
        let (processes, stuck) = each(&slowed, |node| processes.hasten(node));
        for error in stuck {
            failures.push_unhealed(error);
        }
        let met = processes.iter().any(|one| one.stops > 0);
        let proof = Proof::Slowed { processes };
        if met {
            self.installed(&proof);
        }
        Ok(failures.proven_if(met, proof, "it was never seen to stand still"))
    }
}

pub(crate) const PROBE: Probe = Probe {
    mechanism: "SIGSTOP and SIGCONT, in turn",
    description: "let a process that is never idle run 20 % of the time",
    attempt: |rig| {
        let processes = rig.start("sh", &["-c", "while :; do :; done"])?;
        processes.slow(N1, 20)?;
        let seen = || processes.slowed(N1).is_some_and(|so_far| so_far.stops >= 4);
        let seen = rig.budget.until("it was not seen to stop and go", seen);
        let slowed = processes.hasten(N1)?;
        let _ = processes.kill(N1)?;
        seen?;
        let ms = |us: u64| us / 1000;
        let (had, of) = (ms(slowed.cpu_us), ms(slowed.lasted_us));
        Ok(format!(
            "{} stops, {had} of {of} ms of processor time",
            slowed.stops
        ))
    },
};
