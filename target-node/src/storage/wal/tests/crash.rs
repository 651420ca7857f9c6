//! Crash tests that inject each kind of fault into each file system operation, and then lose power
//! immediately or after a restart.
//!
//! Recovery must return all acknowledged writes and everything that an earlier startup recovered.
//! It may also return a prefix of the unacknowledged writes, but nothing else.

use std::path::PathBuf;

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::super::super::identity::Identity;
use super::super::super::load;
use super::super::super::vfs::Files;
use super::super::super::vfs::memory::{Fault, Memory};
use super::purge::next_batch;
use super::*;

/// Groups of batches. Each group is written with a single sync.
type History = Vec<Vec<Batch>>;

fn random_history(seed: u64, groups: usize) -> History {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut node = Recovered::default();
    let first = batch(1, Some((1, 1)), None, &[]);
    apply_batch(&mut node, &first);
    let mut history = vec![vec![first]];
    let (mut id, mut committed) = (1, 0);
    for _ in 1..groups {
        let mut group = Vec::new();
        for _ in 0..rng.random_range(1..=3) {
            id += 1;
            let batch = next_batch(&mut rng, id, &node, committed);
            apply_batch(&mut node, &batch);
            let floor = committed.max(node.base.index);
            committed = rng.random_range(floor..=node.last().index);
            group.push(batch);
        }
        history.push(group);
    }
    history
}

fn open_memory(disk: &Memory) -> Result<(Wal, Recovered, Repair), StorageError> {
    let files: Files = std::sync::Arc::new(disk.clone());
    let identity = Identity {
        cluster: "demo".to_owned(),
        node: 1,
        founders: [1].into(),
    };
    let dir = PathBuf::from("/data");
    make_dir(&*files, &dir)?;
    load(&files, &dir, &identity, SMALL)
}

/// Writes `history` until an operation fails. Returns the number of acknowledged groups and the
/// error.
fn write(disk: &Memory, history: &[Vec<Batch>]) -> (usize, Option<StorageError>) {
    let mut wal = match open_memory(disk) {
        Ok((wal, ..)) => wal,
        Err(error) => return (0, Some(error)),
    };
    for (count, group) in history.iter().enumerate() {
        if let Err(error) = wal.write(group) {
            return (count, Some(error));
        }
    }
    (history.len(), None)
}

/// Returns the states that recovery may produce: the state after the first `acknowledged` groups,
/// followed by any prefix of the next group's records.
pub(super) fn allowed(
    start: &Recovered,
    history: &[Vec<Batch>],
    acknowledged: usize,
) -> Vec<Recovered> {
    let mut node = start.clone();
    for batch in history[..acknowledged].iter().flatten() {
        apply_batch(&mut node, batch);
    }
    let mut states = vec![node.clone()];
    for batch in history.get(acknowledged).into_iter().flatten() {
        states.extend(prefixes(batch).iter().map(|part| {
            let mut state = node.clone();
            apply_batch(&mut state, part);
            state
        }));
        apply_batch(&mut node, batch);
    }
    states
}

/// Returns a partial batch for each prefix of the records in `batch`.
fn prefixes(batch: &Batch) -> Vec<Batch> {
    let mut part = Batch {
        truncate_from: None,
        snapshot: None,
        drops_log: false,
        append: Vec::new(),
        ..batch.clone()
    };
    let mut parts = vec![part.clone()];
    part.truncate_from = batch.truncate_from;
    parts.push(part.clone());
    (part.snapshot, part.drops_log) = (batch.snapshot.clone(), batch.drops_log);
    parts.push(part.clone());
    for entry in &batch.append {
        part.append.push(entry.clone());
        parts.push(part.clone());
    }
    parts
}

/// Returns true if `found` equals `state`, ignoring entries that may have been purged.
pub(super) fn is_same(found: &Recovered, state: &Recovered) -> bool {
    let kept = state
        .entries
        .iter()
        .filter(|entry| entry.id.index > found.base.index);
    (found.hard_state, &found.snapshot) == (state.hard_state, &state.snapshot)
        && found.last() == state.last()
        && kept.eq(&found.entries)
}

