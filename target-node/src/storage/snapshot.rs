//! Snapshot files.
//!
//! ```text
//! snap/{index:016x}-{term:016x}.snap
//! 0        8       16      24     32       40     48    52
//! │ magic  │ owner │ index │ term │ length │ held │ crc │ crc, 64 KiB │ … crc, the rest │
//! ```
//!
//! `held` is the highest index, among the entries that the snapshot covers, that was durable in the
//! log when the file was written. A log that ends before `held` has lost durable entries, not just
//! a torn write. `held` is 0 for a snapshot from the leader, because this log may never have
//! contained its entries.
//!
//! The body is split into checksummed chunks. It consists of the configuration's length (8 bytes),
//! the configuration, and the state machine's data. `length` is the size of the body, so a file
//! that is too short or too long is detected without a footer. Integers are little-endian.
//!
//! A snapshot is written under a temporary name and renamed once it is durable. It takes effect
//! only when a log record references it. The previous snapshot and the entries after it are kept,
//! so an unreadable latest snapshot loses no data.

use std::io;
use std::path::PathBuf;

use super::recover::{Corruption, Repair, Replay};
use super::vfs::Files;
use super::{StorageError, make_dir, sync_dir};
use crate::defect::SeededDefect;
use crate::raft::{Index, LogId, Members, Opaque, Snapshot};

const MAGIC: &[u8; 8] = b"TNSNAP\0\x03";

/// The length of the file header in bytes.
const HEADER_BYTES: usize = 52;

/// The number of body bytes that each checksum covers.
const CHUNK: usize = 64 * 1024;

/// The directory that holds a node's snapshot files.
#[derive(Clone, Debug)]
pub(super) struct SnapshotStore {
    files: Files,
    dir: PathBuf,
    owner: u64,
}

impl SnapshotStore {
    /// Opens the snapshot directory, creating it if necessary.
    pub(super) fn open(files: &Files, dir: PathBuf, owner: u64) -> Result<Self, StorageError> {
        make_dir(&**files, &dir)?;
        Ok(Self::at(files, dir, owner))
    }

    /// Returns a store for `dir` without accessing or creating the directory.
    pub(super) fn at(files: &Files, dir: PathBuf, owner: u64) -> Self {
        let files = Files::clone(files);
        Self { files, dir, owner }
    }

    /// Returns the last entry ID of each snapshot, parsed from the file names, oldest first.
    pub(super) fn list(&self) -> Result<Vec<LogId>, StorageError> {
        if !self.files.is_dir(&self.dir) {
            return Ok(Vec::new());
        }
        let names = self.files.list(&self.dir);
        let names = names.map_err(StorageError::io("list", &self.dir))?;
        let mut found: Vec<LogId> = names.iter().filter_map(|name| parse_name(name)).collect();
        found.sort_unstable_by_key(|last| (last.index, last.term));
        Ok(found)
    }

    /// Returns the underlying file system.
    pub(super) fn files(&self) -> &Files {
        &self.files
    }

    pub(super) fn path(&self, last: LogId) -> PathBuf {
        self.dir
            .join(format!("{:016x}-{:016x}.snap", last.index, last.term))
    }

    /// Writes `snapshot` atomically and durably. The file also records that the log was durable up
    /// to index `held`.
    pub(super) fn write(&self, snapshot: &Snapshot, held: Index) -> Result<(), StorageError> {
        let (mut temporary, path) = (self.dir.join("next.tmp"), self.path(snapshot.last));
        if self.files.has_defect(SeededDefect::SnapshotInPlace)
            && let Some(&newest) = self.list()?.last()
        {
            temporary = self.path(newest);
        }
        let write = || {
            let file = self.files.create(&temporary)?;
            file.write_at(&encode(snapshot, held, self.owner), 0)?;
            file.sync_all()?;
            self.files.rename(&temporary, &path)
        };
        write().map_err(StorageError::io("write", &path))?;
        sync_dir(&*self.files, &self.dir)
    }

