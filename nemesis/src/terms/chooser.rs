//! Makes the random choices for a generated round of elections: the candidate and the voters of
//! each term, how far the term gets, and the crash that ends it.
//!
//! Consensus depends on the nodes that two majorities share. The choices therefore favor a single
//! shared node, which has just voted or stored an entry, and then crashed. Arguments named `belief`
//! are the generator's estimate of the cluster's state.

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
pub(super) const SOMETIMES: f64 = 0.3;

/// How far a term gets: the last kind of message that is delivered. The term is then *frozen*,
/// which means that its further messages are held back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Depth {
    VoteRequests,
    Votes,
    Entries,
    Acknowledgments,
    /// The term is not frozen until it has served clients.
    All,
}

/// The plan for one term.
#[derive(Debug, Clone)]
pub(super) struct Term {
    pub(super) candidate: Member,
    /// The nodes that make a bare majority with the candidate.
    pub(super) voters: Members,
    pub(super) depth: Depth,
    /// The crash that ends the term.
    pub(super) crash: Option<Crash>,
    /// Whether its leader should still lead when the round heals.
    pub(super) is_last: bool,
}

impl Term {
    /// Returns the candidate and its voters.
    pub(super) fn group(&self) -> Members {
        &self.voters | &Members::from([self.candidate])
    }
}

/// A crash that ends a term.
#[derive(Debug, Clone)]
pub(super) struct Crash {
    pub(super) victims: Members,
    /// The keyword of the fault.
    pub(super) fault: &'static str,
    /// Whether their disks stall first, so that the crash loses their unsynced data.
    pub(super) stalls: bool,
}

/// A random number generator, and the optional actions (*moves*) that the target supports.
pub(super) struct Chooser {
    rng: ChaCha8Rng,
    moves: Vec<Move>,
}

impl Chooser {
    pub(super) fn new(settings: &TermSettings) -> Self {
        Self {
            rng: ChaCha8Rng::seed_from_u64(settings.seed.into()),
            moves: settings.moves.clone(),
        }
    }

    /// Returns true if the target supports the move `wanted`.
    pub(super) fn allows(&self, wanted: Move) -> bool {
        self.moves.contains(&wanted)
    }

    /// Returns true with this `probability`.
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

    /// Plans the rest of the term of the current `leader`, which needs no election.
    pub(super) fn current_term(&mut self, belief: &Belief, leader: Member) -> Term {
        let voters = self.some_of(&belief.others(leader), majority(belief.all.len()) - 1);
        let depth = self.one_of([
            Depth::Votes,
            Depth::Entries,
            Depth::Acknowledgments,
            Depth::All,
        ]);
        self.with_crash(leader, voters, depth, SOMETIMES)
    }

    /// Returns the term of a successor to which `leader` transfers its leadership. `leader`
    /// receives no message of that term.
    pub(super) fn successor_term(&mut self, belief: &Belief, leader: Member) -> Term {
        let mut voters = self.some_of(&belief.others(leader), majority(belief.all.len()));
        let successor = self.one_of(voters.iter().copied());
        voters.remove(&successor);
        self.with_crash(successor, voters, Depth::All, SOMETIMES)
    }

