//! Compositions: faults that meet on purpose. Most mistakes that survive one fault show where a
//! second one comes at the right moment, which chance rarely finds.
//!
//! ```text
//!   disk n2: fsync-error  ├──┤
//!   power-loss n2                 ├────┤       what the first kept from the disk is gone
//! ```
//!
//! They have the first three fifths of a run, one after the other, or four where the target takes
//! orders, which most of them need; what is drawn freely has the rest. A step begins at its time or
//! later: one about `leader` waits until somebody leads, one that hits a process until that node
//! serves again, and one behind the end of an order until that is carried out.

mod table;

use std::collections::BTreeMap;

use rand::{rngs::ChaCha8Rng, seq::SliceRandom};

use self::table::{COMPOSITIONS, Composition};
use super::{
    Nemesis, PlanError, PlanSpec, atlas,
    orders::{numbered, planned},
    plan,
    spec::{CALM_MS, Stream},
};
use crate::{
    fault::{Fault, FaultClass},
    node::Node,
    schedule::{PlannedFault, Schedule, validate_targets},
    text::spaced,
};

/// Shorter runs have no room for them: every kind of fault is to have its turn.
const TIME_MIN_MS: u64 = 20_000;
/// So much is left for faults that are drawn freely, or for bit rot and the calm before it.
const DRAWN_MIN_MS: u64 = 6000;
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
    let fifths = if spec.without.contains(&FaultClass::Admin) {
        3
    } else {
        4
    };
    let part_ms = spec.time_ms.min(3 * TIME_MIN_MS) * fifths / 5;
    let part_ms = part_ms.min(spec.time_ms - DRAWN_MIN_MS);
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
        .filter(|one| spec.nodes >= one.nodes_min)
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
    faults.retain(|one| {
        atlas::suits_damage(&one.fault) || one.heal_ms() + atlas::CATCH_UP_MS <= at_ms
    });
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
    let mut rng = spec.rng(Stream::Compositions);
    let (mut at_ms, mut faults) = (FIRST_MS, Vec::new());
    for composition in in_turn(spec, &mut rng) {
        if at_ms + composition.takes_ms > part_ms {
            continue;
        }
        let steps = steps(composition, spec, &mut rng);
        // The largest cluster has no room for a spare.
        let is_possible = |(.., fault): &(u64, u64, Fault)| {
            !spec.without.contains(&fault.class()) && validate_targets(0, fault, spec.nodes).is_ok()
        };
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
    let nodes = Node::shuffled(spec.nodes, rng);
    let ill = atlas::expendable(spec).into_iter().next();
    let names = ["$a", "$b", "$c", "$d", "$e"].into_iter().zip(nodes);
    let mut names: BTreeMap<&str, Node> = names.chain(ill.map(|ill| ("$ill", ill))).collect();
    names.insert("$spare", Node(spec.nodes + 1));
    let is_odd = spec.seed.wrapping_sub(1) / u64::from(TURNS) % 2 == 1;
    let steps = if is_odd && spec.nodes >= 5 && !composition.variant.is_empty() {
        composition.variant.iter()
    } else {
        composition.steps.iter()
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
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn each_fits_into_one_of_three_usual_runs() {
        let mut fitting = Vec::new();
        for seed in 1..=3 {
            let spec = PlanSpec::new(Nemesis::Mixed, 5, 30_000, seed);
            let mut at_ms = FIRST_MS;
            for composition in in_turn(&spec, &mut ChaCha8Rng::seed_from_u64(seed)) {
                at_ms += composition.takes_ms;
                fitting.extend((at_ms <= 24_000).then_some(composition.steps));
            }
        }
        assert!(COMPOSITIONS.iter().all(|one| fitting.contains(&one.steps)));
    }
}
