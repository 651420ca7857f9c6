//! Compound faults: fixed combinations of faults with deliberate timing. Most bugs that survive one
//! fault appear only if a second one arrives at the right moment, which random schedules rarely
//! achieve.
//!
//! ```text
//!   disk n2: fsync-error  ├──┤
//!   power-loss n2                 ├────┤       drops the data that the failed fsync left unwritten
//! ```
//! Compound faults run one after another in the first three fifths of a run, or four fifths if the
//! target supports admin commands, which most of them use. Only the first 60 s of a run count
//! toward this share. Random faults fill the rest.
//!
//! A step may start later than planned. It waits for a leader if it targets `leader`, for the node
//! to serve if it hits a process, and for any admin command that was planned to end before it.

mod table;

use std::collections::BTreeMap;

use rand::{rngs::ChaCha8Rng, seq::SliceRandom};

use self::table::{COMPOUND_FAULTS, CompoundFault};
use super::{
    Nemesis, PlanError, PlanSpec, atlas,
    commands::{numbered, planned},
    pace::Spacing,
    random::generate,
    spec::{FINAL_IDLE_MS, Stream},
};
use crate::{
    fault::{FaultKind, FaultSpec, ScheduledFault},
    node::Node,
    schedule::{FaultPlan, validate_targets},
    text::spaced,
};

/// The shortest run with compound faults. A shorter run needs all its time to cover every fault
/// class.
const TIME_MIN_MS: u64 = 20_000;
/// The minimum time left for random faults, or for bit rot and the fault-free interval before it.
const RANDOM_MIN_MS: u64 = 6000;
/// The start of the first compound fault, which lets clients complete some operations first.
const FIRST_MS: u64 = 500;

/// Generates the schedule for `spec` like [`generate`], but starts it with compound faults if the
/// nemesis is `mixed` and the run lasts at least 20 s.
///
/// # Errors
///
/// Fails in the same cases as [`generate`].
pub fn plan_with_compound_faults(spec: &PlanSpec) -> Result<FaultPlan, PlanError> {
    let plan = |spec: &PlanSpec| generate(spec, &[spec.nemesis], Spacing::Overlapping);
    if spec.nemesis != Nemesis::Mixed || spec.time_ms < TIME_MIN_MS {
        return plan(spec);
    }
    let fifths = if spec.excludes(FaultKind::Admin) {
        3
    } else {
        4
    };
    let part_ms = spec.time_ms.min(3 * TIME_MIN_MS) * fifths / 5;
    let part_ms = part_ms.min(spec.time_ms - RANDOM_MIN_MS);
    let mut faults = schedule_compounds(spec, part_ms);
    let rest = plan(&PlanSpec {
        time_ms: spec.time_ms - part_ms,
        ..spec.clone()
    })?;
    faults.extend(rest.faults.into_iter().map(|fault| ScheduledFault {
        at_ms: fault.at_ms + part_ms,
        ..fault
    }));
    Ok(numbered(faults))
}

/// The number of groups into which the compound faults are divided. The seed selects the group that
/// a run starts with, so this many 30 s runs with consecutive seeds cover all of them.
const GROUPS: u8 = 3;

/// Returns which group of compound faults this run starts with. Seed 1 selects group 0.
pub(super) fn group(spec: &PlanSpec) -> usize {
    usize::try_from(spec.seed.wrapping_sub(1) % u64::from(GROUPS))
        .expect("the remainder is less than 3")
}

/// Returns the compound faults that the cluster size supports, starting with this run's group. Each
/// group is shuffled.
fn ordered_for_run(spec: &PlanSpec, rng: &mut ChaCha8Rng) -> Vec<&'static CompoundFault> {
    let mut groups = vec![Vec::<&CompoundFault>::new(); usize::from(GROUPS)];
    let mut supported: Vec<_> = COMPOUND_FAULTS
        .iter()
        .filter(|entry| spec.nodes >= entry.nodes_min)
        .collect();
    // Assign the longest first, so that the groups have similar total durations.
    supported.sort_by_key(|entry| entry.takes_ms);
    for compound in supported.into_iter().rev() {
        let emptiest = groups
            .iter_mut()
            .min_by_key(|group| group.iter().map(|entry| entry.takes_ms).sum::<u64>());
        emptiest
            .expect("there is at least one group")
            .push(compound);
    }
    groups.rotate_left(group(spec));
    groups.iter_mut().for_each(|group| group.shuffle(rng));
    groups.concat()
}

