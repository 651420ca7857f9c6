//! Tests of log recovery after crashes and corruption, including truncation and changes at every
//! byte.

mod crash;
mod damage;
mod enumeration;
mod purge;

use std::fs;

use self::purge::apply_batch;
use super::super::vfs::{self, Direct};
use super::*;
use crate::raft::{Entry, LogId, Members, Opaque, Payload, Snapshot, Term};
use crate::storage::{Damage, recover};

const OWNER: u64 = 42;
const SMALL: u64 = 4096;

/// Returns `all` seeds if `ORDEAL_SEEDS` is set, and otherwise the first.
fn seeds(all: u64) -> std::ops::Range<u64> {
    0..std::env::var_os("ORDEAL_SEEDS").map_or(1, |_| all)
}

fn open(dir: &Path) -> Result<(Wal, Recovered, Repair), StorageError> {
    Wal::open(dir, store(dir, OWNER), OWNER, true, SMALL)
}

fn store(dir: &Path, owner: u64) -> SnapshotStore {
    SnapshotStore::open(&vfs::direct(), dir.join("snap"), owner).unwrap()
}

fn snapshot(term: Term, index: u64) -> Snapshot {
    Snapshot {
        last: LogId::new(term, index),
        members: Members::of([1].into()),
        state: Opaque::from(format!("state at {index}").into_bytes()),
    }
}

fn entry(term: Term, index: u64) -> Entry {
    let payload = Payload::Command(Opaque::from(format!("{index}@{term}").into_bytes()));
    Entry {
        id: LogId::new(term, index),
        payload,
    }
}

fn batch(id: BatchId, state: Option<(Term, u64)>, cut: Option<u64>, new: &[(Term, u64)]) -> Batch {
    Batch {
        id,
        hard_state: state.map(|(term, vote)| HardState {
            term,
            vote: Some(vote),
        }),
        truncate_from: cut,
        snapshot: None,
        drops_log: false,
        append: new
            .iter()
            .map(|&(term, index)| entry(term, index))
            .collect(),
    }
}

/// Returns a batch that appends `new` and records a snapshot at `(term, index)`.
fn with_snapshot(id: BatchId, (term, index): (Term, u64), new: &[(Term, u64)]) -> Batch {
    Batch {
        snapshot: Some(snapshot(term, index)),
        ..batch(id, None, None, new)
    }
}

/// Returns batches that cover every kind of change: elections, appends, a replaced divergent
/// suffix, a snapshot of a prefix, and a snapshot that replaces the entire log.
fn history() -> Vec<Batch> {
    vec![
        batch(1, Some((1, 2)), None, &[]),
        batch(2, None, None, &[(1, 1), (1, 2)]),
        batch(3, None, None, &[(1, 3)]),
        batch(4, Some((3, 1)), Some(3), &[(3, 3), (3, 4)]),
        batch(5, None, None, &[(3, 5)]),
        with_snapshot(6, (3, 4), &[(3, 6)]),
        Batch {
            snapshot: Some(snapshot(4, 9)),
            drops_log: true,
            ..batch(7, Some((4, 1)), None, &[(4, 10)])
        },
        batch(8, None, None, &[(4, 11)]),
    ]
}

/// Returns the expected state after the first `count` batches of `history`.
fn after(count: usize) -> Recovered {
    let mut recovered = Recovered::default();
    for batch in &history()[..count] {
        apply_batch(&mut recovered, batch);
    }
    recovered
}

/// Writes `history` with one sync per batch. Returns the segment's contents before the first batch
/// and after each batch.
fn write_history(dir: &Path) -> Vec<Vec<u8>> {
    let (mut wal, ..) = open(dir).unwrap();
    let path = segment::path(dir, 1);
    let mut images = vec![fs::read(&path).unwrap()];
    for batch in history() {
        assert_eq!(wal.write(std::slice::from_ref(&batch)).unwrap(), batch.id);
        images.push(fs::read(&path).unwrap());
    }
    images
}

