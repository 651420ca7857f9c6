//! The write-ahead log: appending, syncing, rotating and purging segments.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};

use super::record::{Chain, Record};
use super::recover::Repair;
use super::segment::{self, HEADER_BYTES, SegmentHeader};
use super::snapshot::SnapshotStore;
use super::vfs::{Vfs, VfsFile};
use super::{MISSING_LOG, StorageError, defects, make_dir, rewrite, sync_dir};
use crate::defect::SeededDefect;
use crate::raft::{Batch, BatchId, HardState, Index, LogId, Recovered};

/// The bytes reserved for the mark that follows every write.
const MARK_BYTES: u64 = 64;

/// The sequence number and contents of each log segment, oldest first.
pub(super) type Segments = Vec<(u64, Vec<u8>)>;

/// A write-ahead log that is open for writing.
#[derive(Debug)]
pub(super) struct Wal {
    dir: PathBuf,
    tail: Tail,
    /// The current hard state. Each new segment starts with it, so older segments can be purged.
    hard_state: HardState,
    /// Encoded records to append to the tail segment. `buffer_chain` is the chain after them.
    buffer: Vec<u8>,
    buffer_chain: Chain,
    /// The minimum size of new segments in bytes.
    capacity: u64,
    /// The index of the last entry.
    last: Index,
    /// Each segment's sequence number and the log's last index at its creation, oldest first.
    files: VecDeque<(u64, Index)>,
    store: SnapshotStore,
    /// The retained snapshots: the fallback, if there is one, followed by the latest.
    snapshots: Vec<LogId>,
    /// The highest index that may be purged. See [`super::recover::Replay::floor`].
    floor: Index,
}

/// The last segment of the log, which receives all appends.
#[derive(Debug)]
struct Tail {
    header: SegmentHeader,
    path: PathBuf,
    file: Box<dyn VfsFile>,
    /// The offset for the next record.
    end: u64,
    /// The checksum chain of all records before `end`.
    chain: Chain,
}

impl Wal {
    /// Opens and recovers the log in `dir`. If there are no segments, creates a log if `is_new` is
    /// true and reports corruption otherwise. New segments have at least `capacity` bytes.
    pub(super) fn open(
        dir: &Path,
        store: SnapshotStore,
        owner: u64,
        is_new: bool,
        capacity: u64,
    ) -> Result<(Self, Recovered, Repair), StorageError> {
        make_dir(&**store.files(), dir)?;
        let sequences = list(&**store.files(), dir)?;
        if !sequences.is_empty() {
            let segments = read_segments(&**store.files(), dir, &sequences)?;
            return Self::reopen(dir, store, owner, capacity, segments);
        }
        if !is_new {
            return Err(StorageError::corrupt(dir, 0, MISSING_LOG));
        }
        let header = SegmentHeader {
            owner,
            sequence: 1,
            previous_end: 0,
            capacity,
            base: 0,
            chain: Chain::default(),
        };
        store.keep_only(&[])?;
        let tail = create_segment(&**store.files(), dir, header, HardState::default())?;
        let wal = Self::empty(dir, store, tail, capacity);
        Ok((wal, Recovered::default(), Repair::default()))
    }

    /// Returns an empty log whose only segment is `tail`.
    fn empty(dir: &Path, store: SnapshotStore, tail: Tail, capacity: u64) -> Self {
        Self {
            dir: dir.to_owned(),
            buffer: Vec::new(),
            buffer_chain: tail.chain,
            tail,
            hard_state: HardState::default(),
            capacity,
            last: 0,
            files: VecDeque::from([(1, 0)]),
            store,
            snapshots: Vec::new(),
            floor: 0,
        }
    }

