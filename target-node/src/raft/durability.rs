//! How much of the log is on this node's own disk.

use std::collections::VecDeque;

use super::entry::{Entry, HardState, Index};
use super::output::{Batch, BatchId};
use super::snapshot::Snapshot;

/// Follows what was handed out for persisting, and what of it is known to be durable.
///
/// ```text
/// index       1 ── durable ────────── submitted ─────── last
///             │ on disk │ in batches under way │ not yet handed out │
/// ```
///
/// A truncation lowers every mark at once, also those of the batches under way: when such a batch
/// is then reported, it proves only the part of it that is still in the log. A count of entries
/// or a comparison of indexes would take the report for entries that were put there later.
#[derive(Debug)]
pub(crate) struct Durability {
    durable: Index,
    submitted: Index,
    submitted_hard_state: HardState,
    truncate_from: Option<Index>,
    /// Not yet handed out, and whether it stands for the whole log.
    snapshot: Option<(Snapshot, bool)>,
    last_batch: BatchId,
    /// Batches under way, each with the end of what is still in the log when it is durable.
    in_flight: VecDeque<(BatchId, Index)>,
}

impl Durability {
    /// After recovery: everything that was read back is durable.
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

    /// Up to where the log is on this node's disk.
    pub(crate) fn durable(&self) -> Index {
        self.durable
    }

    /// The last batch handed out.
    pub(crate) fn last_batch(&self) -> BatchId {
        self.last_batch
    }

    /// The number of the batch to come.
    pub(crate) fn next_batch(&self) -> BatchId {
        self.last_batch + 1
    }

    /// True where this batch was handed out, and is durable.
    pub(crate) fn has(&self, batch: BatchId) -> bool {
        let first_missing = self
            .in_flight
            .front()
            .map_or(self.next_batch(), |&(id, _)| id);
        batch < first_missing
    }

    /// The log was cut before `first`.
    pub(crate) fn truncated(&mut self, first: Index) {
        let kept = first - 1;
        if kept < self.submitted {
            self.truncate_from = Some(self.truncate_from.map_or(first, |cut| cut.min(first)));
            self.submitted = kept;
        }
        self.durable = self.durable.min(kept);
        for (_, end) in &mut self.in_flight {
            *end = (*end).min(kept);
        }
    }

    /// A snapshot of the node's own state was taken.
    pub(crate) fn compacted(&mut self, snapshot: Snapshot) {
        self.snapshot = Some((snapshot, false));
    }

    /// True where a snapshot waits for the next batch.
    pub(crate) fn has_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    /// The whole log gave way to a snapshot. On the disk there is the old one until a batch says
    /// otherwise; of it only what is committed, up to `commit`, still means anything.
    pub(crate) fn replaced(&mut self, commit: Index, snapshot: Snapshot) {
        self.durable = self.durable.min(commit);
        for (_, end) in &mut self.in_flight {
            *end = (*end).min(commit);
        }
        self.submitted = snapshot.last.index;
        self.snapshot = Some((snapshot, true));
    }

    /// The last entry handed out that is still in the log.
    pub(crate) fn submitted(&self) -> Index {
        self.submitted
    }

    /// What has to be persisted now: the cut, and `append`, the entries behind `submitted` up to
    /// `last`; none where nothing changed.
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

    /// Every batch up to `batch` is durable.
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
    use super::super::entry::{LogId, Payload};
    use super::*;
    use std::ops::RangeInclusive;

    const HARD: HardState = HardState {
        term: 1,
        vote: None,
    };

    fn entries(indexes: RangeInclusive<Index>) -> Vec<Entry> {
        let entry = |index| Entry {
            id: LogId::new(1, index),
            payload: Payload::Noop,
        };
        indexes.map(entry).collect()
    }

    #[test]
    fn entries_replaced_while_their_batch_was_under_way_do_not_count_as_durable() {
        let mut durability = Durability::new(0, HARD);
        let first = durability.hand_out(5, entries(1..=5), HARD).unwrap();
        durability.truncated(3);
        assert_eq!(durability.submitted(), 2);
        let second = durability.hand_out(6, entries(3..=6), HARD).unwrap();
        assert_eq!(second.truncate_from, Some(3));
        durability.persisted(first.id);
        assert_eq!(durability.durable(), 2);
        durability.persisted(second.id);
        assert_eq!(durability.durable(), 6);
    }

    #[test]
    fn what_was_never_handed_out_needs_no_cut_on_disk() {
        let mut durability = Durability::new(4, HARD);
        durability.truncated(6);
        assert!(durability.hand_out(4, Vec::new(), HARD).is_none());
    }

    #[test]
    fn a_new_vote_alone_makes_a_batch() {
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
