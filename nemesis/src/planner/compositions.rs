//! Compositions: faults that meet on purpose. Most mistakes that survive one fault show where a
//! second one comes at the right moment, which chance rarely finds.
//!
//! ```text
//!   disk n2: fsync-error  ├──┤
//!   power-loss n2                 ├────┤       what the first kept from the disk is gone
//! ```
//!
//! They have the first three fifths of a run, one after the other; what is drawn freely has the
//! rest. A step begins at its time or later: one about `leader` waits until somebody leads, and one
//! that hits a process until that node serves again.

use std::collections::BTreeMap;

use rand::{SeedableRng, rngs::ChaCha8Rng, seq::SliceRandom};

use super::{
    Nemesis, PlanError, PlanSpec, atlas,
    orders::{numbered, planned},
    plan,
    spec::CALM_MS,
};
use crate::{
    fault::{Fault, FaultClass},
    node::Node,
    schedule::{PlannedFault, Schedule},
    text::spaced,
};

/// Faults at times of their own.
struct Composition {
    /// The smallest cluster that goes on meanwhile.
    least: u16,
    /// Until everybody is back, and the next one may begin.
    takes_ms: u64,
    steps: &'static [TimedFault],
    /// What takes their place every other time that it is their turn, in a cluster of five or more.
    variant: &'static [TimedFault],
}