    fn reopen(
        dir: &Path,
        store: SnapshotStore,
        owner: u64,
        capacity: u64,
        mut segments: Segments,
    ) -> Result<(Self, Recovered, Repair), StorageError> {
        let mut replay = defects::replay(&**store.files(), &mut segments, owner)
            .map_err(|corruption| StorageError::Corrupt(corruption.in_dir(dir)))?;
        if let Some(corruption) = store.detect_lost_suffix(&replay)? {
            return Err(StorageError::Corrupt(corruption.in_dir(dir)));
        }
        let mut repair = Repair {
            torn_bytes: replay.torn_bytes as u64,
            is_identity_unconfirmed: replay.durability_mark.is_none(),
            ..Repair::default()
        };
        let snapshots = store.restore(&mut replay, &mut repair)?;
        repair.rewritten_bytes = rewrite::rewrite_tail(&**store.files(), dir, &segments, &replay)?;
        // Remove snapshots only after the rewrite. Before it, the log on disk might have referenced
        // a different snapshot than the log in the page cache.
        store.keep_only(&snapshots)?;
        let (sequence, bytes) = segments.pop().expect("the log has at least one segment");
        let header = SegmentHeader::decode(&bytes).expect("recovery validated the header");
        let path = segment::path(dir, sequence);
        let file = store.files().open(&path);
        let tail = Tail {
            header,
            file: file.map_err(StorageError::io("open", &path))?,
            path,
            end: replay.end as u64,
            chain: replay.chain,
        };
        let mut wal = Self {
            hard_state: replay.recovered.hard_state,
            last: replay.recovered.last().index,
            files: replay.files.into(),
            snapshots,
            floor: replay.floor,
            ..Self::empty(dir, store, tail, capacity)
        };
        if wal.store.files().has_defect(SeededDefect::SecondHeader) {
            wal.buffer = header.encode().to_vec();
            wal.append()?;
        }
        Ok((wal, replay.recovered, repair))
    }

    /// Appends a durability mark, so that the next startup need not rewrite the data before it. The
    /// recovered log and the identity file must already be durable.
    pub(super) fn mark_durable(&mut self) -> Result<(), StorageError> {
        if self.tail.end + MARK_BYTES > self.tail.header.capacity {
            self.rotate(0)?;
        }
        self.mark()
    }

    /// Appends `batches` with one write and one sync, and returns the ID of the last batch.
    ///
    /// Snapshot files are written first, because a snapshot record guarantees that its file is
    /// readable. Obsolete files are purged last, after that record is durable.
    ///
    /// # Errors
    /// Returns an error if any I/O operation fails. The log must not be used after that.
    pub(super) fn write(&mut self, batches: &[Batch]) -> Result<BatchId, StorageError> {
        for batch in batches {
            if let Some(snapshot) = &batch.snapshot {
                let is_own = !batch.drops_log;
                let held = if is_own {
                    self.last.min(snapshot.last.index)
                } else {
                    0
                };
                let files = self.store.files();
                if files.has_defect(SeededDefect::PurgeBeforeSnapshot) {
                    self.floor = snapshot.last.index;
                    self.snapshots.clear();
                    self.purge()?;
                }
                self.store.write(snapshot, held)?;
            }
        }
        let records: Vec<Record> = batches.iter().flat_map(records).collect();
        self.encode(&records);
        let needed = self.buffer.len() as u64 + MARK_BYTES;
        if self.tail.end + needed > self.tail.header.capacity {
            self.rotate(needed)?;
            self.encode(&records);
        }
        self.append()?;
        self.sync()?;
        if let Some(state) = batches.iter().rev().find_map(|batch| batch.hard_state) {
            self.hard_state = state;
        }
        self.mark()?;
        batches
            .iter()
            .for_each(|batch| self.update_last_index(batch));
        for batch in batches {
            if let Some(snapshot) = &batch.snapshot {
                self.retain_snapshot(snapshot.last, batch.drops_log);
            }
        }
        if batches.iter().any(|batch| batch.snapshot.is_some()) {
            self.purge()?;
        }
        Ok(batches.last().map_or(0, |batch| batch.id))
    }

