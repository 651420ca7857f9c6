//! The rules that one node keeps or breaks alone, checked after each of its inputs.
//!
//! Most mistakes do harm only where several accidents meet, but show much sooner in what the core
//! makes of a single message. The monitor keeps a record of its own of what came in and what went
//! out, and holds each [`Transition`] against it. It changes nothing, and shares no decision with
//! the core. Time is counted in the node's own ticks, which a pause or a busy machine does not
//! advance; but for leases, which rest on its clock.
//!
//! | file | rules about |
//! |---|---|
//! | [`voter`], [`candidate`] | terms, votes, campaigns |
//! | [`leader`] | how long a node leads, what it commits, changes of members, transfers |
//! | [`replication`], [`follower`] | both sides of appends and snapshots |
//! | [`reads`] | rounds, leases, reads that wait |
//! | [`disk`] | batches, and the configuration that they lead to |

mod candidate;
mod disk;
mod follower;
mod lapse;
mod leader;
mod reads;
mod replication;
mod transition;
mod voter;

use std::collections::BTreeMap;
use std::mem;

pub(crate) use lapse::{Lapse, LapseKind};
pub(super) use transition::Input;

use super::{Moment, Output, Raft, Term};
use candidate::CandidateRules;
use disk::DiskRules;
use follower::FollowerRules;
use leader::LeaderRules;
use reads::LocalReadRules;
use transition::{Prior, Transition};
use voter::VoterRules;

/// What the rules need to know of the past.
#[derive(Debug)]
pub(super) struct Monitor {
    tick: u64,
    /// What the core was last told of the time.
    pub(super) now: Moment,
    prior: Prior,
    voter: VoterRules,
    candidate: CandidateRules,
    follower: FollowerRules,
    leader: Option<LeaderRules>,
    pub(super) reads: LocalReadRules,
    disk: DiskRules,
    lapses: Vec<Lapse>,
    /// Each kind is told once in a term.
    told_in: BTreeMap<LapseKind, Term>,
}

impl Monitor {
    fn check(&mut self, raft: &Raft, input: Input<'_>) {
        self.tick += u64::from(matches!(input, Input::Tick));
        let prior = mem::replace(&mut self.prior, Prior::of(raft));
        let step = Transition::new(raft, input, prior, self.tick, self.now);
        self.voter.check(&step);
        self.candidate.check(&step, &self.voter);
        self.follower.check(&step);
        LeaderRules::follow(&mut self.leader, &step);
        let rounds = self.leader.as_ref().map(|leader| &leader.rounds);
        self.reads.check(&step, rounds);
        self.disk.check(&step);
        // Who has met what cannot be does nothing more, and stops.
        if raft.breach.is_none() && raft.forgot.is_none() {
            let is_new =
                |lapse: &Lapse| self.told_in.insert(lapse.kind, lapse.term) != Some(lapse.term);
            self.lapses
                .extend(step.into_lapses().into_iter().filter(is_new));
        }
    }
}

impl Raft {
    /// Has every input checked; to be called before the first.
    pub(crate) fn start_monitor(&mut self) {
        self.monitor = Some(Box::new(Monitor {
            tick: 0,
            now: 0,
            prior: Prior::of(self),
            voter: VoterRules::new(self),
            candidate: CandidateRules::default(),
            follower: FollowerRules::default(),
            leader: None,
            reads: LocalReadRules::default(),
            disk: DiskRules::new(self),
            lapses: Vec::new(),
            told_in: BTreeMap::new(),
        }));
    }

    /// The rules that were broken since the last call.
    pub(crate) fn take_lapses(&mut self) -> Vec<Lapse> {
        let monitor = self.monitor.as_mut();
        monitor
            .map(|monitor| mem::take(&mut monitor.lapses))
            .unwrap_or_default()
    }

    /// Lets the core act on an input, and checks what it made of it.
    pub(super) fn monitored(&mut self, input: Input<'_>, act: impl FnOnce(&mut Self)) {
        let Some(mut monitor) = self.monitor.take() else {
            return act(self);
        };
        if monitor.prior != Prior::of(self) {
            monitor.check(self, Input::Calls);
        }
        if let Input::Message(message) = input {
            monitor.follower.foresee(self, message);
        }
        act(self);
        monitor.check(self, input);
        if matches!(input, Input::Flush) {
            monitor.prior.queued = Prior::queued(&Output::default());
        }
        self.monitor = Some(monitor);
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::ChaCha8Rng;

    use crate::raft::{Change, Config, Effect, Raft, ReadMode, Recovered};

    #[test]
    fn the_only_voter_may_renew_its_lease_in_the_turn_that_applies_a_second_voter() {
        let mut config = Config::new(1, [1].into());
        config.conf_effective = Effect::Apply;
        let rng = ChaCha8Rng::seed_from_u64(1);
        let mut raft = Raft::new(config, Recovered::default(), rng).unwrap();
        let sync = |raft: &mut Raft| {
            let batch = raft.take_output().barrier;
            raft.persisted(batch);
        };
        raft.start_monitor();
        raft.campaign();
        sync(&mut raft);
        sync(&mut raft);
        raft.change(&Change::AddVoter(2)).unwrap();
        sync(&mut raft);
        // The process stands still for five ticks before it takes up a read.
        raft.observe(5000);
        raft.read(ReadMode::Index).unwrap();
        raft.take_output();
        assert!(raft.members().is_voter(2));
        assert_eq!(raft.lease(), Some(7200));
        assert_eq!(raft.take_lapses(), []);
    }
}
