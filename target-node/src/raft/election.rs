//! Leader election (Raft paper sections 5.2 and 5.4.1), with pre-vote, leader stickiness and
//! check-quorum (Raft thesis sections 9.6, 4.2.3 and 6.2).
//!
//! ```text
//!             timeout             wins the pre-vote          wins the vote
//!   Follower ──────────▶ PreCandidate ──────────▶ Candidate ──────────▶ Leader
//!      ▲    (pre-vote off: ─────────────────────────▲ )                    │
//!      └─── message from a leader, higher term, or quorum lost ────────────┘
//! ```
//!
//! Pre-vote and check-quorum are optional. Either one can lock a node out of the cluster
//! indefinitely unless messages with a stale term get a response: see `respond_to_stale` and
//! `handle_pre_vote`.

use std::collections::BTreeMap;
use std::mem;

use rand::RngExt;

use super::Raft;
use super::breach::Breach;
use super::config::Jitter;
use super::entry::{LogId, NodeId, Payload, Term};
use super::message::{Body, Message};
use super::output::{BatchId, Event};
use super::quorum::Tally;
use super::role::{Role, State};
use crate::defect::SeededDefect;

/// The state of a node during a pre-vote.
#[derive(Debug)]
pub(super) struct PreCandidate {
    /// The responses for the proposed term, reset for each pre-vote. A delayed response to an
    /// earlier pre-vote for the same term also counts. That is safe because pre-votes are not
    /// binding.
    votes: BTreeMap<NodeId, bool>,
}

/// The state of a node during an election.
#[derive(Debug)]
pub(super) struct Candidate {
    votes: BTreeMap<NodeId, bool>,
    /// The batch that persists the candidate's vote for itself. That vote counts only once the
    /// batch is durable and no leader's lease depends on this node.
    ballot: BatchId,
}

impl Raft {
    /// Starts an election as if the election timeout had expired. Does nothing if this node is the
    /// leader, is not a voter, or has not yet applied a committed configuration.
    pub fn campaign(&mut self) {
        if self.role() == Role::Leader || !self.is_promotable() {
            return;
        }
        self.campaign_with(self.config.pre_vote);
    }

    /// Starts an election, with a pre-vote if `pre_vote` is true, regardless of
    /// [`Config::pre_vote`](super::Config). Does nothing if this node is the leader.
    pub fn campaign_with(&mut self, pre_vote: bool) {
        if self.role() == Role::Leader {
            return;
        }
        if pre_vote {
            self.request_pre_votes();
        } else {
            self.request_votes(false);
        }
    }

    /// Makes the leader step down as if it had lost its quorum. Returns false if this node is not
    /// the leader.
    pub fn step_down(&mut self) -> bool {
        let is_leader = self.role() == Role::Leader;
        if is_leader {
            self.become_follower(self.term());
        }
        is_leader
    }

    /// Campaigns immediately for a leadership transfer. The leader has given up its lease, so this
    /// node no longer has to withhold its vote.
    pub(super) fn handle_timeout_now(&mut self) {
        self.timer.promised = 0;
        if self.is_promotable() {
            self.request_votes(true);
        }
    }

    /// Enters the campaigning `state`, clears the known leader and restarts the election timer.
    fn begin_campaign(&mut self, state: State) {
        self.state = state;
        self.leader = None;
        self.restart_timer();
    }

    /// Starts a pre-vote without raising the term. The node grants its own pre-vote immediately,
    /// because pre-votes need not be persisted.
    fn request_pre_votes(&mut self) {
        let votes = BTreeMap::from([(self.config.id, true)]);
        self.begin_campaign(State::PreCandidate(PreCandidate { votes }));
        let campaign = self.term() + 1;
        let last = self.log.last();
        self.record(Event::PreCampaigned { campaign, last });
        let request = Body::PreVote {
            campaign,
            last,
            committed: self.committed(),
        };
        for peer in self.peers() {
            self.send(peer, request.clone());
        }
        self.count_pre_votes();
    }

    /// Raises the term and requests votes. If `is_transfer` is true, voters respond even while they
    /// are in contact with the leader.
    fn request_votes(&mut self, is_transfer: bool) {
        self.hard_state.term += 1;
        self.hard_state.vote = Some(self.config.id);
        let ballot = self.log.durability.next_batch();
        let votes = BTreeMap::new();
        self.begin_campaign(State::Candidate(Candidate { votes, ballot }));
        let last = self.log.last();
        self.record(Event::Campaigned {
            term: self.term(),
            last,
        });
        let request = Body::Vote {
            last,
            is_transfer,
            committed: self.committed(),
        };
        for peer in self.peers() {
            self.send(peer, request.clone());
        }
    }

