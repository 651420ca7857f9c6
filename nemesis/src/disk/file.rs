//! A simulated file: its visible contents, its durable contents, and the pending changes between
//! them.
//!
//! ```text
//!  durable ──pending[0]──pending[1]── … ──▶ current
//!     ▲ fsync: all of them applied here         ▲ read, write
//! ```
//!
//! Invariant: applying `pending` to `durable` gives `current`, except after a lying write or a
//! failed fsync. The data of a failed fsync stays in `current` until the next power loss but never
//! reaches `durable`, as on Linux (Rebello et al., "Can Applications Recover from fsync Failures?",
//! USENIX ATC 2020).

use std::{ops::Range, sync::Arc};

use rand::{RngExt, rngs::ChaCha8Rng};

use super::{
    Keep,
    content::{Content, parts},
    page_store::PageStore,
};
use crate::proof::Lost;

/// The unit of atomic writes, in bytes.
const SECTOR: usize = 512;

/// The maximum number of unsynced bytes per file. Beyond it, the oldest changes become durable
/// without an fsync, as with kernel writeback.
const PENDING_MAX: u64 = 16 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
enum FileChange {
    Write { at: u64, bytes: Vec<u8> },
    Resize(u64),
    Zero(Range<u64>),
}

impl FileChange {
    fn apply(&self, content: &mut Content) {
        match self {
            Self::Write { at, bytes } => content.write(*at, bytes),
            Self::Resize(len) => content.resize(*len),
            Self::Zero(range) => content.zero(range.clone()),
        }
    }

