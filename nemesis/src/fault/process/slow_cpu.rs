//! The `slow-cpu` fault, which throttles a process by stopping and resuming it in quick succession.
//! It is confirmed once the process was observed in the stopped state.

use std::collections::BTreeSet;

use super::{notation, on_available_nodes, some_or_leader, to_u8};
use crate::{
    fault::generator::{Generator, StrengthStream},
    fault::injection::{FaultResult, Injection, Pending, at_least_one, each},
    fault::{ActionSpec, FaultKind, Targets},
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

/// Generates throttles to between 5% and 50%, on a minority of the nodes or on the leader.
pub(crate) const SOME: Generator = on_available_nodes(FaultKind::SlowCpu, |draw| {
    ActionSpec::SlowCpu(SlowCpu {
        targets: some_or_leader(draw),
        percent: to_u8(draw.strength(StrengthStream(3), &[5, 20, 50])),
    })
});

/// Throttles the target nodes, and removes the throttle (`hasten`) after the fault's duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &SlowCpu) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let processes = context.processes()?;

    let percent = fault.percent;
    let action = format!("throttle {} to {percent}% CPU", spaced(nodes));
    let announced = pending.announce(nodes, &action);
    let throttles = each(nodes, |node| processes.slow(node, percent).map(|_| node));
    let (throttled, mut failures) = at_least_one(throttles)?;

    let mut active = announced.activate();
    while !active.timer.is_over() && !active.is_confirmed() {
        let so_far = throttled.iter().filter_map(|node| processes.slowed(*node));
        let so_far: Vec<Slowed> = so_far.collect();
        if was_any_stopped(&so_far) {
            active.confirm(&Confirmation::Slowed { processes: so_far });
        } else {
            context.wait_to_poll();
        }
    }

    let mut healing = active.await_healing();
    let throttled = BTreeSet::from_iter(throttled);
    let unthrottled = each(&throttled, |node| processes.hasten(node));
    for error in unthrottled.errors {
        failures.push_unhealed(error);
    }

    let was_hit = was_any_stopped(&unthrottled.done);
    let proof = Confirmation::Slowed {
        processes: unthrottled.done,
    };
    if was_hit {
        healing.confirm(&proof);
    }
    let otherwise = "no process was observed in the stopped state";
    Ok(failures.confirm_if(was_hit, proof, otherwise))
}

fn was_any_stopped(processes: &[Slowed]) -> bool {
    processes.iter().any(|process| process.stops > 0)
}

/// The test of whether this machine supports the fault.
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
