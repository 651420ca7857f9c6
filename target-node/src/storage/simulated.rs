//! Storage for a simulated node: the real storage code on an in-memory disk that loses and tears
//! unsynced writes.

use std::path::PathBuf;
use std::sync::Arc;

use super::recover::Repair;
use super::vfs::Files;
use super::vfs::memory::{Fault, Memory};
use super::wal::Wal;
use super::{Identity, StorageError, load, make_dir};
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
        let (wal, ..) = open(&disk)?;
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
        let (wal, recovered, repair) = open(&self.disk)?;
        self.wal = wal;
        Ok((recovered, repair.torn_bytes > 0))
    }
}

fn open(disk: &Memory) -> Result<(Wal, Recovered, Repair), StorageError> {
    let files: Files = Arc::new(disk.clone());
    let dir = PathBuf::from("/data");
    let identity = Identity {
        cluster: "simulation".to_owned(),
        node: 1,
        founders: [1].into(),
    };
    make_dir(&*files, &dir)?;
    load(&files, &dir, &identity, CAPACITY)
}
