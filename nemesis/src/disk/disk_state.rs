//! One node's disk, as its file system and its faults find it: what every request must pass.

use std::{collections::BTreeMap, time::Duration};

use nix::errno::Errno;

use super::{Ailment, AilmentId, volume::Volume};

/// More than any run needs; a node that fills it finds the disk full, not the machine's memory.
pub(super) const CAPACITY: u64 = 4 << 30;

#[derive(Debug)]
pub(super) struct DiskState {
    pub(super) volume: Volume,
    /// As it was when faults began: what `restore` brings back.
    pub(super) older: Option<Volume>,
    /// Counts how often it was switched on. A file system that was mounted before is dead.
    pub(super) power: u64,
    /// How many bits were told wrongly so far.
    flips: u64,
    ailments: BTreeMap<AilmentId, ActiveAilment>,
}

/// An ailment in force, on a disk of ours or behind a filter of calls.
#[derive(Debug, Clone, Copy)]
pub(super) struct ActiveAilment {
    pub(super) ailment: Ailment,
    /// How many requests met it.
    pub(super) met: u64,
    /// How many bytes the disk has room for, if it is this that limits it.
    pub(super) capacity: Option<u64>,
}

impl ActiveAilment {
    /// `length` tells how long the files of the disk are now, all together.
    pub(super) fn new(ailment: Ailment, length: impl FnOnce() -> u64) -> Self {
        let capacity = match ailment {
            Ailment::Full => Some(0),
            Ailment::FullAfter(kb) => Some(length().saturating_add(u64::from(kb) << 10)),
            _ => None,
        };
        Self {
            ailment,
            met: 0,
            capacity,
        }
    }
}

/// What becomes of an fsync.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct FsyncVerdict {
    pub(super) fails: bool,
    /// It says that it did, and does nothing.
    pub(super) fakes_success: bool,
    /// Its answer comes so much later.
    pub(super) delay: Duration,
}

impl DiskState {
    pub(super) fn new(volume: Volume) -> Self {
        Self {
            volume,
            older: None,
            power: 0,
            flips: 0,
            ailments: BTreeMap::new(),
        }
    }

    pub(super) fn install(&mut self, id: AilmentId, ailment: Ailment) {
        let active = ActiveAilment::new(ailment, || self.volume.length());
        self.ailments.insert(id, active);
    }

    /// Removes one ailment; returns how many requests met it.
    pub(super) fn remove(&mut self, id: AilmentId) -> Option<u64> {
        self.ailments.remove(&id).map(|active| active.met)
    }

    pub(super) fn met(&self, id: AilmentId) -> Option<u64> {
        self.ailments.get(&id).map(|active| active.met)
    }

    pub(super) fn ailments(&self) -> impl Iterator<Item = AilmentId> {
        self.ailments.keys().copied()
    }

    /// Counts the request at each ailment that `concerns` it; returns those.
    fn meet(&mut self, concerns: impl Fn(&ActiveAilment) -> bool) -> Vec<Ailment> {
        let met = self.ailments.values_mut().filter(|active| concerns(active));
        met.map(|active| {
            active.met += 1;
            active.ailment
        })
        .collect()
    }

    /// The same for one ailment: whether it is there.
    fn meets(&mut self, which: Ailment) -> bool {
        !self.meet(|active| active.ailment == which).is_empty()
    }

    /// A read: of which bit of what it reads the wrong value is told, if of any.
    pub(super) fn read(&mut self) -> Result<Option<u64>, Errno> {
        let flips = self.meets(Ailment::ReadFlip);
        if self.meets(Ailment::ReadError) {
            return Err(Errno::EIO);
        }
        Ok(flips.then(|| {
            self.flips += 1;
            // Another place each time, and the same ones again with the same reads.
            self.flips.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16
        }))
    }

    /// Whether the medium gets nothing of a write that was taken.
    pub(super) fn lies_about_writes(&mut self) -> bool {
        self.meets(Ailment::LyingWrite)
    }

    /// A write of `bytes` bytes that makes its file longer by `grows`, a hole before them included;
    /// returns how many of them there is room for. One that goes beyond the room is cut short, and
    /// the next one refused.
    pub(super) fn write(&mut self, bytes: u64, grows: u64) -> Result<u64, Errno> {
        if self.meets(Ailment::WriteError) {
            return Err(Errno::EIO);
        }
        let short = grows - self.room_for(grows);
        match bytes.saturating_sub(short) {
            0 if short > 0 => Err(Errno::ENOSPC),
            fits => Ok(fits),
        }
    }

    /// Room that is asked for as a whole: all of it, or nothing.
    pub(super) fn allocate(&mut self, bytes: u64) -> Result<(), Errno> {
        if self.meets(Ailment::WriteError) {
            return Err(Errno::EIO);
        }
        if self.room_for(bytes) >= bytes {
            Ok(())
        } else {
            Err(Errno::ENOSPC)
        }
    }

    /// How many of `bytes` more bytes there is room for; what lacks room for all of them is met.
    fn room_for(&mut self, bytes: u64) -> u64 {
        if bytes == 0 || self.volume.stored() >= CAPACITY {
            return 0;
        }
        let Some(length) = self.length_where_it_counts() else {
            return bytes;
        };
        let left = |active: &ActiveAilment| {
            let capacity = active.capacity;
            capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(length))
        };
        let room = self.ailments.values().map(left).min();
        let _ = self.meet(|active| left(active) < bytes);
        bytes.min(room.unwrap_or(u64::MAX))
    }

    /// How long all files are together, where something limits that.
    fn length_where_it_counts(&self) -> Option<u64> {
        let mut ailments = self.ailments.values();
        let counts = ailments.any(|active| active.ailment.is_about_room());
        counts.then(|| self.volume.length())
    }

    /// A new name, and what it is to stand for: takes no bytes, where there is any room.
    pub(super) fn make(&mut self) -> Result<(), Errno> {
        let Some(length) = self.length_where_it_counts() else {
            return Ok(());
        };
        let is_full = |active: &ActiveAilment| active.capacity.is_some_and(|most| most <= length);
        if self.meet(is_full).is_empty() {
            Ok(())
        } else {
            Err(Errno::ENOSPC)
        }
    }

    pub(super) fn sync(&mut self) -> FsyncVerdict {
        let mut verdict = FsyncVerdict::default();
        for ailment in self.meet(|active| active.ailment.is_about_fsync()) {
            match ailment {
                Ailment::FsyncError => verdict.fails = true,
                Ailment::LyingFsync => verdict.fakes_success = true,
                Ailment::SlowFsync(delay) => verdict.delay += delay,
                // No fsync meets any of these.
                Ailment::ReadError | Ailment::WriteError | Ailment::Full => {}
                Ailment::FullAfter(_) | Ailment::LyingWrite | Ailment::ReadFlip => {}
            }
        }
        verdict
    }
}
