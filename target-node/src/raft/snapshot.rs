//! Log compaction and snapshot installation (Raft paper section 7).
//!
//! ```text
//!   log     │ 1 … base │ trailing entries │ … applied … last
//!           └ compacted┘                  ▲
//!                                snapshot at `last`: base <= snapshot <= applied
//! ```
//!
//! If a follower needs a compacted entry, the leader sends its snapshot one chunk at a time. The
//! follower responds with the number of bytes received, so a lost chunk is simply resent. It
//! handles a complete snapshot as follows:
//!
//! | the snapshot's last entry is | the follower |
//! |---|---|
//! | already committed on the follower | ignores the snapshot and reports its commit index |
//! | in the follower's log | advances its commit index and keeps its log |
//! | not in the follower's log | discards its entire log and installs the snapshot |

use std::num::NonZeroUsize;

use super::Raft;
use super::chunks::PartialSnapshot;
use super::entry::{Entry, HardState, Index, LogId, NodeId, Opaque};
use super::members::Members;
use super::message::{AppendOutcome, Body};
use super::output::Event;
use crate::defect::SeededDefect;

/// The state of the state machine after applying the log up to one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The last entry that the snapshot covers.
    pub last: LogId,
    /// The cluster configuration at `last`.
    pub members: Members,
    /// The serialized state machine.
    pub state: Opaque,
}

/// The persistent state that a node recovers from disk at startup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The persisted term and vote.
    pub hard_state: HardState,
    /// The latest snapshot, if any.
    pub snapshot: Option<Snapshot>,
    /// The entry that precedes `entries`. Its index is at most the snapshot's.
    pub base: LogId,
    /// The log entries, contiguous from `base.index + 1`.
    pub entries: Vec<Entry>,
}

impl Recovered {
    /// Returns the ID of the last entry, or `base` if there are no entries.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.entries.last().map_or(self.base, |entry| entry.id)
    }

    /// Returns true if the log contains the entry `id`. An entry at or before `base` is assumed to
    /// be in the snapshot, because its term cannot be checked.
    #[must_use]
    pub fn holds(&self, id: LogId) -> bool {
        let Some(position) = id.index.checked_sub(self.base.index + 1) else {
            return true;
        };
        let entry = usize::try_from(position)
            .ok()
            .and_then(|position| self.entries.get(position));
        entry.is_some_and(|entry| entry.id == id)
    }
}

impl Raft {
    /// Sets the minimum number of chunks per snapshot, so that even small snapshots are split.
    pub(crate) fn with_snapshot_chunks(self, snapshot_chunks: NonZeroUsize) -> Self {
        Self {
            snapshot_chunks,
            ..self
        }
    }

    pub(super) fn chunk_bytes(&self) -> usize {
        let limit = self.config.chunk_bytes_max;
        match (self.snapshot(), self.snapshot_chunks.get()) {
            (Some(newest), chunks @ 2..) => newest
                .state
                .as_bytes()
                .len()
                .div_ceil(chunks)
                .clamp(1, limit),
            _ => limit,
        }
    }

    /// Stores `state` as a snapshot at the applied index and compacts the log, keeping
    /// [`Config::trailing_entries`](super::Config) for slow followers. Does nothing if a snapshot
    /// already covers the applied index.
    pub fn compact(&mut self, state: Opaque) {
        if self.log.applied <= self.snapshot_index() {
            return;
        }
        let term = self.log.term_at(self.log.applied);
        let term = term.expect("the last applied entry is within the log");
        let last = LogId::new(term, self.log.applied);
        let members = self.settle_members();
        self.record(Event::Compacted { last });
        let kept = self.config.trailing_entries;
        self.log.compact(last, members, state, kept);
    }

    /// Discards the entries that the latest snapshot covers, except for the last `kept`.
    pub fn drop_entries(&mut self, kept: u64) {
        self.log.drop_entries(kept);
    }

