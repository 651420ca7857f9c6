//! Tests of snapshot records, snapshot fallback and segment purging.

use std::collections::BTreeSet;

use rand::RngExt;

use super::crash::RandomBatches;
use super::*;

/// Writes a log of many small segments, with snapshots at indexes 200 and 250.
fn write_purged(dir: &Path) {
    let mut wal = write_entries(dir, 300);
    wal.write(&[with_snapshot(301, (1, 200), &[])]).unwrap();
    let last = with_snapshot(302, (1, 250), &[(1, 301)]);
    wal.write(&[last]).unwrap();
}

#[test]
fn segments_covered_by_a_snapshot_are_purged() {
    let dir = tempfile::tempdir().unwrap();
    write_purged(dir.path());
    let files = list(&Direct::default(), dir.path()).unwrap();
    assert!(files[0] > 1, "{files:?}");
    let (mut wal, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered.snapshot, Some(snapshot(1, 250)));
    assert!(
        (1..=250).contains(&recovered.base.index),
        "{}",
        recovered.base
    );
    assert_eq!(recovered.base.term, 1);
    assert_eq!(recovered.last(), LogId::new(1, 301));
    wal.write(&[batch(302, None, Some(300), &[(1, 300)])])
        .unwrap();
    let (_, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered.last(), LogId::new(1, 300));
}

#[test]
fn crash_during_purge_leaves_a_recoverable_log() {
    let dir = tempfile::tempdir().unwrap();
    write_purged(dir.path());
    let kept = list(&Direct::default(), dir.path()).unwrap();
    // Purging removes the oldest segment first. Restore segments from an unpurged copy, newest
    // first, to reproduce each intermediate state.
    let intact = tempfile::tempdir().unwrap();
    write_entries(intact.path(), 300);
    for sequence in (1..kept[0]).rev() {
        let path = segment::path(intact.path(), sequence);
        fs::copy(&path, segment::path(dir.path(), sequence)).unwrap();
        let (_, recovered, _) = open(dir.path()).unwrap();
        assert_eq!(
            recovered.snapshot,
            Some(snapshot(1, 250)),
            "from {sequence} on"
        );
        assert_eq!(recovered.last(), LogId::new(1, 301), "from {sequence} on");
    }
}

fn damage(dir: &Path, index: u64) {
    let path = store(dir, OWNER).path(LogId::new(1, index));
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() - 1]).unwrap();
}

#[test]
fn unreadable_snapshot_falls_back_to_the_previous_one() {
    let remove = |path: &Path| fs::remove_file(path).unwrap();
    let overwrite = |path: &Path| fs::write(path, "half").unwrap();
    for corrupt in [remove as fn(&Path), overwrite as fn(&Path)] {
        let dir = tempfile::tempdir().unwrap();
        write_purged(dir.path());
        corrupt(&store(dir.path(), OWNER).path(LogId::new(1, 250)));
        for _ in 0..2 {
            let (_, recovered, repair) = open(dir.path()).unwrap();
            assert_eq!(repair.unreadable, Some(LogId::new(1, 250)));
            assert_eq!(recovered.snapshot, Some(snapshot(1, 200)));
            assert_eq!(recovered.last(), LogId::new(1, 301));
            assert!(recovered.holds(LogId::new(1, 201)) && recovered.base.index <= 200);
        }
        // The next snapshot may be older than the one that was lost.
        let (mut wal, ..) = open(dir.path()).unwrap();
        wal.write(&[with_snapshot(303, (1, 240), &[])]).unwrap();
        let (_, recovered, repair) = open(dir.path()).unwrap();
        assert_eq!(recovered.snapshot, Some(snapshot(1, 240)));
        assert_eq!(repair.unreadable, None);
    }
}

#[test]
fn log_without_a_usable_snapshot_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    write_purged(dir.path());
    damage(dir.path(), 200);
    damage(dir.path(), 250);
    let latest = store(dir.path(), OWNER).path(LogId::new(1, 250));
    assert_eq!(open_corrupt(dir.path()).file, latest);
}

#[test]
fn first_snapshot_is_dispensable_but_installed_one_is_not() {
    let dir = tempfile::tempdir().unwrap();
    write_prefix(dir.path(), 6);
    fs::remove_file(store(dir.path(), OWNER).path(LogId::new(3, 4))).unwrap();
    let (mut wal, recovered, _) = open(dir.path()).unwrap();
    assert_eq!((recovered.snapshot, recovered.base), (None, LogId::ZERO));
    assert_eq!(recovered.entries, after(&history()[..6]).entries);
    wal.write(&history()[6..]).unwrap();
    drop(wal);
    fs::remove_file(store(dir.path(), OWNER).path(LogId::new(4, 9))).unwrap();
    assert!(open(dir.path()).is_err());
}