/// Writes the first `count` batches of `history`, with one sync per batch.
fn write_prefix(dir: &Path, count: usize) {
    let (mut wal, ..) = open(dir).unwrap();
    for batch in &history()[..count] {
        wal.write(std::slice::from_ref(batch)).unwrap();
    }
}

/// Writes `count` entries with one sync each. A few hundred entries span several segments.
fn write_entries(dir: &Path, count: u64) -> Wal {
    let (mut wal, ..) = open(dir).unwrap();
    wal.write(&[batch(1, Some((1, 1)), None, &[])]).unwrap();
    for index in 1..=count {
        wal.write(&[batch(index, None, None, &[(1, index)])])
            .unwrap();
    }
    wal
}

/// Replays a log whose only segment contains `bytes`. Returns the state and the torn tail's size.
fn reread(bytes: &[u8]) -> Result<(Recovered, usize), recover::Corruption> {
    let mut replay = recover::replay(&[(1, bytes.to_vec())], OWNER)?;
    let referenced = replay.snapshot.map(|last| snapshot(last.term, last.index));
    replay.recovered.snapshot = referenced;
    Ok((replay.recovered, replay.torn_bytes))
}

/// Returns the offsets at which two images of a segment differ.
fn differences(before: &[u8], after: &[u8]) -> Vec<usize> {
    (0..after.len())
        .filter(|&at| before[at] != after[at])
        .collect()
}

/// Opens a log that must be corrupt, and returns the damage.
fn open_corrupt(dir: &Path) -> Damage {
    expect_corrupt(open(dir).unwrap_err())
}

fn expect_corrupt(error: StorageError) -> Damage {
    match error {
        StorageError::Corrupt(damage) => damage,
        error => panic!("expected corruption, got: {error}"),
    }
}

#[test]
fn log_is_recovered_after_every_batch() {
    let dir = tempfile::tempdir().unwrap();
    for (count, bytes) in write_history(dir.path()).iter().enumerate() {
        assert_eq!(reread(bytes), Ok((after(count), 0)));
    }
}

#[test]
fn torn_write_is_discarded_and_earlier_data_kept() {
    let dir = tempfile::tempdir().unwrap();
    let images = write_history(dir.path());
    for (count, pair) in images.windows(2).enumerate() {
        let (changed, written) = (differences(&pair[0], &pair[1]), &pair[1]);
        for cut in changed[0]..=*changed.last().unwrap() {
            let mut torn = written.clone();
            torn[cut..].fill(0);
            let (recovered, _) = reread(&torn).unwrap();
            let (old, new) = (after(count), after(count + 1));
            assert!(
                is_between(&old, &recovered, &new),
                "batch {count} torn at byte {cut}: {recovered:?}"
            );
        }
    }
}

/// Returns true if `found` could result from writing a prefix of the records in the batch that
/// changes `old` into `new`.
fn is_between(old: &Recovered, found: &Recovered, new: &Recovered) -> bool {
    let is_state_known = [old.hard_state, new.hard_state].contains(&found.hard_state);
    let is_prefix_of = |state: &Recovered| {
        (state.base, &state.snapshot) == (found.base, &found.snapshot)
            && state.entries.starts_with(&found.entries)
    };
    is_state_known && (is_prefix_of(new) || is_prefix_of(old))
}

#[test]
fn truncated_segment_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let bytes = write_history(dir.path()).pop().unwrap();
    for length in 0..bytes.len() {
        assert!(reread(&bytes[..length]).is_err(), "{length} bytes");
    }
}

#[test]
fn changed_byte_in_durable_data_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let bytes = write_history(dir.path()).pop().unwrap();
    let end = bytes.iter().rposition(|&byte| byte != 0).unwrap();
    let last_mark = end / 8 * 8 - 16;
    for offset in 0..bytes.len() {
        for flip in [0x01, 0x80, 0xff] {
            let mut bad = bytes.clone();
            bad[offset] ^= flip;
            match reread(&bad) {
                // Damage in or after the last mark is indistinguishable from a torn write.
                Ok((recovered, _)) => {
                    assert!(
                        offset >= last_mark,
                        "the change at byte {offset} was not detected"
                    );
                    assert_eq!(recovered, after(history().len()), "byte {offset}");
                }
                Err(_) => assert!(offset <= end, "byte {offset} is past the last record"),
            }
        }
    }
}

