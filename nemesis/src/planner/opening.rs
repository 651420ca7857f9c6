//! The opening of a default run: one fault of each of a third of the classes.
//!
//! A schedule that waits for a slow system does not get to its end, so the faults that guarantee
//! coverage come first. Three consecutive seeds cover every class.

use super::{
    commands::{numbered, planned},
    spec::{FINAL_IDLE_MS, PlanSpec, Stream},
};
use crate::{
    fault::{FaultAction, FaultKind, FaultSpec, Shape, Targets},
    node::Node,
    schedule::{FaultPlan, validate_targets},
};

/// The faults of each third, with their durations in milliseconds. A fault without a duration is
/// active together with the next one. `$a` is a random node.
const THIRDS: [&[(u64, &str)]; 3] = [
    &[
        (0, "clock $a: +30s"),
        (2000, "isolate $a"),
        (2500, "crash-loop $a: 2"),
        (1000, "pause leader"),
    ],
    &[
        (0, "packets all: delay 10ms, loss 2%"),
        (1000, "slow-cpu $a: 20%"),
        (1000, "kill all"),
        (1000, "restart $a"),
    ],
    &[
        (1000, "disk all: slow-fsync 20ms"),
        (1000, "isolate leader"),
        (1000, "kill-starting $a: 20ms"),
        (1500, "memory $a: 0mb"),
        (1000, "power-loss $a"),
    ],
];

/// The shortest run with an opening.
const TIME_MIN_MS: u64 = 20_000;
/// The fault-free time before each fault of the opening, and after the last.
const REST_MS: u64 = 500;

/// Inserts the opening and a fault-free interval of `gap_ms` before `schedule`, and drops the
/// faults that then end too late. Also returns the start of the interval, unless the run is too
/// short for an opening.
///
/// If the schedule will run as planned (`is_paced` is false), the opening omits the faults that the
/// schedule has anyway.
#[must_use]
pub fn with_opening(
    schedule: FaultPlan,
    spec: &PlanSpec,
    is_paced: bool,
    gap_ms: u64,
) -> (FaultPlan, Option<u64>) {
    if spec.time_ms < TIME_MIN_MS {
        return (schedule, None);
    }
    let end_ms = spec.time_ms - FINAL_IDLE_MS;
    // The opening pushes the last third of the schedule out, at most.
    let early = schedule.faults.iter();
    let early = early.filter(|one| !is_paced && one.heal_ms() + gap_ms <= end_ms * 2 / 3);
    let present: Vec<_> = early.map(|one| variety(&one.fault)).collect();
    let nodes = Node::shuffled(spec.nodes, &mut spec.rng(Stream::Opening));
    let (third, mut faults, mut at_ms) = (third(spec.seed), Vec::new(), REST_MS);
    for (index, (node, (for_ms, text))) in nodes.iter().cycle().zip(third).enumerate() {
        let text = text.replace("$a", &node.to_string());
        let fault: FaultSpec = text.parse().expect("the table is valid");
        if spec.excludes(fault.class())
            || needs_restart(&fault) && spec.excludes(FaultKind::Kill)
            || validate_targets(0, &fault, spec.nodes).is_err()
            || present.contains(&variety(&fault))
        {
            continue;
        }
        // A fault that is meant to overlap keeps its slot if the next one is omitted.
        let lasts_ms = if *for_ms == 0 {
            third[index + 1].0
        } else {
            *for_ms
        };
        faults.push(planned(at_ms, lasts_ms, fault));
        if *for_ms > 0 {
            at_ms += for_ms + REST_MS;
        } else if spec.nodes == 1 {
            at_ms += lasts_ms + REST_MS;
        }
    }
    let length_ms = faults.iter().map(|one| one.heal_ms() + REST_MS).max();
    let length_ms = length_ms.unwrap_or(0);
    for mut later in schedule.faults {
        if !later.fault.is_background_latency() {
            later.at_ms += length_ms + gap_ms;
        }
        faults.extend((later.heal_ms() <= end_ms).then_some(later));
    }
    (numbered(faults), Some(length_ms))
}

/// Returns the faults for `seed`. Seed 1 has the first third.
fn third(seed: u64) -> &'static [(u64, &'static str)] {
    match seed % 3 {
        1 => THIRDS[0],
        2 => THIRDS[1],
        _ => THIRDS[2],
    }
}

/// Returns what the opening tells apart: the class, and two cases that deserve their own fault.
fn variety(fault: &FaultSpec) -> (FaultKind, bool) {
    let is_special = matches!(
        fault.action,
        FaultAction::Kill(Targets::All) | FaultAction::Partition(Shape::Isolate(_))
    );
    (fault.class(), is_special)
}

fn needs_restart(fault: &FaultSpec) -> bool {
    use FaultKind::{CrashLoop, Memory, StartKill};
    matches!(fault.class(), CrashLoop | StartKill | Memory)
}