#[test]
fn missing_first_segment_without_snapshot_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    write_entries(dir.path(), 300);
    fs::remove_file(segment::path(dir.path(), 1)).unwrap();
    let damage = open_corrupt(dir.path());
    assert_eq!(damage.file, segment::path(dir.path(), 2));
    insta::assert_snapshot!(damage.reason);
}

#[test]
fn snapshot_without_a_log_record_is_discarded() {
    let dir = tempfile::tempdir().unwrap();
    let before = write_prefix(dir.path(), 6);
    let path = segment::path(dir.path(), 1);
    // The next snapshot's file exists, but its log record never reached the disk.
    store(dir.path(), OWNER).write(&snapshot(4, 9), 6).unwrap();
    let (_, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered, after(&history()[..6]));
    assert_eq!(fs::read_dir(dir.path().join("snap")).unwrap().count(), 1);
    let now = fs::read(&path).unwrap();
    assert!(now.starts_with(&before[..HEADER_BYTES]));
}

#[test]
fn local_snapshot_reveals_a_lost_log_suffix() {
    let dir = tempfile::tempdir().unwrap();
    let intact = write_prefix(dir.path(), 6);
    let path = segment::path(dir.path(), 1);
    // Zero a suffix of the segment, including its marks. The remaining records are valid, so only
    // the snapshot at index 4 shows that entries were lost.
    let lost = (HEADER_BYTES..intact.len()).step_by(8).filter_map(|end| {
        let mut bytes = intact.clone();
        bytes[end..].fill(0);
        let (recovered, _) = reread(&bytes).ok()?;
        (recovered.last().index < 4).then_some((bytes, recovered.last().index))
    });
    let lost: Vec<_> = lost.collect();
    assert!(lost.len() > 10);
    let mut reasons = BTreeSet::new();
    for (bytes, last) in lost {
        fs::write(&path, bytes).unwrap();
        reasons.insert(format!("{last} => {}\n", open_corrupt(dir.path()).reason));
    }
    insta::assert_snapshot!(String::from_iter(reasons));
    fs::write(&path, intact).unwrap();
    assert_eq!(open(dir.path()).unwrap().1, after(&history()[..6]));
}

#[test]
fn truncation_into_purged_segments_is_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let (mut wal, ..) = open(dir.path()).unwrap();
    wal.write(&[batch(1, Some((1, 1)), None, &[])]).unwrap();
    let mut index = 0;
    while wal.files.len() < 3 {
        index += 1;
        wal.write(&[batch(index, None, None, &[(1, index)])])
            .unwrap();
    }
    // The newest segment was created when the log ended at `base`. Truncate the log below `base`,
    // append a different suffix, and take snapshots that purge all the older segments.
    let (newest, base) = *wal.files.back().unwrap();
    let cut = base - 2;
    let tail: Vec<(Term, u64)> = (cut..=base + 3).map(|index| (2, index)).collect();
    wal.write(&[batch(900, Some((2, 1)), Some(cut), &tail)])
        .unwrap();
    for index in [base, base + 1] {
        let batch = with_snapshot(901 + index, (2, index), &[]);
        wal.write(&[batch]).unwrap();
    }
    drop(wal);
    assert_eq!(list(&Direct::default(), dir.path()).unwrap(), [newest]);
    let (_, recovered, _) = open(dir.path()).unwrap();
    assert_eq!(recovered.snapshot, Some(snapshot(2, base + 1)));
    assert_eq!(recovered.last(), LogId::new(2, base + 3));
    assert!(recovered.holds(LogId::new(2, base + 2)));
}

#[test]
fn random_histories_are_recovered_after_purging() {
    for seed in seeds(8) {
        let dir = tempfile::tempdir().unwrap();
        let (mut wal, node, _) = open(dir.path()).unwrap();
        let mut random = RandomBatches::after(node, seed);
        for id in 1..250 {
            wal.write(&random.group(1)).unwrap();
            if random.rng.random_bool(0.2) {
                drop(wal);
                let (again, found, _) = open(dir.path()).unwrap();
                wal = again;
                let name = format!("seed {seed}, batch {id}");
                assert!(is_same(&found, &random.node), "{name}: {found:?}");
            }
        }
        assert!(wal.files[0].0 > 1, "seed {seed} never purged a segment");
    }
}