/// Injects each kind of fault into each operation of random histories of `groups` groups. Calls
/// `check` with the name of the case, the disk and its seed, and the states that recovery may
/// produce.
fn for_each_failure(groups: usize, check: impl Fn(&str, &Memory, u64, Vec<Recovered>)) {
    for seed in seeds(3) {
        let history = random_history(seed, groups);
        let disk = Memory::new(seed);
        assert_eq!(write(&disk, &history).0, history.len());
        for operation in 0..disk.operations() {
            for fault in [Fault::End, Fault::Eio, Fault::NoSpace] {
                for disk_seed in 0..3 {
                    let disk = Memory::new(disk_seed);
                    disk.fail_after(operation, fault);
                    let name =
                        format!("history {seed}, operation {operation}, {fault:?}, {disk_seed}");
                    let (acknowledged, error) = write(&disk, &history);
                    let error = error.unwrap_or_else(|| panic!("{name}: no error was reported"));
                    let is_full = matches!(error, StorageError::Full { .. });
                    assert_eq!(is_full, fault == Fault::NoSpace, "{name}: {error}");
                    let states = allowed(&Recovered::default(), &history, acknowledged);
                    check(&name, &disk, disk_seed, states);
                }
            }
        }
    }
}

#[test]
fn any_fault_preserves_acknowledged_writes_and_invents_none() {
    for_each_failure(25, |name, disk, _, states| {
        disk.crash();
        let (_, found, _) = open_memory(disk).unwrap_or_else(|error| panic!("{name}: {error}"));
        let is_allowed = states.iter().any(|state| is_same(&found, state));
        assert!(is_allowed, "{name}: {found:?} after {:?}", states[0]);
    });
}

/// Generates `count` random batches that can follow the state `node`, each in its own group.
fn random_batches(
    rng: &mut ChaCha8Rng,
    id: &mut BatchId,
    node: &Recovered,
    committed: &mut u64,
    count: usize,
) -> History {
    let mut next = node.clone();
    let batches = (0..count).map(|_| {
        *id += 1;
        let batch = match next.hard_state.term {
            0 => batch(*id, Some((1, 1)), None, &[]),
            _ => next_batch(rng, *id, &next, *committed),
        };
        apply_batch(&mut next, &batch);
        let floor = (*committed).max(next.base.index);
        *committed = rng.random_range(floor..=next.last().index);
        vec![batch]
    });
    batches.collect()
}

/// Returns the highest index that a restarted node knows to be committed: that of its snapshot.
fn known_commit_index(node: &Recovered) -> u64 {
    let snapshot = node.snapshot.as_ref();
    snapshot.map_or(0, |snapshot| snapshot.last.index)
}

#[test]
fn recovered_state_survives_the_next_power_loss() {
    for_each_failure(20, |name, disk, disk_seed, states| {
        let open = || open_memory(disk).unwrap_or_else(|error| panic!("{name}: {error}"));
        disk.restart();
        let (mut wal, found, _) = open();
        let state = states.into_iter().find(|state| is_same(&found, state));
        let mut node = state.unwrap_or_else(|| panic!("{name}: {found:?}"));
        // If `count` is 0, only the startup can have made the state durable.
        let mut rng = ChaCha8Rng::seed_from_u64(disk_seed);
        let (mut id, mut committed) = (1000, known_commit_index(&node));
        let count = usize::try_from(disk_seed).unwrap();
        for group in random_batches(&mut rng, &mut id, &node, &mut committed, count) {
            wal.write(&group).unwrap();
            group.iter().for_each(|batch| apply_batch(&mut node, batch));
        }
        disk.crash();
        let (_, found, _) = open();
        assert!(is_same(&found, &node), "{name}: {found:?} after {node:?}");
    });
}

#[test]
fn log_survives_repeated_faults_and_restarts() {
    for seed in 0..150 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let disk = Memory::new(seed);
        let mut possible = vec![Recovered::default()];
        let mut id = 0;
        for incarnation in 0..12 {
            let name = format!("seed {seed}, incarnation {incarnation}");
            let fault = [Fault::End, Fault::Eio, Fault::NoSpace][rng.random_range(0..3)];
            disk.fail_after(rng.random_range(0..40), fault);
            match open_memory(&disk) {
                Ok((mut wal, found, _)) => {
                    let state = possible.iter().find(|state| is_same(&found, state));
                    let node = state.unwrap_or_else(|| panic!("{name}: {found:?}"));
                    let mut committed = known_commit_index(node);
                    let history = random_batches(&mut rng, &mut id, node, &mut committed, 8);
                    let written = history.iter().take_while(|group| wal.write(group).is_ok());
                    let acknowledged = written.count();
                    possible = allowed(node, &history, acknowledged);
                }
                // The failed startup acknowledged nothing, so the possible states are unchanged.
                Err(StorageError::Io { .. } | StorageError::Full { .. }) => {}
                Err(error) => panic!("{name}: {error}"),
            }
            if rng.random() {
                disk.crash();
            } else {
                disk.restart();
            }
        }
    }
}
