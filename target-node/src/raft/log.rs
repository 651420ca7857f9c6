//! A node's log: all entries in memory, however much of it is durable, with the newest snapshot and
//! how far the node is. Every core with one log has it: Raft, and primary and backups.
//!
//! ```text
//!   log     │ 1 … base │ … snapshot … applied … commit … last
//!           └─ gone ───┘             applied <= durable <= last
//! ```

use super::durability::Durability;
use super::entry::{Entry, HardState, Index, LogId, Opaque, Term};
use super::members::Members;
use super::output::{Event, Output};
use super::snapshot::{Recovered, Snapshot};

/// A contiguous run of entries behind a base, which a snapshot covers.
#[derive(Debug)]
pub(crate) struct Log {
    base: LogId,
    entries: Vec<Entry>,
    /// The newest snapshot.
    pub(crate) snapshot: Option<Snapshot>,
    /// How much of it is on this node's disk.
    pub(crate) durability: Durability,
    /// The highest index known to be committed.
    pub(crate) commit: Index,
    /// The highest index handed out for applying.
    pub(crate) applied: Index,
}

impl Log {
    /// The log that recovery read back.
    ///
    /// # Panics
    /// If the entries are not contiguous from the base, or the snapshot lies outside of them:
    /// recovery has checked that.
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
            "recovered entries are contiguous"
        );
        let applied = snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index);
        assert!(
            (base.index..=last).contains(&applied),
            "a recovered snapshot lies within the log"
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

    /// The last entry in the newest snapshot; 0 where there is none.
    pub(crate) fn snapshot_index(&self) -> Index {
        let newest = self.snapshot.as_ref();
        newest.map_or(0, |snapshot| snapshot.last.index)
    }

    /// Takes the state right after the last applied entry as a snapshot, and drops the entries that
    /// it stands for, but for the last `kept` of them.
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

    /// Drops the entries that the newest snapshot stands for, but for the last `kept` of them.
    pub(crate) fn drop_entries(&mut self, kept: u64) {
        let covered = self.snapshot_index().min(self.applied);
        self.compact_to(covered.saturating_sub(kept));
    }

    /// Puts into an output what has to be made durable now, if anything, and the barrier.
    pub(crate) fn take_batch<M>(&mut self, hard_state: HardState, output: &mut Output<M>) {
        let last = self.last().index;
        let append = self.range(self.durability.submitted() + 1, last).to_vec();
        output.batch = self.durability.hand_out(last, append, hard_state);
        output.barrier = self.durability.last_batch();
    }

    /// Puts into an output what may be applied now: committed, and among the entries up to
    /// `durable`. Where a snapshot came in place of the log, that is nothing until the snapshot is
    /// durable, and then the state has to be built again from it first.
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

    /// Where the entry of an index above the base stands in the vector.
    fn place(&self, index: Index) -> usize {
        usize::try_from(index - self.base.index - 1)
            .expect("a log that fits in memory has places that fit in usize")
    }

    /// The entry before the first; [`LogId::ZERO`] where nothing was ever dropped.
    pub(crate) fn base(&self) -> LogId {
        self.base
    }

    /// Drops all entries up to `index`.
    pub(crate) fn compact_to(&mut self, index: Index) {
        let Some(term) = self.term_at(index).filter(|_| index > self.base.index) else {
            return;
        };
        self.entries.drain(..=self.place(index));
        self.base = LogId::new(term, index);
    }

    /// A leader's snapshot takes the place of all entries. What was on the disk still counts up to
    /// `valid`, until the snapshot is there.
    pub(crate) fn replace(&mut self, snapshot: Snapshot, valid: Index) {
        self.durability.replaced(valid, snapshot.clone());
        self.entries.clear();
        self.base = snapshot.last;
        self.commit = snapshot.last.index;
        self.snapshot = Some(snapshot);
    }

    /// The last entry's name, the base where there is none.
    pub(crate) fn last(&self) -> LogId {
        self.entries.last().map_or(self.base, |entry| entry.id)
    }

    /// The term of the entry at `index`, the base included; none beyond the last, and none for
    /// what was dropped.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        let entry = (index > self.base.index).then(|| self.entries.get(self.place(index)));
        entry.flatten().map(|entry| entry.id.term)
    }

    /// True where the log has just this entry.
    pub(crate) fn contains(&self, id: LogId) -> bool {
        self.term_at(id.index) == Some(id.term)
    }

    /// The entries from `first` to `last`, both included, as far as the log has them; none where
    /// `first` is beyond `last` or beyond the log.
    pub(crate) fn range(&self, first: Index, last: Index) -> &[Entry] {
        let last = last.min(self.last().index);
        let kept = first.max(self.base.index + 1);
        if first == 0 || kept > last {
            return &[];
        }
        &self.entries[self.place(kept)..=self.place(last)]
    }

    /// A prefix of what lies behind `prev`, with at least one entry if there is any, and no more
    /// payload than `bytes_max` unless a single entry has more.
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

    /// Puts an entry at the end.
    ///
    /// # Panics
    /// If it does not follow the last one.
    pub(crate) fn push(&mut self, entry: Entry) {
        assert_eq!(entry.id.index, self.last().index + 1, "the log has no gaps");
        self.entries.push(entry);
    }

    /// Drops the entry at `from` and all behind it.
    ///
    /// Some of that may be committed: after a promotion in a weak mode, or where Raft bears a
    /// breach, as with a seeded defect. The state is what the log says, so it is then built again
    /// from what is left, as after a restart.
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
        self.entries.truncate(self.place(from));
        self.durability.truncated(from);
    }

    /// The highest entry at or below `at.index` whose term is not above `at.term`.
    ///
    /// Terms never fall along a log, so every entry above it has a term above `at.term` and can
    /// not be in a log whose entry at `at.index` has term `at.term`. Both sides use it: the
    /// follower on the `prev` that it refuses, the leader on the follower's hint. Each step skips
    /// a whole run of conflicting terms, so a divergent tail costs one exchange a term instead of
    /// one an entry (Raft paper, end of section 5.3).
    pub(crate) fn last_possible_match(&self, at: LogId) -> LogId {
        let upto = at.index.min(self.last().index);
        let candidates = self.range(1, upto);
        let count = candidates.partition_point(|entry| entry.id.term <= at.term);
        if count == 0 {
            // Below the base nothing is known but that it is committed, and so the same everywhere.
            let is_possible = self.base.index <= at.index && self.base.term <= at.term;
            if is_possible { self.base } else { LogId::ZERO }
        } else {
            candidates[count - 1].id
        }
    }
}

