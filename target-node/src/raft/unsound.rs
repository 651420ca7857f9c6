//! The seeded defects of the Raft core that are too large to implement inline.

use std::collections::BTreeMap;

use super::Raft;
use super::entry::{Entry, HardState, Index, LogId, NodeId, Term};
use super::members::Members;
use super::message::{Body, Message};
use super::read_round::Moment;
use super::role::Role;
use crate::defect::{Defects, SeededDefect};

/// One tick, in the units of [`Moment`].
const TICK: Moment = 1000;

/// Returns the hard state with which a node starts: the persisted `state`, unless a seeded defect
/// loses the term or the vote. `last` is the term of the last log entry.
pub(super) fn initial_hard_state(defects: Defects, state: HardState, last: Term) -> HardState {
    if defects.carries(SeededDefect::TermNotPersisted) {
        return HardState {
            term: last,
            vote: None,
        };
    }
    let keeps_vote = !defects.carries(SeededDefect::VoteNotPersisted);
    HardState {
        vote: state.vote.filter(|_| keeps_vote),
        ..state
    }
}

impl Raft {
    /// Returns true if `defect` is enabled.
    pub(super) fn has_defect(&self, defect: SeededDefect) -> bool {
        self.config.defects.carries(defect)
    }

    /// Returns true if a seeded defect makes the follower ignore an append because `prev` is more
    /// than ten entries before the end of its log.
    pub(super) fn exceeds_backtrack_limit(&self, prev: LogId) -> bool {
        self.has_defect(SeededDefect::BacktrackStuck) && prev.index + 10 < self.log.last().index
    }

    /// Returns the entries after `matched` that a seeded defect keeps across a conflict. Empty on a
    /// correct node.
    pub(super) fn stale_suffix(&self, matched: Index) -> Vec<Entry> {
        if self.has_defect(SeededDefect::ConflictKeepsSuffix) {
            self.log.range(matched + 1, Index::MAX).to_vec()
        } else {
            Vec::new()
        }
    }

    /// Appends the entries of `suffix` that a truncation has removed.
    pub(super) fn keep_suffix(&mut self, suffix: Vec<Entry>) {
        for entry in suffix {
            if entry.id.index > self.log.last().index {
                self.log.push(entry);
            }
        }
    }

    /// Returns true if a seeded defect lets the leader commit with one replica fewer than a
    /// majority.
    pub(super) fn commits_on_half(&self) -> bool {
        self.has_defect(SeededDefect::CommitOnHalf)
            || self.has_defect(SeededDefect::RemovedLeaderCountsItself)
                && !self.members().is_voter(self.config.id)
    }

    /// Returns true if a seeded defect lets the leader serve reads before it has committed an entry
    /// in its term.
    pub(super) fn reads_early(&self) -> bool {
        self.has_defect(SeededDefect::ReadBeforeNoop)
            || self.has_defect(SeededDefect::SoleVoterReadsEarly) && self.peers().is_empty()
    }

    /// Returns true if a removed leader steps down now. A correct leader does so exactly when its
    /// removal is final, as indicated by `is_settled`.
    pub(super) fn should_step_down(&self, is_settled: bool) -> bool {
        !self.has_defect(SeededDefect::RemovedLeaderStays)
            && (is_settled || self.has_defect(SeededDefect::LeaderLeavesEarly))
    }

    /// Returns true if a seeded defect makes this node process `message` despite its stale term.
    pub(super) fn accepts_stale(&self, message: &Message) -> bool {
        let defects = self.config.defects;
        match message.body {
            Body::Append { .. } if self.role() != Role::Leader => {
                defects.carries(SeededDefect::StaleAppendAccepted)
            }
            Body::VoteResponse { .. } => defects.carries(SeededDefect::StaleVoteCounted),
            Body::AppendResponse(_) => defects.carries(SeededDefect::StaleAckCounted),
            _ => false,
        }
    }

    /// Returns true if a seeded defect sends the vote or acknowledgment `promise` without waiting
    /// for the disk.
    pub(super) fn skips_fsync(&self, promise: &Body) -> bool {
        let defects = self.config.defects;
        match promise {
            Body::AppendResponse(_) => defects.carries(SeededDefect::AckBeforeFsync),
            Body::Vote { .. } | Body::VoteResponse { .. } => {
                defects.carries(SeededDefect::VoteBeforeFsync)
            }
            _ => false,
        }
    }

    /// Moves to the term `campaign` of a pre-vote request if a seeded defect treats pre-votes as
    /// real elections.
    pub(super) fn maybe_adopt_pre_vote_term(&mut self, campaign: Term) {
        let is_enabled = self.has_defect(SeededDefect::PreVoteRaisesTerm);
        if is_enabled && campaign > self.term() {
            self.become_follower(campaign);
        }
    }

    /// Returns true if a seeded defect lets the candidate win with one vote fewer than a majority,
    /// and `votes` reaches that number.
    pub(super) fn wins_by_half(&self, votes: &BTreeMap<NodeId, bool>) -> bool {
        let has_voted = |voter| u64::from(votes.get(&voter) == Some(&true));
        self.has_defect(SeededDefect::VoteOnHalf) && self.quorum.agreed_by_half(has_voted) > 0
    }

    /// Returns the configuration used for quorums. Seeded defects add the learners to the voters,
    /// or merge the halves of a joint configuration.
    pub(super) fn quorum_members(&self, mut members: Members) -> Members {
        if self.has_defect(SeededDefect::LearnersCount) {
            members.voters.append(&mut members.learners);
        }
        if self.has_defect(SeededDefect::JointUnionQuorum) {
            members.voters.append(&mut members.outgoing);
        }
        members
    }

    /// Returns the clock reading that the core uses: `now`, unless a seeded defect hides pauses by
    /// limiting each step to one tick.
    pub(super) fn perceived_time(&self, now: Moment) -> Moment {
        if self.has_defect(SeededDefect::LeaseIgnoresPause) {
            now.min(self.now + TICK)
        } else {
            now
        }
    }

    /// Returns the highest read index that can be served: the applied index, unless a seeded defect
    /// removes the limit.
    pub(super) fn readable(&self) -> Index {
        if self.has_defect(SeededDefect::ReadWithoutApply) {
            Index::MAX
        } else {
            self.log.applied
        }
    }

    /// Returns the result of a seeded defect's incorrect up-to-date check, or `None` if no such
    /// defect is enabled. `last` is the candidate's last entry, and `own` is the voter's.
    pub(super) fn defective_up_to_date_check(&self, last: LogId, own: LogId) -> Option<bool> {
        let defects = self.config.defects;
        if defects.carries(SeededDefect::LogCheckIndexOnly) {
            return Some(last.index >= own.index);
        }
        if defects.carries(SeededDefect::LogCheckEachPart) {
            return Some(last.index >= own.index && last.term >= own.term);
        }
        if defects.carries(SeededDefect::VoteByTermAndIndex) {
            return Some(last >= own && self.term() >= own.index);
        }
        defects
            .carries(SeededDefect::NoLogCheckInVote)
            .then_some(true)
    }
}
