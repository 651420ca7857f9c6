//! What seeded defects make of the state machine, its snapshots and the way to the disk.

use std::collections::{BTreeMap, VecDeque};
use std::fs;

use super::event_loop::EventLoop;
use super::{Driver, ReplicatedLog};
use crate::defect::SeededDefect;
use crate::machine::{Applied, Machine, Outcome, Proposal, SessionId};
use crate::raft::{Batch, Entry, Index, Opaque, Payload, Role};

/// What only seeded defects keep.
#[derive(Debug, Default)]
pub(super) struct DefectState {
    /// Batches that wait for their commit.
    unwritten: VecDeque<Batch>,
    /// What the file beside the log says.
    stored_commit: Index,
    /// What was applied at the start.
    first_applied: Index,
    /// Nothing is applied any more.
    pub(super) is_stalled: bool,
    /// The answers that this node gave while it led, by session and number.
    answers: BTreeMap<(SessionId, u64), Applied>,
}

/// The file beside the log.
const COMMIT_FILE: &str = "commit";

fn proposal_of(entry: &Entry) -> Option<Proposal> {
    match &entry.payload {
        Payload::Command(bytes) => Proposal::decode(bytes),
        Payload::Noop | Payload::Members(_) => None,
    }
}

impl<C: ReplicatedLog> Driver<C> {
    /// Whether this defect is switched on.
    pub(super) fn carries(&self, defect: SeededDefect) -> bool {
        self.parts.settings.raft.defects.carries(defect)
    }

    /// What a start does to all that was read back.
    pub(super) fn misread(&mut self) {
        let log = self.core.log();
        self.unsound.first_applied = log.applied;
        if self.carries(SeededDefect::AppliedNotPersisted) {
            for entry in log.range(1, log.applied) {
                self.machine.apply(entry.id, &entry.payload);
            }
        }
        if self.carries(SeededDefect::CommitAheadOfLog)
            && let Ok(bytes) = fs::read(self.parts.settings.args.data_dir.join(COMMIT_FILE))
            && let Ok(bytes) = bytes.try_into()
        {
            let (commit, last) = (Index::from_le_bytes(bytes), log.last().index);
            assert!(
                commit <= last,
                "commit {commit} is beyond the log's end, {last}"
            );
        }
    }

    /// Hands a batch to the disk.
    pub(super) fn persist(&mut self, batch: Option<Batch>) {
        let commit = self.core.log().commit;
        if self.carries(SeededDefect::CommitAheadOfLog) && commit > self.unsound.stored_commit {
            let path = self.parts.settings.args.data_dir.join(COMMIT_FILE);
            if fs::write(path, commit.to_le_bytes()).is_ok() {
                self.unsound.stored_commit = commit;
            }
        }
        if !self.carries(SeededDefect::PersistOnCommit) {
            return self.parts.outbox.persist(batch);
        }
        if let Some(batch) = batch {
            if !batch.append.is_empty() {
                self.persisted(batch.id);
            }
            self.unsound.unwritten.push_back(batch);
        }
        let is_due = |batch: &mut Batch| batch.append.iter().all(|new| new.id.index <= commit);
        while let Some(batch) = self.unsound.unwritten.pop_front_if(is_due) {
            self.parts.outbox.persist(Some(batch));
        }
    }

    /// Whether reads are answered from whatever state there is.
    pub(super) fn reads_unasked(&self) -> bool {
        let log = self.core.log();
        self.carries(SeededDefect::ServesBeforeReplay) && log.applied == self.unsound.first_applied
    }

    /// The answer to a repeated request that only this leader knows of.
    pub(super) fn remembered_answer(&self, proposal: &Proposal) -> Option<Applied> {
        let request = proposal.request_id?;
        self.unsound
            .answers
            .get(&(request.session, request.seq))
            .cloned()
    }

    /// A write that another node forwarded was applied.
    pub(super) fn applied_forwarded(&mut self, entry: &Entry) {
        if self.carries(SeededDefect::ProposedAgainOnApply)
            && let Payload::Command(bytes) = &entry.payload
        {
            // Who does not lead any more proposes nothing.
            let _ = self.core.propose(bytes.clone());
        }
    }

    /// What an entry comes to, as its client is told.
    pub(super) fn perform(&mut self, entry: &Entry) -> Option<Applied> {
        if self.parts.settings.raft.defects.is_empty() {
            return self.machine.apply(entry.id, &entry.payload);
        }
        let mut applied = self.misapply(entry)?;
        if let Outcome::Cas { succeeded, .. } = &mut applied.outcome {
            self.unsound.is_stalled = !*succeeded && self.carries(SeededDefect::ApplyErrorStalls);
            *succeeded |= self.carries(SeededDefect::CasResultGuessed);
        }
        Some(applied)
    }

    fn misapply(&mut self, entry: &Entry) -> Option<Applied> {
        let (id, leads) = (entry.id, self.core.role() == Role::Leader);
        let is_first = id.index == self.core.log().snapshot_index() + 1;
        if self.carries(SeededDefect::SkippedBehindSnapshot) && is_first
            || self.carries(SeededDefect::FollowersDoNotApply) && !leads
        {
            // Its client is told what it would have come to.
            let told = self.machine.clone().apply(id, &entry.payload);
            self.machine.apply(id, &Payload::Noop);
            return told;
        }
        if self.carries(SeededDefect::ClockInApply) {
            self.machine.advance(self.now * self.parts.tick_ms());
        }
        let is_in_memory = self.carries(SeededDefect::DedupInLeaderMemory);
        if (is_in_memory || self.carries(SeededDefect::RepeatAppliedAgain))
            && let Some(mut proposal) = proposal_of(entry)
            && let Some(request) = proposal.request_id.take()
        {
            let applied = self
                .machine
                .apply(id, &Payload::Command(proposal.encode()))?;
            if is_in_memory && leads {
                self.unsound
                    .answers
                    .insert((request.session, request.seq), applied.clone());
            }
            return Some(applied);
        }
        self.machine.apply(id, &entry.payload)
    }

    /// Entries that are committed together, in the order in which they are applied.
    pub(super) fn in_turn(&self, mut committed: Vec<Entry>) -> Vec<Entry> {
        if self.carries(SeededDefect::AppliedInReverse) {
            committed.reverse();
        }
        committed
    }

    /// The state, for a snapshot.
    pub(super) fn encode_state(&self) -> Opaque {
        if !self.carries(SeededDefect::AnswersNotInSnapshot) {
            return self.machine.encode();
        }
        let mut machine = self.machine.clone();
        machine.forget_answers();
        machine.encode()
    }

    /// A snapshot has taken the place of this state.
    pub(super) fn replaced(&mut self, older: &Machine) {
        if self.carries(SeededDefect::SnapshotMerged) {
            self.machine.keep(older);
        }
        if self.carries(SeededDefect::SnapshotNotRestored) {
            self.machine = older.clone();
        }
    }
}
