//! What is in a data directory, told as JSON without changing a byte of it.
//!
//! It works on the directory of a node that is stopped, killed or refuses to start, and says what
//! the next start would find. Of a running node's directory it may see a write in its middle.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::identity::Identity;
use super::recover::{self, Corruption, Replay};
use super::segment::{self, SegmentHeader};
use super::snapshot::SnapshotStore;
use super::vfs;
use super::wal::{self, Segments};
use super::{Damage, StorageError};
use crate::raft::{Entry, HardState, LogId, Payload, Recovered};

/// What the next start would make of the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Condition {
    /// It would start, with everything that was written.
    Sound,
    /// It would start, and drop the end of a write that a crash cut short.
    TornTail,
    /// It would start from an older snapshot, and lose nothing.
    SnapshotUnreadable,
    /// It would refuse to start.
    Corrupt,
}

/// A file of the log.
#[derive(Debug, Serialize)]
struct SegmentReport {
    file: PathBuf,
    sequence: u64,
    /// Where the log ended when the file was begun.
    base: u64,
    bytes: u64,
}

/// A snapshot's file.
#[derive(Debug, Serialize)]
struct SnapshotReport {
    file: PathBuf,
    last: LogId,
    /// How long its state is; none where it cannot be read.
    state_bytes: Option<usize>,
    /// The log says that it can be relied on.
    is_named: bool,
}

/// An entry.
#[derive(Debug, Serialize)]
struct EntryReport {
    index: u64,
    term: u64,
    kind: &'static str,
    /// A command, as text where it is text, and in hexadecimal digits otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
}

/// Everything about a directory.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    dir: PathBuf,
    condition: Condition,
    /// A process has the directory open.
    is_in_use: bool,
    cluster: Option<String>,
    node: Option<u64>,
    /// Who voted at first; empty for a node that waited to be taken in.
    founders: Option<BTreeSet<u64>>,
    hard_state: HardState,
    /// The entry before the first.
    base: LogId,
    last: LogId,
    entry_count: usize,
    /// The last snapshot that the log names.
    snapshot: Option<LogId>,
    /// Bytes of a write that a crash cut short.
    torn_bytes: usize,
    segments: Vec<SegmentReport>,
    snapshots: Vec<SnapshotReport>,
    /// With files named from the data directory on.
    damage: Vec<Damage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    entries: Option<Vec<EntryReport>>,
}

impl Report {
    /// What the next start would make of it.
    pub(crate) fn condition(&self) -> Condition {
        self.condition
    }
}

/// Reads a data directory.
///
/// # Errors
/// Where it cannot be read, or was never a node's.
pub(crate) fn inspect(dir: &Path, with_entries: bool) -> Result<Report, StorageError> {
    let (files, wal_dir) = (vfs::direct(), dir.join("wal"));
    let mut damage = Vec::new();
    let identity = match Identity::read(&*files, dir) {
        Ok(Some(identity)) => Some(identity),
        Ok(None) if wal::sequences(&*files, &wal_dir).is_ok_and(|all| !all.is_empty()) => None,
        Ok(None) => {
            let reason = "is no data directory: it has no identity".to_owned();
            return Err(StorageError::Foreign {
                path: dir.to_owned(),
                reason,
            });
        }
        Err(error) => {
            damage.push(damage_of(dir, error)?);
            None
        }
    };
    let segments = wal::read_segments(&*files, &wal_dir, &wal::sequences(&*files, &wal_dir)?)?;
    let owner = owner(&segments, identity.as_ref());
    let (replay, corruption) = recover::survey(&segments, owner, false);
    damage.extend(corruption.map(in_log));
    damage.extend(log_gone(&segments, identity.as_ref()));
    damage.extend(identity_gone(&replay, identity.as_ref(), damage.is_empty()));
    let store = SnapshotStore::at(&files, dir.join("snap"), owner);
    if damage.is_empty() {
        damage.extend(store.lost_end(&replay)?.map(in_log));
    }
    let is_log_corrupt = !damage.is_empty();
    let snapshots = read_snapshots(&store, dir, &replay, &mut damage)?;
    let entries = with_entries.then(|| replay.recovered.entries.iter().map(describe).collect());
    Ok(Report {
        dir: dir.to_owned(),
        condition: condition(&replay, &snapshots, is_log_corrupt),
        is_in_use: is_in_use(dir),
        cluster: identity.as_ref().map(|identity| identity.cluster.clone()),
        node: identity.as_ref().map(|identity| identity.node),
        founders: identity.map(|identity| identity.founders),
        hard_state: replay.recovered.hard_state,
        base: replay.recovered.base,
        last: replay.recovered.last(),
        entry_count: replay.recovered.entries.len(),
        snapshot: replay.snapshot,
        torn_bytes: replay.torn_bytes,
        segments: segments.iter().map(describe_segment).collect(),
        snapshots,
        damage,
        entries,
    })
}