/// When it begins, how long it lasts, and the fault: `$a` to `$e` are different nodes, and
/// `$ill` is one whose disk may forget something.
type TimedFault = (u64, u64, &'static str);

const COMPOSITIONS: &[Composition] = &[
    // What an fsync could not write is in the page cache, and there only.
    Composition {
        least: 3,
        takes_ms: 3000,
        steps: &[
            (0, 300, "disk $ill: fsync-error"),
            (600, 500, "power-loss $ill"),
        ],
        variant: &[],
    },
    // The first leader wakes while its successor is cut off.
    Composition {
        least: 5,
        takes_ms: 3000,
        steps: &[(0, 1500, "pause leader"), (1200, 1200, "isolate leader")],
        variant: &[],
    },
    // Votes of its first election arrive in its second one.
    Composition {
        least: 3,
        takes_ms: 1500,
        steps: &[(0, 1000, "campaign $a"), (12, 1000, "campaign $a")],
        variant: &[],
    },
    // Two want to lead, and the members change.
    Composition {
        least: 4,
        takes_ms: 3500,
        steps: &[
            (0, 1000, "campaign $a"),
            (0, 1000, "campaign $b"),
            (0, 1500, "shrink $c"),
        ],
        variant: &[],
    },
    // As with every new version.
    Composition {
        least: 3,
        takes_ms: 2000,
        steps: &[(0, 1500, "restart leader")],
        variant: &[],
    },
    // The second leader hardly begins, and the first comes back with what only it has.
    Composition {
        least: 5,
        takes_ms: 3000,
        steps: &[(0, 720, "isolate leader"), (670, 900, "isolate leader")],
        // Or the leader is cut off, and then the only follower that has all of its log.
        variant: &[
            (0, 300, "transfer $a"),
            (400, 1500, "cut $a | $c $d $e"),
            (600, 1300, "isolate $a"),
            (1000, 1200, "isolate $b"),
        ],
    },
    // A machine that moves: it stands still, and its addresses follow later.
    Composition {
        least: 3,
        takes_ms: 3500,
        steps: &[(0, 1200, "pause leader"), (100, 1900, "isolate leader")],
        // Or whoever is elected next is killed at once, before it can commit anything.
        variant: &[
            (0, 2000, "packets all: delay 80ms"),
            (100, 1000, "step-down"),
            (250, 1000, "kill leader"),
        ],
    },
    // Who hands over to a country far away is cut off while its heir is being elected.
    Composition {
        least: 3,
        takes_ms: 3000,
        steps: &[
            (0, 1800, "packets all: delay 50ms"),
            (300, 1000, "transfer any"),
            (430, 900, "isolate leader"),
        ],
        // Or only the way back to it is cut.
        variant: &[
            (0, 300, "transfer $a"),
            (300, 1500, "packets all: delay 50ms"),
            (500, 1000, "transfer $b"),
            (630, 1200, "one-way $b $c $d $e -> $a"),
        ],
    },
    // A change that nobody else hears of has to outlast a crash, and then to be forgotten.
    Composition {
        least: 5,
        takes_ms: 4000,
        steps: &[
            (0, 400, "transfer $c"),
            (500, 2000, "shrink $a $b: isolated"),
            (1000, 300, "kill $c"),
        ],
        variant: &[],
    },
    // A slow line runs between the old members and most of the new ones, and the leader leaves.
    Composition {
        least: 5,
        takes_ms: 4500,
        steps: &[
            (0, 400, "transfer $a"),
            (300, 3200, "packets $d $e: delay 50ms"),
            (600, 1500, "shrink $a $b"),
            (650, 100, "snapshot $c"),
            (780, 100, "snapshot $d $e"),
        ],
        // Or that line is cut while the change is under way.
        variant: &[
            (0, 400, "transfer $a"),
            (500, 900, "halves $a $b $c | $d $e"),
            (600, 1800, "shrink $b $c"),
        ],
    },
    // A majority loses power while it writes snapshots over older ones.
    Composition {
        least: 5,
        takes_ms: 3200,
        steps: &[
            (0, 100, "snapshot all"),
            (150, 100, "snapshot all"),
            (300, 900, "disk $a $b $c: slow-fsync 300ms"),
            (400, 100, "snapshot all"),
            (750, 700, "power-loss $a: torn"),
            (750, 700, "power-loss $b: torn"),
            (1050, 400, "power-loss $c: torn"),
        ],
        variant: &[],
    },
    // Two lose power in the middle of large writes, again when they are back, and then two others.
    Composition {
        least: 5,
        takes_ms: 4400,
        steps: &[
            (0, 700, "disk $a $b: slow-fsync 200ms"),
            (500, 200, "power-loss $a: torn"),
            (500, 200, "power-loss $b: torn"),
            (1300, 900, "disk $a $b: slow-fsync 200ms"),
            (1800, 200, "power-loss $a: torn"),
            (1800, 200, "power-loss $b: torn"),
            (2600, 900, "disk $c $d: slow-fsync 200ms"),
            (3100, 200, "power-loss $c: torn"),
            (3100, 200, "power-loss $d: torn"),
        ],
        variant: &[],
    },
    // A node crashes while its disk is far behind what it knows.
    Composition {
        least: 3,
        takes_ms: 1800,
        steps: &[(0, 700, "disk $a: slow-fsync 200ms"), (500, 200, "kill $a")],
        variant: &[],
    },
    // A node misses the removal of the leader and the log that has it, crashes twice while it
    // catches up, and is to lead with what it has then.
    Composition {
        least: 5,
        takes_ms: 4500,
        steps: &[
            (0, 300, "transfer $b"),
            (300, 900, "kill $a"),
            (400, 2600, "shrink $b"),
            (1000, 100, "compact $c $d"),
            (1100, 1000, "packets $a: delay 30ms"),
            (1600, 200, "kill $a"),
            (2500, 200, "power-loss $a"),
            (2500, 200, "kill $e"),
            (3900, 600, "transfer $a"),
        ],
        // Or a leader misses two elections, and wakes while the newest leader is paused.
        variant: &[
            (0, 300, "transfer $a"),
            (400, 2200, "pause $a"),
            (1500, 600, "transfer $b"),
            (2400, 1200, "pause $b"),
        ],
    },
    // Nothing is left but the disks, right after an election and with short logs.
    Composition {
        least: 3,
        takes_ms: 2500,
        steps: &[
            (0, 100, "compact all"),
            (200, 500, "transfer any"),
            (700, 200, "power-loss all"),
        ],
        variant: &[],
    },
    // The heir never hears that it is one.
    Composition {
        least: 3,
        takes_ms: 1800,
        steps: &[(0, 1000, "transfer any: isolated")],
        variant: &[],
    },
];

/// Shorter runs have no room for them: every kind of fault is to have its turn.
const TIME_MIN_MS: u64 = 20_000;
/// They begin when clients have been served for a while.
const FIRST_MS: u64 = 500;

/// The schedule for `spec`, which begins with compositions where the nemesis is a mixture.
///
/// # Errors
///
/// As of [`plan`].
pub fn plan_with_compositions(spec: &PlanSpec) -> Result<Schedule, PlanError> {
    if spec.nemesis != Nemesis::Mixed || spec.time_ms < TIME_MIN_MS {
        return plan(spec);
    }
    let part_ms = spec.time_ms.min(3 * TIME_MIN_MS) * 3 / 5;
    let mut faults = composed(spec, part_ms);
    let rest = plan(&PlanSpec {
        time_ms: spec.time_ms - part_ms,
        ..spec.clone()
    })?;
    faults.extend(rest.faults.into_iter().map(|fault| PlannedFault {
        at_ms: fault.at_ms + part_ms,
        ..fault
    }));
    Ok(numbered(faults))
}

/// In so many runs of 30 s, with seeds in a row, each has its turn.
const TURNS: u8 = 3;

/// Which of them this run is. People count seeds from 1.
fn turn(spec: &PlanSpec) -> usize {
    usize::try_from(spec.seed.wrapping_sub(1) % u64::from(TURNS)).expect("less than three")
}

/// Those that such a cluster goes on under, in a drawn order: first those whose turn it is.
fn in_turn(spec: &PlanSpec, rng: &mut ChaCha8Rng) -> Vec<&'static Composition> {
    let mut turns = vec![Vec::<&Composition>::new(); usize::from(TURNS)];
    let mut survived: Vec<_> = COMPOSITIONS
        .iter()
        .filter(|one| spec.nodes >= one.least)
        .collect();
    // The longest first, so that the turns come out even.
    survived.sort_by_key(|one| one.takes_ms);
    for composition in survived.into_iter().rev() {
        let emptiest = turns
            .iter_mut()
            .min_by_key(|turn| turn.iter().map(|one| one.takes_ms).sum::<u64>());
        emptiest.expect("there are turns").push(composition);
    }
    turns.rotate_left(turn(spec));
    turns.iter_mut().for_each(|turn| turn.shuffle(rng));
    turns.concat()
}

