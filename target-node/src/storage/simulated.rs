//! Storage for a simulated node: the real storage code on an in-memory disk that loses and tears
//! unsynced writes, and a model that predicts the contents of its log.

use super::vfs::memory::{Fault, Memory};
use super::wal::Wal;
use super::{StorageError, open_memory};
use crate::raft::{Batch, Recovered};

/// The segment size in bytes. It is small so that the log rotates often.
const CAPACITY: u64 = 2048;

/// The way in which a simulated process exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExitKind {
    /// The machine loses power. A random subset of the unsynced writes survives.
    PowerLoss,
    /// The process is killed. After a restart, it can read everything that it wrote.
    Kill,
    /// The process exits because a write or sync failed. After a restart, it can read everything
    /// that it wrote, but data that the failed sync dropped is not on disk, and later syncs skip
    /// it.
    DiskError,
}

/// A simulated node's in-memory disk and open log.
#[derive(Debug)]
pub(crate) struct SimulatedStorage {
    disk: Memory,
    wal: Wal,
}

impl SimulatedStorage {
    /// Creates a disk with an empty log. `seed` determines which unsynced writes survive a crash.
    pub(crate) fn new(seed: u64) -> Result<Self, StorageError> {
        let disk = Memory::new(seed);
        let (wal, ..) = open_memory(&disk, CAPACITY)?;
        Ok(Self { disk, wal })
    }

    /// Writes `batches` and makes them durable with a single sync.
    pub(crate) fn write(&mut self, batches: &[Batch]) -> Result<(), StorageError> {
        self.wal.write(batches).map(|_| ())
    }

    /// Simulates an exit after `operations` file system operations while writing `batches`, and
    /// then recovers. Returns the recovered state and whether the log had a torn tail.
    pub(crate) fn end(
        &mut self,
        batches: &[Batch],
        operations: u64,
        end: ExitKind,
    ) -> Result<(Recovered, bool), StorageError> {
        let fault = match end {
            ExitKind::PowerLoss | ExitKind::Kill => Fault::End,
            ExitKind::DiskError => Fault::Eio,
        };
        self.disk.fail_after(operations, fault);
        if !batches.is_empty() {
            // The process exits before it can report the result.
            let _ = self.wal.write(batches);
        }
        match end {
            ExitKind::PowerLoss => self.disk.crash(),
            ExitKind::Kill | ExitKind::DiskError => self.disk.restart(),
        }
        let (wal, recovered, repair) = open_memory(&self.disk, CAPACITY)?;
        self.wal = wal;
        Ok((recovered, repair.torn_bytes > 0))
    }
}

/// Returns the number of log records in `batch`.
pub(crate) fn record_count(batch: &Batch) -> usize {
    let state = usize::from(batch.hard_state.is_some());
    let marks = usize::from(batch.truncate_from.is_some()) + usize::from(batch.snapshot.is_some());
    state + marks + batch.append.len()
}

/// Applies the first `records` records of `batches` to `state`, in log order.
pub(crate) fn apply_records(state: &mut Recovered, batches: &[Batch], records: usize) {
    let mut left = 0..records;
    for batch in batches {
        if let Some(hard_state) = batch.hard_state.filter(|_| left.next().is_some()) {
            state.hard_state = hard_state;
        }
        if let Some(first) = batch.truncate_from.filter(|_| left.next().is_some()) {
            state.entries.retain(|entry| entry.id.index < first);
        }
        if let Some(snapshot) = batch.snapshot.as_ref().filter(|_| left.next().is_some()) {
            if batch.drops_log {
                (state.base, state.entries) = (snapshot.last, Vec::new());
            }
            state.snapshot = Some(snapshot.clone());
        }
        let entries = batch.append.iter().take_while(|_| left.next().is_some());
        state.entries.extend(entries.cloned());
    }
}
