//! The in-memory log, with the latest snapshot and the commit, applied and durable indexes. Raft
//! and primary-backup replication share it.
//!
//! ```text
//!   log     │ 1 … base │ … snapshot … applied … commit … last
//!           └ compacted┘             applied <= durable <= last
//! ```

use super::durability::Durability;
use super::entry::{Entry, HardState, Index, LogId, Opaque, Term};
use super::members::Members;
use super::output::{Event, Output};
use super::snapshot::{Recovered, Snapshot};

/// The contiguous entries after `base`. A snapshot covers everything up to `base`.
#[derive(Debug)]
pub(crate) struct Log {
    base: LogId,
    entries: Vec<Entry>,
    /// The latest snapshot.
    pub(crate) snapshot: Option<Snapshot>,
    /// Tracks which entries are durable on the local disk.
    pub(crate) durability: Durability,
    /// The highest index known to be committed.
    pub(crate) commit: Index,
    /// The highest index passed to the driver to be applied.
    pub(crate) applied: Index,
}

impl Log {
    /// Creates a log from the state recovered from disk.
    ///
    /// # Panics
    /// Panics if the entries are not contiguous from the base, or if the snapshot is outside their
    /// range. Recovery checks both.
    pub(crate) fn new(recovered: Recovered) -> Self {
        let last = recovered.last().index;
        let Recovered {
            hard_state,
            snapshot,
            base,
            entries,
        } = recovered;
        let mut indexed = entries.iter().zip(base.index + 1..);
        assert!(
            indexed.all(|(entry, index)| entry.id.index == index),
            "recovered entries must be contiguous"
        );
        let applied = snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index);
        assert!(
            (base.index..=last).contains(&applied),
            "the recovered snapshot must be within the log"
        );
        Self {
            base,
            entries,
            snapshot,
            durability: Durability::new(last, hard_state),
            commit: applied,
            applied,
        }
    }

    /// Returns the last index that the latest snapshot covers, or 0 if there is no snapshot.
    pub(crate) fn snapshot_index(&self) -> Index {
        let newest = self.snapshot.as_ref();
        newest.map_or(0, |snapshot| snapshot.last.index)
    }

    /// Stores `state` as the snapshot at `last`, the last applied entry. Discards the entries that
    /// the snapshot covers, except for the last `kept`.
    pub(crate) fn compact(&mut self, last: LogId, members: Members, state: Opaque, kept: u64) {
        let snapshot = Snapshot {
            last,
            members,
            state,
        };
        self.durability.compacted(snapshot.clone());
        self.snapshot = Some(snapshot);
        self.compact_to(last.index.saturating_sub(kept));
    }

    /// Discards the entries that the latest snapshot covers, except for the last `kept`.
    pub(crate) fn drop_entries(&mut self, kept: u64) {
        let covered = self.snapshot_index().min(self.applied);
        self.compact_to(covered.saturating_sub(kept));
    }

    /// Sets the next batch to persist, if any, and the barrier in `output`.
    pub(crate) fn take_batch<M>(&mut self, hard_state: HardState, output: &mut Output<M>) {
        let last = self.last().index;
        let append = self.range(self.durability.submitted() + 1, last).to_vec();
        output.batch = self.durability.hand_out(last, append, hard_state);
        output.barrier = self.durability.last_batch();
    }

    /// Adds the committed entries up to `durable` to `output`, to be applied. If a snapshot has
    /// replaced the log, adds nothing until the snapshot is durable, and then requests that the
    /// state machine be rebuilt from it first.
    pub(crate) fn take_committed<M>(&mut self, durable: Index, output: &mut Output<M>) {
        let upto = self.commit.min(durable);
        if self.applied < self.base.index {
            if upto < self.snapshot_index() {
                return;
            }
            self.applied = self.snapshot_index();
            output.rebuild = true;
        }
        output.committed = self.range(self.applied + 1, upto).to_vec();
        self.applied = self.applied.max(upto);
    }

    /// Returns the position of `index` in `entries`. `index` must be greater than the base.
    fn offset(&self, index: Index) -> usize {
        usize::try_from(index - self.base.index - 1)
            .expect("offsets into an in-memory log fit in usize")
    }

    /// Returns the ID of the last compacted entry, or [`LogId::ZERO`] if there is none.
    pub(crate) fn base(&self) -> LogId {
        self.base
    }

    /// Discards all entries up to and including `index`.
    pub(crate) fn compact_to(&mut self, index: Index) {
        let Some(term) = self.term_at(index).filter(|_| index > self.base.index) else {
            return;
        };
        self.entries.drain(..=self.offset(index));
        self.base = LogId::new(term, index);
    }

    /// Replaces all entries with a leader's `snapshot`. Until the snapshot is durable, the old log
    /// on disk still counts as durable up to `valid`.
    pub(crate) fn replace(&mut self, snapshot: Snapshot, valid: Index) {
        self.durability.replaced(valid, snapshot.clone());
        self.entries.clear();
        self.base = snapshot.last;
        self.commit = snapshot.last.index;
        self.snapshot = Some(snapshot);
    }

    /// Returns the ID of the last entry, or the base if the log is empty.
    pub(crate) fn last(&self) -> LogId {
        self.entries.last().map_or(self.base, |entry| entry.id)
    }

    /// Returns the term of the entry at `index`, or `None` if `index` is before the base or after
    /// the last entry.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        let entry = (index > self.base.index).then(|| self.entries.get(self.offset(index)));
        entry.flatten().map(|entry| entry.id.term)
    }

    /// Returns true if the log has an entry with the index and term of `id`.
    pub(crate) fn contains(&self, id: LogId) -> bool {
        self.term_at(id.index) == Some(id.term)
    }

    /// Returns the entries in `first..=last`, clamped to the log. The result is empty if `first` is
    /// 0.
    pub(crate) fn range(&self, first: Index, last: Index) -> &[Entry] {
        let last = last.min(self.last().index);
        let kept = first.max(self.base.index + 1);
        if first == 0 || kept > last {
            return &[];
        }
        &self.entries[self.offset(kept)..=self.offset(last)]
    }

    /// Returns the entries after `prev` that fit in `bytes_max` bytes. Always includes the first
    /// entry, if there is one, even if it exceeds the limit.
    pub(crate) fn batch_after(&self, prev: Index, bytes_max: usize) -> &[Entry] {
        let rest = self.range(prev + 1, Index::MAX);
        let mut bytes = 0_usize;
        let fits = rest.iter().take_while(|entry| {
            bytes = bytes.saturating_add(entry.payload.len() + ENTRY_OVERHEAD);
            bytes <= bytes_max
        });
        let count = fits.count().max(1).min(rest.len());
        &rest[..count]
    }

    /// Appends `entry`.
    ///
    /// # Panics
    /// Panics if the entry's index does not directly follow the last index.
    pub(crate) fn push(&mut self, entry: Entry) {
        assert_eq!(
            entry.id.index,
            self.last().index + 1,
            "the log must not have gaps"
        );
        self.entries.push(entry);
    }

    /// Removes the entries at and after `from`.
    ///
    /// Committed entries can be removed after a promotion in asynchronous or semi-synchronous
    /// replication, or if Raft runs with a seeded defect. If applied entries are removed, the state
    /// machine is rebuilt from the remaining log, as after a restart.
    pub(crate) fn truncate_from<M>(&mut self, from: Index, output: &mut Output<M>) {
        let last = self.last();
        output.events.push(Event::Truncated { from, last });
        self.commit = self.commit.min(from - 1);
        if from <= self.snapshot_index() {
            self.applied = self.applied.min(from - 1);
        } else if from <= self.applied {
            self.applied = self.snapshot_index();
            output.rebuild = true;
        }
        self.entries.truncate(self.offset(from));
        self.durability.truncated(from);
    }

    /// Returns the last entry whose index is at most `at.index` and whose term is at most
    /// `at.term`.
    ///
    /// Terms never decrease along a log, so any later entry up to `at.index` has a term above
    /// `at.term` and cannot be in a log that contains `at`. The follower calls this with the `prev`
    /// that it rejects, and the leader with the follower's hint. Each call skips entire conflicting
    /// terms, so repairing a divergent suffix takes one round trip per term instead of one per
    /// entry (Raft paper, end of section 5.3).
    pub(crate) fn last_possible_match(&self, at: LogId) -> LogId {
        let upto = at.index.min(self.last().index);
        let candidates = self.range(1, upto);
        let count = candidates.partition_point(|entry| entry.id.term <= at.term);
        if count == 0 {
            // Entries up to the base are committed, and therefore identical on all nodes.
            let is_possible = self.base.index <= at.index && self.base.term <= at.term;
            if is_possible { self.base } else { LogId::ZERO }
        } else {
            candidates[count - 1].id
        }
    }
}

