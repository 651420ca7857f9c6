//! Crash tests that inject each kind of fault into each file system operation, and then lose power
//! immediately or after a restart.
//!
//! Recovery must return all acknowledged writes and everything that an earlier startup recovered.
//! It may also return a prefix of the unacknowledged writes, but nothing else.

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::storage::open_memory;
use crate::storage::vfs::memory::{Fault, Memory};

/// A generator of batches that a correct node could write.
pub(super) struct RandomBatches {
    pub(super) rng: ChaCha8Rng,
    /// The state after all generated batches.
    pub(super) node: Recovered,
    /// The index up to which entries are never replaced.
    committed: u64,
}

impl RandomBatches {
    /// Starts at the state `node`. As after a restart, only its snapshot is known to be committed.
    pub(super) fn after(node: Recovered, seed: u64) -> Self {
        Self {
            rng: ChaCha8Rng::seed_from_u64(seed),
            committed: node.snapshot.as_ref().map_or(0, |it| it.last.index),
            node,
        }
    }

    /// Generates `count` batches, to be written with a single sync.
    pub(super) fn group(&mut self, count: usize) -> Vec<Batch> {
        let next = |_| {
            let batch = match self.node.hard_state.term {
                0 => batch(1, Some((1, 1)), None, &[]),
                _ => next_batch(&mut self.rng, &self.node, self.committed),
            };
            apply_records(&mut self.node, slice::from_ref(&batch), usize::MAX);
            let floor = self.committed.max(self.node.base.index);
            self.committed = self.rng.random_range(floor..=self.node.last().index);
            batch
        };
        (0..count).map(next).collect()
    }
}

/// Generates a random batch that can follow the state `node` and keeps all entries up to
/// `committed`.
fn next_batch(rng: &mut ChaCha8Rng, node: &Recovered, committed: u64) -> Batch {
    let mut state = node.hard_state;
    if rng.random_bool(0.1) {
        state.term += 1;
    }
    let term = state.term;
    let last = node.last().index;
    let mut batch = batch(1, None, None, &[]);
    batch.hard_state = (state != node.hard_state).then_some(HardState { term, vote: None });
    let mut first = last + 1;
    match rng.random_range(0..20) {
        0 if batch.hard_state.is_some() || last > committed => {
            first = rng.random_range(committed + 1..=last + 1);
            batch.truncate_from = (first <= last).then_some(first);
        }
        1 if committed > node.snapshot.as_ref().map_or(0, |s| s.last.index) => {
            let entry = node
                .entries
                .iter()
                .find(|entry| entry.id.index == committed);
            batch.snapshot = entry.map(|entry| snapshot(entry.id.term, committed));
        }
        2 => {
            let index = committed + rng.random_range(1..60);
            (batch.snapshot, batch.drops_log) = (Some(snapshot(term, index)), true);
            first = index + 1;
        }
        _ => {}
    }
    let count = rng.random_range(0..6);
    batch.append = (first..first + count)
        .map(|index| entry(term, index))
        .collect();
    batch
}

fn random_history(seed: u64, groups: usize) -> Vec<Vec<Batch>> {
    let mut random = RandomBatches::after(Recovered::default(), seed);
    let group = |_| {
        let count = random.rng.random_range(1..=3);
        random.group(count)
    };
    (0..groups).map(group).collect()
}

/// Writes `history` until an operation fails. Returns the number of acknowledged groups and the
/// error.
fn write(disk: &Memory, history: &[Vec<Batch>]) -> (usize, Option<StorageError>) {
    let mut wal = match open_memory(disk, SMALL) {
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
        let (_, found, _) =
            open_memory(disk, SMALL).unwrap_or_else(|error| panic!("{name}: {error}"));
        let is_allowed = states.iter().any(|state| is_same(&found, state));
        assert!(is_allowed, "{name}: {found:?} after {:?}", states[0]);
    });
}

#[test]
fn recovered_state_survives_the_next_power_loss() {
    for_each_failure(20, |name, disk, disk_seed, states| {
        let open = || open_memory(disk, SMALL).unwrap_or_else(|error| panic!("{name}: {error}"));
        disk.restart();
        let (mut wal, found, _) = open();
        let state = states.into_iter().find(|state| is_same(&found, state));
        let node = state.unwrap_or_else(|| panic!("{name}: {found:?}"));
        // Without further writes, only the startup can have made the state durable.
        let mut random = RandomBatches::after(node, disk_seed);
        for _ in 0..disk_seed {
            wal.write(&random.group(1)).unwrap();
        }
        let node = random.node;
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
        for incarnation in 0..12 {
            let name = format!("seed {seed}, incarnation {incarnation}");
            let fault = [Fault::End, Fault::Eio, Fault::NoSpace][rng.random_range(0..3)];
            disk.fail_after(rng.random_range(0..40), fault);
            match open_memory(&disk, SMALL) {
                Ok((mut wal, found, _)) => {
                    let state = possible.iter().find(|state| is_same(&found, state));
                    let node = state.unwrap_or_else(|| panic!("{name}: {found:?}"));
                    let mut random = RandomBatches::after(node.clone(), rng.random());
                    let history = [1; 8].map(|count| random.group(count));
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