    fn update_last_index(&mut self, batch: &Batch) {
        if let Some(first) = batch.truncate_from {
            self.last = first - 1;
        }
        if let Some(snapshot) = batch.snapshot.as_ref().filter(|_| batch.drops_log) {
            self.last = snapshot.last.index;
        }
        self.last = batch
            .append
            .last()
            .map_or(self.last, |entry| entry.id.index);
    }

    /// Updates the retained snapshots and the purge limit after a snapshot record became durable.
    /// The previous snapshot stays as a fallback, unless the new one replaced the entire log, which
    /// removes the entries between the two.
    fn retain_snapshot(&mut self, last: LogId, drops_log: bool) {
        self.snapshots.retain(|&older| older != last && !drops_log);
        self.snapshots.push(last);
        let excess = self.snapshots.len().saturating_sub(2);
        self.snapshots.drain(..excess);
        self.floor = match self.snapshots[..] {
            [older, _] => older.index,
            _ if drops_log => last.index,
            _ => 0,
        };
    }

    /// Removes obsolete snapshots, and segments that have no entries after `floor`. Removes
    /// segments oldest first, so that a crash cannot leave a gap.
    fn purge(&mut self) -> Result<(), StorageError> {
        self.store.keep_only(&self.snapshots)?;
        while self
            .files
            .get(1)
            .is_some_and(|&(_, base)| base <= self.floor)
        {
            let (sequence, _) = self
                .files
                .pop_front()
                .expect("there are at least two segments");
            let path = segment::path(&self.dir, sequence);
            let files = self.store.files();
            files
                .remove(&path)
                .map_err(StorageError::io("remove", &path))?;
            sync_dir(&**files, &self.dir)?;
        }
        Ok(())
    }

    /// Closes the log cleanly, with a sync that makes the last mark durable.
    pub(super) fn close(self) -> Result<(), StorageError> {
        self.sync()
    }

    fn sync(&self) -> Result<(), StorageError> {
        let synced = self.tail.file.sync_data();
        synced.map_err(StorageError::io("sync", &self.tail.path))
    }

    fn encode(&mut self, records: &[Record]) {
        self.buffer.clear();
        self.buffer_chain = self.tail.chain;
        for record in records {
            let start = self.buffer.len();
            record.encode(self.tail.header.salt(), self.tail.end, &mut self.buffer);
            self.buffer_chain = self.buffer_chain.extended(&self.buffer, start);
        }
    }

    /// Writes the encoded records in `buffer` to the tail segment, without syncing.
    fn append(&mut self) -> Result<(), StorageError> {
        let written = self.tail.file.write_at(&self.buffer, self.tail.end);
        written.map_err(StorageError::io("write", &self.tail.path))?;
        self.tail.end += self.buffer.len() as u64;
        self.tail.chain = self.buffer_chain;
        Ok(())
    }

    /// Appends a durability mark after a sync. The mark itself becomes durable with the next sync.
    fn mark(&mut self) -> Result<(), StorageError> {
        self.encode(&[Record::durability_mark(self.tail.end, self.tail.chain)]);
        self.append()
    }

    /// Starts a new segment with space for `needed` bytes. Syncs the old segment first, because the
    /// new header records where the old segment ends.
    fn rotate(&mut self, needed: u64) -> Result<(), StorageError> {
        self.sync()?;
        let overhead = HEADER_BYTES as u64 + 2 * MARK_BYTES;
        let header = SegmentHeader {
            owner: self.tail.header.owner,
            sequence: self.tail.header.sequence + 1,
            previous_end: self.tail.end,
            capacity: self
                .capacity
                .max((needed + overhead).next_multiple_of(4096)),
            base: self.last,
            chain: self.tail.chain,
        };
        let next = create_segment(&**self.store.files(), &self.dir, header, self.hard_state)?;
        self.tail.seal(header.sequence)?;
        self.tail = next;
        self.files.push_back((header.sequence, header.base));
        Ok(())
    }
}

