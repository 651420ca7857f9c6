//! The fault atlas (TigerBeetle's term): rules for which disks may be destroyed, and when, so that
//! a correct cluster can be expected to survive.
//!
//! A node with a destroyed disk may have lost acknowledged writes and its vote, and may shut down
//! permanently when it notices. These faults count as destroying a disk:
//!
//! - Any damage: flipped bits, a truncated file, a restored older copy or a wipe. One flipped bit
//!   that no checksum detects is as bad as an empty disk, and a log that is truncated at a corrupt
//!   record has lost its tail.
//! - Corrupted reads, because a node that sees them during startup may truncate its log.
//! - A lying fsync or write, if the node also loses power in the same run.
//! - A failed fsync, if the node loses power later in the run. The error is reported, but the data
//!   stays in the page cache marked clean, so no later fsync writes it. A process that continues,
//!   or restarts and reads its log from the cache, then acknowledges data that is not on disk
//!   (Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020, found that
//!   none of five widely used systems handles this fully).
//!
//! **Rule 1: at most a minority of the disks is destroyed in a whole run**, however far apart the
//! faults are. Every write that a majority acknowledged then survives on an undamaged node.
//!
//! **Rule 2: destruction is isolated in time.** Rule 1 is not enough if the damaged node comes back
//! and votes. Suppose nodes a and b have acknowledged an entry while c is lagging, partitioned or
//! down. If b is wiped, b and c form a majority without the entry and can elect c. One wipe is
//! enough in any cluster of odd size n: an entry on a bare majority q remains on q - 1 nodes, and
//! the other n - q + 1 = q nodes are a majority. A damaged node therefore counts as a lost vote
//! until it has caught up, and during that time nothing may prevent another node from receiving all
//! acknowledged entries. This is safe because:
//!
//! 1. The node is killed, and the injector keeps it down until the others have a leader. The
//!    remaining nodes are at least a majority and one of them has the entry, so their leader has it
//!    (Raft paper, section 5.4.1, with one node down). They are all up and connected, so they all
//!    receive it.
//! 2. Only then does the damaged node restart. Every majority includes one of the remaining nodes,
//!    which does not vote for a candidate without the entry. No election is in progress in which
//!    the damaged node could vote a second time.
//! 3. Logs are filled in order, so the node acknowledges nothing new until it has all old entries.
//!
//! To enforce rule 2, no fault that stops, slows or separates nodes, or moves leadership, may be
//! active from [`CATCH_UP_MS`] before the damage until the same time after it is healed. Faults
//! that affect neither the nodes nor the links between them, such as client partitions and
//! snapshots, are allowed.
//!
//! Only rule 1 applies to a failed fsync, because the system sees the error and can recover by
//! rewriting the data that it reads back. A system that trusts its page cache may still lose an
//! acknowledged write that the other nodes have not received. That is reported as a violation, and
//! the verdict names the faults.
//!
//! Some protocols need every node to keep its state even under these rules (Alagappan et al.,
//! "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018). The rules define what can
//! reasonably be required of a cluster, and do not imply that every protocol meets it. They apply
//! to planned times, so a node that recovers more slowly than planned shortens the margin.

use std::collections::{BTreeSet, VecDeque};

use super::spec::{PlanSpec, Stream};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{destroyed, destroyed_most, expendable_most, max_destroyed, too_close};
use crate::{
    fault::{ActionSpec, AdminFault, DiskFaultKind, FaultSpec, ScheduledFault, Shape, Targets},
    node::Node,
    schedule::FaultPlan,
    topology::Topology,
};

/// The time, in milliseconds, that nodes are given to catch up after a fault is healed.
pub const CATCH_UP_MS: u64 = 4000;

/// Returns how many disks may be destroyed in a cluster of `count` nodes: the largest minority.
pub fn max_expendable(count: u16) -> usize {
    Targets::Minority.max_nodes(count)
}