#[test]
fn zeroed_durable_records_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let mut bytes = write_history(dir.path()).pop().unwrap();
    bytes[HEADER_BYTES + 48..HEADER_BYTES + 96].fill(0);
    assert!(reread(&bytes).is_err());
    fs::write(segment::path(dir.path(), 1), bytes).unwrap();
    insta::assert_snapshot!(open_corrupt(dir.path()).reason);
}

#[test]
fn torn_tail_does_not_reappear_after_an_append() {
    let dir = tempfile::tempdir().unwrap();
    let images = write_history(dir.path());
    let (before, written) = (&images[1], &images[2]);
    // Of the two entries in batch 2, only the second reached the disk.
    let first = differences(before, written)[0];
    let mut torn = written.clone();
    torn[first] ^= 0xff;
    let last = torn.iter().rposition(|&byte| byte != 0).unwrap();
    torn[last / 8 * 8 - 16..].fill(0);
    fs::write(segment::path(dir.path(), 1), &torn).unwrap();

    let (mut wal, recovered, repair) = open(dir.path()).unwrap();
    assert_eq!(recovered, after(1));
    assert!(repair.torn_bytes > 0);
    wal.write(&[batch(9, None, None, &[(1, 1)])]).unwrap();
    let (_, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered.entries, [entry(1, 1)]);
}

#[test]
fn missing_last_segments_are_detected() {
    let dir = tempfile::tempdir().unwrap();
    write_entries(dir.path(), 500);
    let files = list(&Direct::default(), dir.path()).unwrap();
    assert!(files.len() > 5, "{files:?}");
    let (_, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered.entries.len(), 500);

    // Remove the last segment, then the last two, and so on.
    let mut reasons = String::new();
    for &last in files.iter().skip(1).rev() {
        fs::remove_file(segment::path(dir.path(), last)).unwrap();
        let damage = open_corrupt(dir.path());
        assert_eq!(damage.file, segment::path(dir.path(), last - 1));
        reasons += &format!("{last} => {}\n", damage.reason);
    }
    insta::assert_snapshot!(reasons);
}

#[test]
fn missing_middle_segment_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    write_entries(dir.path(), 500);
    fs::remove_file(segment::path(dir.path(), 3)).unwrap();
    let damage = open_corrupt(dir.path());
    assert_eq!(damage.file, segment::path(dir.path(), 4));
    insta::assert_snapshot!(damage.reason);
}

#[test]
fn oversized_write_gets_a_larger_segment() {
    let dir = tempfile::tempdir().unwrap();
    let (mut wal, ..) = open(dir.path()).unwrap();
    let mut large = batch(1, Some((1, 1)), None, &[(1, 1)]);
    large.append[0].payload = Payload::Command(Opaque::from(vec![7; 3 * 4096]));
    wal.write(std::slice::from_ref(&large)).unwrap();
    let (_, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered.entries, large.append);
}

#[test]
fn temporary_file_of_interrupted_rotation_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    write_history(dir.path());
    fs::write(dir.path().join("next.tmp"), "half").unwrap();
    let (_, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered, after(history().len()));
    assert!(!dir.path().join("next.tmp").exists());
}

#[test]
fn log_of_another_node_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    write_history(dir.path());
    let (dir, other) = (dir.path(), OWNER + 1);
    let error = Wal::open(dir, store(dir, other), other, true, SMALL).unwrap_err();
    insta::assert_snapshot!(expect_corrupt(error).reason);
}

#[test]
fn missing_log_is_not_recreated() {
    let dir = tempfile::tempdir().unwrap();
    let error = Wal::open(dir.path(), store(dir.path(), OWNER), OWNER, false, SMALL).unwrap_err();
    assert!(matches!(error, StorageError::Corrupt { .. }), "{error}");
}
