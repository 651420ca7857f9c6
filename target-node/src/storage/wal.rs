//! The files of the log: append, sync, rotate.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};

use super::record::{Chain, Record};
use super::recover::Repair;
use super::segment::{self, HEAD, SegmentHeader};
use super::snapshot::SnapshotStore;
use super::vfs::{Vfs, VfsFile};
use super::{StorageError, make_dir, rewrite, sync_dir, unsound};
use crate::defect::SeededDefect;
use crate::raft::{Batch, BatchId, HardState, Index, LogId, Recovered};

/// Room for the mark that closes every write.
const MARK_ROOM: u64 = 64;

/// Files of the log, oldest first: the place of each, and its bytes.
pub(super) type Segments = Vec<(u64, Vec<u8>)>;

/// The write-ahead log, ready to be written.
#[derive(Debug)]
pub(super) struct Wal {
    dir: PathBuf,
    tail: Tail,
    /// The first thing in every new file, so that older ones need not be kept for it.
    hard_state: HardState,
    /// Encoded records, to be written at the tail's end, and the chain with them.
    buffer: Vec<u8>,
    buffer_chain: Chain,
    /// The size of files to come.
    capacity: u64,
    /// Where the log ends.
    last: Index,
    /// Every file with the end of the log when it was begun, oldest first.
    files: VecDeque<(u64, Index)>,
    store: SnapshotStore,
    /// The newest snapshot, and before it the one that would do in its place.
    snapshots: Vec<LogId>,
    /// What the older of them ends with: see [`super::recover::Replay::floor`].
    floor: Index,
}

/// The last file of the log: the one that is written.
#[derive(Debug)]
struct Tail {
    head: SegmentHeader,
    path: PathBuf,
    file: Box<dyn VfsFile>,
    /// Where the next record belongs.
    end: u64,
    /// The chain of all records before that.
    chain: Chain,
}

impl Wal {
    /// Opens the log in `dir`, with what is in it; begins one where there may be none yet. Files
    /// to come have `capacity` bytes at least.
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
            return Err(StorageError::corrupt(dir, 0, "the log is gone"));
        }
        let head = SegmentHeader {
            owner,
            sequence: 1,
            previous_end: 0,
            capacity,
            base: 0,
            chain: Chain::default(),
        };
        store.keep_only(&[])?;
        let tail = lay_out(&**store.files(), dir, head, HardState::default())?;
        let wal = Self::empty(dir, store, tail, capacity);
        Ok((wal, Recovered::default(), Repair::default()))
    }

    /// A log that has one file, and nothing in it.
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
        let mut replay = unsound::replay(&**store.files(), &mut segments, owner)
            .map_err(|corruption| StorageError::Corrupt(corruption.in_dir(dir)))?;
        if let Some(corruption) = store.lost_end(&replay)? {
            return Err(StorageError::Corrupt(corruption.in_dir(dir)));
        }
        let mut repair = Repair {
            torn_bytes: replay.torn_bytes as u64,
            is_identity_doubtful: replay.proof.is_none(),
            ..Repair::default()
        };
        let snapshots = store.restore(&mut replay, &mut repair)?;
        repair.doubtful_bytes = rewrite::settle(&**store.files(), dir, &segments, &replay)?;
        // Until now the disk may have known of another last snapshot than was read.
        store.keep_only(&snapshots)?;
        let (sequence, bytes) = segments.pop().expect("there is a segment");
        let head = SegmentHeader::decode(&bytes).expect("recovery has read this head");
        let path = segment::path(dir, sequence);
        let file = store.files().open(&path);
        let tail = Tail {
            head,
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
        if wal.store.files().carries(SeededDefect::SecondHeader) {
            wal.buffer = head.encode().to_vec();
            wal.append()?;
        }
        Ok((wal, replay.recovered, repair))
    }

    /// Notes that everything this node relies on is durable: all that was read back, and whose it
    /// is. The next start need not write it anew.
    pub(super) fn prove(&mut self) -> Result<(), StorageError> {
        if self.tail.end + MARK_ROOM > self.tail.head.capacity {
            self.rotate(0)?;
        }
        self.mark()
    }

    /// Makes the batches durable, all with one write and one sync. Returns the last one's number.
    ///
    /// Snapshots come first: a mark in the log is a promise that its snapshot can be read. What a
    /// snapshot makes superfluous goes last, when its mark is durable.
    ///
    /// # Errors
    /// Whatever the operating system refuses; the log must not be used afterwards.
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
                if files.carries(SeededDefect::PurgeBeforeSnapshot) {
                    self.floor = snapshot.last.index;
                    self.snapshots.clear();
                    self.purge()?;
                }
                self.store.write(snapshot, held)?;
            }
        }
        let records: Vec<Record> = batches.iter().flat_map(records).collect();
        self.encode(&records);
        let needed = self.buffer.len() as u64 + MARK_ROOM;
        if self.tail.end + needed > self.tail.head.capacity {
            self.rotate(needed)?;
            self.encode(&records);
        }
        self.append()?;
        self.sync()?;
        if let Some(state) = batches.iter().rev().find_map(|batch| batch.hard_state) {
            self.hard_state = state;
        }
        self.mark()?;
        batches.iter().for_each(|batch| self.note_end(batch));
        for batch in batches {
            if let Some(snapshot) = &batch.snapshot {
                self.note_snapshot(snapshot.last, batch.drops_log);
            }
        }
        if batches.iter().any(|batch| batch.snapshot.is_some()) {
            self.purge()?;
        }
        Ok(batches.last().map_or(0, |batch| batch.id))
    }

    fn note_end(&mut self, batch: &Batch) {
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

    /// A snapshot's mark is durable. The one before will do in its place as long as the entries
    /// between the two are there; one that stands for the whole log has no such entries.
    fn note_snapshot(&mut self, last: LogId, drops_log: bool) {
        self.snapshots.retain(|&older| older != last && !drops_log);
        self.snapshots.push(last);
        let superfluous = self.snapshots.len().saturating_sub(2);
        self.snapshots.drain(..superfluous);
        self.floor = match self.snapshots[..] {
            [older, _] => older.index,
            _ if drops_log => last.index,
            _ => 0,
        };
    }

    /// Removes older snapshots, and the files whose entries are all below the floor. Oldest first,
    /// so that a crash in between leaves no gap.
    fn purge(&mut self) -> Result<(), StorageError> {
        self.store.keep_only(&self.snapshots)?;
        while self
            .files
            .get(1)
            .is_some_and(|&(_, base)| base <= self.floor)
        {
            let (sequence, _) = self.files.pop_front().expect("a second was just seen");
            let path = segment::path(&self.dir, sequence);
            let files = self.store.files();
            files
                .remove(&path)
                .map_err(StorageError::io("remove", &path))?;
            sync_dir(&**files, &self.dir)?;
        }
        Ok(())
    }

    /// Makes the last mark durable too: the log is being closed in order.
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
            record.encode(self.tail.head.salt(), self.tail.end, &mut self.buffer);
            self.buffer_chain = self.buffer_chain.extended(&self.buffer, start);
        }
    }

    /// Writes what was encoded.
    fn append(&mut self) -> Result<(), StorageError> {
        let written = self.tail.file.write_at(&self.buffer, self.tail.end);
        written.map_err(StorageError::io("write", &self.tail.path))?;
        self.tail.end += self.buffer.len() as u64;
        self.tail.chain = self.buffer_chain;
        Ok(())
    }

    /// Notes that everything so far is durable. The note itself becomes so with the next sync.
    fn mark(&mut self) -> Result<(), StorageError> {
        self.encode(&[Record::proof(self.tail.end, self.tail.chain)]);
        self.append()
    }

    /// Goes on in a new file with room for `needed` bytes. The old one is made durable first: the
    /// new one says where it ends.
    fn rotate(&mut self, needed: u64) -> Result<(), StorageError> {
        self.sync()?;
        let room = HEAD as u64 + 2 * MARK_ROOM;
        let head = SegmentHeader {
            owner: self.tail.head.owner,
            sequence: self.tail.head.sequence + 1,
            previous_end: self.tail.end,
            capacity: self.capacity.max((needed + room).next_multiple_of(4096)),
            base: self.last,
            chain: self.tail.chain,
        };
        let next = lay_out(&**self.store.files(), &self.dir, head, self.hard_state)?;
        self.tail.leave(head.sequence)?;
        self.tail = next;
        self.files.push_back((head.sequence, head.base));
        Ok(())
    }
}

