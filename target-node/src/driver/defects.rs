//! The driver's seeded defects, which affect the state machine, snapshots and log writes.

use std::collections::{BTreeMap, VecDeque};
use std::fs;

use super::event_loop::EventLoop;
use super::{Driver, ReplicatedLog};
use crate::defect::SeededDefect;
use crate::machine::{Applied, Machine, Outcome, Proposal, SessionId};
use crate::raft::{Batch, Entry, Index, Opaque, Payload, Role};

/// State that only seeded defects use.
#[derive(Debug, Default)]
pub(super) struct DefectState {
    /// The batches that `PersistOnCommit` withholds from the disk until they commit.
    unwritten: VecDeque<Batch>,
    /// The commit index that `CommitAheadOfLog` last wrote to [`COMMIT_FILE`].
    stored_commit: Index,
    /// The applied index at startup.
    first_applied: Index,
    /// Whether `ApplyErrorStalls` has stopped the state machine.
    pub(super) is_stalled: bool,
    /// The results that `DedupInLeaderMemory` cached as leader, by session and sequence number.
    cached_results: BTreeMap<(SessionId, u64), Applied>,
}

/// The file in the data directory in which `CommitAheadOfLog` stores the commit index.
const COMMIT_FILE: &str = "commit";

fn proposal_of(entry: &Entry) -> Option<Proposal> {
    match &entry.payload {
        Payload::Command(bytes) => Proposal::decode(bytes),
        Payload::Noop | Payload::Members(_) => None,
    }
}

impl<C: ReplicatedLog> Driver<C> {
    /// Returns true if `defect` is enabled.
    pub(super) fn has_defect(&self, defect: SeededDefect) -> bool {
        self.parts.settings.raft.defects.carries(defect)
    }

    /// Runs the defects that act on the recovered state at startup.
    pub(super) fn run_startup_defects(&mut self) {
        let log = self.core.log();
        self.defect_state.first_applied = log.applied;
        if self.has_defect(SeededDefect::AppliedNotPersisted) {
            for entry in log.range(1, log.applied) {
                self.machine.apply(entry.id, &entry.payload);
            }
        }
        if self.has_defect(SeededDefect::CommitAheadOfLog)
            && let Ok(bytes) = fs::read(self.parts.settings.args.data_dir.join(COMMIT_FILE))
            && let Ok(bytes) = bytes.try_into()
        {
            let (commit, last) = (Index::from_le_bytes(bytes), log.last().index);
            assert!(
                commit <= last,
                "commit index {commit} is beyond the last log index {last}"
            );
        }
    }

    /// Submits a batch to the log writer, subject to the defects that affect persistence.
    pub(super) fn persist(&mut self, batch: Option<Batch>) {
        let commit = self.core.log().commit;
        if self.has_defect(SeededDefect::CommitAheadOfLog)
            && commit > self.defect_state.stored_commit
        {
            let path = self.parts.settings.args.data_dir.join(COMMIT_FILE);
            if fs::write(path, commit.to_le_bytes()).is_ok() {
                self.defect_state.stored_commit = commit;
            }
        }
        if !self.has_defect(SeededDefect::PersistOnCommit) {
            return self.parts.outbox.persist(batch);
        }
        if let Some(batch) = batch {
            if !batch.append.is_empty() {
                self.persisted(batch.id);
            }
            self.defect_state.unwritten.push_back(batch);
        }
        let is_due = |batch: &mut Batch| batch.append.iter().all(|new| new.id.index <= commit);
        while let Some(batch) = self.defect_state.unwritten.pop_front_if(is_due) {
            self.parts.outbox.persist(Some(batch));
        }
    }

    /// Returns true if `ServesBeforeReplay` makes the node serve reads without consulting the core.
    pub(super) fn serves_unconfirmed_reads(&self) -> bool {
        let log = self.core.log();
        self.has_defect(SeededDefect::ServesBeforeReplay)
            && log.applied == self.defect_state.first_applied
    }