/// Returns the nodes whose disks may be destroyed in this run. The choice depends only on the seed
/// and the cluster size.
pub(crate) fn expendable(spec: &PlanSpec) -> BTreeSet<Node> {
    let nodes = Node::shuffled(spec.nodes, &mut spec.rng(Stream::Expendable));
    let most = max_expendable(spec.nodes);
    nodes.into_iter().take(most).collect()
}

/// Returns true if `fault` affects neither replication nor leadership, so that it may overlap disk
/// damage.
pub(crate) fn is_damage_safe(fault: &FaultSpec) -> bool {
    match &fault.action {
        ActionSpec::Partition(Shape::ClientCut(_)) => true,
        ActionSpec::Admin(AdminFault::Snapshot(_) | AdminFault::Compact(_)) => true,
        // A lying disk has no effect until the power is lost.
        ActionSpec::Disk(fault) => fault.ailment.is_silent_loss(),
        _ => fault.is_background_latency(),
    }
}

impl FaultPlan {
    /// Returns every node whose disk the plan could destroy. A role such as `leader` can match
    /// any node.
    pub(crate) fn destroyed(&self, count: u16) -> BTreeSet<Node> {
        let mut destroyed = BTreeSet::new();
        let mut powered_off = BTreeSet::new();
        // The nodes whose disks falsely report data as durable, and those with failed fsyncs.
        let mut lied_to = BTreeSet::new();
        let mut unwritten = BTreeSet::new();

        for planned in &self.faults {
            let nodes = planned.fault.possible_targets(count);
            match &planned.fault.action {
                ActionSpec::Damage(_) => destroyed.extend(nodes),
                ActionSpec::PowerLoss(_) => {
                    // Only earlier fsync errors count: data whose fsync fails later was never
                    // acknowledged.
                    destroyed.extend(nodes.intersection(&unwritten));
                    powered_off.extend(nodes);
                }
                ActionSpec::Disk(fault) if fault.ailment.is_silent_loss() => lied_to.extend(nodes),
                ActionSpec::Disk(fault) if fault.ailment == DiskFaultKind::FsyncError => {
                    unwritten.extend(nodes);
                }
                // A node that reads corrupt data during startup may truncate its log.
                ActionSpec::Disk(fault) if fault.ailment == DiskFaultKind::ReadFlip => {
                    destroyed.extend(nodes);
                }
                _ => {}
            }
        }

        destroyed.extend(powered_off.intersection(&lied_to));
        destroyed
    }

    /// Returns a pair of faults that are too close in time, if there is one. The first makes a
    /// node lose stored data, and the second may prevent other nodes from having a copy of it.
    pub fn too_close(&self, count: u16) -> Option<(&ScheduledFault, &ScheduledFault)> {
        let faults = &self.faults;
        let is_lie = |planned: &&ScheduledFault| {
            let kind = planned.fault.disk_fault_kind();
            kind.is_some_and(DiskFaultKind::is_silent_loss)
        };
        let lies: Vec<&ScheduledFault> = faults.iter().filter(is_lie).collect();

        let loses_data = |planned: &ScheduledFault| match &planned.fault.action {
            ActionSpec::Damage(_) => true,
            ActionSpec::Disk(fault) => fault.ailment == DiskFaultKind::ReadFlip,
            ActionSpec::PowerLoss(_) => {
                let powered_off = planned.fault.possible_targets(count);
                lies.iter().any(|lie| {
                    lie.at_ms <= planned.heal_ms()
                        && !lie.fault.possible_targets(count).is_disjoint(&powered_off)
                })
            }
            _ => false,
        };

        let recovered_ms = |planned: &ScheduledFault| planned.heal_ms().saturating_add(CATCH_UP_MS);
        // The faults are sorted, so a fault that is too early to affect one loss is also too early
        // for all later losses.
        let mut others = faults.as_slice();
        let mut losses = faults.iter().filter(|planned| loses_data(planned));
        losses.find_map(|loss| {
            // Two faults are too close if each starts before the nodes have recovered from the
            // other. `is_near` tests one direction, and `started` below the other.
            let is_near = |other: &ScheduledFault| {
                loss.at_ms < recovered_ms(other) && !is_damage_safe(&other.fault)
            };
            let skipped = others.iter().take_while(|other| !is_near(other)).count();
            others = &others[skipped..];
            let mut started = others
                .iter()
                .take_while(|other| other.at_ms < recovered_ms(loss));
            let close = started.find(|other| other.id != loss.id && is_near(other));
            close.map(|other| (loss, other))
        })
    }

