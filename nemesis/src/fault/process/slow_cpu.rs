//! The `slow-cpu` fault. It is confirmed once the throttled process was observed in the stopped
//! state.

use std::collections::BTreeSet;

use super::{notation, on_available_nodes, some_or_leader, to_u8};
use crate::{
    fault::generator::{Generator, StrengthStream},
    fault::injection::{FaultResult, Injection, at_least_one, each},
    fault::{ActionSpec, FaultKind, Targets},
    node::Node,
    probe::{N1, Probe},
    process::Lifecycle,
    proof::{Confirmation, Slowed},
    text::spaced,
};

/// A fault that lets a node run for only a fraction of the time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlowCpu {
    /// The nodes to throttle.
    pub targets: Targets,
    /// The percentage of time for which the node runs, from 1 to 99.
    pub percent: u8,
}

notation! {
    SlowCpu "slow-cpu", percent: 1..=99, "%",
    "slow-cpu n1: 20%` (1% to 99%) or `slow-cpu leader: 5%"
}

pub(crate) const SOME: Generator = on_available_nodes(FaultKind::SlowCpu, |draw| {
    ActionSpec::SlowCpu(SlowCpu {
        targets: some_or_leader(draw),
        percent: to_u8(draw.strength(StrengthStream(3), &[5, 20, 50])),
    })
});

impl Injection<'_> {
    pub(crate) fn slow_cpu(&mut self, nodes: &BTreeSet<Node>, fault: &SlowCpu) -> FaultResult {
        let percent = fault.percent;
        let processes = self.processes()?;
        let action = format!("throttle {} to {percent}% CPU", spaced(nodes));
        self.injecting_at(nodes, &action);
        let (slowed, mut failures) = at_least_one(each(nodes, |node| {
            processes.slow(node, percent).map(|_| node)
        }))?;
        self.mark_active();
        while !self.is_over() && !self.is_installed {
            let so_far = slowed.iter().filter_map(|node| processes.slowed(*node));
            let so_far: Vec<Slowed> = so_far.collect();
            if so_far.iter().any(|process| process.stops > 0) {
                self.installed(&Confirmation::Slowed { processes: so_far });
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
        let was_hit = processes.iter().any(|process| process.stops > 0);
        let proof = Confirmation::Slowed { processes };
        if was_hit {
            self.installed(&proof);
        }
        Ok(failures.confirm_if(
            was_hit,
            proof,
            "no process was observed in the stopped state",
        ))
    }
}

pub(crate) const PROBE: Probe = Probe {
    mechanism: "alternating SIGSTOP and SIGCONT",
    description: "throttle a busy process to 20% CPU",
    attempt: |context| {
        let processes = context.start("sh", &["-c", "while :; do :; done"])?;
        processes.slow(N1, 20)?;
        let has_cycled = || processes.slowed(N1).is_some_and(|so_far| so_far.stops >= 4);
        let wait_result = context.budget.until(
            "the process was not observed to stop and resume",
            has_cycled,
        );
        let slowed = processes.hasten(N1)?;
        let _ = processes.kill(N1)?;
        wait_result?;
        let ms = |us: u64| us / 1000;
        let cpu_ms = ms(slowed.cpu_us);
        let total_ms = ms(slowed.lasted_us);
        Ok(format!(
            "the process was stopped {} times and used {cpu_ms} ms of CPU time in {total_ms} ms",
            slowed.stops
        ))
    },
};