/// The approximate encoded size of an entry without its payload, in bytes.
const ENTRY_OVERHEAD: usize = 24;

#[cfg(test)]
mod tests {
    use super::*;

    fn log(terms: &[Term]) -> Log {
        Log::new(Recovered::of_terms(LogId::ZERO, terms))
    }

    #[test]
    fn ranges_are_clamped_and_never_panic() {
        let log = log(&[1, 1, 2]);
        assert_eq!(log.range(2, 9).len(), 2);
        assert!(log.range(4, 9).is_empty());
        assert!(log.range(3, 2).is_empty());
        assert!(log.range(0, 2).is_empty());
        assert_eq!(log.term_at(0), Some(0));
        assert_eq!(log.term_at(4), None);
    }

    #[test]
    fn compaction_keeps_only_the_base_term() {
        let mut log = log(&[1, 1, 2, 2, 3]);
        log.compact_to(3);
        assert_eq!(log.base(), LogId::new(2, 3));
        assert_eq!(
            (log.term_at(2), log.term_at(3), log.term_at(5)),
            (None, Some(2), Some(3))
        );
        assert_eq!(log.term_at(0), None);
        assert_eq!(log.range(1, 4).len(), 1);
        assert_eq!(log.last_possible_match(LogId::new(1, 4)), LogId::ZERO);
        assert_eq!(log.last_possible_match(LogId::new(2, 9)), LogId::new(2, 4));
        log.compact_to(2);
        log.compact_to(9);
        assert_eq!(
            log.base(),
            LogId::new(2, 3),
            "compacting before the base or past the end must have no effect"
        );
        let snapshot = Snapshot {
            last: LogId::new(4, 9),
            members: Members::default(),
            state: Opaque::from(Vec::new()),
        };
        log.replace(snapshot, 0);
        assert_eq!((log.last(), log.range(1, 99).len()), (LogId::new(4, 9), 0));
    }

    #[test]
    fn last_possible_match_skips_entire_terms() {
        let log = log(&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6]);
        assert_eq!(log.last_possible_match(LogId::new(3, 11)), LogId::new(1, 3));
        assert_eq!(log.last_possible_match(LogId::new(5, 7)), LogId::new(5, 7));
        assert_eq!(log.last_possible_match(LogId::new(0, 7)), LogId::ZERO);
    }

    #[test]
    fn batch_respects_byte_limit_after_first_entry() {
        let log = log(&[1, 1, 1]);
        assert_eq!(log.batch_after(0, 0).len(), 1);
        assert_eq!(log.batch_after(0, 2 * ENTRY_OVERHEAD).len(), 2);
        assert_eq!(log.batch_after(3, 1000).len(), 0);
    }
}
