//! Exhaustive tests that tear and corrupt a multi-segment log with a snapshot at every byte.

use super::crash::{allowed, is_same};
use super::*;

/// The sequence number and contents of each segment.
type Image = Vec<(u64, Vec<u8>)>;

/// Returns batches that span three segments, with elections, entries and a snapshot of a prefix.
fn history() -> Vec<Batch> {
    let long = |term: Term, index: u64| Entry {
        payload: Payload::Command(Opaque::from(vec![u8::try_from(index).unwrap(); 700])),
        ..entry(term, index)
    };
    let entries = |id, first: u64, last: u64| Batch {
        append: (first..=last).map(|index| long(1, index)).collect(),
        ..batch(id, None, None, &[])
    };
    vec![
        batch(1, Some((1, 2)), None, &[]),
        entries(2, 1, 2),
        entries(3, 3, 4),
        Batch {
            snapshot: Some(snapshot(1, 2)),
            ..entries(4, 5, 6)
        },
        entries(5, 7, 8),
        batch(6, Some((3, 1)), Some(8), &[(3, 8), (3, 9)]),
        entries_in(7, 3, 10, 12),
        batch(8, None, None, &[(3, 13)]),
    ]
}

fn entries_in(id: BatchId, term: Term, first: u64, last: u64) -> Batch {
    let mut written = batch(id, None, None, &[]);
    written.append = (first..=last)
        .map(|index| Entry {
            payload: Payload::Command(Opaque::from(vec![b'x'; 500])),
            ..entry(term, index)
        })
        .collect();
    written
}

fn image(dir: &Path) -> Image {
    sequences(&Direct::default(), dir)
        .unwrap()
        .into_iter()
        .map(|sequence| (sequence, fs::read(segment::path(dir, sequence)).unwrap()))
        .collect()
}

/// Writes `history`, and returns the segments before the first batch and after each batch.
fn images() -> Vec<Image> {
    let dir = tempfile::tempdir().unwrap();
    let (mut wal, ..) = open(dir.path()).unwrap();
    let mut images = vec![image(dir.path())];
    for batch in history() {
        wal.write(&[batch]).unwrap();
        images.push(image(dir.path()));
    }
    let files = images.last().unwrap();
    assert!(files.len() >= 3, "{} files", files.len());
    images
}

fn reread(image: &Image) -> Result<Recovered, recover::Corruption> {
    let mut replay = recover::replay(image, OWNER)?;
    let referenced = replay.snapshot.map(|last| snapshot(last.term, last.index));
    replay.recovered.snapshot = referenced;
    Ok(replay.recovered)
}

fn groups() -> Vec<Vec<Batch>> {
    history().into_iter().map(|batch| vec![batch]).collect()
}

/// Returns true if `found` is the state after `acknowledged` batches and any prefix of the next.
fn is_allowed(found: &Recovered, acknowledged: usize) -> bool {
    let states = allowed(&Recovered::default(), &groups(), acknowledged);
    states.iter().any(|state| is_same(found, state))
}

#[test]
fn multi_segment_log_is_recovered_after_every_batch() {
    let mut node = Recovered::default();
    for (count, image) in images().iter().enumerate() {
        if count > 0 {
            apply_batch(&mut node, &history()[count - 1]);
        }
        let found = reread(image).unwrap();
        assert!(is_same(&found, &node), "{count}: {found:?}");
    }
}

/// Simulates a power loss during a batch, which leaves only a prefix of its changes to one segment.
#[test]
fn batch_torn_at_any_byte_is_discarded() {
    let images = images();
    for (count, pair) in images.windows(2).enumerate() {
        let [before, after] = pair else {
            unreachable!()
        };
        for (number, written) in after {
            let old = before.iter().find(|(old, _)| old == number);
            // A new segment is initialized and synced under a temporary name before it is renamed.
            let is_new = old.is_none();
            let old = old.map_or_else(|| vec![0; written.len()], |(_, bytes)| bytes.clone());
            let mut was_read = false;
            for cut in 0..written.len() {
                if old[cut] == written[cut] {
                    continue;
                }
                let mut torn = written.clone();
                torn[cut..].copy_from_slice(&old[cut..]);
                let mut files = after.clone();
                files.iter_mut().find(|it| it.0 == *number).unwrap().1 = torn;
                match reread(&files) {
                    Ok(found) => {
                        was_read = true;
                        let name = format!("batch {count}, file {number}, byte {cut}");
                        assert!(is_allowed(&found, count), "{name}: {found:?}");
                    }
                    // The start of a new segment cannot be torn. Any later tear must recover.
                    Err(error) => assert!(
                        is_new && !was_read,
                        "batch {count}, file {number}, byte {cut}: {error:?}"
                    ),
                }
            }
        }
    }
}

#[test]
fn truncated_or_missing_segment_is_rejected() {
    let intact = images().pop().unwrap();
    for number in 0..intact.len() {
        for length in 0..intact[number].1.len() {
            let mut cut = intact.clone();
            cut[number].1.truncate(length);
            assert!(reread(&cut).is_err(), "file {number} of {length} bytes");
        }
        if number > 0 {
            let mut missing = intact.clone();
            missing.remove(number);
            if let Ok(found) = reread(&missing) {
                panic!("the loss of file {number} was not detected: {found:?}");
            }
        }
    }
}

#[test]
fn changed_byte_is_rejected_or_harmless() {
    let intact = images().pop().unwrap();
    let mut node = Recovered::default();
    for batch in history() {
        apply_batch(&mut node, &batch);
    }
    for number in 0..intact.len() {
        let is_last = number + 1 == intact.len();
        let bytes = &intact[number].1;
        let end = bytes.iter().rposition(|&byte| byte != 0).unwrap();
        // A change may go undetected only in a segment's last record. In the last segment, that is
        // a mark that no later mark covers. In the others, it is the reference to the next segment,
        // which is redundant while that segment exists.
        let unprotected = if is_last {
            end / 8 * 8 - 16
        } else {
            end / 8 * 8 - 8
        };
        for at in 0..bytes.len() {
            let mut bad = intact.clone();
            bad[number].1[at] ^= 0x41;
            match reread(&bad) {
                Ok(found) => {
                    assert!(
                        is_same(&found, &node),
                        "file {number}, byte {at}: {found:?}"
                    );
                    assert!(
                        at >= unprotected,
                        "file {number}: the change at byte {at} was not detected"
                    );
                }
                Err(_) => assert!(
                    at <= end,
                    "file {number}: byte {at} is past the last record"
                ),
            }
        }
    }
}
