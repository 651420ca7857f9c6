//! The random choices of a round.

use rand::{
    RngExt, SeedableRng,
    rngs::ChaCha8Rng,
    seq::{IndexedRandom, SliceRandom},
};

use super::{
    belief::{Belief, Member, Members},
    settings::{Move, TermSettings},
};
use crate::topology::majority;

/// The probabilities of the choices.
pub(super) const USUALLY: f64 = 0.8;
pub(super) const HALF_THE_TIME: f64 = 0.5;
pub(super) const SOMETIMES: f64 = 0.25;

/// The last messages of a term that are delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Depth {
    VoteRequests,
    Votes,
    Entries,
    Acknowledgments,
    /// The term is not frozen until it has served clients.
    All,
}

/// The intention for one term.
#[derive(Debug, Clone)]
pub(super) struct Term {
    pub(super) candidate: Member,
    /// The nodes that make a bare majority with the candidate.
    pub(super) voters: Members,
    pub(super) depth: Depth,
    /// The crash that ends the term.
    pub(super) crash: Option<Crash>,
}

impl Term {
    pub(super) fn group(&self) -> Members {
        &self.voters | &Members::from([self.candidate])
    }
}

#[derive(Debug, Clone)]
pub(super) struct Crash {
    pub(super) victims: Members,
    /// The keyword of the fault.
    pub(super) fault: &'static str,
    /// Whether their disks stall first, so that the crash takes what they have not synced.
    pub(super) stalls: bool,
}

/// The source of a round's choices.
pub(super) struct Dice {
    rng: ChaCha8Rng,
    moves: Vec<Move>,
}

impl Dice {
    pub(super) fn new(settings: &TermSettings) -> Self {
        Self {
            rng: ChaCha8Rng::seed_from_u64(settings.seed.into()),
            moves: settings.moves.clone(),
        }
    }

    pub(super) fn allows(&self, wanted: Move) -> bool {
        self.moves.contains(&wanted)
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.rng.random_bool(probability)
    }

    pub(super) fn one_of<T: Copy>(&mut self, options: impl IntoIterator<Item = T>) -> T {
        *Vec::from_iter(options)
            .choose(&mut self.rng)
            .expect("there is an option")
    }

    pub(super) fn some_of(&mut self, members: &Members, count: usize) -> Members {
        let mut members = Vec::from_iter(members.iter().copied());
        members.shuffle(&mut self.rng);
        members.into_iter().take(count).collect()
    }

    /// Returns the rest of the term of the sitting `leader`.
    pub(super) fn sitting_term(&mut self, belief: &Belief, leader: Member) -> Term {
        let followers = &belief.all - &Members::from([leader]);
        let voters = self.some_of(&followers, majority(belief.all.len()) - 1);
        let depth = self.one_of([
            Depth::Votes,
            Depth::Entries,
            Depth::Acknowledgments,
            Depth::All,
        ]);
        self.with_crash(leader, voters, depth)
    }

    /// Returns the term of a rival of the `previous` one. The last term of a round serves clients.
    pub(super) fn rival_term(
        &mut self,
        belief: &Belief,
        previous: Option<&Term>,
        is_last: bool,
    ) -> Term {
        use Depth::{Acknowledgments, All, Entries, VoteRequests, Votes};
        let mut voters = self.majority_after(belief, previous);
        // A leader that is ahead of all others would vote for none of them.
        let leader = Members::from_iter(belief.leader);
        if belief.electable(&voters) == leader {
            voters = self.some_of(&(&belief.all - &leader), voters.len());
        }
        let candidate = self.candidate(belief, &voters);
        voters.remove(&candidate);
        if is_last {
            return Term {
                candidate,
                voters,
                depth: All,
                crash: None,
            };
        }
        let depth = self.one_of([
            VoteRequests,
            Votes,
            Votes,
            Entries,
            Acknowledgments,
            All,
            All,
        ]);
        self.with_crash(candidate, voters, depth)
    }

    /// Returns a bare majority. It usually shares as few nodes as possible with
    /// the `previous` one, so that they alone carry its decisions over.
    fn majority_after(&mut self, belief: &Belief, previous: Option<&Term>) -> Members {
        let size = majority(belief.all.len());
        match previous {
            Some(previous) if self.chance(USUALLY) => {
                let outsiders = &belief.all - &previous.group();
                &outsiders | &self.some_of(&previous.voters, size - outsiders.len())
            }
            _ => self.some_of(&belief.all, size),
        }
    }

    /// Returns a node of `group` that should win, or sometimes one that has tried before, whatever
    /// its log.
    fn candidate(&mut self, belief: &Belief, group: &Members) -> Member {
        let rivals = group - &Members::from_iter(belief.leader);
        let returning = &rivals & &belief.contenders;
        if !returning.is_empty() && self.chance(HALF_THE_TIME) {
            self.one_of(returning)
        } else {
            self.one_of(belief.electable(&rivals))
        }
    }

    fn with_crash(&mut self, candidate: Member, voters: Members, depth: Depth) -> Term {
        let mut faults = vec![(Move::Kill, "kill"), (Move::PowerLoss, "power-loss")];
        // A node that is cut off may take many seconds to stop.
        if self.chance(SOMETIMES) {
            faults.push((Move::Stop, "stop"));
        }
        faults.retain(|(needed, _)| self.allows(*needed));
        let likelihood = if depth == Depth::All {
            SOMETIMES
        } else {
            USUALLY
        };
        let mut crash = None;
        if !faults.is_empty() && self.chance(likelihood) {
            let (kind, fault) = self.one_of(faults);
            let victims = if self.chance(HALF_THE_TIME) {
                voters.clone()
            } else {
                Members::from([candidate])
            };
            let stalls =
                kind == Move::PowerLoss && self.allows(Move::SlowFsync) && self.chance(USUALLY);
            crash = Some(Crash {
                victims,
                fault,
                stalls,
            });
        }
        Term {
            candidate,
            voters,
            depth,
            crash,
        }
    }
}
