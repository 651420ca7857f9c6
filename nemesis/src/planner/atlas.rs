//! The atlas: whose disks may be destroyed, and when, so that a cluster can be expected to survive.
//!
//! A node whose disk was damaged may have forgotten what it had acknowledged and whom it had voted
//! for, and may be out for good once it finds out. These destroy:
//!
//! - damage of any kind: bits flipped, a file cut, an older copy restored, a disk wiped; the one
//!   flipped bit that no checksum finds is as bad as an empty disk, and a log that is cut short
//!   after a broken record is a log that has forgotten its end;
//! - reads that return what is not on the disk: who starts from them may cut its log short;
//! - a lying fsync or write, where the same run takes the power from that node;
//! - an fsync that fails, where the same run takes the power from that node later. It says so, but
//!   what it was to write stays in the page cache, where it counts as clean: no later fsync writes
//!   it. A process that goes on, or ends itself and reads its log back from that cache, has on its
//!   disk less than it acknowledges from then on (Rebello et al., "Can Applications Recover from
//!   fsync Failures?", USENIX ATC 2020: what five widely used systems do about it is not enough).
//!
//! Two rules. **Over a whole run at most a minority** of the nodes may meet with it, however far
//! apart in time: what every majority has acknowledged, some undamaged node has.
//!
//! **It stands alone in time.** The first rule is not enough where a node comes back and votes. Of
//! three nodes, a and b have acknowledged an entry, and c is behind, cut off or down. b's disk is
//! wiped: b and c are a majority without the entry, and elect c. One wipe is enough in any cluster
//! of an odd size: an entry on a bare majority q is left on q - 1 nodes, and the other n - q + 1
//! are q. So a damaged node counts as a vote that is lost until it has caught up, and while it is,
//! nothing may keep any other node from having all that was acknowledged:
//!
//! 1. It is killed, and stays away until the others have a leader (the injector sees to that).
//!    Those who are left are a majority at least, and have the entry among them; whoever leads them
//!    has it (Raft, 5.4.1, with a node that is merely down), and all of them are up and hear each
//!    other, so all of them get it.
//! 2. Only then it comes back, with an empty memory. Any majority has one of those who were left in
//!    it, and without the votes of those nobody without the entry is elected. No election is under
//!    way in which it could vote a second time.
//! 3. It acknowledges nothing new before it has all that is old, since logs are filled in order.
//!
//! A failed fsync is the one of these that a system is told of, and can do something about: write
//! anew, elsewhere or at the same place, what it has read back. So only the first rule holds for
//! it. A system that trusts its page cache may lose what it acknowledged all the same, where the
//! others have not got it yet; it is convicted, and the verdict says by what
//! ([`crate::injector::trusted_caches`]).
//!
//! For this no other fault that stops, slows or separates nodes, or moves the leadership, may be in
//! force from [`CATCH_UP_MS`] before the damage until as long after its heal. What leaves the nodes
//! and the edges between them alone may: cuts of clients, snapshots.
//!
//! Even then a protocol may need every node to remember (Alagappan et al., "Protocol-Aware Recovery
//! for Consensus-Based Storage", FAST 2018). The rules are what can be asked of a cluster, not what
//! any protocol keeps. They speak of the times that are planned: a node that takes longer to come
//! back than planned shortens the distance.

use std::collections::BTreeSet;

use super::spec::{PlanSpec, Stream};
use crate::{
    fault::{AdminFault, Ailment, Fault, Shape, Targets},
    node::Node,
    schedule::{PlannedFault, Schedule},
};

/// How long every node is given, after a fault has healed, to have what the others have.
pub const CATCH_UP_MS: u64 = 4000;

/// How many disks may be destroyed in a cluster of `count`: a minority.
pub fn expendable_most(count: u16) -> usize {
    Targets::Minority.most(count)
}

/// Whose they are, drawn once for a run.
pub(super) fn expendable(spec: &PlanSpec) -> BTreeSet<Node> {
    let nodes = Node::shuffled(spec.nodes, &mut spec.rng(Stream::Expendable));
    let most = expendable_most(spec.nodes);
    nodes.into_iter().take(most).collect()
}

