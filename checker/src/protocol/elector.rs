//! The rules for one member's term and votes.

use std::collections::{BTreeMap, BTreeSet};

use super::breach::{Breach, TermRange};
use super::claims::At;
use super::event::HardState;
use super::report::Fact;
use super::value::Term;

/// A member's term and vote on its disk, and the votes that it has granted.
#[derive(Debug, Default)]
pub(super) struct Elector {
    /// The state that the member last saved or recovered, if it is known.
    saved: Option<(HardState, At)>,
    /// The state that must survive a restart. A recovered state need not, because it may exist only
    /// in the page cache.
    promised: Option<(HardState, At)>,
    /// The highest `seq` of a save in this process.
    seq: Option<u64>,
    /// Whether the member reports its starts, at which `seq` begins again.
    has_started: bool,
    /// The first vote of each term.
    votes: BTreeMap<Term, (String, At)>,
    /// The terms in which the member has also reported a vote for another candidate.
    double_votes: BTreeSet<Term>,
    /// The state with which the process started.
    recovered: Option<(HardState, At)>,
}

impl Elector {
    /// Checks the state that a new process has `recovered`.
    pub(super) fn start(&mut self, recovered: Option<HardState>, at: At) -> Option<Breach> {
        (self.seq, self.has_started) = (None, true);
        self.saved = recovered.map(|state| (with_vote_of(state, self.promised.as_ref()), at));
        self.recovered.clone_from(&self.saved);

        let (recovered, _) = self.saved.as_ref()?;
        let breach = regression(self.promised.as_ref()?, recovered, at, true)?;
        self.promised = None;
        Some(breach)
    }

    pub(super) fn save(&mut self, state: HardState, seq: Option<u64>, at: At) -> Option<Breach> {
        if seq.is_some() && seq < self.seq {
            let earlier = (state, at);
            let (later, later_at) = self.saved.as_mut().filter(|_| self.has_started)?;
            *later = with_vote_of(later.clone(), Some(&earlier));
            return regression(&earlier, later, *later_at, false);
        }
        self.seq = seq;

        let state = with_vote_of(state, self.saved.as_ref().or(self.promised.as_ref()));
        let earlier = self.saved.replace((state.clone(), at));
        let breach = earlier.and_then(|earlier| regression(&earlier, &state, at, false));
        if breach.is_some() {
            self.promised = None;
        }
        self.bind(state, at);
        breach
    }

    /// Checks that the member has saved `term` before it responds in it, and also its vote if the
    /// response grants that to `candidate`.
    pub(super) fn promise(
        &mut self,
        term: Term,
        candidate: Option<&str>,
        at: At,
    ) -> Option<Breach> {
        let promised = HardState {
            term,
            vote: candidate.map(str::to_owned),
            ..HardState::default()
        };
        self.bind(promised, at);

        let (saved, saved_at) = self.saved.as_ref()?;
        let has_vote = candidate.is_none() || saved.vote.as_deref() == candidate;
        if saved.term > term || saved.term == term && has_vote {
            return None;
        }

        let candidate = candidate.map(str::to_owned);
        let fact = Fact::UnsavedPromise { term, candidate };
        Some(Breach::new(fact, at, term).proven_by([*saved_at]))
    }

    /// Returns the term with which the process started, and the event that says so.
    pub(super) fn recovered_term(&self) -> Option<(Term, At)> {
        self.recovered.as_ref().map(|(state, at)| (state.term, *at))
    }

    /// Returns the candidate to which the member has reported granting its vote in `term`.
    pub(super) fn vote_in(&self, term: Term) -> Option<(&str, At)> {
        let (candidate, at) = self.votes.get(&term)?;
        Some((candidate, *at))
    }

    /// Returns true if the member has reported votes for two candidates in `term`.
    pub(super) fn has_voted_twice(&self, term: Term) -> bool {
        self.double_votes.contains(&term)
    }

    /// Returns true if the member had already decided for `candidate` in `term`.
    pub(super) fn has_granted(&self, term: Term, candidate: &str) -> bool {
        let is_recovered = (self.recovered.as_ref()).is_some_and(|(state, _)| {
            state.term == term && state.vote.as_deref() == Some(candidate)
        });
        is_recovered || self.vote_in(term).is_some_and(|(own, _)| own == candidate)
    }

    /// Checks that the member's vote for `candidate` is its only one in `term`.
    pub(super) fn vote(&mut self, term: Term, candidate: &str, at: At) -> Option<Breach> {
        let first = || (candidate.to_owned(), at);
        let (earlier, earlier_at) = self.votes.entry(term).or_insert_with(first);
        if earlier == candidate {
            return None;
        }
        self.double_votes.insert(term);

        let fact = Fact::SecondVote {
            term,
            candidate: candidate.to_owned(),
            earlier: earlier.clone(),
        };
        Some(Breach::new(fact, at, term).proven_by([*earlier_at]))
    }

    /// Records that `state`, or a later one, must survive a restart.
    fn bind(&mut self, state: HardState, at: At) {
        let is_new = self.promised.as_ref().is_none_or(|(promised, _)| {
            let adds_vote = promised.certain_vote().is_none() && state.vote.is_some();
            state.term > promised.term || state.term == promised.term && adds_vote
        });
        if is_new {
            self.promised = Some((state, at));
        }
    }
}

/// Returns `state` with the `earlier` vote that its leader has superseded, which still binds.
fn with_vote_of(mut state: HardState, earlier: Option<&(HardState, At)>) -> HardState {
    if let Some((earlier, _)) = earlier
        && state.is_superseded
        && earlier.term == state.term
        && earlier.vote.is_some()
    {
        state.vote.clone_from(&earlier.vote);
    }
    state
}

/// Returns the breach if `state` has forgotten a part of the `earlier` one.
fn regression(
    (earlier, earlier_at): &(HardState, At),
    state: &HardState,
    at: At,
    at_start: bool,
) -> Option<Breach> {
    let term = state.term;
    let fact = match &earlier.vote {
        _ if term < earlier.term => Fact::TermFell {
            term,
            earlier: earlier.term,
            at_start,
        },
        Some(candidate) if term == earlier.term && state.vote != earlier.vote => {
            Fact::VoteForgotten {
                term,
                candidate: candidate.clone(),
                at_start,
            }
        }
        _ => return None,
    };

    let terms = TermRange::between(term, earlier.term);
    Some(Breach::new(fact, at, terms).proven_by([*earlier_at]))
}