    pub(super) fn tick_election(&mut self) {
        self.timer.elapsed += 1;
        let base = self.config.election_ticks;
        if self.config.jitter == Jitter::Sofa
            && self.timer.elapsed == base
            && self.timer.timeout > base
        {
            self.timer.timeout = self.rng.random_range(base..2 * base);
        }
        if self.timer.elapsed >= self.timer.timeout {
            self.campaign();
        }
    }

    /// Advances the check-quorum timer. Once per election timeout, the leader steps down unless it
    /// has received messages in its term from a majority since the previous check. A partitioned
    /// leader therefore steps down within two timeouts (Raft thesis section 6.2).
    pub(super) fn tick_quorum(&mut self) {
        self.timer.elapsed += 1;
        if self.timer.elapsed < self.config.election_ticks {
            return;
        }
        self.reset_timer();
        let (id, term) = (self.config.id, self.term());
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let heard = mem::take(&mut leader.heard);
        let has_quorum = self
            .quorum
            .has(|voter| voter == id || heard.contains(&voter));
        if self.config.check_quorum && !has_quorum && !self.has_defect(SeededDefect::NoCheckQuorum)
        {
            self.record(Event::LostQuorum { term });
            self.become_follower(term);
        }
    }

    /// Returns true if this node must not grant votes or pre-votes, because it is the leader or may
    /// have heard from the leader within the minimum election timeout. This prevents a rejoining or
    /// removed node from deposing a healthy leader (Raft thesis section 4.2.3). For a leader, it
    /// holds only as long as check-quorum succeeds.
    pub(super) fn has_active_leader(&self) -> bool {
        let is_fresh = self.timer.elapsed < self.config.election_ticks;
        let is_sticky = !self.has_defect(SeededDefect::VoteWhileLed);
        self.config.check_quorum
            && is_sticky
            && (self.leader.is_some() && is_fresh || self.is_bound_by_lease())
    }

    /// Returns true if a log that ends at `last` is at least as up to date as this node's log.
    fn is_up_to_date(&self, last: LogId) -> bool {
        let own = self.log.last();
        self.defective_up_to_date_check(last, own)
            .unwrap_or(last >= own)
    }

    /// Responds to a pre-vote request without changing this node's term, vote or timer.
    ///
    /// Every request gets a response that carries this node's term, even if the sender's term is
    /// stale. Otherwise, if the only node with the longest log also had a lower term, it would
    /// retry indefinitely and never learn the current term (etcd issue 8501).
    pub(super) fn handle_pre_vote(&mut self, candidate: NodeId, campaign: Term, last: LogId) {
        let is_stale = campaign <= self.term();
        if is_stale && self.has_defect(SeededDefect::PreVoteSilentOnStale) {
            return;
        }
        let granted =
            campaign > self.term() && !self.has_active_leader() && self.is_up_to_date(last);
        let committed = self.committed();
        let response = Body::PreVoteResponse {
            campaign,
            granted,
            committed,
        };
        self.send(candidate, response);
        self.maybe_adopt_pre_vote_term(campaign);
    }

    /// Repeats a pre-vote immediately after learning that this node's term was stale. Waiting for
    /// another election timeout could make the term stale again: a node that cannot win, runs
    /// without pre-vote and cannot reach this one may keep raising the other nodes' terms.
    fn retry_pre_vote(&mut self) {
        if self.is_promotable() {
            self.request_pre_votes();
        }
    }

    /// Counts a pre-vote response. `was_stale` is true if the response carried a higher term, in
    /// which case the pre-vote is repeated.
    pub(super) fn handle_pre_vote_response(&mut self, message: &Message, was_stale: bool) {
        let next = self.term() + 1;
        if was_stale {
            return self.retry_pre_vote();
        }
        if let State::PreCandidate(candidate) = &mut self.state
            && let Body::PreVoteResponse {
                campaign, granted, ..
            } = message.body
            && campaign == next
        {
            candidate.votes.insert(message.from, granted);
            self.count_pre_votes();
        }
    }

    fn count_pre_votes(&mut self) {
        let State::PreCandidate(candidate) = &self.state else {
            return;
        };
        match self.quorum.tally(&candidate.votes) {
            Tally::Won => self.request_votes(false),
            Tally::Lost => self.become_follower(self.term()),
            Tally::Pending => {}
        }
    }

