//! The state of one node's simulated disk, and the effect of its active faults on each request.
//!
//! A *hit* is a request that a fault has failed, delayed or altered. Hits are counted because they
//! are the evidence that the fault had an effect.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use nix::errno::Errno;

use super::{DiskFaultId, DiskFaultKind, page_store::PAGE, volume::Volume};
use crate::clock::WallClock;

/// The default capacity of a disk in bytes. It ensures that a runaway node gets ENOSPC instead of
/// filling the machine's disk.
pub const DEFAULT_CAPACITY: u64 = 4 << 30;

/// The free space in bytes below which statvfs(3) reports a full disk: one block.
pub(super) const ROOM_MIN: u64 = PAGE as u64;

#[derive(Debug)]
pub(super) struct DiskState {
    /// The files and directories on the disk.
    pub(super) volume: Volume,
    /// The checkpoint taken before faults began, to which the `restore` fault rolls back.
    pub(super) checkpoint: Option<Volume>,
    /// The number of power cycles. Mounts from an earlier cycle reject all requests.
    pub(super) power: u64,
    /// The capacity in bytes.
    pub(super) capacity: u64,
    /// The clock of the disk's node, which dates its files.
    pub(super) clock: Arc<WallClock>,
    created: Instant,
    /// The number of bits flipped in reads so far.
    flips: u64,
    faults: BTreeMap<DiskFaultId, ActiveDiskFault>,
}

/// An active disk fault, in either the FUSE or the seccomp backend.
#[derive(Debug, Clone, Copy)]
pub(super) struct ActiveDiskFault {
    pub(super) kind: DiskFaultKind,
    /// The number of requests that the fault has failed, delayed or altered.
    pub(super) hits: u64,
    /// The disk's capacity in bytes, if this fault limits it.
    pub(super) capacity: Option<u64>,
}

impl ActiveDiskFault {
    /// Activates `kind`. `used` returns the space that the disk's files take, in bytes.
    pub(super) fn new(kind: DiskFaultKind, used: impl FnOnce() -> u64) -> Self {
        let capacity = match kind {
            DiskFaultKind::Full => Some(0),
            DiskFaultKind::FullAfter(kb) => Some(used().saturating_add(u64::from(kb) << 10)),
            _ => None,
        };
        Self {
            kind,
            hits: 0,
            capacity,
        }
    }
}

/// The combined effect of the active faults on one fsync.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct FsyncVerdict {
    pub(super) fails: bool,
    /// Whether the fsync reports success without persisting anything.
    pub(super) fakes_success: bool,
    /// The delay before the reply is sent.
    pub(super) delay: Duration,
}

impl DiskState {
    pub(super) fn new(volume: Volume) -> Self {
        Self {
            volume,
            checkpoint: None,
            power: 0,
            capacity: DEFAULT_CAPACITY,
            clock: Arc::default(),
            created: Instant::now(),
            flips: 0,
            faults: BTreeMap::new(),
        }
    }

    /// Advances the volume's clock to the present.
    pub(super) fn advance(&mut self) {
        self.volume.advance(self.created.elapsed());
    }

    /// Returns the node's wall-clock time since the Unix epoch.
    pub(super) fn now(&self) -> Duration {
        Duration::from_nanos(self.clock.now_ns().try_into().unwrap_or_default())
    }

    /// Sets the modification and change times of inode `number` to the present.
    pub(super) fn mark_modified(&mut self, number: u64) -> Result<(), Errno> {
        let now = self.now();
        let attributes = &mut self.volume.inode_mut(number)?.attributes;
        attributes.modified = now;
        attributes.changed = now;
        Ok(())
    }

    pub(super) fn install(&mut self, id: DiskFaultId, kind: DiskFaultKind) {
        let active = ActiveDiskFault::new(kind, || self.volume.allocated());
        self.faults.insert(id, active);
    }

    /// Removes fault `id`, and returns the number of requests that hit it.
    pub(super) fn remove(&mut self, id: DiskFaultId) -> Option<u64> {
        self.faults.remove(&id).map(|active| active.hits)
    }