/// So long nodes have their damaged disks.
const DAMAGE_MS: u64 = 1000;

/// The schedule for a system that promises to notice damage: in one run of three it ends with bits
/// that flip on a minority of the disks, in place of the faults that would be too close to that.
#[must_use]
pub fn with_bit_rot(schedule: Schedule, spec: &PlanSpec) -> Schedule {
    let nodes = atlas::expendable(spec);
    let is_possible = !nodes.is_empty() && !spec.without.contains(&FaultClass::Damage);
    if !is_possible || turn(spec) != 0 || spec.time_ms < TIME_MIN_MS {
        return schedule;
    }
    let at_ms = spec.time_ms - CALM_MS - DAMAGE_MS;
    let mut faults = schedule.faults;
    faults
        .retain(|one| atlas::is_beside(&one.fault) || one.heal_ms() + atlas::CATCH_UP_MS <= at_ms);
    let damage = format!("damage {}: bit-flip 3", spaced(&nodes)).parse();
    faults.push(planned(
        at_ms,
        DAMAGE_MS,
        damage.expect("written in this file"),
    ));
    numbered(faults)
}

/// One after the other, as many as there is time for.
fn composed(spec: &PlanSpec, part_ms: u64) -> Vec<PlannedFault> {
    // Dice of its own, so that the other faults do not depend on it.
    let mut rng = ChaCha8Rng::seed_from_u64(spec.seed);
    rng.set_stream(4);
    let (mut at_ms, mut faults) = (FIRST_MS, Vec::new());
    for composition in in_turn(spec, &mut rng) {
        if at_ms + composition.takes_ms > part_ms {
            continue;
        }
        let steps = steps(composition, spec, &mut rng);
        let is_possible = |(.., fault): &(u64, u64, Fault)| !spec.without.contains(&fault.class());
        if !steps.iter().all(is_possible) {
            continue;
        }
        let steps = steps.into_iter();
        faults.extend(
            steps.map(|(after_ms, for_ms, fault)| planned(at_ms + after_ms, for_ms, fault)),
        );
        at_ms += composition.takes_ms;
    }
    faults
}

/// Its faults with nodes for their names.
fn steps(
    composition: &Composition,
    spec: &PlanSpec,
    rng: &mut ChaCha8Rng,
) -> Vec<(u64, u64, Fault)> {
    let mut nodes: Vec<Node> = Node::first(spec.nodes).collect();
    nodes.shuffle(rng);
    let ill = atlas::expendable(spec).into_iter().next();
    let names = ["$a", "$b", "$c", "$d", "$e"].into_iter().zip(nodes);
    let names: BTreeMap<&str, Node> = names.chain(ill.map(|ill| ("$ill", ill))).collect();
    let is_odd = spec.seed.wrapping_sub(1) / u64::from(TURNS) % 2 == 1;
    let steps = match is_odd && spec.nodes >= 5 && !composition.variant.is_empty() {
        true => composition.variant.iter(),
        false => composition.steps.iter(),
    };
    let named = steps.map(|(after_ms, for_ms, text)| {
        let fill =
            |text: String, (name, node): (&&str, &Node)| text.replace(name, &node.to_string());
        let text = names.iter().fold((*text).to_owned(), fill);
        let fault = text
            .parse()
            .expect("written in this file, for so many nodes");
        (*after_ms, *for_ms, fault)
    });
    named.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fits_into_one_of_three_usual_runs() {
        let mut fitting = Vec::new();
        for seed in 1..=3 {
            let spec = PlanSpec::new(Nemesis::Mixed, 5, 30_000, seed);
            let mut at_ms = FIRST_MS;
            for composition in in_turn(&spec, &mut ChaCha8Rng::seed_from_u64(seed)) {
                at_ms += composition.takes_ms;
                fitting.extend((at_ms <= 18_000).then_some(composition.steps));
            }
        }
        assert!(COMPOSITIONS.iter().all(|one| fitting.contains(&one.steps)));
    }
}