    /// Responds to a vote request for this node's current term.
    pub(super) fn handle_vote(&mut self, candidate: NodeId, last: LogId, is_transfer: bool) {
        let is_unbound = is_transfer || !self.is_bound_by_lease();
        let defects = self.config.defects;
        let is_free = |vote| vote == candidate || defects.carries(SeededDefect::VoteForEverybody);
        let is_vote_free = is_unbound && self.hard_state.vote.is_none_or(is_free);
        let is_passive = matches!(self.role(), Role::Follower | Role::PreCandidate);
        let granted = is_passive && is_vote_free && self.is_up_to_date(last);
        let is_rival = self.role() != Role::Leader && self.vote() == Some(self.config.id);
        if granted {
            if self.role() == Role::PreCandidate {
                // Abandon this node's own pre-vote and wait for the result of the election.
                self.become_follower(self.term());
            }
            if self.hard_state.vote.is_none() {
                self.record(Event::Voted {
                    term: self.term(),
                    candidate,
                });
            }
            self.hard_state.vote = Some(candidate);
            self.reset_timer();
        } else if is_rival && last > self.log.last() {
            // This node's vote for itself blocks a candidate with a better log, so restart the
            // timer. Otherwise this node could time out first in every term, while the other
            // candidate needs its vote but does not learn of its terms.
            self.restart_timer();
        }
        self.send_vote_response(candidate, granted);
    }

    pub(super) fn send_vote_response(&mut self, candidate: NodeId, granted: bool) {
        let committed = self.committed();
        self.send(candidate, Body::VoteResponse { granted, committed });
    }

    pub(super) fn handle_vote_response(&mut self, voter: NodeId, granted: bool) {
        if let State::Candidate(candidate) = &mut self.state {
            candidate.votes.insert(voter, granted);
            self.count_votes();
        }
    }

    /// Counts the candidate's vote for itself once it is durable and no lease depends on this node.
    pub(super) fn count_own_vote(&mut self) {
        let (id, is_bound_by_lease) = (self.config.id, self.is_bound_by_lease());
        if let State::Candidate(candidate) = &mut self.state
            && !is_bound_by_lease
            && self.log.durability.has(candidate.ballot)
            && candidate.votes.insert(id, true).is_none()
        {
            self.count_votes();
        }
    }

    fn count_votes(&mut self) {
        let State::Candidate(candidate) = &self.state else {
            return;
        };
        match self.quorum.tally(&candidate.votes) {
            _ if self.wins_by_half(&candidate.votes) => self.become_leader(),
            Tally::Won => self.become_leader(),
            Tally::Lost => self.become_follower(self.term()),
            Tally::Pending => {}
        }
    }

    /// Becomes a follower in `term`, with no known leader. The vote is cleared only if `term` is
    /// higher than the current term.
    ///
    /// If the node is already a follower, its election timer keeps running. A higher term from a
    /// candidate that cannot win must not delay the election of one that can.
    pub(super) fn become_follower(&mut self, term: Term) {
        if term > self.term() {
            self.hard_state.term = term;
            self.hard_state.vote = None;
        }
        if self.has_defect(SeededDefect::VoteClearedOnStepDown) {
            self.hard_state.vote = None;
        }
        self.leader = None;
        match mem::replace(&mut self.state, State::Follower) {
            State::Follower => {}
            State::PreCandidate(_) | State::Candidate(_) | State::Leader(_) => {
                self.restart_timer();
                self.record(Event::BecameFollower { term });
            }
        }
    }

    /// Records a message from `leader`, the leader of the current term, and resets the election
    /// timer.
    pub(super) fn record_leader_contact(&mut self, leader: NodeId) {
        match self.role() {
            Role::Leader => {
                let term = self.term();
                self.tolerates(Breach::TwoLeaders {
                    other: leader,
                    term,
                });
                return;
            }
            Role::PreCandidate | Role::Candidate => self.become_follower(self.term()),
            Role::Follower => {}
        }
        self.reset_timer();
        self.timer.promise(&self.config);
        if self.leader != Some(leader) {
            self.leader = Some(leader);
            self.record(Event::Follows {
                term: self.term(),
                leader,
            });
            self.resend_reads();
        }
    }

    /// Becomes the leader and appends a no-op entry. Committing that entry also commits the entries
    /// from earlier terms (Raft paper section 5.4.2, figure 8).
    fn become_leader(&mut self) {
        let last = self.log.last();
        self.record(Event::BecameLeader {
            term: self.term(),
            last,
        });
        self.leader = Some(self.config.id);
        self.reset_timer();
        let mut leader = self.new_leader();
        leader.reads.adopt(self.config.id, &self.reads);
        self.state = State::Leader(Box::new(leader));
        self.push(Payload::Noop);
    }
}