    /// Returns the latest snapshot, if any.
    #[must_use]
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.log.snapshot.as_ref()
    }

    /// Returns the last index that the latest snapshot covers, or 0 if there is no snapshot.
    #[must_use]
    pub fn snapshot_index(&self) -> Index {
        self.log.snapshot_index()
    }

    /// Returns the ID of the last compacted entry, which precedes the first entry in the log.
    #[must_use]
    pub fn base(&self) -> LogId {
        self.log.base()
    }

    /// Handles one chunk of the leader's snapshot. `part.state` holds the bytes at `offset` of a
    /// snapshot of `total` bytes.
    pub(super) fn handle_snapshot(
        &mut self,
        leader: NodeId,
        part: Snapshot,
        offset: u64,
        total: u64,
    ) {
        let last = part.last;
        if last.index <= self.log.commit {
            self.partial_snapshot = PartialSnapshot::default();
            return self.accept(leader, self.log.commit);
        }
        let mut received = self.partial_snapshot.resume(self.hard_state.term, last);
        if offset == received || self.has_defect(SeededDefect::ChunksAsTheyCome) {
            received = self.partial_snapshot.push(&part.state);
        }
        if received < total {
            return self.send(leader, Body::SnapshotResponse { last, received });
        }
        let state = self.partial_snapshot.take();
        self.install(Snapshot { state, ..part });
        self.accept(leader, last.index);
    }

    fn accept(&mut self, leader: NodeId, matched: Index) {
        self.send(
            leader,
            Body::AppendResponse(AppendOutcome::Accepted { matched }),
        );
    }

    fn install(&mut self, snapshot: Snapshot) {
        let last = snapshot.last;
        let drops_suffix = self.has_defect(SeededDefect::SnapshotDropsTail);
        if self.log.contains(last) && !drops_suffix {
            return self.learn_commit(last.index);
        }
        self.record(Event::Installed { last });
        let members = snapshot.members.clone();
        self.log.replace(snapshot, self.log.commit);
        self.on_installed(members, last.index);
    }
}

#[cfg(test)]
impl Recovered {
    /// Returns a log with one no-op entry after `base` for each element of `terms`.
    pub(crate) fn of_terms(base: LogId, terms: &[u64]) -> Self {
        let entry = |(&term, index)| Entry {
            id: LogId::new(term, index),
            payload: super::Payload::Noop,
        };
        Self {
            base,
            entries: terms.iter().zip(base.index + 1..).map(entry).collect(),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::ChaCha8Rng;

    use super::super::Config;
    use super::super::progress::Progress;
    use super::*;

    /// Returns the chunk sizes for a snapshot of `bytes` bytes and a minimum of `chunks` chunks.
    fn sizes(bytes: usize, chunks: usize) -> Vec<usize> {
        let last = LogId::new(1, 1);
        let snapshot = Snapshot {
            last,
            members: Members::of([1].into()),
            state: vec![0; bytes].into(),
        };
        let recovered = Recovered {
            snapshot: Some(snapshot.clone()),
            base: last,
            ..Recovered::default()
        };
        let rng = ChaCha8Rng::seed_from_u64(1);
        let raft = Raft::new(Config::new(1, [1].into()), recovered, rng).unwrap();
        let raft = raft.with_snapshot_chunks(chunks.try_into().unwrap());
        let mut progress = Progress::new(1);
        progress.begin_snapshot(snapshot);
        let mut sizes = Vec::new();
        while let Some(Body::Snapshot { offset, chunk, .. }) =
            progress.take_chunk(raft.chunk_bytes())
            && let size @ 1.. = chunk.as_bytes().len()
        {
            sizes.push(size);
            progress.received(last, offset + size as u64);
        }
        sizes
    }

    #[test]
    fn chunks_respect_requested_count_and_size_limit() {
        assert_eq!(sizes(100, 1), [100]);
        assert_eq!(sizes(100, 3), [34, 34, 32]);
        assert_eq!(sizes(2, 3), [1, 1]);
        assert_eq!(sizes(3 << 16, 2), [1 << 16; 3]);
    }
}
