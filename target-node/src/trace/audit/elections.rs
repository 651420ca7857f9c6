//! Audits votes, election results and membership changes.

use super::{Auditor, Invariant, describe, lacks_majority};
use crate::raft::{NodeId, Term};
use crate::trace::event::HardStateView;
use std::collections::BTreeSet;

impl Auditor {
    /// Checks that a restarted node recovered the term and vote that it had persisted.
    pub(super) fn check_recovered_state(&mut self, found: HardStateView) {
        let known = self.own().disk_state;
        let (term, vote) = (found.term, known.vote);
        if term < known.term {
            let detail = format!(
                "restarts in term {term}, although it had persisted term {}",
                known.term
            );
            self.report(Invariant::Monotonic, detail);
        } else if term == known.term && vote.is_some() && found.vote != vote {
            let known = vote.unwrap_or(0);
            let detail =
                format!("restarts without its persisted vote for node {known} in term {term}");
            self.report(Invariant::Monotonic, detail);
        }
    }

    /// Checks that the log of `candidate` is at least as up to date as the voter's.
    ///
    /// This runs when the vote is sent. By then, the voter has traced any truncation from the step
    /// in which it decided to vote. Entries that it received after the decision are ignored.
    fn check_ballot(&mut self, candidate: NodeId, term: Term) {
        let (voter, requester) = (self.own(), self.nodes.get(&candidate));
        let Some(requester) = requester.filter(|requester| requester.campaigns_in(term)) else {
            return;
        };
        let own = voter.ballot(term).zip(voter.last_before(term));
        let own = own.map(|(then, now)| then.min(now));
        if let (Some(own), Some(candidate_last)) = (own, requester.last_before(term))
            && candidate_last < own
        {
            let [candidate_last, own] = [candidate_last, own].map(describe::entry);
            let detail = format!(
                "votes in term {term} for node {candidate}, whose log ends at {candidate_last}, \
                 although its own log ends at the newer {own}"
            );
            self.report(Invariant::VoteForComplete, detail);
        }
    }

    pub(super) fn promise_vote(&mut self, candidate: NodeId, term: Term) {
        let disk = self.own().disk_state;
        if disk.term < term || disk.term == term && disk.vote != Some(candidate) {
            let disk = describe::hard_state(disk);
            let detail = format!(
                "sends a vote for node {candidate} in term {term} before persisting it (its disk \
                 has {disk})"
            );
            self.report(Invariant::PersistBeforePromise, detail);
        }
        let first = *self.votes.entry((self.node, term)).or_insert(candidate);
        if first != candidate {
            let detail = format!(
                "votes for node {candidate} in term {term} after voting for node {first} in that \
                 term"
            );
            self.report(Invariant::OneVote, detail);
        }
        if candidate != self.node {
            self.check_ballot(candidate, term);
        }
    }

    /// Checks that the new leader of `term` has votes from a majority. Votes are traced before they
    /// are sent, so the audit has seen every vote that the leader counted.
    pub(super) fn check_majority(&mut self, term: Term) {
        let own = self.node;
        if !self.nodes[&own].has_campaigned(term) {
            return;
        }
        let votes = self.votes.range((0, 0)..);
        let given =
            votes.filter(|((_, vote_term), candidate)| *vote_term == term && **candidate == own);
        let voters: BTreeSet<NodeId> = given.map(|((voter, _), _)| *voter).chain([own]).collect();
        let voter_sets: Vec<&[NodeId]> = self.nodes[&own].voter_sets().collect();
        let mut all = voter_sets.iter().copied().flatten();
        if all.any(|voter| !self.nodes.contains_key(voter)) {
            // A voter without a trace may have cast the missing vote.
            return;
        }
        let mut voter_sets = voter_sets.into_iter();
        let lacking = voter_sets.find_map(|set| lacks_majority(set, &voters));
        if let Some((count, size)) = lacking {
            let detail =
                format!("becomes the leader of term {term} with only {count} of {size} votes");
            self.report(Invariant::ElectedByMajority, detail);
        }
    }

    /// Checks that a membership change without a joint configuration adds or removes at most one
    /// voter. Otherwise the old and new majorities can be disjoint.
    pub(super) fn check_overlap(&mut self, voters: &[NodeId], outgoing: &[NodeId]) {
        let node = self.own();
        let voter_sets: Vec<&[NodeId]> = node.voter_sets().collect();
        let ([before], [], true) = (
            &voter_sets[..],
            outgoing,
            node.is_leader() && !node.is_just_elected,
        ) else {
            return;
        };
        let changed = before
            .iter()
            .chain(voters)
            .filter(|id| before.contains(id) != voters.contains(id));
        if changed.count() > 1 {
            let detail = format!(
                "changes the voters from {before:?} to {voters:?} in term {} without a joint \
                 configuration",
                node.term
            );
            self.report(Invariant::MajoritiesOverlap, detail);
        }
    }

    /// Checks that a leader commits an entry of its own term before it starts a membership change.
    /// Until then it cannot know the latest committed configuration, and may only complete a joint
    /// change that its predecessor started.
    pub(super) fn check_change(&mut self) {
        let node = self.own();
        let is_settled = node.voter_sets().count() < 2;
        if node.is_leader() && is_settled && !node.has_committed && !node.is_just_elected {
            let detail = format!(
                "changes the voters before committing an entry of its own term {}",
                node.term
            );
            self.report(Invariant::ChangeAfterCommit, detail);
        }
    }
}
