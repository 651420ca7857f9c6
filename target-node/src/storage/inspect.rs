//! The `inspect` command: a read-only JSON report of a data directory.
//!
//! The report predicts how the node's next startup would go, whether the node was stopped, was
//! killed or fails to start. If the node is running, the report may reflect a partial write.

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
use super::{Damage, MISSING_IDENTITY, MISSING_LOG, StorageError};
use crate::raft::{Entry, HardState, LogId, Payload, Recovered};

/// The predicted outcome of starting a node on the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Condition {
    /// The node would recover everything that was written.
    Sound,
    /// The node would start after discarding a final write that a crash interrupted.
    TornTail,
    /// The node would recover from an older snapshot and the log, without losing data.
    SnapshotUnreadable,
    /// The node would fail to start.
    Corrupt,
}

/// A summary of one log segment.
#[derive(Debug, Serialize)]
struct SegmentReport {
    file: PathBuf,
    sequence: u64,
    /// The log's last index when the segment was created.
    base: u64,
    bytes: u64,
}

/// A summary of one snapshot file.
#[derive(Debug, Serialize)]
struct SnapshotReport {
    file: PathBuf,
    last: LogId,
    /// The size of the state machine's data in bytes, or `None` if the file is unreadable.
    state_bytes: Option<usize>,
    /// Whether the log references this snapshot. Recovery uses only referenced snapshots.
    is_named: bool,
}

/// A summary of one log entry.
#[derive(Debug, Serialize)]
struct EntryReport {
    index: u64,
    term: u64,
    kind: &'static str,
    /// The entry's command or configuration. A command that is not UTF-8 is shown in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
}

/// The result of inspecting a data directory.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    dir: PathBuf,
    condition: Condition,
    /// Whether a process holds the directory's lock.
    is_in_use: bool,
    cluster: Option<String>,
    node: Option<u64>,
    /// The initial voters. Empty for a node that joined an existing cluster.
    founders: Option<BTreeSet<u64>>,
    hard_state: HardState,
    /// The ID of the entry that precedes the first entry in the log.
    base: LogId,
    last: LogId,
    entry_count: usize,
    /// The latest snapshot that the log references.
    snapshot: Option<LogId>,
    /// The size in bytes of a final write that a crash interrupted.
    torn_bytes: usize,
    segments: Vec<SegmentReport>,
    snapshots: Vec<SnapshotReport>,
    /// All corruption found. Paths are relative to the data directory.
    damage: Vec<Damage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    entries: Option<Vec<EntryReport>>,
}

impl Report {
    /// Returns the predicted outcome of the node's next startup.
    pub(crate) fn condition(&self) -> Condition {
        self.condition
    }
}

/// Inspects the data directory `dir`. If `with_entries` is true, the report lists every log entry.
///
/// # Errors
/// Returns an error if `dir` cannot be read or is not a data directory.
pub(crate) fn inspect(dir: &Path, with_entries: bool) -> Result<Report, StorageError> {
    let (files, wal_dir) = (vfs::direct(), dir.join("wal"));
    let mut damage = Vec::new();
    let identity = match Identity::read(&*files, dir) {
        Ok(Some(identity)) => Some(identity),
        Ok(None) if wal::sequences(&*files, &wal_dir).is_ok_and(|all| !all.is_empty()) => None,
        Ok(None) => {
            let reason = "is not a data directory: it has no identity file".to_owned();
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
    let (replay, corruption) = recover::replay_prefix(&segments, owner, false);
    damage.extend(corruption.map(log_damage));
    damage.extend(missing_log(&segments, identity.as_ref()));
    damage.extend(missing_identity(
        &replay,
        identity.as_ref(),
        damage.is_empty(),
    ));
    let store = SnapshotStore::at(&files, dir.join("snap"), owner);
    if damage.is_empty() {
        damage.extend(store.detect_lost_suffix(&replay)?.map(log_damage));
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

fn log_damage(corruption: Corruption) -> Damage {
    corruption.in_dir(Path::new("wal"))
}

/// Reports a missing identity file, unless other damage was already found. An empty log without an
/// identity is not damage: the first startup was interrupted before it wrote the file.
fn missing_identity(
    replay: &Replay,
    identity: Option<&Identity>,
    is_undamaged: bool,
) -> Option<Damage> {
    let is_new = replay.recovered == Recovered::default();
    let is_missing = identity.is_none() && is_undamaged && !is_new;
    is_missing.then(|| Damage::new(Path::new("identity"), 0, MISSING_IDENTITY))
}

/// Reports a missing log if the directory has an identity but no segments.
fn missing_log(segments: &Segments, identity: Option<&Identity>) -> Option<Damage> {
    let is_missing = segments.is_empty() && identity.is_some();
    is_missing.then(|| Damage::new(Path::new("wal"), 0, MISSING_LOG))
}

/// Returns the log's owner ID. If the identity is corrupt or missing, takes the ID from the first
/// valid segment header.
fn owner(segments: &Segments, identity: Option<&Identity>) -> u64 {
    let mut headers = segments.iter().map(|(_, it)| SegmentHeader::decode(it));
    let from_header = || headers.find_map(|header| Some(header?.owner));
    identity
        .map(Identity::owner)
        .or_else(from_header)
        .unwrap_or(0)
}

fn read_snapshots(
    store: &SnapshotStore,
    dir: &Path,
    replay: &Replay,
    damage: &mut Vec<Damage>,
) -> Result<Vec<SnapshotReport>, StorageError> {
    let referenced: Vec<LogId> = replay.older.into_iter().chain(replay.snapshot).collect();
    let mut found = store.list()?;
    let missing = referenced.iter().filter(|last| !found.contains(last));
    found.extend(missing.collect::<Vec<_>>());
    let mut reports = Vec::new();
    for last in found {
        let file = relative_to(dir, &store.path(last));
        let is_named = referenced.contains(&last);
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
        base: SegmentHeader::decode(bytes).map_or(0, |header| header.base),
        bytes: bytes.len() as u64,
    }
}

fn describe(entry: &Entry) -> EntryReport {
    let (kind, command) = match &entry.payload {
        Payload::Noop => ("noop", None),
        Payload::Command(command) => ("command", Some(to_text(command.as_bytes()))),
        Payload::Members(members) => ("members", Some(members.to_string())),
    };
    EntryReport {
        index: entry.id.index,
        term: entry.id.term,
        kind,
        command,
    }
}

fn to_text(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
    }
}

fn relative_to(dir: &Path, path: &Path) -> PathBuf {
    path.strip_prefix(dir).unwrap_or(path).to_owned()
}

/// Returns true if a node holds the directory's exclusive lock, which makes a shared lock fail.
/// Does not modify the directory.
fn is_in_use(dir: &Path) -> bool {
    File::open(dir.join("lock")).is_ok_and(|lock| lock.try_lock_shared().is_err())
}

/// Converts a corruption error to `Damage` with a path relative to `dir`. Propagates other errors.
fn damage_of(dir: &Path, error: StorageError) -> Result<Damage, StorageError> {
    match error {
        StorageError::Corrupt(damage) => Ok(Damage {
            file: relative_to(dir, &damage.file),
            ..damage
        }),
        error => Err(error),
    }
}