/// What an entry costs on the wire beside its payload, roughly.
const ENTRY_OVERHEAD: usize = 24;

#[cfg(test)]
mod tests {
    use super::super::entry::Payload;
    use super::*;

    fn log(terms: &[Term]) -> Log {
        let entries = terms.iter().zip(1..);
        let entry = |(&term, index)| Entry {
            id: LogId::new(term, index),
            payload: Payload::Noop,
        };
        Log::new(Recovered {
            entries: entries.map(entry).collect(),
            ..Recovered::default()
        })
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
    fn a_compacted_log_knows_its_base_and_nothing_before_it() {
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
            "neither back nor beyond the end"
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
    fn the_possible_match_skips_whole_terms() {
        let log = log(&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6]);
        assert_eq!(log.last_possible_match(LogId::new(3, 11)), LogId::new(1, 3));
        assert_eq!(log.last_possible_match(LogId::new(5, 7)), LogId::new(5, 7));
        assert_eq!(log.last_possible_match(LogId::new(0, 7)), LogId::ZERO);
    }

    #[test]
    fn a_batch_has_one_entry_at_least_and_stops_at_the_byte_limit() {
        let log = log(&[1, 1, 1]);
        assert_eq!(log.batch_after(0, 0).len(), 1);
        assert_eq!(log.batch_after(0, 2 * ENTRY_OVERHEAD).len(), 2);
        assert_eq!(log.batch_after(3, 1000).len(), 0);
    }
}
