//! The storage of a simulated node: the same code, on a disk in memory that loses and tears what
//! was not synced.

use std::path::PathBuf;
use std::sync::Arc;

use super::recover::Repair;
use super::vfs::Files;
use super::vfs::memory::{Fault, Memory};
use super::wal::Wal;
use super::{Identity, StorageError, load, make_dir};
use crate::raft::{Batch, Recovered};

/// How large a file of the log is: so small that there are many.
const CAPACITY: u64 = 2048;

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExitKind {
    /// With its machine: of what was not synced only a choice is left.
    PowerLoss,
    /// Alone: the next one reads all that it wrote.
    Kill,
    /// By itself, as its disk failed to write or sync. The next one reads all that it wrote, and
    /// what was to be synced is on no disk and never will be.
    DiskError,
}

/// A node's disk, and its log while the node runs.
#[derive(Debug)]
pub(crate) struct SimulatedStorage {
    disk: Memory,
    wal: Wal,
}

impl SimulatedStorage {
    /// An empty disk with a log just begun; the seed decides what crashes leave.
    pub(crate) fn new(seed: u64) -> Result<Self, StorageError> {
        let disk = Memory::new(seed);
        let (wal, ..) = open(&disk)?;
        Ok(Self { disk, wal })
    }

    /// Makes batches durable, all with one sync.
    pub(crate) fn write(&mut self, batches: &[Batch]) -> Result<(), StorageError> {
        self.wal.write(batches).map(|_| ())
    }

    /// The process ends after so many operations, while these batches are being written. What the
    /// next start finds, and whether the log ended in a torn record.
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
            // Whether it got as far as that or not, nobody is told any more.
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