    /// Reads and verifies the snapshot whose last entry is `last`.
    pub(super) fn read(&self, last: LogId) -> Result<Snapshot, StorageError> {
        let path = self.path(last);
        let corrupt =
            |(offset, reason): ParseError| StorageError::corrupt(&path, offset as u64, reason);
        let bytes = self.files.read(&path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => corrupt((0, "the file is missing")),
            _ => StorageError::io("read", &path)(error),
        })?;
        let snapshot = decode(&bytes, self.owner).map_err(corrupt)?;
        if snapshot.last == last {
            Ok(snapshot)
        } else {
            Err(corrupt((
                0,
                "the snapshot's header does not match its file name",
            )))
        }
    }

    /// Reports corruption if the log replayed without errors, but a snapshot shows that it once had
    /// more durable entries.
    pub(super) fn detect_lost_suffix(
        &self,
        replay: &Replay,
    ) -> Result<Option<Corruption>, StorageError> {
        if self.files.has_defect(SeededDefect::CorruptionEndsLog) {
            return Ok(None);
        }
        let last = replay.recovered.last().index;
        let evidence = self.find_durable_index_after(last)?;
        Ok(evidence.map(|(snapshot, held)| {
            replay.corrupt_end(format!(
                "the log ends at entry {last}, but the snapshot at {snapshot} shows it was \
                 durable up to entry {held}"
            ))
        }))
    }

    /// Finds a snapshot that shows the log was durable past index `last`, and returns its ID and
    /// that durable index.
    ///
    /// The log never references a snapshot past its own end. Such a file was either written right
    /// before a crash or outlived a lost log suffix. The header's `held` field, the index up to
    /// which the log was durable when the file was written, distinguishes the two.
    pub(super) fn find_durable_index_after(
        &self,
        last: Index,
    ) -> Result<Option<(LogId, Index)>, StorageError> {
        for beyond in self.list()?.into_iter().filter(|found| found.index > last) {
            let path = self.path(beyond);
            let bytes = self.files.read(&path);
            let bytes = bytes.map_err(StorageError::io("read", &path))?;
            // A file with a corrupt header provides no evidence.
            if let Ok(header) = SnapshotHeader::decode(&bytes, self.owner)
                && header.held > last
            {
                return Ok(Some((beyond, header.held)));
            }
        }
        Ok(None)
    }

    /// Loads the latest snapshot that the log references into `replay`, or falls back to an older
    /// state if that snapshot is corrupt. Returns the snapshots to keep, oldest first.
    pub(super) fn restore(
        &self,
        replay: &mut Replay,
        repair: &mut Repair,
    ) -> Result<Vec<LogId>, StorageError> {
        let Some(newest) = replay.snapshot else {
            return Ok(Vec::new());
        };
        let error = match self.read(newest) {
            Ok(snapshot) => {
                replay.recovered.snapshot = Some(snapshot);
                return Ok(replay.older.into_iter().chain([newest]).collect());
            }
            Err(error) => error,
        };
        let is_damage = matches!(error, StorageError::Corrupt { .. });
        let Some(older) = replay.fallback().filter(|_| is_damage) else {
            return Err(error);
        };
        // If the fallback is also unreadable, report the latest snapshot as the one to restore.
        let snapshot = older.map(|older| self.read(older).map_err(|_| error));
        replay.recovered.snapshot = snapshot.transpose()?;
        replay.floor = older.map_or(0, |older| older.index);
        self.set_aside(newest)?;
        repair.unreadable = Some(newest);
        Ok(older.into_iter().collect())
    }

    /// Renames an unreadable snapshot to `*.snap.broken` so that it can be examined later. Does
    /// nothing if the file is missing.
    pub(super) fn set_aside(&self, last: LogId) -> Result<(), StorageError> {
        let path = self.path(last);
        match self
            .files
            .rename(&path, &path.with_extension("snap.broken"))
        {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(StorageError::io("rename", &path)(error)),
            Ok(()) => sync_dir(&*self.files, &self.dir),
        }
    }

    /// Removes all temporary files, and all snapshots except those in `kept`.
    pub(super) fn keep_only(&self, kept: &[LogId]) -> Result<(), StorageError> {
        let kept: Vec<PathBuf> = kept.iter().map(|&last| self.path(last)).collect();
        let names = self.files.list(&self.dir);
        for name in names.map_err(StorageError::io("list", &self.dir))? {
            let path = self.dir.join(name);
            let is_removable = path
                .extension()
                .is_some_and(|end| end == "snap" || end == "tmp");
            if is_removable && !kept.contains(&path) {
                self.files
                    .remove(&path)
                    .map_err(StorageError::io("remove", &path))?;
            }
        }
        Ok(())
    }
}

