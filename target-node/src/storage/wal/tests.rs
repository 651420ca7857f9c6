//! Tests of log recovery after crashes and corruption, including truncation and changes at every
//! byte.

mod crash;
mod damage;
mod purge;

use std::{fs, slice};

use super::super::vfs::{self, Direct};
use super::*;
use crate::raft::{Entry, LogId, Members, Opaque, Payload, Snapshot, Term};
use crate::storage::{Damage, apply_records, record_count, recover};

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

/// Returns batches that span four segments, with elections, entries and a snapshot of a prefix.
fn long_history() -> Vec<Batch> {
    let mut batches = vec![
        batch(1, Some((1, 2)), None, &[]),
        batch(2, None, None, &[(1, 1), (1, 2)]),
        batch(3, None, None, &[(1, 3), (1, 4)]),
        with_snapshot(4, (1, 2), &[(1, 5), (1, 6)]),
        batch(5, None, None, &[(1, 7), (1, 8)]),
        batch(6, Some((3, 1)), Some(8), &[(3, 8), (3, 9)]),
        batch(7, None, None, &[(3, 10), (3, 11), (3, 12)]),
        batch(8, None, None, &[(3, 13)]),
    ];
    for entry in batches.iter_mut().flat_map(|batch| &mut batch.append) {
        let byte = u8::try_from(entry.id.index).unwrap();
        entry.payload = Payload::Command(Opaque::from(vec![byte; 650]));
    }
    batches
}

/// Returns the expected state after `batches`.
fn after(batches: &[Batch]) -> Recovered {
    let mut recovered = Recovered::default();
    apply_records(&mut recovered, batches, usize::MAX);
    recovered
}

/// Returns the states that recovery may produce: the state after the first `acknowledged` groups,
/// followed by any prefix of the next group's records.
fn allowed(start: &Recovered, groups: &[Vec<Batch>], acknowledged: usize) -> Vec<Recovered> {
    let count = |n| -> usize { groups.iter().take(n).flatten().map(record_count).sum() };
    let batches = groups.concat();
    let state = |records| {
        let mut state = start.clone();
        apply_records(&mut state, &batches, records);
        state
    };
    (count(acknowledged)..=count(acknowledged + 1))
        .map(state)
        .collect()
}

/// Returns true if `found` equals `state`, ignoring entries that may have been purged.
fn is_same(found: &Recovered, state: &Recovered) -> bool {
    let kept = state
        .entries
        .iter()
        .filter(|entry| entry.id.index > found.base.index);
    (found.hard_state, &found.snapshot) == (state.hard_state, &state.snapshot)
        && found.last() == state.last()
        && kept.eq(&found.entries)
}

/// Writes `batches` with one sync each. Returns the segments before the first batch and after each
/// batch.
fn write_images(dir: &Path, batches: &[Batch]) -> Vec<Segments> {
    let (mut wal, ..) = open(dir).unwrap();
    let files = Direct::default();
    let image = || read_segments(&files, dir, &sequences(&files, dir).unwrap()).unwrap();
    let mut images = vec![image()];
    for batch in batches {
        assert_eq!(wal.write(slice::from_ref(batch)).unwrap(), batch.id);
        images.push(image());
    }
    images
}

/// Writes the first `count` batches of `history`, and returns the contents of the only segment.
fn write_prefix(dir: &Path, count: usize) -> Vec<u8> {
    let mut image = write_images(dir, &history()[..count]).pop().unwrap();
    image.pop().unwrap().1
}