/// The duration of the bit rot fault.
const DAMAGE_MS: u64 = 1000;

/// Adds bit rot to `schedule`, for targets that claim to detect disk corruption. For every third
/// seed, the run ends with bit flips on a minority of the disks, and the faults that would be too
/// close to that damage are removed. Runs shorter than 20 s are unchanged.
#[must_use]
pub fn with_bit_rot(schedule: FaultPlan, spec: &PlanSpec) -> FaultPlan {
    let nodes = atlas::expendable(spec);
    let is_possible = !nodes.is_empty() && !spec.excludes(FaultKind::Damage);
    if !is_possible || group(spec) != 0 || spec.time_ms < TIME_MIN_MS {
        return schedule;
    }
    let at_ms = spec.time_ms - FINAL_IDLE_MS - DAMAGE_MS;
    let mut faults = schedule.faults;
    faults.retain(|entry| {
        atlas::is_damage_safe(&entry.fault) || entry.heal_ms() + atlas::CATCH_UP_MS <= at_ms
    });
    let damage = format!("damage {}: bit-flip 3", spaced(&nodes)).parse::<FaultSpec>();
    faults.push(planned(
        at_ms,
        DAMAGE_MS,
        damage.expect("generated notation is valid"),
    ));
    numbered(faults)
}

/// Schedules compound faults one after another, as many as fit into `part_ms`.
fn schedule_compounds(spec: &PlanSpec, part_ms: u64) -> Vec<ScheduledFault> {
    let mut rng = spec.rng(Stream::Compounds);
    let (mut at_ms, mut faults) = (FIRST_MS, Vec::new());
    for compound in ordered_for_run(spec, &mut rng) {
        if at_ms + compound.takes_ms > part_ms {
            continue;
        }
        let steps = steps(compound, spec, &mut rng);
        // Skip it if a class is excluded, or if it needs a spare and the cluster is at the size
        // limit.
        let is_possible = |(.., fault): &(u64, u64, FaultSpec)| {
            !spec.excludes(fault.class()) && validate_targets(0, fault, spec.nodes).is_ok()
        };
        if !steps.iter().all(is_possible) {
            continue;
        }
        let steps = steps.into_iter();
        faults.extend(
            steps.map(|(after_ms, for_ms, fault)| planned(at_ms + after_ms, for_ms, fault)),
        );
        at_ms += compound.takes_ms;
    }
    faults
}

/// Returns the steps of `compound` with random nodes substituted for its placeholders.
fn steps(
    compound: &CompoundFault,
    spec: &PlanSpec,
    rng: &mut ChaCha8Rng,
) -> Vec<(u64, u64, FaultSpec)> {
    let nodes = Node::shuffled(spec.nodes, rng);
    let expendable = atlas::expendable(spec).into_iter().next();
    let names = ["$a", "$b", "$c", "$d", "$e"].into_iter().zip(nodes);
    let expendable = expendable.map(|node| ("$faulty", node));
    let mut names: BTreeMap<&str, Node> = names.chain(expendable).collect();
    names.insert("$spare", Node(spec.nodes + 1));
    let is_odd = spec.seed.wrapping_sub(1) / u64::from(GROUPS) % 2 == 1;
    let steps = if is_odd && spec.nodes >= 5 && !compound.variant.is_empty() {
        compound.variant.iter()
    } else {
        compound.steps.iter()
    };
    let named = steps.map(|(after_ms, for_ms, text)| {
        let fill =
            |text: String, (name, node): (&&str, &Node)| text.replace(name, &node.to_string());
        let text = names.iter().fold((*text).to_owned(), fill);
        let fault = text
            .parse()
            .expect("the table is valid for clusters of at least `nodes_min` nodes");
        (*after_ms, *for_ms, fault)
    });
    named.collect()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn three_default_runs_cover_all_compound_faults() {
        let mut fitting = Vec::new();
        for seed in 1..=3 {
            let spec = PlanSpec::new(Nemesis::Mixed, 5, 30_000, seed);
            let mut at_ms = FIRST_MS;
            for compound in ordered_for_run(&spec, &mut ChaCha8Rng::seed_from_u64(seed)) {
                at_ms += compound.takes_ms;
                fitting.extend((at_ms <= 24_000).then_some(compound.steps));
            }
        }
        assert!(
            COMPOUND_FAULTS
                .iter()
                .all(|entry| fitting.contains(&entry.steps))
        );
    }
}
