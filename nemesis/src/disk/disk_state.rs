//! The state of one node's simulated disk, and the effect of its active faults on each request.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use nix::errno::Errno;

use super::{DiskFaultId, DiskFaultKind, volume::Volume};

/// The default capacity of a disk in bytes. It ensures that a runaway node gets ENOSPC instead of
/// filling the machine's disk.
pub const DEFAULT_CAPACITY: u64 = 4 << 30;

#[derive(Debug)]
pub(super) struct DiskState {
    pub(super) volume: Volume,
    /// The checkpoint taken before faults began, to which the `restore` fault rolls back.
    pub(super) checkpoint: Option<Volume>,
    /// The number of power cycles. Mounts from an earlier cycle reject all requests.
    pub(super) power: u64,
    /// The capacity in bytes.
    pub(super) capacity: u64,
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
    /// Activates `kind`. `length` returns the current total size of the disk's files.
    pub(super) fn new(kind: DiskFaultKind, length: impl FnOnce() -> u64) -> Self {
        let capacity = match kind {
            DiskFaultKind::Full => Some(0),
            DiskFaultKind::FullAfter(kb) => Some(length().saturating_add(u64::from(kb) << 10)),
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
            created: Instant::now(),
            flips: 0,
            faults: BTreeMap::new(),
        }
    }

    /// Advances the volume's clock to the present.
    pub(super) fn advance(&mut self) {
        self.volume.advance(self.created.elapsed());
    }

    pub(super) fn install(&mut self, id: DiskFaultId, kind: DiskFaultKind) {
        let active = ActiveDiskFault::new(kind, || self.volume.length());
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
        let flips = self.record_hit(DiskFaultKind::ReadFlip);
        if self.record_hit(DiskFaultKind::ReadError) {
            return Err(Errno::EIO);
        }
        Ok(flips.then(|| {
            self.flips += 1;
            // The position varies between reads, but is deterministic for a sequence of reads.
            self.flips.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16
        }))
    }

    /// Applies the active faults to a write of `bytes` bytes that extends its file by `grows`
    /// bytes, including any hole. Returns the number of bytes that fit: a write that crosses the
    /// capacity is short, and the next one fails with ENOSPC.
    pub(super) fn write(&mut self, bytes: u64, grows: u64) -> Result<u64, Errno> {
        if self.record_hit(DiskFaultKind::WriteError) {
            return Err(Errno::EIO);
        }
        let short = grows - self.space_for(grows);
        match bytes.saturating_sub(short) {
            0 if short > 0 => Err(Errno::ENOSPC),
            fits => Ok(fits),
        }
    }

    /// Applies the active faults to an all-or-nothing allocation of `bytes` bytes.
    pub(super) fn allocate(&mut self, bytes: u64) -> Result<(), Errno> {
        if self.record_hit(DiskFaultKind::WriteError) {
            return Err(Errno::EIO);
        }
        let free = self.capacity.saturating_sub(self.volume.stored());
        if self.space_for(bytes).min(free) >= bytes {
            Ok(())
        } else {
            Err(Errno::ENOSPC)
        }
    }

    /// Returns how many of `bytes` additional bytes fit on the disk. Counts the request as affected
    /// by each fault that leaves too little space for it.
    fn space_for(&mut self, bytes: u64) -> u64 {
        if bytes == 0 || self.volume.stored() >= self.capacity {
            return 0;
        }
        let Some(length) = self.limited_length() else {
            return bytes;
        };
        let left = |active: &ActiveDiskFault| {
            let capacity = active.capacity;
            capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(length))
        };
        let space = self.faults.values().map(left).min();
        let _ = self.record_hits(|active| left(active) < bytes);
        bytes.min(space.unwrap_or(u64::MAX))
    }

    /// Returns the total size of all files, if an active fault limits it.
    fn limited_length(&self) -> Option<u64> {
        let mut faults = self.faults.values();
        let counts = faults.any(|active| active.kind.limits_space());
        counts.then(|| self.volume.length())
    }

    /// Applies the active faults to the creation of a directory entry, which uses no space but
    /// fails on a full disk.
    pub(super) fn make(&mut self) -> Result<(), Errno> {
        let Some(length) = self.limited_length() else {
            return Ok(());
        };
        let is_full = |active: &ActiveDiskFault| active.capacity.is_some_and(|most| most <= length);
        if self.record_hits(is_full).is_empty() {
            Ok(())
        } else {
            Err(Errno::ENOSPC)
        }
    }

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