/// Parses a snapshot's last entry ID from its file name. Returns `None` for any other name.
fn parse_name(name: &str) -> Option<LogId> {
    let (index, term) = name.strip_suffix(".snap")?.split_once('-')?;
    let number = |digits| u64::from_str_radix(digits, 16).ok();
    let last = LogId::new(number(term)?, number(index)?);
    (name == format!("{:016x}-{:016x}.snap", last.index, last.term)).then_some(last)
}

fn encode(snapshot: &Snapshot, held: Index, owner: u64) -> Vec<u8> {
    let Snapshot {
        last,
        members,
        state,
    } = snapshot;
    let members = members.encode();
    let length = (members.len() as u64).to_le_bytes();
    let body = [&length[..], &members, state.as_bytes()].concat();
    let mut bytes = MAGIC.to_vec();
    for number in [owner, last.index, last.term, body.len() as u64, held] {
        bytes.extend_from_slice(&number.to_le_bytes());
    }
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
    for chunk in body.chunks(CHUNK) {
        bytes.extend_from_slice(&crc32fast::hash(chunk).to_le_bytes());
        bytes.extend_from_slice(chunk);
    }
    bytes
}

/// Splits a snapshot body into the configuration and the state machine's data.
fn split_body(body: &[u8]) -> Option<(Members, Opaque)> {
    let (length, rest) = body.split_first_chunk()?;
    let length = usize::try_from(u64::from_le_bytes(*length)).ok()?;
    let (members, state) = rest.split_at_checked(length)?;
    Some((Members::decode(members)?, Opaque::from(state)))
}

