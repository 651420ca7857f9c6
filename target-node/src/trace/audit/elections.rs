//! Who votes for whom, who wins by that, and what a winner may do at once.

use super::{Auditor, Invariant, lacks_majority};
use crate::raft::{NodeId, Term};
use crate::trace::event::HardStateView;
use std::collections::BTreeSet;

impl Auditor {
    /// A new life goes on with the term and the vote that were on the disk.
    pub(super) fn check_memory(&mut self, found: HardStateView) {
        let known = self.own().disk_state;
        let (term, vote) = (found.term, known.vote);
        if term < known.term {
            let detail = format!(
                "begins in term {term}, and had term {} on its disk",
                known.term
            );
            self.find(Invariant::Monotonic, detail);
        } else if term == known.term && vote.is_some() && found.vote != vote {
            let known = vote.unwrap_or(0);
            let detail = format!("has forgotten its vote in term {term}, which was for {known}");
            self.find(Invariant::Monotonic, detail);
        }
    }

    /// Judged when the vote leaves: by then the voter has told what it cut from its log in the turn
    /// in which it decided. What it got since does not count.
    fn check_ballot(&mut self, candidate: NodeId, term: Term) {
        let (voter, asker) = (self.own(), self.nodes.get(&candidate));
        let Some(asker) = asker.filter(|asker| asker.campaigns_in(term)) else {
            return;
        };
        let own = voter.ballot(term).zip(voter.last_before(term));
        let own = own.map(|(then, now)| then.min(now));
        if let (Some(own), Some(its)) = (own, asker.last_before(term))
            && its < own
        {
            let detail = format!(
                "votes for {candidate} in term {term}, whose log ends with {its}, and its own with \
                 {own}"
            );
            self.find(Invariant::VoteForComplete, detail);
        }
    }

    pub(super) fn promise_vote(&mut self, candidate: NodeId, term: Term) {
        let disk = self.own().disk_state;
        if disk.term < term || disk.term == term && disk.vote != Some(candidate) {
            let detail = format!("votes for {candidate} in term {term}, and its disk has {disk:?}");
            self.find(Invariant::PersistBeforePromise, detail);
        }
        let first = *self.votes.entry((self.node, term)).or_insert(candidate);
        if first != candidate {
            let detail = format!("votes for {candidate} in term {term}, and for {first} before");
            self.find(Invariant::OneVote, detail);
        }
        if candidate != self.node {
            self.check_ballot(candidate, term);
        }
    }

    /// Votes are written down before they leave, so all that a leader counts are known here.
    pub(super) fn check_majority(&mut self, term: Term) {
        let own = self.node;
        if !self.nodes[&own].has_campaigned(term) {
            return;
        }
        let votes = self.votes.range((0, 0)..);
        let given = votes.filter(|((_, its), candidate)| *its == term && **candidate == own);
        let voters: BTreeSet<NodeId> = given.map(|((voter, _), _)| *voter).chain([own]).collect();
        let halves: Vec<&[NodeId]> = self.nodes[&own].halves().collect();
        let mut all = halves.iter().copied().flatten();
        if all.any(|voter| !self.nodes.contains_key(voter)) {
            // Whose trace is off may have voted.
            return;
        }
        let mut halves = halves.into_iter();
        let lacking = halves.find_map(|half| lacks_majority(half, &voters));
        if let Some((count, size)) = lacking {
            let detail = format!("leads term {term} with {count} of {size} votes");
            self.find(Invariant::ElectedByMajority, detail);
        }
    }

    /// Without a joint configuration between them, two that differ in more than one voter may have
    /// majorities that share no node.
    pub(super) fn check_overlap(&mut self, voters: &[NodeId], outgoing: &[NodeId]) {
        let node = self.own();
        let halves: Vec<&[NodeId]> = node.halves().collect();
        let ([before], [], true) = (&halves[..], outgoing, node.leads() && !node.is_just_elected)
        else {
            return;
        };
        let turned = before
            .iter()
            .chain(voters)
            .filter(|id| before.contains(id) != voters.contains(id));
        if turned.count() > 1 {
            let detail = format!(
                "goes from the voters {before:?} to {voters:?} in one step, in term {}",
                node.term
            );
            self.find(Invariant::MajoritiesOverlap, detail);
        }
    }

    /// A leader that has committed nothing yet does not know which members are the last ones. It
    /// may only end a change that its predecessor began.
    pub(super) fn check_change(&mut self) {
        let node = self.own();
        let is_settled = node.halves().count() < 2;
        if node.leads() && is_settled && !node.has_committed && !node.is_just_elected {
            let detail = format!(
                "changes who votes before it has committed anything in term {}",
                node.term
            );
            self.find(Invariant::ChangeAfterCommit, detail);
        }
    }
}
