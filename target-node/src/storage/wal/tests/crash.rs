//! Every operation of a history fails once in each way, and then the power goes, at once or after
//! another life. What was acknowledged is there afterwards, and what a life began with; what was
//! not is there in part or not at all, in order, and nothing else is.

use std::path::PathBuf;

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::super::super::identity::Identity;
use super::super::super::load;
use super::super::super::vfs::Files;
use super::super::super::vfs::memory::{Fault, Memory};
use super::purge::{next_batch, take};
use super::*;

/// Groups of batches, each written and synced at once.
type History = Vec<Vec<Batch>>;

fn random_history(seed: u64, groups: usize) -> History {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut node = Recovered::default();
    let first = batch(1, Some((1, 1)), None, &[]);
    take(&mut node, &first);
    let mut history = vec![vec![first]];
    let (mut id, mut committed) = (1, 0);
    for _ in 1..groups {
        let mut group = Vec::new();
        for _ in 0..rng.random_range(1..=3) {
            id += 1;
            let batch = next_batch(&mut rng, id, &node, committed);
            take(&mut node, &batch);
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

/// Writes the history until something fails: how many groups were acknowledged.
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

/// What may be found: the state after the acknowledged groups, or any beginning of the next one.
pub(super) fn allowed(
    start: &Recovered,
    history: &[Vec<Batch>],
    acknowledged: usize,
) -> Vec<Recovered> {
    let mut node = start.clone();
    for batch in history[..acknowledged].iter().flatten() {
        take(&mut node, batch);
    }
    let mut states = vec![node.clone()];
    for batch in history.get(acknowledged).into_iter().flatten() {
        states.extend(beginnings(batch).iter().map(|part| {
            let mut state = node.clone();
            take(&mut state, part);
            state
        }));
        take(&mut node, batch);
    }
    states
}

/// A batch cut after each of its records.
fn beginnings(batch: &Batch) -> Vec<Batch> {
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

/// True where the log that was found is this one, but for files that may be gone.
pub(super) fn is_same(found: &Recovered, state: &Recovered) -> bool {
    let kept = state
        .entries
        .iter()
        .filter(|entry| entry.id.index > found.base.index);
    (found.hard_state, &found.snapshot) == (state.hard_state, &state.snapshot)
        && found.last() == state.last()
        && kept.eq(&found.entries)
}

#[test]
fn whatever_fails_what_was_acknowledged_is_there_and_nothing_is_invented() {
    for seed in 0..3 {
        let history = random_history(seed, 25);
        let disk = Memory::new(seed);
        assert_eq!(write(&disk, &history).0, history.len());
        for place in 0..disk.operations() {
            for fault in [Fault::End, Fault::Eio, Fault::NoSpace] {
                for luck in 0..3 {
                    let disk = Memory::new(luck);
                    disk.fail_after(place, fault);
                    let name = format!("history {seed}, operation {place}, {fault:?}, {luck}");
                    let (acknowledged, error) = write(&disk, &history);
                    let error = error.unwrap_or_else(|| panic!("{name}: not told"));
                    let is_full = matches!(error, StorageError::Full { .. });
                    assert_eq!(is_full, fault == Fault::NoSpace, "{name}: {error}");
                    disk.crash();
                    let opened =
                        open_memory(&disk).unwrap_or_else(|error| panic!("{name}: {error}"));
                    let states = allowed(&Recovered::default(), &history, acknowledged);
                    let is_allowed = states.iter().any(|state| is_same(&opened.1, state));
                    assert!(is_allowed, "{name}: {:?} after {:?}", opened.1, states[0]);
                }
            }
        }
    }
}

/// What a log of a node in this state may go on with, each batch synced by itself.
fn more(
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
        take(&mut next, &batch);
        let floor = (*committed).max(next.base.index);
        *committed = rng.random_range(floor..=next.last().index);
        vec![batch]
    });
    batches.collect()
}

/// What is known to be committed by a node that has just started.
fn settled(node: &Recovered) -> u64 {
    let snapshot = node.snapshot.as_ref();
    snapshot.map_or(0, |snapshot| snapshot.last.index)
}

#[test]
fn what_a_start_has_read_after_any_failure_survives_the_next_crash() {
    for seed in 0..3 {
        let history = random_history(seed, 20);
        let disk = Memory::new(seed);
        write(&disk, &history);
        for place in 0..disk.operations() {
            for fault in [Fault::End, Fault::Eio, Fault::NoSpace] {
                for luck in 0..3 {
                    let disk = Memory::new(luck);
                    disk.fail_after(place, fault);
                    let name = format!("history {seed}, operation {place}, {fault:?}, {luck}");
                    let (acknowledged, _) = write(&disk, &history);
                    disk.restart();
                    let opened = open_memory(&disk);
                    let (mut wal, found, _) =
                        opened.unwrap_or_else(|error| panic!("{name}: {error}"));
                    let states = allowed(&Recovered::default(), &history, acknowledged);
                    let state = states.into_iter().find(|state| is_same(&found, state));
                    let mut node = state.unwrap_or_else(|| panic!("{name}: {found:?}"));
                    // With nothing new the start itself must have made it durable.
                    let mut rng = ChaCha8Rng::seed_from_u64(luck);
                    let (mut id, mut committed) = (1000, settled(&node));
                    let count = usize::try_from(luck).unwrap();
                    for group in more(&mut rng, &mut id, &node, &mut committed, count) {
                        wal.write(&group).unwrap();
                        group.iter().for_each(|batch| take(&mut node, batch));
                    }
                    disk.crash();
                    let opened = open_memory(&disk);
                    let (_, found, _) = opened.unwrap_or_else(|error| panic!("{name}: {error}"));
                    assert!(is_same(&found, &node), "{name}: {found:?} after {node:?}");
                }
            }
        }
    }
}

#[test]
fn a_log_goes_on_through_life_after_life_however_each_of_them_ends() {
    for seed in 0..150 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let disk = Memory::new(seed);
        let mut possible = vec![Recovered::default()];
        let mut id = 0;
        for life in 0..12 {
            let name = format!("seed {seed}, life {life}");
            let fault = [Fault::End, Fault::Eio, Fault::NoSpace][rng.random_range(0..3)];
            disk.fail_after(rng.random_range(0..40), fault);
            match open_memory(&disk) {
                Ok((mut wal, found, _)) => {
                    let state = possible.iter().find(|state| is_same(&found, state));
                    let node = state.unwrap_or_else(|| panic!("{name}: {found:?}"));
                    let mut committed = settled(node);
                    let history = more(&mut rng, &mut id, node, &mut committed, 8);
                    let written = history.iter().take_while(|group| wal.write(group).is_ok());
                    let acknowledged = written.count();
                    possible = allowed(node, &history, acknowledged);
                }
                // Nobody was promised anything, and nothing is lost.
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
