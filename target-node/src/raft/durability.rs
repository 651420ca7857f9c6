//! Tracks which prefix of the log is durable on the local disk.

use std::collections::VecDeque;

use super::entry::{Entry, HardState, Index};
use super::output::{Batch, BatchId};
use super::snapshot::Snapshot;

/// Tracks the batches submitted to storage, and which of them are durable.
///
/// ```text
/// index       1 ── durable ────────── submitted ─────── last
///             │ on disk │ in flight to storage │ not yet submitted  │
/// ```
///
/// A truncation lowers all of these marks, including the end of each in-flight batch. When such a
/// batch completes, only the part that is still in the log becomes durable. Otherwise its
/// completion would be credited to the entries that replaced the truncated ones.
#[derive(Debug)]
pub(crate) struct Durability {
    durable: Index,
    submitted: Index,
    submitted_hard_state: HardState,
    truncate_from: Option<Index>,
    /// A snapshot that has not been submitted yet, and whether it replaces the entire log.
    snapshot: Option<(Snapshot, bool)>,
    last_batch: BatchId,
    /// The in-flight batches, each with the index up to which it will make the log durable.
    in_flight: VecDeque<(BatchId, Index)>,
}

impl Durability {
    /// Creates the state after recovery, when the log is durable up to `last`.
    pub(crate) fn new(last: Index, hard_state: HardState) -> Self {
        Self {
            durable: last,
            submitted: last,
            submitted_hard_state: hard_state,
            truncate_from: None,
            snapshot: None,
            last_batch: 0,
            in_flight: VecDeque::new(),
        }
    }

    /// Returns the highest durable log index.
    pub(crate) fn durable(&self) -> Index {
        self.durable
    }

    /// Returns the ID of the most recently submitted batch.
    pub(crate) fn last_batch(&self) -> BatchId {
        self.last_batch
    }

    /// Returns the ID that the next batch will have.
    pub(crate) fn next_batch(&self) -> BatchId {
        self.last_batch + 1
    }

    /// Returns true if `batch` has been submitted and is durable.
    pub(crate) fn has(&self, batch: BatchId) -> bool {
        let first_missing = self
            .in_flight
            .front()
            .map_or(self.next_batch(), |&(id, _)| id);
        batch < first_missing
    }

    /// Records that the entries at and after `first` were truncated.
    pub(crate) fn truncated(&mut self, first: Index) {
        let kept = first - 1;
        if kept < self.submitted {
            self.truncate_from = Some(
                self.truncate_from
                    .map_or(first, |pending| pending.min(first)),
            );
            self.submitted = kept;
        }
        self.durable = self.durable.min(kept);
        for (_, end) in &mut self.in_flight {
            *end = (*end).min(kept);
        }
    }

    /// Queues a snapshot of this node's own state for the next batch.
    pub(crate) fn compacted(&mut self, snapshot: Snapshot) {
        self.snapshot = Some((snapshot, false));
    }

    /// Returns true if a snapshot is queued for the next batch.
    pub(crate) fn has_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Queues a snapshot that replaces the entire log. The old log stays on disk until that batch
    /// is durable, but only its committed prefix, up to `commit`, remains valid.
    pub(crate) fn replaced(&mut self, commit: Index, snapshot: Snapshot) {
        self.durable = self.durable.min(commit);
        for (_, end) in &mut self.in_flight {
            *end = (*end).min(commit);
        }
        self.submitted = snapshot.last.index;
        self.snapshot = Some((snapshot, true));
    }

    /// Returns the highest submitted index that is still in the log.
    pub(crate) fn submitted(&self) -> Index {
        self.submitted
    }

    /// Returns the next batch to persist, or `None` if nothing has changed. `append` must contain
    /// the entries after [`Self::submitted`], up to `last`.
    pub(crate) fn hand_out(
        &mut self,
        last: Index,
        append: Vec<Entry>,
        hard_state: HardState,
    ) -> Option<Batch> {
        let is_hard_state_new = hard_state != self.submitted_hard_state;
        let is_log_new = self.truncate_from.is_some() || self.submitted != last;
        if !is_hard_state_new && !is_log_new && self.snapshot.is_none() {
            return None;
        }
        let (snapshot, drops_log) = self.snapshot.take().unzip();
        let batch = Batch {
            id: self.next_batch(),
            hard_state: is_hard_state_new.then_some(hard_state),
            truncate_from: self.truncate_from.take(),
            snapshot,
            drops_log: drops_log.unwrap_or(false),
            append,
        };
        self.last_batch = batch.id;
        self.submitted_hard_state = hard_state;
        self.submitted = last;
        self.in_flight.push_back((batch.id, last));
        Some(batch)
    }

    /// Records that all batches up to and including `batch` are durable.
    pub(crate) fn persisted(&mut self, batch: BatchId) {
        while let Some(&(id, end)) = self.in_flight.front()
            && id <= batch
        {
            self.durable = self.durable.max(end);
            self.in_flight.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{LogId, Recovered};
    use super::*;

    const HARD: HardState = HardState {
        term: 1,
        vote: None,
    };

    fn entries(after: Index, count: usize) -> Vec<Entry> {
        Recovered::of_terms(LogId::new(1, after), &vec![1; count]).entries
    }

    #[test]
    fn entries_replaced_in_flight_are_not_durable() {
        let mut durability = Durability::new(0, HARD);
        let first = durability.hand_out(5, entries(0, 5), HARD).unwrap();
        durability.truncated(3);
        assert_eq!(durability.submitted(), 2);
        let second = durability.hand_out(6, entries(2, 4), HARD).unwrap();
        assert_eq!(second.truncate_from, Some(3));
        durability.persisted(first.id);
        assert_eq!(durability.durable(), 2);
        durability.persisted(second.id);
        assert_eq!(durability.durable(), 6);
    }

    #[test]
    fn truncating_unsubmitted_entries_needs_no_batch() {
        let mut durability = Durability::new(4, HARD);
        durability.truncated(6);
        assert!(durability.hand_out(4, Vec::new(), HARD).is_none());
    }

    #[test]
    fn vote_change_alone_produces_a_batch() {
        let mut durability = Durability::new(4, HARD);
        let vote = HardState {
            term: 1,
            vote: Some(2),
        };
        let batch = durability.hand_out(4, Vec::new(), vote).unwrap();
        assert_eq!(batch.hard_state, Some(vote));
        assert!(durability.hand_out(4, Vec::new(), vote).is_none());
    }
}