/// The byte offset and description of corruption in a snapshot file.
type ParseError = (usize, &'static str);

/// The metadata at the start of a snapshot file.
struct SnapshotHeader {
    last: LogId,
    /// The length of the body in bytes.
    length: usize,
    /// The highest covered index that was durable in the log when the snapshot was written.
    held: Index,
}

impl SnapshotHeader {
    fn decode(bytes: &[u8], owner: u64) -> Result<Self, ParseError> {
        let header = bytes
            .get(..HEADER_BYTES)
            .ok_or((0, "the file is shorter than a snapshot header"))?;
        let word = |at: usize| {
            let bytes = header[at..at + 8]
                .try_into()
                .expect("the slice has 8 bytes");
            u64::from_le_bytes(bytes)
        };
        let (content, sum) = header.split_at(HEADER_BYTES - 4);
        if content[..8] != MAGIC[..] || *sum != crc32fast::hash(content).to_le_bytes() {
            return Err((0, "the snapshot header is corrupt"));
        }
        if word(8) != owner {
            return Err((8, "the snapshot belongs to another node"));
        }
        Ok(Self {
            last: LogId::new(word(24), word(16)),
            length: usize::try_from(word(32))
                .map_err(|_| (32, "the snapshot's length is out of range"))?,
            held: word(40),
        })
    }
}

/// Decodes and verifies a snapshot file. Never panics, regardless of the input.
fn decode(bytes: &[u8], owner: u64) -> Result<Snapshot, ParseError> {
    let SnapshotHeader { last, length, .. } = SnapshotHeader::decode(bytes, owner)?;
    let mut rest = &bytes[HEADER_BYTES..];
    let mut body = Vec::new();
    while body.len() < length {
        let offset = bytes.len() - rest.len();
        let size = (length - body.len()).min(CHUNK);
        let truncated = (offset, "the file is truncated");
        let (sum, remainder) = rest.split_first_chunk().ok_or(truncated)?;
        let (chunk, remainder) = remainder.split_at_checked(size).ok_or(truncated)?;
        if crc32fast::hash(chunk).to_le_bytes() != *sum {
            return Err((offset, "a chunk's checksum does not match"));
        }
        body.extend_from_slice(chunk);
        rest = remainder;
    }
    if !rest.is_empty() {
        let offset = bytes.len() - rest.len();
        return Err((offset, "the file has trailing data"));
    }
    let (members, state) =
        split_body(&body).ok_or((HEADER_BYTES, "the cluster configuration is malformed"))?;
    Ok(Snapshot {
        last,
        members,
        state,
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use proptest::prelude::*;

    use super::super::vfs;
    use super::*;

    const OWNER: u64 = 7;

    fn snapshot(length: usize) -> Snapshot {
        let state: Vec<u8> = (0..=250).cycle().take(length).collect();
        Snapshot {
            last: LogId::new(3, 9),
            members: Members::of([1, 2].into()),
            state: Opaque::from(state),
        }
    }

    #[test]
    fn snapshots_of_any_length_round_trip() {
        let dir = tempfile::tempdir().unwrap();
        let store = SnapshotStore::open(&vfs::direct(), dir.path().join("snap"), OWNER).unwrap();
        for length in [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 3 * CHUNK] {
            store.write(&snapshot(length), 0).unwrap();
            assert_eq!(store.read(LogId::new(3, 9)).unwrap(), snapshot(length));
        }
    }

    #[test]
    fn truncated_or_changed_file_is_rejected() {
        let bytes = encode(&snapshot(90), 8, OWNER);
        assert_eq!(decode(&bytes, OWNER), Ok(snapshot(90)));
        for offset in 0..bytes.len() {
            assert!(
                decode(&bytes[..offset], OWNER).is_err(),
                "truncated at {offset}"
            );
            for flip in [0x01, 0x80, 0xff] {
                let mut bad = bytes.clone();
                bad[offset] ^= flip;
                assert!(decode(&bad, OWNER).is_err(), "changed at {offset}");
            }
        }
        assert!(decode(&[&bytes[..], &[0]].concat(), OWNER).is_err());
        assert!(decode(&bytes, OWNER + 1).is_err());
    }

    proptest! {
        #[test]
        fn decode_never_panics(
            bytes in proptest::collection::vec(any::<u8>(), 0..300),
            edits in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
            tail in any::<prop::sample::Index>(),
        ) {
            prop_assert!(decode(&bytes, OWNER).is_err());
            let original = snapshot(90);
            let mut mutated = encode(&original, 9, OWNER);
            for (offset, byte) in edits {
                let offset = offset.index(mutated.len());
                mutated[offset] = byte;
            }
            if let Ok(read) = decode(&mutated, OWNER) {
                prop_assert_eq!(read, original, "only an unchanged file may decode");
            }
            mutated.truncate(tail.index(mutated.len()));
            prop_assert!(decode(&mutated, OWNER).is_err());
            // Exercise the body parser directly, as if the checksums had matched.
            let _ = split_body(&bytes);
        }
    }

    #[test]
    fn only_local_snapshots_show_a_durable_index() {
        let dir = tempfile::tempdir().unwrap();
        let store = SnapshotStore::open(&vfs::direct(), dir.path().to_owned(), OWNER).unwrap();
        let last = snapshot(5).last;
        store.write(&snapshot(5), 0).unwrap();
        assert_eq!(store.find_durable_index_after(2).unwrap(), None);
        store.write(&snapshot(5), 7).unwrap();
        assert_eq!(store.find_durable_index_after(6).unwrap(), Some((last, 7)));
        assert_eq!(store.find_durable_index_after(7).unwrap(), None);
        fs::write(store.path(last), "damaged").unwrap();
        assert_eq!(store.find_durable_index_after(6).unwrap(), None);
    }

    #[test]
    fn keep_only_removes_other_snapshots_and_temporary_files() {
        let dir = tempfile::tempdir().unwrap();
        let store = SnapshotStore::open(&vfs::direct(), dir.path().to_owned(), OWNER).unwrap();
        let older = Snapshot {
            last: LogId::new(1, 4),
            ..snapshot(5)
        };
        store.write(&older, 4).unwrap();
        store.write(&snapshot(5), 9).unwrap();
        fs::write(dir.path().join("next.tmp"), "half").unwrap();
        store.keep_only(&[older.last]).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        assert_eq!(store.read(older.last).unwrap(), older);
        assert!(store.read(LogId::new(3, 9)).is_err());
    }
}