fn condition(replay: &Replay, snapshots: &[SnapshotReport], is_log_corrupt: bool) -> Condition {
    let is_readable = |last: LogId| {
        snapshots
            .iter()
            .any(|found| found.last == last && found.state_bytes.is_some())
    };
    let is_newest_readable = replay.snapshot.is_none_or(is_readable);
    let fallback = replay.fallback();
    if is_log_corrupt {
        Condition::Corrupt
    } else if !is_newest_readable {
        if fallback.is_some_and(|older| older.is_none_or(is_readable)) {
            Condition::SnapshotUnreadable
        } else {
            Condition::Corrupt
        }
    } else if replay.torn_bytes > 0 {
        Condition::TornTail
    } else {
        Condition::Sound
    }
}

fn in_log(corruption: Corruption) -> Damage {
    corruption.in_dir(Path::new("wal"))
}

/// A log is somebody's, unless the first start was cut short before the identity was written.
fn identity_gone(replay: &Replay, identity: Option<&Identity>, is_sound: bool) -> Option<Damage> {
    let is_new = replay.recovered == Recovered::default();
    let reason = "there is a log, but nothing tells whose it is";
    let is_gone = identity.is_none() && is_sound && !is_new;
    is_gone.then(|| Damage::new(Path::new("identity"), 0, reason))
}

/// A directory that is somebody's has a log.
fn log_gone(segments: &Segments, identity: Option<&Identity>) -> Option<Damage> {
    let is_gone = segments.is_empty() && identity.is_some();
    is_gone.then(|| Damage::new(Path::new("wal"), 0, "the log is gone"))
}

/// The number of the log's owner: where the identity is damaged or gone, the one that the first of
/// its files tells.
fn owner(segments: &Segments, identity: Option<&Identity>) -> u64 {
    let mut heads = segments.iter().map(|(_, it)| SegmentHeader::decode(it));
    let told = || heads.find_map(|head| Some(head?.owner));
    identity.map(Identity::owner).or_else(told).unwrap_or(0)
}

fn read_snapshots(
    store: &SnapshotStore,
    dir: &Path,
    replay: &Replay,
    damage: &mut Vec<Damage>,
) -> Result<Vec<SnapshotReport>, StorageError> {
    let named: Vec<LogId> = replay.older.into_iter().chain(replay.snapshot).collect();
    let mut found = store.list()?;
    let gone = named.iter().filter(|last| !found.contains(last));
    found.extend(gone.collect::<Vec<_>>());
    let mut reports = Vec::new();
    for last in found {
        let file = below(dir, &store.path(last));
        let is_named = named.contains(&last);
        let state_bytes = match store.read(last) {
            Ok(snapshot) => Some(snapshot.state.as_bytes().len()),
            Err(error) => {
                damage.push(damage_of(dir, error)?);
                None
            }
        };
        reports.push(SnapshotReport {
            file,
            last,
            state_bytes,
            is_named,
        });
    }
    Ok(reports)
}

fn describe_segment((sequence, bytes): &(u64, Vec<u8>)) -> SegmentReport {
    SegmentReport {
        file: segment::path(Path::new("wal"), *sequence),
        sequence: *sequence,
        base: SegmentHeader::decode(bytes).map_or(0, |head| head.base),
        bytes: bytes.len() as u64,
    }
}

fn describe(entry: &Entry) -> EntryReport {
    let (kind, command) = match &entry.payload {
        Payload::Noop => ("noop", None),
        Payload::Command(command) => ("command", Some(text(command.as_bytes()))),
        Payload::Members(members) => ("members", Some(members.to_string())),
    };
    EntryReport {
        index: entry.id.index,
        term: entry.id.term,
        kind,
        command,
    }
}

fn text(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
    }
}

fn below(dir: &Path, path: &Path) -> PathBuf {
    path.strip_prefix(dir).unwrap_or(path).to_owned()
}

/// A shared lock cannot be had while a node holds its own; asking for it changes nothing.
fn is_in_use(dir: &Path) -> bool {
    File::open(dir.join("lock")).is_ok_and(|lock| lock.try_lock_shared().is_err())
}

/// The damage that an error tells of; any other error ends the inspection.
fn damage_of(dir: &Path, error: StorageError) -> Result<Damage, StorageError> {
    match error {
        StorageError::Corrupt(damage) => Ok(Damage {
            file: below(dir, &damage.file),
            ..damage
        }),
        error => Err(error),
    }
}
