//! The votes and acknowledgments that one member has received.

use std::collections::BTreeMap;

use super::claims::At;
use super::value::{Index, Term};

/// The responses of the peers in one term.
#[derive(Debug, Default)]
pub(super) struct Responses {
    pub(super) votes: BTreeMap<String, At>,
    /// The highest index that each peer has acknowledged.
    pub(super) acks: BTreeMap<String, (Index, At)>,
}

impl Responses {
    pub(super) fn acknowledged(&self, peer: &str) -> Index {
        self.acks.get(peer).map_or(0, |(index, _)| *index)
    }
}

/// The responses of each term. They outlast a restart, because a leader may resume its term.
#[derive(Debug, Default)]
pub(super) struct Tally {
    terms: BTreeMap<Term, Responses>,
    none: Responses,
}

impl Tally {
    pub(super) fn of(&self, term: Term) -> &Responses {
        self.terms.get(&term).unwrap_or(&self.none)
    }

    pub(super) fn add_vote(&mut self, term: Term, peer: String, at: At) {
        self.terms.entry(term).or_default().votes.insert(peer, at);
    }

    pub(super) fn add_ack(&mut self, term: Term, peer: String, index: Index, at: At) {
        let acks = &mut self.terms.entry(term).or_default().acks;
        let highest = acks.entry(peer).or_insert((index, at));
        if highest.0 < index {
            *highest = (index, at);
        }
    }

    /// Discards the responses of the terms before `term`.
    pub(super) fn forget_before(&mut self, term: Term) {
        self.terms = self.terms.split_off(&term);
    }
}