    /// Returns the number of bytes that this change writes.
    fn bytes(&self) -> u64 {
        match self {
            Self::Write { bytes, .. } => bytes.len() as u64,
            Self::Resize(_) | Self::Zero(_) => 0,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct File {
    current: Content,
    durable: Content,
    pending: Vec<FileChange>,
    /// The total number of bytes written by `pending`.
    pending_bytes: u64,
    /// The number of bytes that lying writes have put in `current` only.
    volatile_bytes: u64,
    failed_syncs: u64,
}

impl File {
    pub(super) fn new(store: &Arc<PageStore>) -> Self {
        let empty = Content::new(store);
        Self {
            current: empty.clone(),
            durable: empty,
            pending: Vec::new(),
            pending_bytes: 0,
            volatile_bytes: 0,
            failed_syncs: 0,
        }
    }

    pub(super) fn current(&self) -> &Content {
        &self.current
    }

    pub(super) fn write(&mut self, at: u64, bytes: &[u8]) {
        self.change(FileChange::Write {
            at,
            bytes: bytes.to_vec(),
        });
    }

    /// Performs a lying write, which is visible to reads but never becomes durable.
    pub(super) fn write_volatile(&mut self, at: u64, bytes: &[u8]) {
        self.current.write(at, bytes);
        self.volatile_bytes += bytes.len() as u64;
    }

    pub(super) fn resize(&mut self, len: u64) {
        if len != self.current.len() {
            self.change(FileChange::Resize(len));
        }
    }

    pub(super) fn zero(&mut self, range: Range<u64>) {
        self.change(FileChange::Zero(range));
    }

    fn change(&mut self, change: FileChange) {
        change.apply(&mut self.current);
        self.pending_bytes += change.bytes();
        self.pending.push(change);
        if self.pending_bytes > PENDING_MAX {
            let half = self.pending.len().div_ceil(2);
            for old in self.pending.drain(..half) {
                old.apply(&mut self.durable);
            }
            self.pending_bytes = self.pending.iter().map(FileChange::bytes).sum();
        }
    }

    /// Returns true if the length has changed, so that an fdatasync must also commit the journal.
    pub(super) fn needs_journal(&self) -> bool {
        self.durable.len() != self.current.len()
    }

    /// Makes all pending changes durable.
    pub(super) fn sync(&mut self) {
        for change in &self.pending {
            change.apply(&mut self.durable);
        }
        for change in self.pending.drain(..) {
            if let FileChange::Write { at, bytes } = change {
                let written = at..at + bytes.len() as u64;
                self.durable.share(&self.current, written);
            }
        }
        self.pending_bytes = 0;
    }

    /// Simulates a failed fsync: the pending changes never become durable. Returns their size in
    /// bytes.
    pub(super) fn discard_pending(&mut self) -> u64 {
        self.failed_syncs += 1;
        self.pending_bytes = 0;
        self.pending.drain(..).map(|change| change.bytes()).sum()
    }

    /// Simulates a power loss, and adds the discarded data to `lost`.
    pub(super) fn lose_power(&mut self, keep: Keep, rng: &mut ChaCha8Rng, lost: &mut Lost) {
        let mut dropped = std::mem::take(&mut self.volatile_bytes);
        let any = dropped > 0 || !self.pending.is_empty();
        for change in std::mem::take(&mut self.pending) {
            dropped += apply_survivors(&change, keep, rng, &mut self.durable);
        }
        self.pending_bytes = 0;
        if any && !self.durable.is_same(&self.current) {
            lost.files += 1;
        }
        lost.bytes += dropped;
        self.current = self.durable.clone();
    }

    /// Returns the number of fsyncs that have failed.
    pub(super) fn failed_syncs(&self) -> u64 {
        self.failed_syncs
    }

    /// Syncs the file, then applies `change` directly to its durable contents.
    pub(super) fn damage(&mut self, change: impl Fn(&mut Content)) {
        self.sync();
        change(&mut self.durable);
        self.current = self.durable.clone();
    }
}

/// Applies the part of `change` that survives a power loss. Returns the number of bytes lost.
fn apply_survivors(
    change: &FileChange,
    keep: Keep,
    rng: &mut ChaCha8Rng,
    durable: &mut Content,
) -> u64 {
    let survives = keep != Keep::Nothing && rng.random_bool(0.5);
    match (change, keep) {
        (FileChange::Write { at, bytes }, Keep::Torn) => {
            let mut dropped = 0;
            for (_, _, sector) in parts(*at, bytes.len(), SECTOR) {
                if rng.random_bool(0.75) {
                    durable.write(at + sector.start as u64, &bytes[sector]);
                } else {
                    dropped += sector.len() as u64;
                }
            }
            dropped
        }
        _ if survives => {
            change.apply(durable);
            0
        }
        _ => change.bytes(),
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn lose(file: &mut File, keep: Keep, seed: u64) -> Lost {
        let mut lost = Lost::default();
        file.lose_power(keep, &mut ChaCha8Rng::seed_from_u64(seed), &mut lost);
        lost
    }

    #[test]
    fn only_synced_data_survives_a_power_loss() {
        let mut file = File::new(&PageStore::for_test());
        file.write(0, b"kept");
        file.sync();
        file.write(2, b"lost");
        file.resize(100);
        assert_eq!(file.current().len(), 100);
        let lost = lose(&mut file, Keep::Nothing, 0);
        assert_eq!(file.current().read(0, 200), b"kept");
        assert_eq!((lost.files, lost.bytes), (1, 4));
        assert_eq!(lose(&mut file, Keep::Nothing, 0), Lost::default());
    }

    #[test]
    fn durable_contents_share_pages_with_current() {
        let mut file = File::new(&PageStore::for_test());
        file.write(100, &[7; 9000]);
        file.sync();
        assert_eq!(file.current.shared_with(&file.durable), 3);
        file.write(0, b"x");
        assert_eq!(file.current.shared_with(&file.durable), 2);
        assert_eq!(file.durable.read(0, 1), [0]);
    }

    #[test]
    fn failed_fsync_discards_pending_writes() {
        let mut file = File::new(&PageStore::for_test());
        file.write(0, b"aaaa");
        file.sync();
        file.write(0, b"bb");
        assert_eq!(file.discard_pending(), 2);
        assert_eq!(file.current().read(0, 9), b"bbaa", "still in the cache");
        file.write(3, b"c");
        file.sync();
        lose(&mut file, Keep::Nothing, 0);
        assert_eq!(
            file.current().read(0, 9),
            b"aaac",
            "a later fsync does not persist the discarded write"
        );
    }

    #[test]
    fn torn_write_keeps_whole_sectors() {
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..1500 {
            let mut file = File::new(&PageStore::for_test());
            file.write(0, &[b'.'; 2048]);
            file.sync();
            file.write(100, &[b'Z'; 1900]);
            let lost = lose(&mut file, Keep::Torn, seed);
            let read = file.current().read(0, 4096);
            assert_eq!(read.len(), 2048);
            let new = read.iter().filter(|byte| **byte == b'Z').count() as u64;
            assert_eq!(new + lost.bytes, 1900);
            for (_, _, sector) in parts(100, 1900, SECTOR) {
                let part = &read[sector.start + 100..sector.end + 100];
                assert!(part.iter().all(|byte| *byte == part[0]), "whole sectors");
            }
            seen.insert(new);
        }
        assert!(seen.contains(&0) && seen.len() > 3, "{seen:?}");
    }

    #[test]
    fn oldest_pending_writes_are_written_back() {
        let mut file = File::new(&PageStore::for_test());
        for _ in 0..70 {
            file.write(0, &vec![1; 1 << 20]);
        }
        assert!(file.pending_bytes <= PENDING_MAX);
        lose(&mut file, Keep::Nothing, 0);
        assert_eq!(file.current().len(), 1 << 20);
    }
}
