//! Checks a node's terms, its votes, and which leader it follows (Raft thesis sections 3.3, 4.2.3
//! and 9.6).

use super::LapseKind::{
    Disrupted, StaleHeeded, TermIgnored, Unanswered, VoteRefused, VoteUndeserved, WrongLeader,
};
use super::transition::{Input, Transition};
use crate::raft::{Body, LogId, Message, NodeId, Raft, Role, Term};

/// The monitor's record of this node's contact with leaders and candidates. Times are in ticks.
#[derive(Debug, Default)]
pub(super) struct VoterRules {
    /// The last leader from which the node received a message, and that leader's term.
    leader: Option<(NodeId, Term)>,
    led_at: u64,
    /// The tick at which the node last heard from a leader or granted a vote.
    pub(super) quiet_at: u64,
    /// The latest tick at which the election timer may have been reset: `quiet_at`, or when this
    /// node, as a candidate, rejected a rival's vote request.
    pub(super) waits_from: u64,
    /// The tick until which a leader's lease may depend on a response from this node.
    bound_until: u64,
}

impl VoterRules {
    pub(super) fn new(raft: &Raft) -> Self {
        let has_restarted = raft.term() > 0;
        Self {
            bound_until: u64::from(has_restarted) * u64::from(raft.config.election_ticks),
            ..Self::default()
        }
    }

    pub(super) fn is_bound_by_lease(&self, step: &Transition<'_>) -> bool {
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
        if let Some(leader) = raft.leader().filter(|_| !step.is_leader()) {
            step.require(
                self.leader == Some((leader, raft.term())),
                WrongLeader,
                leader,
                0,
            );
        }
    }

    /// Returns true if the node must withhold its vote to protect a leader, assuming that its
    /// election timer was last reset at tick `since`.
    fn protects_leader(&self, step: &Transition<'_>, since: u64) -> bool {
        let is_led = step.prior.role == Role::Leader
            || step.prior.leader.is_some() && step.tick - since < step.timeout();
        step.raft.config.check_quorum && is_led || self.is_bound_by_lease(step)
    }

    fn check_pre_vote(&self, step: &Transition<'_>, from: NodeId, is_eligible: bool) {
        step.require(is_unchanged(step), Disrupted, from, 0);
        let (holds, kind) = match step.response(from) {
            Some(Body::PreVoteResponse { granted: true, .. }) => (
                is_eligible && !self.protects_leader(step, self.led_at),
                VoteUndeserved,
            ),
            Some(_) => (
                !is_eligible || self.protects_leader(step, self.waits_from),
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
        if message.term < prior.term
            || is_ahead && !is_transfer && self.protects_leader(step, self.led_at)
        {
            step.require(is_unchanged(step), Disrupted, from, 0);
        }
        let is_free = is_transfer || !self.protects_leader(step, self.waits_from);
        let is_vote_available =
            is_ahead || message.term == prior.term && prior.vote.is_none_or(|vote| vote == from);
        let is_eligible = is_vote_available && last >= prior.last;
        if is_ahead && is_free {
            step.require(
                raft.term() == message.term && !step.is_leader(),
                TermIgnored,
                from,
                0,
            );
        }
        let (holds, kind) = match step.response(from) {
            Some(Body::VoteResponse { granted: true, .. }) => {
                (self.quiet_at, self.waits_from) = (step.tick, step.tick);
                (is_transfer || !self.is_bound_by_lease(step), VoteUndeserved)
            }
            Some(_) => (!(is_eligible && is_free), VoteRefused),
            None => (is_ahead && !is_free, Unanswered),
        };
        step.require(holds, kind, from, 0);
        if raft.vote() == Some(raft.id()) && message.term == raft.term() {
            self.waits_from = step.tick;
        }
    }

    /// Checks the term handling of any message other than a vote or pre-vote request.
    fn check_term(&mut self, step: &Transition<'_>, message: &Message) {
        let (raft, from, is_from_leader) = (step.raft, message.from, message.body.is_from_leader());
        if message.term < step.prior.term {
            // A node with a lower term can still grant a pre-vote for this node's next term.
            let may_count = matches!(message.body, Body::PreVoteResponse { .. });
            step.require(may_count || is_unchanged(step), StaleHeeded, from, 0);
            return step.require(
                !is_from_leader || step.response(from).is_some(),
                Unanswered,
                from,
                0,
            );
        }
        if message.term > step.prior.term && (is_from_leader || raft.members().contains(from)) {
            step.require(
                raft.term() >= message.term && !step.is_leader(),
                TermIgnored,
                from,
                0,
            );
        }
        if !is_from_leader {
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

fn is_unchanged(step: &Transition<'_>) -> bool {
    let (raft, prior) = (step.raft, step.prior);
    (
        raft.role(),
        raft.term(),
        raft.vote(),
        raft.leader(),
        raft.last(),
    ) == (prior.role, prior.term, prior.vote, prior.leader, prior.last)
}