    /// Returns the number of destroyed disks and of nodes in a group that breaks rule 1, if any.
    pub fn excess_damage(&self, topology: &Topology) -> Option<(usize, u16)> {
        topology.groups().into_iter().find_map(|group| {
            let size = topology.size(group);
            let destroyed = self.of_group(topology, group).max_destroyed(size);
            (destroyed > max_expendable(size)).then_some((destroyed, size))
        })
    }

    /// Returns an upper bound on the number of disks that the plan destroys. A role such as
    /// `leader` may match different nodes in each fault.
    pub fn max_destroyed(&self, count: u16) -> usize {
        // Faults on named nodes are collected, so that each node counts once. For targets that are
        // chosen at run time, only the number of disks is known.
        let mut named = Self::default();
        let mut unnamed = 0;
        // The named nodes with fsync errors, and how many of them lose power afterward.
        let mut failing = BTreeSet::new();
        let mut powered_off = 0;
        let faults = self.faults.iter().map(|planned| &planned.fault);
        let mut later_losses: VecDeque<&FaultSpec> = faults
            .filter(|fault| matches!(fault.action, ActionSpec::PowerLoss(_)))
            .collect();
        for planned in &self.faults {
            let fault = &planned.fault;
            if matches!(fault.action, ActionSpec::PowerLoss(_)) {
                later_losses.pop_front();
            }
            match (&fault.action, fault.targets()) {
                (ActionSpec::Damage(_), Some(Targets::Nodes(_))) => {
                    named.faults.push(planned.clone());
                }
                (ActionSpec::Damage(_), Some(targets)) => unnamed += targets.max_nodes(count),
                (ActionSpec::Disk(disk), Some(targets))
                    if disk.ailment == DiskFaultKind::FsyncError =>
                {
                    // A failed fsync destroys a disk only if that node loses power later.
                    let max_failing = targets.max_nodes(count);
                    let mut lost_disks = 0;
                    for loss in &later_losses {
                        lost_disks =
                            max_failing.min(lost_disks + max_powered_off(fault, loss, count));
                        if lost_disks == max_failing {
                            break;
                        }
                    }
                    match targets {
                        Targets::Nodes(nodes) => {
                            failing.extend(nodes);
                            powered_off += lost_disks;
                        }
                        _ => unnamed += lost_disks,
                    }
                }
                _ => named.faults.push(planned.clone()),
            }
        }

        let named = named.destroyed(count);
        // A disk with a failed fsync that is also destroyed in another way counts only once.
        let unwritten = powered_off.min(failing.difference(&named).count());
        usize::from(count).min(named.len() + unwritten + unnamed)
    }
}