/// Returns `history` and `long_history`, each with the result of [`write_images`].
fn written_histories() -> [(Vec<Batch>, Vec<Segments>); 2] {
    [(history(), 1), (long_history(), 4)].map(|(batches, segments)| {
        let images = write_images(tempfile::tempdir().unwrap().path(), &batches);
        assert_eq!(images[batches.len()].len(), segments);
        (batches, images)
    })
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

/// Replays `segments`. Returns the state and the torn tail's size.
fn replay(segments: &[(u64, Vec<u8>)]) -> Result<(Recovered, usize), recover::Corruption> {
    let mut replay = recover::replay(segments, OWNER)?;
    let referenced = replay.snapshot.map(|last| snapshot(last.term, last.index));
    replay.recovered.snapshot = referenced;
    Ok((replay.recovered, replay.torn_bytes))
}

/// Replays a log whose only segment contains `bytes`.
fn reread(bytes: &[u8]) -> Result<(Recovered, usize), recover::Corruption> {
    replay(&[(1, bytes.to_vec())])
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
    for (batches, images) in written_histories() {
        for (count, image) in images.iter().enumerate() {
            assert_eq!(replay(image), Ok((after(&batches[..count]), 0)));
        }
    }
}

/// Simulates a power loss during a batch, which leaves only a prefix of its changes to one segment.
#[test]
fn batch_torn_at_any_byte_is_discarded() {
    for (batches, images) in written_histories() {
        for (count, pair) in images.windows(2).enumerate() {
            let states = allowed(
                &after(&batches[..count]),
                &[vec![batches[count].clone()]],
                0,
            );
            for (file, (_, written)) in pair[1].iter().enumerate() {
                // A new segment is initialized and synced under a temporary name before it is
                // renamed, so its start cannot be torn. Any later tear must recover.
                let old = pair[0].get(file).map(|(_, bytes)| bytes.clone());
                let mut must_recover = old.is_some();
                let old = old.unwrap_or_else(|| vec![0; written.len()]);
                for cut in differences(&old, written) {
                    let mut torn = pair[1].clone();
                    torn[file].1[cut..].copy_from_slice(&old[cut..]);
                    let found = replay(&torn).map(|(found, _)| found);
                    must_recover |= found.is_ok();
                    let is_allowed = found
                        .as_ref()
                        .map_or(!must_recover, |it| states.contains(it));
                    assert!(
                        is_allowed,
                        "batch {count}, file {file}, byte {cut}: {found:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn truncated_or_missing_segment_is_rejected() {
    for (batches, images) in written_histories() {
        let intact = &images[batches.len()];
        for file in 0..intact.len() {
            let mut damaged = intact.clone();
            while damaged[file].1.pop().is_some() {
                let length = damaged[file].1.len();
                assert!(replay(&damaged).is_err(), "file {file} of {length} bytes");
            }
            damaged.remove(file);
            assert!(
                file == 0 || replay(&damaged).is_err(),
                "file {file} is missing"
            );
        }
    }
}

#[test]
fn changed_byte_is_rejected_or_harmless() {
    let flips: [&[u8]; 2] = [&[0x01, 0x80, 0xff], &[0x41]];
    for ((batches, images), flips) in written_histories().into_iter().zip(flips) {
        let (intact, expected) = (&images[batches.len()], after(&batches));
        for (file, (_, bytes)) in intact.iter().enumerate() {
            let end = bytes.iter().rposition(|&byte| byte != 0).unwrap();
            // A change may go undetected only in a segment's last record. In the last segment, that
            // is a mark that no later mark covers. In the others, it is the reference to the next
            // segment, which is redundant while that segment exists.
            let unprotected = end / 8 * 8 - if file + 1 == intact.len() { 16 } else { 8 };
            for (at, flip) in (0..bytes.len()).flat_map(|at| flips.iter().map(move |it| (at, it))) {
                let mut bad = intact.clone();
                bad[file].1[at] ^= flip;
                let found = replay(&bad);
                let is_allowed = match &found {
                    Ok((found, _)) => at >= unprotected && *found == expected,
                    Err(_) => at <= end,
                };
                assert!(is_allowed, "file {file}, byte {at}: {found:?}");
            }
        }
    }
}

#[test]
fn zeroed_durable_records_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let mut bytes = write_prefix(dir.path(), 8);
    bytes[HEADER_BYTES + 48..HEADER_BYTES + 96].fill(0);
    assert!(reread(&bytes).is_err());
    fs::write(segment::path(dir.path(), 1), bytes).unwrap();
    insta::assert_snapshot!(open_corrupt(dir.path()).reason);
}

#[test]
fn torn_tail_does_not_reappear_after_an_append() {
    let dir = tempfile::tempdir().unwrap();
    let images = write_images(dir.path(), &history()[..2]);
    let (before, written) = (&images[1][0].1, &images[2][0].1);
    // Of the two entries in batch 2, only the second reached the disk.
    let first = differences(before, written)[0];
    let mut torn = written.clone();
    torn[first] ^= 0xff;
    let last = torn.iter().rposition(|&byte| byte != 0).unwrap();
    torn[last / 8 * 8 - 16..].fill(0);
    fs::write(segment::path(dir.path(), 1), &torn).unwrap();

    let (mut wal, recovered, repair) = open(dir.path()).unwrap();
    assert_eq!(recovered, after(&history()[..1]));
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
    wal.write(slice::from_ref(&large)).unwrap();
    let (_, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered.entries, large.append);
}

#[test]
fn temporary_file_of_interrupted_rotation_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    write_prefix(dir.path(), 8);
    fs::write(dir.path().join("next.tmp"), "half").unwrap();
    let (_, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered, after(&history()));
    assert!(!dir.path().join("next.tmp").exists());
}

#[test]
fn log_of_another_node_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    write_prefix(dir.path(), 8);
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
