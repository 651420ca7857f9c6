//! Checks that the submitted batches reproduce the log and the configurations in the core's memory.

use std::collections::{BTreeMap, VecDeque};

use super::LapseKind::{
    ConfigurationNotInLog, NotApplied, NotDurableYet, NotWritten, SnapshotDiffers,
};
use super::transition::{Input, Transition};
use crate::raft::{Batch, BatchId, Entry, HardState, Index, LogId, Members, Payload, Raft};

/// A model of the disk's contents once all submitted batches are written.
#[derive(Debug)]
pub(super) struct DiskRules {
    hard_state: HardState,
    last: LogId,
    snapshot: Index,
    /// The snapshot's configuration and those of later entries, by log index.
    configurations: BTreeMap<Index, Members>,
    /// The batches that are not yet durable, each with the first index that it writes.
    in_flight: VecDeque<(BatchId, Index)>,
}

impl DiskRules {
    pub(super) fn new(raft: &Raft) -> Self {
        let (snapshot, initial) = (
            raft.snapshot_index(),
            Members::of(raft.config.voters.clone()),
        );
        let members = raft
            .snapshot()
            .map_or(initial, |snapshot| snapshot.members.clone());
        let logged = configurations(raft.entries(snapshot + 1, Index::MAX));
        Self {
            hard_state: raft.hard_state,
            last: raft.last(),
            snapshot,
            configurations: logged.chain([(snapshot, members)]).collect(),
            in_flight: VecDeque::new(),
        }
    }

    pub(super) fn check(&mut self, step: &Transition<'_>) {
        let raft = step.raft;
        if let Input::Persisted(durable) = step.input {
            self.in_flight.retain(|&(batch, _)| batch > durable);
        }
        let Some(output) = step.output() else {
            return;
        };
        if let Some(batch) = &output.batch {
            self.write(step, batch);
        }
        let is_written = (self.hard_state, self.last, self.snapshot)
            == (raft.hard_state, raft.last(), raft.snapshot_index());
        step.require(
            is_written && raft.base().index <= self.snapshot,
            NotWritten,
            0,
            raft.last().index,
        );
        self.check_durable(step);

        // A truncation or a snapshot may activate any of these. The protocol checker judges the
        // one that is in effect.
        for (&index, logged) in &self.configurations {
            step.require(
                raft.membership.at(index) == logged,
                ConfigurationNotInLog,
                0,
                index,
            );
        }
    }

    fn write(&mut self, step: &Transition<'_>, batch: &Batch) {
        let log = step.raft.log();
        if let Some(hard_state) = batch.hard_state {
            self.hard_state = hard_state;
        }
        if let Some(from) = batch.truncate_from {
            self.configurations.split_off(&from);
            let kept = from.saturating_sub(1).min(self.last.index);
            self.last = LogId::new(log.term_at(kept).unwrap_or(0), kept);
        }
        let mut first = batch
            .append
            .first()
            .map_or(Index::MAX, |entry| entry.id.index);
        if let Some(snapshot) = &batch.snapshot {
            self.snapshot = snapshot.last.index;
            let later = self.configurations.split_off(&(self.snapshot + 1));
            let members = std::mem::replace(&mut self.configurations, later)
                .into_values()
                .next_back();
            if batch.drops_log {
                (self.last, first) = (snapshot.last, self.snapshot);
                self.configurations.clear();
            } else {
                let is_own =
                    members.as_ref() == Some(&snapshot.members) && log.contains(snapshot.last);
                step.require(
                    is_own && self.snapshot <= step.prior.applied,
                    SnapshotDiffers,
                    0,
                    self.snapshot,
                );
            }
            self.configurations
                .insert(self.snapshot, snapshot.members.clone());
        }
        for entry in &batch.append {
            let follows = log.contains(self.last) && entry.id.index == self.last.index + 1;
            step.require(follows, NotWritten, 0, entry.id.index);
            self.last = entry.id;
        }
        self.configurations.extend(configurations(&batch.append));
        self.in_flight.push_back((batch.id, first));
    }

    /// Checks that the core applies nothing from a batch that is not durable yet, and that it has
    /// applied all committed entries once every batch is durable.
    fn check_durable(&self, step: &Transition<'_>) {
        let (raft, applied) = (step.raft, step.raft.applied());
        let relied_on = raft.durable().max(applied);
        for &(_, first) in &self.in_flight {
            step.require(relied_on < first, NotDurableYet, 0, relied_on);
        }

        let is_behind = applied < step.prior.commit || raft.durable() < raft.last().index;
        step.require(
            !(is_behind && self.in_flight.is_empty()),
            NotApplied,
            0,
            applied + 1,
        );
    }
}

fn configurations(entries: &[Entry]) -> impl Iterator<Item = (Index, Members)> {
    entries.iter().filter_map(|entry| match &entry.payload {
        Payload::Members(members) => Some((entry.id.index, members.clone())),
        _ => None,
    })
}