/// Returns an upper bound on the number of nodes that the fsync error `failing` and the power loss
/// `loss` both hit.
fn max_powered_off(failing: &FaultSpec, loss: &FaultSpec, count: u16) -> usize {
    let both = &failing.possible_targets(count) & &loss.possible_targets(count);
    let most = loss.targets().map_or(0, |targets| targets.max_nodes(count));
    most.min(both.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_and_power_losses_after_unreliable_fsyncs_destroy_disks() {
        // Each row has the faults, the nodes that they may destroy, and how many at most.
        for row in [
            "damage n1: bit-flip 1; kill n3; damage n2: wipe => n1 n2, 2",
            // Each role counts as new nodes.
            "damage leader: truncate => n1 n2 n3 n4 n5, 1",
            "damage leader: truncate; damage one: wipe => n1 n2 n3 n4 n5, 2",
            "damage n1: wipe; damage n1 n2: wipe; damage one: wipe => n1 n2 n3 n4 n5, 3",
            "damage minority: wipe; damage all: wipe => n1 n2 n3 n4 n5, 5",
            // A lying fsync destroys only with a power loss.
            "disk all: lying-fsync => , 0",
            "disk n1 n2: lying-fsync; power-loss n2 n3 => n2, 1",
            "disk one: lying-fsync; power-loss n1 => n1, 1",
            "disk all: lying-fsync; power-loss leader => n1 n2 n3 n4 n5, 5",
            // A failed fsync destroys only before a power loss.
            "disk n1 n2: fsync-error => , 0",
            "power-loss all; disk all: fsync-error => , 0",
            "power-loss all: torn; disk n2: fsync-error => , 0",
            "disk n1 n2: fsync-error; power-loss n3 => , 0",
            "disk n1 n2: fsync-error; power-loss n2 n3 => n2, 1",
            "disk n1 n2: fsync-error; power-loss leader => n1 n2, 1",
            "disk n1 n2: fsync-error; power-loss leader; power-loss leader => n1 n2, 2",
            "disk n1 n2: fsync-error; power-loss all; damage n1 n2: wipe => n1 n2, 2",
            "disk n1 n2: fsync-error; power-loss n1; damage n3: wipe => n1 n3, 2",
            "disk leader: fsync-error; power-loss n1 n2 => n1 n2, 1",
            "disk all: fsync-error; power-loss one => n1 n2 n3 n4 n5, 1",
            "disk all: fsync-error; power-loss all => n1 n2 n3 n4 n5, 5",
        ] {
            let (faults, _) = row.split_once(" => ").unwrap();
            let plan = FaultPlan::of(&Vec::from_iter(faults.split("; ")));
            let nodes = crate::text::spaced(plan.destroyed(5));
            let most = plan.max_destroyed(5);
            assert_eq!(format!("{faults} => {nodes}, {most}"), row);
        }
    }

    /// Returns the ids of two faults that are too close in a three-node cluster. Each fault is
    /// given as start time, duration and notation.
    fn close(faults: &[(u64, u64, &str)]) -> Option<(u32, u32)> {
        let faults = (1..).zip(faults);
        let faults =
            faults.map(|(id, &(at_ms, for_ms, text))| ScheduledFault::of(id, at_ms, for_ms, text));
        let faults = faults.collect();
        let schedule = FaultPlan { faults };
        schedule.too_close(3).map(|(one, other)| (one.id, other.id))
    }

    #[test]
    fn damage_must_not_be_near_disruptive_faults() {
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
            // The other fault heals too shortly before the wipe, or starts too soon after it.
            assert!(close(&[(5000, 2000, other), wipe]).is_some(), "{other}");
            assert!(close(&[wipe, (15_000, 1000, other)]).is_some(), "{other}");
            assert_eq!(close(&[(3000, 2999, other), wipe]), None, "{other}");
            assert_eq!(close(&[wipe, (16_000, 1000, other)]), None, "{other}");
        }
        for harmless in ["clients n1 n2", "snapshot all", "compact n2"] {
            assert_eq!(close(&[(9000, 2000, harmless), wipe]), None, "{harmless}");
        }
    }

    #[test]
    fn power_loss_after_lying_fsync_counts_as_damage() {
        let lie = (0, 20_000, "disk n1: lying-fsync");
        let kill = (8000, 900, "kill n2");
        let [same, other] = ["power-loss n1", "power-loss n3"].map(|text| (9000, 1000, text));
        assert_eq!(close(&[lie, same]), None);
        assert_eq!(close(&[lie, kill, same]), Some((3, 2)));
        assert_eq!(close(&[lie, kill, other]), None);
    }

    #[test]
    fn largest_minority_is_expendable() {
        let most: Vec<usize> = (0..=7).map(max_expendable).collect();
        assert_eq!(most, [0, 0, 0, 1, 1, 2, 2, 3]);
    }
}
