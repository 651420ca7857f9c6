//! Snapshots: the state at one index in place of all entries up to it (Raft paper section 7).
//!
//! ```text
//!   log     │ 1 … base │ trailing entries │ … applied … last
//!           └─ gone ───┘                  ▲
//!                                snapshot at `last`: base <= snapshot <= applied
//! ```
//!
//! A leader sends its snapshot to a follower that needs an entry before its base, a chunk at a
//! time; each is answered with how much has come, so a lost one is simply sent again. What a
//! follower does with a whole one:
//!
//! | the follower has | it |
//! |---|---|
//! | committed as far | ignores it, and tells how far it is |
//! | the snapshot's last entry in its log | learns that it is committed; its log stays |
//! | neither | drops its whole log, and takes the state |

use std::num::NonZeroUsize;

use super::Raft;
use super::chunks::PartialSnapshot;
use super::entry::{Entry, HardState, Index, LogId, NodeId, Opaque};
use super::members::Members;
use super::message::{AppendOutcome, Body};
use super::output::Event;
use crate::defect::SeededDefect;

/// The state machine right after one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The entry.
    pub last: LogId,
    /// The configuration there.
    pub members: Members,
    /// The state, as the state machine writes it.
    pub state: Opaque,
}

/// What recovery read back from the disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Term and vote.
    pub hard_state: HardState,
    /// The newest snapshot, if any.
    pub snapshot: Option<Snapshot>,
    /// The entry before `entries`; it is not above the snapshot.
    pub base: LogId,
    /// The log, contiguous from `base.index + 1`.
    pub entries: Vec<Entry>,
}

impl Recovered {
    /// The last entry, or the one before the first.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.entries.last().map_or(self.base, |entry| entry.id)
    }

    /// True where this entry is in the log, or in the snapshot for all that can be told.
    #[must_use]
    pub fn holds(&self, id: LogId) -> bool {
        let Some(place) = id.index.checked_sub(self.base.index + 1) else {
            return true;
        };
        let entry = usize::try_from(place)
            .ok()
            .and_then(|place| self.entries.get(place));
        entry.is_some_and(|entry| entry.id == id)
    }
}

impl Raft {
    /// Sends even a small snapshot in so many chunks.
    pub(crate) fn with_snapshot_chunks(self, snapshot_chunks: NonZeroUsize) -> Self {
        Self {
            snapshot_chunks,
            ..self
        }
    }

    pub(super) fn chunk_bytes(&self) -> usize {
        let most = self.config.chunk_bytes_max;
        match (self.snapshot(), self.snapshot_chunks.get()) {
            (Some(newest), chunks @ 2..) => newest
                .state
                .as_bytes()
                .len()
                .div_ceil(chunks)
                .clamp(1, most),
            _ => most,
        }
    }

    /// Takes the state right after the last entry handed out for applying as a snapshot, and drops
    /// entries that it makes superfluous, but for a few that slow followers may still ask for.
    /// Nothing where there is one already.
    pub fn compact(&mut self, state: Opaque) {
        if self.log.applied <= self.snapshot_index() {
            return;
        }
        let term = self.log.term_at(self.log.applied);
        let term = term.expect("what was applied is in the log, or in a snapshot");
        let last = LogId::new(term, self.log.applied);
        let members = self.settle_members();
        self.record(Event::Compacted { last });
        let kept = self.config.trailing_entries;
        self.log.compact(last, members, state, kept);
    }

    /// Drops the entries that the newest snapshot stands for, but for the last `kept` of them.
    pub fn drop_entries(&mut self, kept: u64) {
        self.log.drop_entries(kept);
    }

    /// The newest snapshot.
    #[must_use]
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.log.snapshot.as_ref()
    }

    /// The last entry in the newest snapshot; 0 where there is none.
    #[must_use]
    pub fn snapshot_index(&self) -> Index {
        self.log.snapshot_index()
    }

    /// The entry before the first that the log still has.
    #[must_use]
    pub fn base(&self) -> LogId {
        self.log.base()
    }

    /// A chunk of the leader's snapshot: `part.state` is what stands at `offset` of `total` bytes.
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
        if offset == received || self.carries(SeededDefect::ChunksAsTheyCome) {
            received = self.partial_snapshot.push(&part.state);
        }
        if received < total {
            return self.say(leader, Body::SnapshotResponse { last, received });
        }
        let state = self.partial_snapshot.take();
        self.install(Snapshot { state, ..part });
        self.accept(leader, last.index);
    }

    fn accept(&mut self, leader: NodeId, matched: Index) {
        self.say(
            leader,
            Body::AppendResponse(AppendOutcome::Accepted { matched }),
        );
    }

    fn install(&mut self, snapshot: Snapshot) {
        let last = snapshot.last;
        let is_wasteful = self.carries(SeededDefect::SnapshotDropsTail);
        if self.log.contains(last) && !is_wasteful {
            return self.learn_commit(last.index);
        }
        self.record(Event::Installed { last });
        let members = snapshot.members.clone();
        self.log.replace(snapshot, self.log.commit);
        self.note_installed(members, last.index);
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::ChaCha8Rng;

    use super::super::Config;
    use super::super::progress::Progress;
    use super::*;

    /// The sizes of the chunks in which a state of so many bytes is sent.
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
    fn a_snapshot_is_sent_in_as_many_chunks_as_asked_for_and_none_is_too_large() {
        assert_eq!(sizes(100, 1), [100]);
        assert_eq!(sizes(100, 3), [34, 34, 32]);
        assert_eq!(sizes(2, 3), [1, 1]);
        assert_eq!(sizes(3 << 16, 2), [1 << 16; 3]);
    }
}
