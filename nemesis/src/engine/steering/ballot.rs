//! The participants of a steered election, and what their statuses say about it.

use std::collections::BTreeSet;

use crate::{
    node::{Edge, Node},
    step::{Goal, Observation},
};

/// The part that each node of a group has in an election.
pub(super) struct Ballot {
    pub(super) goal: Goal,
    pub(super) candidate: Node,
    pub(super) voters: Vec<Node>,
    /// The nodes that hear nothing of it.
    pub(super) bystanders: Vec<Node>,
}

/// The state of an election. A term is 0 if the nodes report none.
#[derive(Debug, Clone, Copy)]
pub(super) struct Standing {
    /// The candidate's term.
    pub(super) term: u64,
    /// The highest term of a voter.
    pub(super) voter_term: u64,
    pub(super) claims_to_lead: bool,
    pub(super) has_leading_voter: bool,
}

impl Ballot {
    pub(super) fn group(&self) -> BTreeSet<Node> {
        let others = self.voters.iter().chain(&self.bystanders);
        others.copied().chain([self.candidate]).collect()
    }

    pub(super) fn group_edges(&self) -> BTreeSet<Edge> {
        let group = self.group();
        let mut edges = BTreeSet::new();
        for from in &group {
            let others = group.iter().filter(|to| *to != from);
            edges.extend(others.map(|to| Edge::new(*from, *to)));
        }
        edges
    }

    /// Returns the edges from the candidate to its voters.
    pub(super) fn requests(&self) -> BTreeSet<Edge> {
        self.voters
            .iter()
            .map(|voter| Edge::new(self.candidate, *voter))
            .collect()
    }

    /// Returns the edges from the voters to the candidate.
    pub(super) fn answers(&self) -> BTreeSet<Edge> {
        self.requests().into_iter().map(Edge::reversed).collect()
    }

    pub(super) fn standing(&self, observed: &Observation) -> Standing {
        let term_of = |node: &Node| observed.of(*node).map_or(0, |state| state.term);
        let leads = |node: &Node| observed.leaders.contains(node);
        Standing {
            term: term_of(&self.candidate),
            voter_term: self.voters.iter().map(term_of).max().unwrap_or(0),
            claims_to_lead: leads(&self.candidate),
            has_leading_voter: self.voters.iter().any(leads),
        }
    }
}

impl Standing {
    /// Returns true if the candidate leads, and not only in a term that its voters have left.
    pub(super) fn has_won(self) -> bool {
        self.claims_to_lead && !self.is_outrun()
    }

    pub(super) fn is_ahead(self) -> bool {
        self.voter_term > 0 && self.term > self.voter_term
    }

    pub(super) fn is_outrun(self) -> bool {
        self.term > 0 && self.voter_term > self.term
    }
}