    /// Plans a term whose candidate competes with the leader of the `previous` one. If it `is_last`
    /// in the round, it serves clients and does not crash.
    pub(super) fn rival_term(
        &mut self,
        belief: &Belief,
        previous: Option<&Term>,
        is_last: bool,
    ) -> Term {
        use Depth::{Acknowledgments, All, Entries, VoteRequests, Votes};

        let mut voters = self.majority_after(belief, previous);
        // If the current leader has a later log than the rest of this majority, it would vote for
        // none of them. Choose a majority without it.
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
                is_last: true,
            };
        }

        // A frozen term may leave uncommitted entries. They do visible harm only if they conflict
        // with acknowledged writes, so the next term often serves clients.
        let follows_frozen_term = previous.is_some_and(|term| term.depth < All);
        let depth = if follows_frozen_term && self.chance(HALF_THE_TIME) {
            All
        } else {
            // The early depths are listed twice, which makes them twice as likely.
            self.one_of([
                VoteRequests,
                VoteRequests,
                Votes,
                Votes,
                Entries,
                Acknowledgments,
                All,
            ])
        };

        // Until entries arrive, the votes are the only new state that a crash can lose, so a crash
        // then usually hits the voters.
        let voters_share = if depth < Entries { USUALLY } else { SOMETIMES };
        self.with_crash(candidate, voters, depth, voters_share)
    }

    /// Returns a bare majority. It usually shares as few nodes as possible with the `previous` one,
    /// so that they alone carry its decisions over.
    fn majority_after(&mut self, belief: &Belief, previous: Option<&Term>) -> Members {
        let size = majority(belief.all.len());
        let Some(previous) = previous.filter(|_| self.chance(USUALLY)) else {
            return self.some_of(&belief.all, size);
        };

        let mut group = &belief.all - &previous.group();
        // A node that may have lost unsynced data is the most likely to contradict that term.
        if let Some(crash) = previous.crash.as_ref().filter(|crash| crash.stalls) {
            group.extend(self.some_of(&crash.victims, 1));
        }

        let missing = size - group.len();
        let shared = self.some_of(&(&previous.voters - &group), missing);
        &group | &shared
    }

    /// Chooses the candidate among `group`, other than the current leader. It is usually a node
    /// that has led or campaigned before, whatever its log, and otherwise one whose log lets it
    /// win.
    fn candidate(&mut self, belief: &Belief, group: &Members) -> Member {
        let rivals = group - &Members::from_iter(belief.leader);
        let returning = &rivals & &belief.contenders;
        if !returning.is_empty() && self.chance(USUALLY) {
            return self.one_of(returning);
        }

        // Only a node that has missed the last election can contest its result.
        let electable = belief.electable(&rivals);
        let unaware = &electable - &belief.last_voters;
        self.one_of(if unaware.is_empty() {
            electable
        } else {
            unaware
        })
    }

    /// Returns the members that remain of `all` after a change. The set is derived from the
    /// majority of `term`, so that an old and a new majority can be disjoint.
    pub(super) fn fewer_members(&mut self, all: &Members, term: &Term) -> Members {
        let leader = Members::from([term.candidate]);
        if self.chance(SOMETIMES) {
            return leader;
        }
        let options = [
            all - &leader,
            term.group(),
            all - &term.group(),
            all - &term.voters,
        ];
        self.one_of(&options).clone()
    }

    /// Returns a term that may end with a crash. `voters_share` is the probability that this crash
    /// hits the voters instead of the candidate.
    fn with_crash(
        &mut self,
        candidate: Member,
        voters: Members,
        depth: Depth,
        voters_share: f64,
    ) -> Term {
        let mut term = Term {
            candidate,
            voters,
            depth,
            crash: None,
            is_last: false,
        };

        let likelihood = if depth == Depth::All {
            SOMETIMES
        } else {
            USUALLY
        };
        if self.chance(likelihood) {
            term.crash = self.crash_after(&term, voters_share);
        }
        term
    }

    /// Returns a crash that ends `term`, if the target supports any.
    fn crash_after(&mut self, term: &Term, voters_share: f64) -> Option<Crash> {
        let mut faults = vec![(Move::Kill, "kill"), (Move::PowerLoss, "power-loss")];
        let victims = if self.chance(voters_share) {
            term.voters.clone()
        } else {
            // Only the candidate may be stopped gracefully. That can take many seconds, and matters
            // only for a node with pending requests.
            faults.push((Move::Stop, "stop"));
            Members::from([term.candidate])
        };

        faults.retain(|(needed, _)| self.allows(*needed));
        if faults.is_empty() {
            return None;
        }

        let (kind, fault) = self.one_of(faults);
        let stalls =
            kind == Move::PowerLoss && self.allows(Move::SlowFsync) && self.chance(USUALLY);
        Some(Crash {
            victims,
            fault,
            stalls,
        })
    }
}
