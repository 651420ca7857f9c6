//! What seeded defects make of the rules, where that takes more than a word at its place.

use std::collections::BTreeMap;

use super::Raft;
use super::entry::{Entry, HardState, Index, LogId, NodeId, Term};
use super::members::Members;
use super::message::{Body, Message};
use super::read_round::Moment;
use super::role::Role;
use crate::defect::{Defects, SeededDefect};

/// A tick, as moments are counted.
const TICK: Moment = 1000;

/// What a node remembers of its term and vote; `last` is the term of its last entry.
pub(super) fn remembered(defects: Defects, state: HardState, last: Term) -> HardState {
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
    /// Whether this defect is switched on.
    pub(super) fn carries(&self, defect: SeededDefect) -> bool {
        self.config.defects.carries(defect)
    }

    /// Whether the follower does not look as far back as `prev`.
    pub(super) fn is_out_of_sight(&self, prev: LogId) -> bool {
        self.carries(SeededDefect::BacktrackStuck) && prev.index + 10 < self.log.last().index
    }

    /// What stays behind the entry at `matched`, even if that one is replaced.
    pub(super) fn stale_suffix(&self, matched: Index) -> Vec<Entry> {
        if self.carries(SeededDefect::ConflictKeepsSuffix) {
            self.log.range(matched + 1, Index::MAX).to_vec()
        } else {
            Vec::new()
        }
    }

    /// Puts it back, where it was cut.
    pub(super) fn keep_suffix(&mut self, suffix: Vec<Entry>) {
        for entry in suffix {
            if entry.id.index > self.log.last().index {
                self.log.push(entry);
            }
        }
    }

    /// Whether one acknowledgement less than a majority commits.
    pub(super) fn commits_on_half(&self) -> bool {
        self.carries(SeededDefect::CommitOnHalf)
            || self.carries(SeededDefect::RemovedLeaderCountsItself)
                && !self.members().is_voter(self.config.id)
    }

    /// Whether a leader trusts its commit index before it has committed anything.
    pub(super) fn reads_early(&self) -> bool {
        self.carries(SeededDefect::ReadBeforeNoop)
            || self.carries(SeededDefect::SoleVoterReadsEarly) && self.peers().is_empty()
    }

    /// Whether a leader without a vote goes now, where it should once that `is_settled`.
    pub(super) fn leaves(&self, is_settled: bool) -> bool {
        !self.carries(SeededDefect::RemovedLeaderStays)
            && (is_settled || self.carries(SeededDefect::LeaderLeavesEarly))
    }

    /// Only with a seeded defect is anything of an earlier term taken as if it were of this one.
    pub(super) fn heeds_stale(&self, message: &Message) -> bool {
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

    /// Whether a promise leaves without waiting for the disk.
    pub(super) fn is_hasty(&self, promise: &Body) -> bool {
        let defects = self.config.defects;
        match promise {
            Body::AppendResponse(_) => defects.carries(SeededDefect::AckBeforeFsync),
            Body::Vote { .. } | Body::VoteResponse { .. } => {
                defects.carries(SeededDefect::VoteBeforeFsync)
            }
            _ => false,
        }
    }

    /// Whether a mere question is taken for an election.
    pub(super) fn overrate_question(&mut self, campaign: Term) {
        let does = self.carries(SeededDefect::PreVoteRaisesTerm);
        if does && campaign > self.term() {
            self.become_follower(campaign);
        }
    }

    /// Whether one vote less than a majority is enough, and there.
    pub(super) fn wins_by_half(&self, votes: &BTreeMap<NodeId, bool>) -> bool {
        let has_voted = |voter| u64::from(votes.get(&voter) == Some(&true));
        self.carries(SeededDefect::VoteOnHalf) && self.quorum.agreed_by_half(has_voted) > 0
    }

    /// Those who decide, where learners do, too, or two majorities are taken for one.
    pub(super) fn deciders(&self, mut members: Members) -> Members {
        if self.carries(SeededDefect::LearnersCount) {
            members.voters.append(&mut members.learners);
        }
        if self.carries(SeededDefect::JointUnionQuorum) {
            members.voters.append(&mut members.outgoing);
        }
        members
    }

    /// What a node takes for the time.
    pub(super) fn told_time(&self, now: Moment) -> Moment {
        if self.carries(SeededDefect::LeaseIgnoresPause) {
            now.min(self.now + TICK)
        } else {
            now
        }
    }

    /// Up to where reads may be served now.
    pub(super) fn readable(&self) -> Index {
        if self.carries(SeededDefect::ReadWithoutApply) {
            Index::MAX
        } else {
            self.log.applied
        }
    }

    /// Whether a voter with a log that ends at `own` finds one that ends at `last` good enough, if
    /// it compares them wrongly.
    pub(super) fn is_wrongly_up_to_date(&self, last: LogId, own: LogId) -> Option<bool> {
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
