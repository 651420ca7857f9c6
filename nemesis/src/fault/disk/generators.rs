//! Generators of random power losses, disk faults and disk damage, for the planner's schedules.
//!
//! Each generator has a function that builds a fault from `draw`, the source of random choices,
//! and a [`BlastRadius`]: the nodes that the fault may take down. A node may exit on a disk error,
//! so such faults choose their nodes as a kill does: `draw.some()` picks at most a minority.

use std::time::Duration;

use rand::RngExt;

use crate::fault::{
    ActionSpec, Damage, DamageFault, DiskFault, DiskFaultKind, FaultKind, Keep, PowerLoss, Targets,
    generator::{BlastRadius, Draw, DurationRule, Generator, StrengthStream},
};

pub(crate) const POWER_LOSS: Generator =
    Generator::new(FaultKind::PowerLoss, BlastRadius::Some, |draw| {
        let targets = draw.some();
        power_loss(draw, targets)
    });
pub(crate) const POWER_LOSS_LEADER: Generator =
    any_node_power_generator(|draw| power_loss(draw, Targets::Leader));
pub(crate) const POWER_LOSS_ALL: Generator =
    any_node_power_generator(|draw| power_loss(draw, Targets::All));

/// A power loss on all nodes in which no unsynced write survives.
pub(crate) const BLACKOUT: Generator = any_node_power_generator(|_| {
    let targets = Targets::All;
    let keep = Keep::Nothing;
    ActionSpec::PowerLoss(PowerLoss { targets, keep })
});

pub(crate) const READ_ERROR: Generator = disk_generator(BlastRadius::Some, |draw| {
    disk(draw.some(), DiskFaultKind::ReadError)
});
pub(crate) const WRITE_ERROR: Generator = disk_generator(BlastRadius::Some, |draw| {
    disk(draw.some(), DiskFaultKind::WriteError)
});
/// Fails fsyncs, but only on the `unsyncable` nodes. A later power loss drops the data of a failed
/// fsync, so a run with power losses allows this on one minority only.
pub(crate) const FSYNC_ERROR: Generator = disk_generator(BlastRadius::Unsyncable, |draw| {
    let targets = draw.some_of(draw.view.among(&draw.view.unsyncable));
    disk(targets, DiskFaultKind::FsyncError)
});
pub(crate) const FULL: Generator = disk_generator(BlastRadius::Some, |draw| {
    disk(draw.some(), DiskFaultKind::Full)
});
/// Delays fsyncs by 5 to 100 ms. No node exits for that, so any nodes may be chosen.
pub(crate) const SLOW_FSYNC: Generator = disk_generator(BlastRadius::NoNodes, |draw| {
    let delay_ms = draw.strength(StrengthStream(5), &[5, 20, 100]);
    disk(
        draw.any_nodes(),
        DiskFaultKind::SlowFsync(Duration::from_millis(delay_ms)),
    )
});

/// Disables fsync on every node for the whole run, so that a power loss drops acknowledged writes.
pub(crate) const LYING_FSYNC: Generator = Generator {
    duration: DurationRule::Throughout,
    is_damage_safe: true,
    ..disk_generator(BlastRadius::NoNodes, |_| {
        disk(Targets::All, DiskFaultKind::LyingFsync)
    })
};

/// Flips 1 to 64 bits in the files of one node.
pub(crate) const BIT_FLIP: Generator = damage_generator(|draw| {
    let bits = draw.strength(StrengthStream(6), &[1, 8, 64]);
    let bits = u8::try_from(bits).expect("at most 64 bits are flipped");
    damage(draw, Damage::BitFlip(bits.into()))
});
pub(crate) const TRUNCATE: Generator = damage_generator(|draw| damage(draw, Damage::Truncate));
pub(crate) const RESTORE: Generator = damage_generator(|draw| damage(draw, Damage::Restore));
pub(crate) const WIPE: Generator = damage_generator(|draw| damage(draw, Damage::Wipe));

/// Builds a generator of power losses that may hit any node, and so overlap no other fault that
/// stops a process.
const fn any_node_power_generator(draw: fn(&mut Draw<'_>) -> ActionSpec) -> Generator {
    Generator::new(FaultKind::PowerLoss, BlastRadius::AnyNode, draw)
}

const fn disk_generator(
    blast_radius: BlastRadius,
    draw: fn(&mut Draw<'_>) -> ActionSpec,
) -> Generator {
    Generator::new(FaultKind::Disk, blast_radius, draw)
}

/// Builds a damage generator. It needs three nodes, because a smaller cluster has no minority whose
/// disks can be lost.
const fn damage_generator(draw: fn(&mut Draw<'_>) -> ActionSpec) -> Generator {
    Generator::new(FaultKind::Damage, BlastRadius::Expendable, draw).at_least(3)
}

/// Returns a power loss on `targets` with a random choice of which unsynced writes survive.
fn power_loss(draw: &mut Draw<'_>, targets: Targets) -> ActionSpec {
    let keep = [Keep::Nothing, Keep::Some, Keep::Torn][draw.rng.random_range(0..3)];
    ActionSpec::PowerLoss(PowerLoss { targets, keep })
}

fn disk(targets: Targets, ailment: DiskFaultKind) -> ActionSpec {
    ActionSpec::Disk(DiskFault { targets, ailment })
}

/// Returns a fault that damages one available node out of those whose disks may be destroyed.
fn damage(draw: &mut Draw<'_>, damage: Damage) -> ActionSpec {
    let node = draw.one_of(&draw.view.among(&draw.view.expendable));
    let targets = Targets::one(node);
    ActionSpec::Damage(DamageFault { targets, damage })
}
