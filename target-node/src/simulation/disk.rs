//! A simulated disk on which only synced data is guaranteed to survive a crash.
//!
//! A model predicts the possible contents after a crash, record by record. With
//! [`Disks::Files`](super::Disks::Files), the production storage layer performs the recovery, and
//! its result must match one of the model's predictions.

use std::collections::VecDeque;

use super::summary::Count;
use crate::raft::{Batch, BatchId, Recovered};
use crate::storage::{ExitKind, SimulatedStorage, apply_records, record_count};

/// A node's disk: the synced state and the batches that are written but not synced yet.
#[derive(Debug, Default)]
pub(super) struct Disk {
    synced: Recovered,
    pending: VecDeque<Batch>,
    files: Option<SimulatedStorage>,
}

impl Disk {
    /// Switches to the production storage layer. `seed` determines which data crashes lose.
    pub(super) fn use_files(&mut self, seed: u64) -> Result<(), String> {
        let files = SimulatedStorage::new(seed).map_err(|error| error.to_string())?;
        self.files = Some(files);
        Ok(())
    }

    pub(super) fn write(&mut self, batch: Batch) {
        self.pending.push_back(batch);
    }

    /// Makes all batches up to and including `upto` durable, and returns them.
    pub(super) fn sync(&mut self, upto: BatchId) -> Result<Vec<Batch>, String> {
        let due = std::iter::from_fn(|| self.pending.pop_front_if(|batch| batch.id <= upto));
        let group: Vec<Batch> = due.collect();
        if let Some(files) = self.files.as_mut().filter(|_| !group.is_empty()) {
            files.write(&group).map_err(|error| error.to_string())?;
        }
        apply_records(&mut self.synced, &group, usize::MAX);
        Ok(group)
    }

    /// Simulates a process exit of the given `kind` and returns the counters to increment.
    ///
    /// A prefix of the unsynced records survives, with its length chosen by `random`. The surviving
    /// records are durable from then on, regardless of how the process exited.
    pub(super) fn crash(&mut self, kind: ExitKind, random: u8) -> Result<Vec<Count>, String> {
        let group: Vec<Batch> = self.pending.drain(..).collect();
        let count: usize = group.iter().map(record_count).sum();
        let mut counts = Vec::new();
        let kept = if let Some(files) = &mut self.files {
            // A group commit takes three file operations: write, sync, and mark as durable.
            let operations = match kind {
                ExitKind::DiskError => random % 4,
                ExitKind::PowerLoss | ExitKind::Kill => random % 16,
            };
            let found = files.end(&group, u64::from(operations), kind);
            let (found, is_torn) = found.map_err(|error| error.to_string())?;
            let is_match = |&records: &usize| {
                let mut predicted = self.synced.clone();
                apply_records(&mut predicted, &group, records);
                is_same(&found, &predicted)
            };
            let Some(records) = (0..=count).find(is_match) else {
                return Err(format!(
                    "recovered {found:?}, which cannot result from the synced state {:?} and the \
                     unsynced batches {group:?}",
                    self.synced
                ));
            };
            self.synced = found;
            counts.extend(is_torn.then_some(Count::TornTails));
            records
        } else {
            let records = usize::from(random) % (count + 1);
            apply_records(&mut self.synced, &group, records);
            records
        };
        if count > 0 {
            let mut ends = group.iter().scan(0, |end, batch| {
                *end += record_count(batch);
                Some(*end)
            });
            counts.extend(match kept {
                0 => Some(Count::UnsyncedLost),
                _ if kept == count => Some(Count::UnsyncedKept),
                _ => (!ends.any(|end| end == kept)).then_some(Count::UnsyncedTorn),
            });
        }
        Ok(counts)
    }

    pub(super) fn synced(&self) -> &Recovered {
        &self.synced
    }

    /// Returns the state that a starting node recovers. If `is_purged` is true, the disk model
    /// first deletes the entries that the snapshot covers.
    pub(super) fn recover(&mut self, is_purged: bool) -> Recovered {
        let Recovered {
            snapshot,
            base,
            entries,
            ..
        } = &mut self.synced;
        if let Some(snapshot) = snapshot
            .as_ref()
            .filter(|_| is_purged && self.files.is_none())
            && snapshot.last.index > base.index
        {
            entries.retain(|entry| entry.id.index > snapshot.last.index);
            *base = snapshot.last;
        }
        self.synced.clone()
    }
}

/// Returns true if the recovered log `found` equals `predicted`, ignoring entries that a snapshot
/// covers. Their files may have been deleted, or may reappear if a power loss undoes the deletion.
fn is_same(found: &Recovered, predicted: &Recovered) -> bool {
    let base = found.base.index.max(predicted.base.index);
    let rest = |log: &Recovered| {
        let first = log.entries.partition_point(|entry| entry.id.index <= base);
        first..log.entries.len()
    };
    // Entries that reappeared must be the actual predecessors of the predicted log.
    let mut entries = found.entries.iter();
    let is_joined =
        found.base.index >= predicted.base.index || entries.any(|entry| entry.id == predicted.base);
    is_joined
        && (found.hard_state, &found.snapshot) == (predicted.hard_state, &predicted.snapshot)
        && found.last() == predicted.last()
        && found.entries[rest(found)] == predicted.entries[rest(predicted)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::LogId;

    fn log((term, index): (u64, u64), terms: &[u64]) -> Recovered {
        Recovered::of_terms(LogId::new(term, index), terms)
    }

    #[test]
    fn comparison_ignores_entries_covered_by_a_snapshot() {
        let predicted = log((2, 3), &[2, 3]);
        assert!(is_same(&log((2, 4), &[3]), &predicted), "deleted files");
        assert!(
            is_same(&log((1, 1), &[1, 2, 2, 3]), &predicted),
            "reappeared files"
        );
        assert!(
            !is_same(&log((1, 1), &[1, 1, 2, 3]), &predicted),
            "reappeared files from a different log"
        );
        assert!(!is_same(&log((2, 3), &[2]), &predicted), "lost entry");
        assert!(
            !is_same(&log((2, 3), &[3, 3]), &predicted),
            "different entry"
        );
    }
}