impl Tail {
    /// Notes in the file that is left that the log goes on: else nobody would miss the files after
    /// it.
    fn leave(&self, next: u64) -> Result<(), StorageError> {
        let mut note = Vec::new();
        Record::GoesOn(next).encode(self.head.salt(), self.end, &mut note);
        if self.end + note.len() as u64 > self.head.capacity {
            return Ok(());
        }
        let write = || {
            self.file.write_at(&note, self.end)?;
            self.file.sync_data()
        };
        write().map_err(StorageError::io("leave", &self.path))
    }
}

/// Lays out a file under a temporary name, and gives it its own once it is durable.
fn lay_out(
    files: &dyn Vfs,
    dir: &Path,
    head: SegmentHeader,
    hard_state: HardState,
) -> Result<Tail, StorageError> {
    let draft = dir.join("next.tmp");
    let path = segment::path(dir, head.sequence);
    let mut bytes = head.encode().to_vec();
    Record::HardState(hard_state).encode(head.salt(), 0, &mut bytes);
    let chain = head.chain.extended(&bytes, HEAD);
    let end = bytes.len();
    Record::SyncMark(end as u64, chain).encode(head.salt(), 0, &mut bytes);
    let chain = chain.extended(&bytes, end);
    let lay_out = || -> io::Result<Box<dyn VfsFile>> {
        let file = files.create(&draft)?;
        file.allocate(head.capacity)?;
        file.write_at(&bytes, 0)?;
        file.sync_all()?;
        files.rename(&draft, &path)?;
        Ok(file)
    };
    let file = lay_out().map_err(StorageError::io("lay out", &path))?;
    sync_dir(files, dir)?;
    Ok(Tail {
        head,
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

/// The places of all segments in a directory, in order; drafts of an interrupted start are removed.
fn list(files: &dyn Vfs, dir: &Path) -> Result<Vec<u64>, StorageError> {
    let draft = dir.join("next.tmp");
    match files.remove(&draft) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(StorageError::io("remove", &draft)(error))
        }
        _ => sequences(files, dir),
    }
}

/// The places of all segments in a directory, in order.
pub(super) fn sequences(files: &dyn Vfs, dir: &Path) -> Result<Vec<u64>, StorageError> {
    let names = files.list(dir).map_err(StorageError::io("list", dir))?;
    let sequences = names.iter().filter_map(|name| segment::sequence(name));
    let mut sequences: Vec<u64> = sequences.collect();
    sequences.sort_unstable();
    Ok(sequences)
}

/// The bytes of these segments, each with its place.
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