impl Tail {
    /// Ends this segment with a reference to segment `next`, if there is space for it. Without the
    /// reference, recovery could not detect that the later segments are missing.
    fn seal(&self, next: u64) -> Result<(), StorageError> {
        let mut record = Vec::new();
        Record::NextSegment(next).encode(self.header.salt(), self.end, &mut record);
        if self.end + record.len() as u64 > self.header.capacity {
            return Ok(());
        }
        let write = || {
            self.file.write_at(&record, self.end)?;
            self.file.sync_data()
        };
        write().map_err(StorageError::io("seal", &self.path))
    }
}

/// Creates a preallocated segment under a temporary name, and renames it once it is durable.
fn create_segment(
    files: &dyn Vfs,
    dir: &Path,
    header: SegmentHeader,
    hard_state: HardState,
) -> Result<Tail, StorageError> {
    let temporary = dir.join("next.tmp");
    let path = segment::path(dir, header.sequence);
    let mut bytes = header.encode().to_vec();
    Record::HardState(hard_state).encode(header.salt(), 0, &mut bytes);
    let chain = header.chain.extended(&bytes, HEADER_BYTES);
    let end = bytes.len();
    Record::SyncMark(end as u64, chain).encode(header.salt(), 0, &mut bytes);
    let chain = chain.extended(&bytes, end);
    let create = || -> io::Result<Box<dyn VfsFile>> {
        let file = files.create(&temporary)?;
        file.allocate(header.capacity)?;
        file.write_at(&bytes, 0)?;
        file.sync_all()?;
        files.rename(&temporary, &path)?;
        Ok(file)
    };
    let file = create().map_err(StorageError::io("create", &path))?;
    sync_dir(files, dir)?;
    Ok(Tail {
        header,
        path,
        file,
        end: bytes.len() as u64,
        chain,
    })
}

fn records(batch: &Batch) -> impl Iterator<Item = Record> {
    let hard_state = batch.hard_state.map(Record::HardState);
    let truncate = batch.truncate_from.map(Record::TruncateFrom);
    let snapshot = batch.snapshot.as_ref();
    let mark = snapshot.map(|snapshot| Record::Snapshot(snapshot.last, batch.drops_log));
    let entries = batch.append.iter().cloned().map(Record::Entry);
    hard_state
        .into_iter()
        .chain(truncate)
        .chain(mark)
        .chain(entries)
}

/// Removes any temporary file left by an interrupted segment creation, and returns the sequence
/// numbers of the segments in `dir` in ascending order.
fn list(files: &dyn Vfs, dir: &Path) -> Result<Vec<u64>, StorageError> {
    let temporary = dir.join("next.tmp");
    match files.remove(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(StorageError::io("remove", &temporary)(error))
        }
        _ => sequences(files, dir),
    }
}

/// Returns the sequence numbers of the segments in `dir` in ascending order.
pub(super) fn sequences(files: &dyn Vfs, dir: &Path) -> Result<Vec<u64>, StorageError> {
    let names = files.list(dir).map_err(StorageError::io("list", dir))?;
    let sequences = names.iter().filter_map(|name| segment::sequence(name));
    let mut sequences: Vec<u64> = sequences.collect();
    sequences.sort_unstable();
    Ok(sequences)
}

/// Reads the segments with the given sequence numbers.
pub(super) fn read_segments(
    files: &dyn Vfs,
    dir: &Path,
    sequences: &[u64],
) -> Result<Segments, StorageError> {
    let read = |&sequence| {
        let path = segment::path(dir, sequence);
        let bytes = files.read(&path).map_err(StorageError::io("read", &path))?;
        Ok((sequence, bytes))
    };
    sequences.iter().map(read).collect()
}

#[cfg(test)]
mod tests;
