//! A runtime monitor that checks one node's local invariants after each input.
//!
//! Most bugs cause visible damage only if several faults coincide, but show much earlier in how the
//! core handles a single message. The monitor keeps its own record of inputs and outputs, and
//! checks each [`Transition`] against it. It does not modify the core or share its decision logic.
//! Time is measured in the node's own ticks, which do not advance while the process is paused or
//! starved of CPU. Only the lease checks use the node's clock.
//!
//! Who may vote, lead and commit is left to the [protocol checker](ordeal_checker::protocol).
//!
//! | module | checks |
//! |---|---|
//! | [`voter`], [`candidate`] | terms, votes, campaigns |
//! | [`leader`] | stepping down, commits, membership changes, leadership transfers |
//! | [`replication`], [`follower`] | appends and snapshots, on the leader and on the follower |
//! | [`reads`] | read rounds, leases, pending reads |
//! | [`disk`] | batches, and the configuration that results from them |

mod candidate;
mod disk;
mod follower;
mod leader;
mod reads;
mod replication;
mod transition;
mod violation;
mod voter;

use std::collections::BTreeMap;
use std::mem;

pub(super) use transition::Input;
pub(crate) use violation::{Lapse, LapseKind};

use super::{Moment, Output, Raft, Term};
use candidate::CandidateRules;
use disk::DiskRules;
use follower::FollowerRules;
use leader::LeaderRules;
use reads::LocalReadRules;
use transition::{Prior, Transition};
use voter::VoterRules;

/// The history that the monitor's checks need, and the violations found so far.
#[derive(Debug)]
pub(super) struct Monitor {
    tick: u64,
    /// The latest clock reading passed to the core.
    pub(super) now: Moment,
    prior: Prior,
    voter: VoterRules,
    candidate: CandidateRules,
    follower: FollowerRules,
    leader: Option<LeaderRules>,
    pub(super) reads: LocalReadRules,
    disk: DiskRules,
    violations: Vec<Lapse>,
    /// The term in which each kind of violation was last reported, to report it once per term.
    reported_in: BTreeMap<LapseKind, Term>,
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
        // A core that has detected a safety violation stops acting, so the rules no longer apply.
        if raft.breach.is_none() && raft.forgot.is_none() {
            let is_new = |violation: &Lapse| {
                self.reported_in.insert(violation.kind, violation.term) != Some(violation.term)
            };
            self.violations
                .extend(step.into_violations().into_iter().filter(is_new));
        }
    }
}

impl Raft {
    /// Enables the monitor. Must be called before the first input.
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
            violations: Vec::new(),
            reported_in: BTreeMap::new(),
        }));
    }

    /// Returns the violations that the monitor has found since the previous call.
    pub(crate) fn take_lapses(&mut self) -> Vec<Lapse> {
        let monitor = self.monitor.as_mut();
        monitor
            .map(|monitor| mem::take(&mut monitor.violations))
            .unwrap_or_default()
    }

    /// Runs `act`, which processes `input`. If the monitor is enabled, checks the resulting
    /// transition.
    pub(super) fn monitored(&mut self, input: Input<'_>, act: impl FnOnce(&mut Self)) {
        let Some(mut monitor) = self.monitor.take() else {
            return act(self);
        };
        if monitor.prior != Prior::of(self) {
            monitor.check(self, Input::Calls);
        }
        if let Input::Message(message) = input {
            monitor.follower.predict(self, message);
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
    fn sole_voter_may_renew_lease_while_adding_voter() {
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
        // The process is paused for five ticks before it handles a read.
        raft.observe(5000);
        raft.read(ReadMode::Index).unwrap();
        raft.take_output();
        assert!(raft.members().is_voter(2));
        assert_eq!(raft.lease(), Some(7200));
        assert_eq!(raft.take_lapses(), []);
    }
}