    pub(super) fn hits(&self, id: DiskFaultId) -> Option<u64> {
        self.faults.get(&id).map(|active| active.hits)
    }

    pub(super) fn faults(&self) -> impl Iterator<Item = DiskFaultId> {
        self.faults.keys().copied()
    }

    /// Counts the current request as affected by each active fault for which `concerns` is true,
    /// and returns those faults.
    fn record_hits(&mut self, concerns: impl Fn(&ActiveDiskFault) -> bool) -> Vec<DiskFaultKind> {
        let hits = self.faults.values_mut().filter(|active| concerns(active));
        hits.map(|active| {
            active.hits += 1;
            active.kind
        })
        .collect()
    }

    /// Returns true if the fault `which` is active, and if so counts the current request as
    /// affected by it.
    pub(super) fn record_hit(&mut self, which: DiskFaultKind) -> bool {
        !self.record_hits(|active| active.kind == which).is_empty()
    }

    /// Applies the active faults to a read. If a bit must be flipped, returns a number that selects
    /// it.
    pub(super) fn read(&mut self) -> Result<Option<u64>, Errno> {
        let must_flip = self.record_hit(DiskFaultKind::ReadFlip);
        if self.record_hit(DiskFaultKind::ReadError) {
            return Err(Errno::EIO);
        }
        Ok(must_flip.then(|| {
            self.flips += 1;
            // Scramble the counter with a multiplicative hash (2^64 over the golden ratio), so that
            // the position varies between reads, but is deterministic for a sequence of reads.
            self.flips.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16
        }))
    }

    /// Applies the active faults to a change of a file's contents.
    pub(super) fn write(&mut self) -> Result<(), Errno> {
        if self.record_hit(DiskFaultKind::WriteError) {
            return Err(Errno::EIO);
        }
        Ok(())
    }

    /// Returns how many of the `needed` bytes of space are free. Counts the request as affected by
    /// each fault that leaves too little.
    pub(super) fn space_for(&mut self, needed: u64) -> u64 {
        if needed == 0 {
            return 0;
        }
        needed.min(self.measure_space(needed))
    }

    /// Returns the free space in bytes. Counts the request as affected by each fault that leaves
    /// less than `needed`.
    fn measure_space(&mut self, needed: u64) -> u64 {
        let used = self.volume.allocated();
        let free_under_fault = |active: &ActiveDiskFault| {
            let capacity = active.capacity;
            capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(used))
        };
        let _ = self.record_hits(|active| free_under_fault(active) < needed);
        let free = self.capacity.saturating_sub(used);
        self.faults
            .values()
            .map(free_under_fault)
            .fold(free, u64::min)
    }

    /// Returns the free space in bytes, for statvfs(3). If a fault leaves less than a block, this
    /// query counts as a hit, because a server may react to it and stop before any write fails.
    pub(super) fn free_space(&mut self) -> u64 {
        self.measure_space(ROOM_MIN)
    }

    /// Applies the active faults to the creation of a directory entry, which uses no space but
    /// fails on a full disk.
    pub(super) fn make(&mut self) -> Result<(), Errno> {
        let is_limited = self
            .faults
            .values()
            .any(|active| active.kind.limits_space());
        if is_limited && self.space_for(1) == 0 {
            return Err(Errno::ENOSPC);
        }
        Ok(())
    }

    /// Applies the active faults to an fsync, and returns their combined effect.
    pub(super) fn sync(&mut self) -> FsyncVerdict {
        let mut verdict = FsyncVerdict::default();
        for kind in self.record_hits(|active| active.kind.affects_fsync()) {
            match kind {
                DiskFaultKind::FsyncError => verdict.fails = true,
                DiskFaultKind::LyingFsync => verdict.fakes_success = true,
                DiskFaultKind::SlowFsync(delay) => verdict.delay += delay,
                _ => {}
            }
        }
        verdict
    }
}
