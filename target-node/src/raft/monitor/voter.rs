//! Terms, votes, and whom a node follows (Raft thesis sections 3.3, 4.2.3 and 9.6).

use super::LapseKind::{
    Disrupted, StaleHeeded, TermIgnored, Unanswered, VoteRefused, VoteTakenBack, VoteUndeserved,
    WrongLeader,
};
use super::transition::{Input, Transition};
use crate::raft::{Body, LogId, Message, NodeId, Raft, Role, Term};

/// Times are ticks.
#[derive(Debug, Default)]
pub(super) struct VoterRules {
    /// The leader that spoke last, and its term.
    leader: Option<(NodeId, Term)>,
    led_at: u64,
    /// When it last heard a leader or gave a vote: no election is needed then.
    pub(super) quiet_at: u64,
    /// The same, or when a rival asked it: a candidate that has to refuse one may wait anew.
    pub(super) waits_from: u64,
    /// Until when a lease may rest on an answer of it.
    bound_until: u64,
}

impl VoterRules {
    pub(super) fn new(raft: &Raft) -> Self {
        let has_past = raft.term() > 0;
        Self {
            bound_until: u64::from(has_past) * u64::from(raft.config.election_ticks),
            ..Self::default()
        }
    }

    pub(super) fn is_bound(&self, step: &Transition<'_>) -> bool {
        step.raft.config.has_leases() && step.tick < self.bound_until
    }

    pub(super) fn check(&mut self, step: &Transition<'_>) {
        let (raft, prior) = (step.raft, step.prior);
        if let Input::Message(message) = step.input {
            match message.body {
                Body::PreVote { campaign, last, .. } => {
                    self.check_pre_vote(
                        step,
                        message.from,
                        campaign > prior.term && last >= prior.last,
                    );
                }
                Body::Vote {
                    last, is_transfer, ..
                } => self.check_vote(step, message, last, is_transfer),
                _ => self.check_term(step, message),
            }
        }
        let keeps_vote = prior.vote.is_none() || raft.vote() == prior.vote;
        let is_kept = raft.term() > prior.term || raft.term() == prior.term && keeps_vote;
        step.require(is_kept, VoteTakenBack, 0, 0);
        if let Some(leader) = raft.leader().filter(|_| !step.leads()) {
            step.require(
                self.leader == Some((leader, raft.term())),
                WrongLeader,
                leader,
                0,
            );
        }
    }

    /// Whether it has a leader to keep, if its timer was last reset at that tick.
    fn is_loyal(&self, step: &Transition<'_>, since: u64) -> bool {
        let is_led = step.prior.role == Role::Leader
            || step.prior.leader.is_some() && step.tick - since < step.timeout();
        step.raft.config.check_quorum && is_led || self.is_bound(step)
    }

    fn check_pre_vote(&self, step: &Transition<'_>, from: NodeId, is_deserved: bool) {
        step.require(is_unmoved(step), Disrupted, from, 0);
        let (holds, kind) = match step.answer(from) {
            Some(Body::PreVoteResponse { granted: true, .. }) => (
                is_deserved && !self.is_loyal(step, self.led_at),
                VoteUndeserved,
            ),
            Some(_) => (
                !is_deserved || self.is_loyal(step, self.waits_from),
                VoteRefused,
            ),
            None => (false, Unanswered),
        };
        step.require(holds, kind, from, 0);
    }

    fn check_vote(
        &mut self,
        step: &Transition<'_>,
        message: &Message,
        last: LogId,
        is_transfer: bool,
    ) {
        let (raft, prior, from) = (step.raft, step.prior, message.from);
        let is_ahead = message.term > prior.term;
        if message.term < prior.term || is_ahead && !is_transfer && self.is_loyal(step, self.led_at)
        {
            step.require(is_unmoved(step), Disrupted, from, 0);
        }
        let is_free = is_transfer || !self.is_loyal(step, self.waits_from);
        let is_unspent =
            is_ahead || message.term == prior.term && prior.vote.is_none_or(|vote| vote == from);
        let is_deserved = is_unspent && last >= prior.last;
        if is_ahead && is_free {
            step.require(
                raft.term() == message.term && !step.leads(),
                TermIgnored,
                from,
                0,
            );
        }
        let (holds, kind) = match step.answer(from) {
            Some(Body::VoteResponse { granted: true, .. }) => {
                (self.quiet_at, self.waits_from) = (step.tick, step.tick);
                step.require(raft.vote() == Some(from), VoteTakenBack, from, 0);
                (
                    is_deserved && (is_transfer || !self.is_bound(step)),
                    VoteUndeserved,
                )
            }
            Some(_) => (!(is_deserved && is_free), VoteRefused),
            None => (is_ahead && !is_free, Unanswered),
        };
        step.require(holds, kind, from, 0);
        if raft.vote() == Some(raft.id()) && message.term == raft.term() {
            self.waits_from = step.tick;
        }
    }

    /// Of any message that asks for no vote.
    fn check_term(&mut self, step: &Transition<'_>, message: &Message) {
        let (raft, from, is_of_leader) = (step.raft, message.from, message.body.is_from_leader());
        if message.term < step.prior.term {
            // Whoever is a term behind may still tell that it would vote in the next one.
            let may_count = matches!(message.body, Body::PreVoteResponse { .. });
            step.require(may_count || is_unmoved(step), StaleHeeded, from, 0);
            return step.require(
                !is_of_leader || step.answer(from).is_some(),
                Unanswered,
                from,
                0,
            );
        }
        if message.term > step.prior.term && (is_of_leader || raft.members().contains(from)) {
            step.require(
                raft.term() >= message.term && !step.leads(),
                TermIgnored,
                from,
                0,
            );
        }
        if !is_of_leader {
            return;
        }
        self.leader = Some((from, message.term));
        (self.led_at, self.quiet_at, self.waits_from) = (step.tick, step.tick, step.tick);
        if message.body == Body::TimeoutNow {
            self.bound_until = 0;
        } else {
            self.bound_until = step.tick + step.timeout();
            let follows = raft.role() == Role::Follower && raft.leader() == Some(from);
            step.require(follows, WrongLeader, from, 0);
        }
    }
}

fn is_unmoved(step: &Transition<'_>) -> bool {
    let (raft, prior) = (step.raft, step.prior);
    (
        raft.role(),
        raft.term(),
        raft.vote(),
        raft.leader(),
        raft.last(),
    ) == (prior.role, prior.term, prior.vote, prior.leader, prior.last)
}