    /// Returns the result that `DedupInLeaderMemory` cached for a retried request, if any.
    pub(super) fn cached_result(&self, proposal: &Proposal) -> Option<Applied> {
        let request = proposal.request_id?;
        self.defect_state
            .cached_results
            .get(&(request.session, request.seq))
            .cloned()
    }

    /// Proposes a forwarded write again after it was applied, if `ProposedAgainOnApply` is enabled.
    pub(super) fn on_forwarded_write_applied(&mut self, entry: &Entry) {
        if self.has_defect(SeededDefect::ProposedAgainOnApply)
            && let Payload::Command(bytes) = &entry.payload
        {
            // The proposal fails harmlessly if this node has lost leadership.
            let _ = self.core.propose(bytes.clone());
        }
    }

    /// Applies `entry`, subject to the enabled defects, and returns the result for its client.
    pub(super) fn perform(&mut self, entry: &Entry) -> Option<Applied> {
        if self.parts.settings.raft.defects.is_empty() {
            return self.machine.apply(entry.id, &entry.payload);
        }
        let mut applied = self.apply_with_defects(entry)?;
        if let Outcome::Cas { succeeded, .. } = &mut applied.outcome {
            self.defect_state.is_stalled =
                !*succeeded && self.has_defect(SeededDefect::ApplyErrorStalls);
            *succeeded |= self.has_defect(SeededDefect::CasResultGuessed);
        }
        Some(applied)
    }

    fn apply_with_defects(&mut self, entry: &Entry) -> Option<Applied> {
        let (id, is_leader) = (entry.id, self.core.role() == Role::Leader);
        let is_first = id.index == self.core.log().snapshot_index() + 1;
        if self.has_defect(SeededDefect::SkippedBehindSnapshot) && is_first
            || self.has_defect(SeededDefect::FollowersDoNotApply) && !is_leader
        {
            // Skip the entry, but give its client the result that it would have had.
            let result = self.machine.clone().apply(id, &entry.payload);
            self.machine.apply(id, &Payload::Noop);
            return result;
        }
        if self.has_defect(SeededDefect::ClockInApply) {
            self.machine.advance(self.now * self.parts.tick_ms());
        }
        let is_in_memory = self.has_defect(SeededDefect::DedupInLeaderMemory);
        if (is_in_memory || self.has_defect(SeededDefect::RepeatAppliedAgain))
            && let Some(mut proposal) = proposal_of(entry)
            && let Some(request) = proposal.request_id.take()
        {
            let applied = self
                .machine
                .apply(id, &Payload::Command(proposal.encode()))?;
            if is_in_memory && is_leader {
                self.defect_state
                    .cached_results
                    .insert((request.session, request.seq), applied.clone());
            }
            return Some(applied);
        }
        self.machine.apply(id, &entry.payload)
    }

    /// Returns a batch of committed entries in apply order, which `AppliedInReverse` reverses.
    pub(super) fn order_for_apply(&self, mut committed: Vec<Entry>) -> Vec<Entry> {
        if self.has_defect(SeededDefect::AppliedInReverse) {
            committed.reverse();
        }
        committed
    }

    /// Serializes the state machine for a snapshot. `AnswersNotInSnapshot` omits cached results.
    pub(super) fn encode_state(&self) -> Opaque {
        if !self.has_defect(SeededDefect::AnswersNotInSnapshot) {
            return self.machine.encode();
        }
        let mut machine = self.machine.clone();
        machine.clear_cached_results();
        machine.encode()
    }

    /// Runs the defects that act after a snapshot has replaced the state machine `older`.
    pub(super) fn on_restored(&mut self, older: &Machine) {
        if self.has_defect(SeededDefect::SnapshotMerged) {
            self.machine.keep(older);
        }
        if self.has_defect(SeededDefect::SnapshotNotRestored) {
            self.machine = older.clone();
        }
    }
}