/// Every node whose disk the schedule may destroy: a leader may be anybody.
pub fn destroyed(schedule: &Schedule, count: u16) -> BTreeSet<Node> {
    let (mut destroyed, mut powered_off, mut lied_to) =
        (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    let mut unwritten = BTreeSet::new();
    for planned in &schedule.faults {
        let nodes = planned.fault.possible_targets(count);
        match &planned.fault {
            Fault::Damage(_) => destroyed.extend(nodes),
            Fault::PowerLoss(_) => {
                // What an fsync writes that fails only afterwards was never acknowledged.
                destroyed.extend(nodes.intersection(&unwritten));
                powered_off.extend(nodes);
            }
            Fault::Disk(fault) if fault.ailment.is_lie() => lied_to.extend(nodes),
            Fault::Disk(fault) if fault.ailment == Ailment::FsyncError => unwritten.extend(nodes),
            // A node that starts may cut its log where it reads what cannot be.
            Fault::Disk(fault) if fault.ailment == Ailment::ReadFlip => destroyed.extend(nodes),
            _ => {}
        }
    }
    destroyed.extend(powered_off.intersection(&lied_to));
    destroyed
}

/// Whether a fault leaves alone who has which copy, and who leads: it may come with damage.
pub(super) fn suits_damage(fault: &Fault) -> bool {
    match fault {
        Fault::Partition(Shape::ClientCut(_)) => true,
        Fault::Admin(AdminFault::Snapshot(_) | AdminFault::Compact(_)) => true,
        // What a lie does shows only where the power goes.
        Fault::Disk(fault) => fault.ailment.is_lie(),
        fault => fault.is_distance(),
    }
}

/// Two faults that are too close: the first makes nodes forget, while the second may keep others
/// from having what those forgot.
pub fn too_close(schedule: &Schedule, count: u16) -> Option<(&PlannedFault, &PlannedFault)> {
    let faults = &schedule.faults;
    let forgets = |planned: &PlannedFault| match &planned.fault {
        Fault::Damage(_) => true,
        Fault::Disk(fault) => fault.ailment == Ailment::ReadFlip,
        Fault::PowerLoss(_) => {
            let powered_off = planned.fault.possible_targets(count);
            faults.iter().any(|lie| {
                lie.fault.ailment().is_some_and(Ailment::is_lie)
                    && lie.at_ms <= planned.heal_ms()
                    && !lie.fault.possible_targets(count).is_disjoint(&powered_off)
            })
        }
        _ => false,
    };
    let away_until = |planned: &PlannedFault| planned.heal_ms().saturating_add(CATCH_UP_MS);
    faults.iter().filter(|one| forgets(one)).find_map(|one| {
        let close = faults.iter().find(|other| {
            let overlap = other.at_ms < away_until(one) && one.at_ms < away_until(other);
            other.id != one.id && overlap && !suits_damage(&other.fault)
        });
        close.map(|other| (one, other))
    })
}

/// How many disks the schedule may destroy at most: where a word stands for nodes that are known
/// only when the time has come, each fault may find others.
pub fn destroyed_most(schedule: &Schedule, count: u16) -> usize {
    let (mut named, mut unnamed) = (Schedule::default(), 0);
    // The named nodes whose fsyncs fail, and how many of them lose power afterwards.
    let (mut failing, mut powered_off) = (BTreeSet::new(), 0);
    for (index, planned) in schedule.faults.iter().enumerate() {
        let fault = &planned.fault;
        match (fault, fault.targets()) {
            (Fault::Damage(_), Some(Targets::Nodes(_))) => named.faults.push(planned.clone()),
            (Fault::Damage(_), Some(targets)) => unnamed += targets.most(count),
            (Fault::Disk(disk), Some(targets)) if disk.ailment == Ailment::FsyncError => {
                let later = schedule.faults[index..].iter();
                let taken = later.map(|later| powered_off_most(fault, &later.fault, count));
                let taken = targets.most(count).min(taken.sum());
                match targets {
                    Targets::Nodes(nodes) => {
                        failing.extend(nodes);
                        powered_off += taken;
                    }
                    _ => unnamed += taken,
                }
            }
            _ => named.faults.push(planned.clone()),
        }
    }

    let named = destroyed(&named, count);
    let unwritten = powered_off.min(failing.difference(&named).count());
    usize::from(count).min(named.len() + unwritten + unnamed)
}

/// Of the nodes whose fsyncs fail by the first fault, how many lose power by the other at most.
fn powered_off_most(failing: &Fault, other: &Fault, count: u16) -> usize {
    let Fault::PowerLoss(loss) = other else {
        return 0;
    };
    let both = &failing.possible_targets(count) & &other.possible_targets(count);
    loss.targets.most(count).min(both.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::PlannedFault;

    fn schedule(faults: &[&str]) -> Schedule {
        let faults = (1_u32..).zip(faults).map(|(id, text)| PlannedFault {
            id,
            at_ms: u64::from(id),
            for_ms: 1,
            fault: text.parse().unwrap(),
        });
        Schedule {
            faults: faults.collect(),
        }
    }

    fn destroyed_by(faults: &[&str]) -> String {
        let nodes = destroyed(&schedule(faults), 5);
        let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        names.join(" ")
    }

    #[test]
    fn damage_counts_over_the_whole_run() {
        let faults = ["damage n1: bit-flip 1", "kill n3", "damage n2: wipe"];
        assert_eq!(destroyed_by(&faults), "n1 n2");
        assert_eq!(destroyed_by(&["damage leader: truncate"]), "n1 n2 n3 n4 n5");
    }

    #[test]
    fn a_word_may_mean_others_each_time_but_no_more_than_it_says() {
        let most = |faults: &[&str]| destroyed_most(&schedule(faults), 5);
        assert_eq!(most(&["damage leader: truncate"]), 1);
        assert_eq!(most(&["damage leader: truncate", "damage one: wipe"]), 2);
        assert_eq!(
            most(&["damage n1: wipe", "damage n1 n2: wipe", "damage one: wipe"]),
            3
        );
        assert_eq!(most(&["damage minority: wipe", "damage all: wipe"]), 5);
        assert_eq!(most(&["disk one: lying-fsync", "power-loss n1"]), 1);
        assert_eq!(most(&["disk all: lying-fsync", "power-loss leader"]), 5);
    }

    #[test]
    fn a_failed_fsync_destroys_with_a_power_loss_that_comes_later() {
        let failing = "disk n1 n2: fsync-error";
        assert_eq!(destroyed_by(&[failing]), "");
        assert_eq!(destroyed_by(&["power-loss all", failing]), "");
        assert_eq!(destroyed_by(&[failing, "power-loss n2 n3"]), "n2");
        assert_eq!(destroyed_by(&[failing, "power-loss leader"]), "n1 n2");
        let most = |faults: &[&str]| destroyed_most(&schedule(faults), 5);
        assert_eq!(most(&[failing, "power-loss leader"]), 1);
        assert_eq!(
            most(&[failing, "power-loss leader", "power-loss leader"]),
            2
        );
        assert_eq!(most(&[failing, "power-loss n3"]), 0);
        assert_eq!(most(&[failing, "power-loss all", "damage n1 n2: wipe"]), 2);
        assert_eq!(most(&[failing, "power-loss n1", "damage n3: wipe"]), 2);
        assert_eq!(most(&["disk leader: fsync-error", "power-loss n1 n2"]), 1);
        assert_eq!(most(&["disk all: fsync-error", "power-loss one"]), 1);
        assert_eq!(most(&["disk all: fsync-error", "power-loss all"]), 5);
        assert_eq!(most(&["power-loss all", "disk all: fsync-error"]), 0);
    }

    #[test]
    fn a_lie_destroys_only_with_a_power_loss() {
        assert_eq!(destroyed_by(&["disk all: lying-fsync"]), "");
        assert_eq!(
            destroyed_by(&["power-loss all: torn", "disk n2: fsync-error"]),
            ""
        );
        assert_eq!(
            destroyed_by(&["disk n1 n2: lying-fsync", "power-loss n2 n3"]),
            "n2"
        );
    }

    /// The ids of those that are too close, in a cluster of three; each as when, how long and what.
    fn close(faults: &[(u64, u64, &str)]) -> Option<(u32, u32)> {
        let faults = (1..)
            .zip(faults)
            .map(|(id, (at_ms, for_ms, text))| PlannedFault {
                id,
                at_ms: *at_ms,
                for_ms: *for_ms,
                fault: text.parse().unwrap(),
            });
        let schedule = Schedule {
            faults: faults.collect(),
        };
        too_close(&schedule, 3).map(|(one, other)| (one.id, other.id))
    }

    #[test]
    fn who_forgets_does_so_while_all_others_can_have_everything() {
        let wipe = (10_000, 2000, "damage n1: wipe");
        assert_eq!(close(&[wipe]), None);
        for other in [
            "power-loss n2",
            "kill n2",
            "pause leader",
            "isolate n3",
            "packets n3: loss 5%",
            "slow-cpu n2: 20%",
            "disk n2: slow-fsync 20ms",
            "campaign any",
            "shrink n3",
            "damage n2: bit-flip 1",
        ] {
            assert!(close(&[(9000, 2000, other), wipe]).is_some(), "{other}");
            // Not yet healed so long that everybody has caught up, or not yet caught up itself.
            assert!(close(&[(5000, 2000, other), wipe]).is_some(), "{other}");
            assert!(close(&[wipe, (15_000, 1000, other)]).is_some(), "{other}");
            assert_eq!(close(&[(3000, 2999, other), wipe]), None, "{other}");
            assert_eq!(close(&[wipe, (16_000, 1000, other)]), None, "{other}");
        }
        for beside in ["clients n1 n2", "snapshot all", "compact n2"] {
            assert_eq!(close(&[(9000, 2000, beside), wipe]), None, "{beside}");
        }
    }

    #[test]
    fn a_lie_is_forgotten_when_the_power_goes() {
        let (lie, powered_off) = ("disk n1: lying-fsync", "power-loss n1");
        assert_eq!(close(&[(0, 20_000, lie), (9000, 1000, powered_off)]), None);
        assert_eq!(
            close(&[
                (0, 20_000, lie),
                (8000, 900, "kill n2"),
                (9000, 1000, powered_off)
            ]),
            Some((3, 2))
        );
        let other = "power-loss n3";
        assert_eq!(
            close(&[
                (0, 20_000, lie),
                (8000, 900, "kill n2"),
                (9000, 1000, other)
            ]),
            None
        );
    }

    #[test]
    fn a_minority_is_expendable() {
        let most: Vec<usize> = (0..=7).map(expendable_most).collect();
        assert_eq!(most, [0, 0, 0, 1, 1, 2, 2, 3]);
    }
}
