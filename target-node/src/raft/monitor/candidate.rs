//! Checks when a node campaigns, which requests it sends, and how it counts the votes (Raft thesis
//! section 3.4).

use std::collections::BTreeMap;

use super::LapseKind::{CampaignUncalledFor, Miscounted, NoCampaign, VoterUnasked};
use super::transition::{Input, Transition};
use super::voter::VoterRules;
use crate::raft::{Body, Message, NodeId, Role};

#[derive(Debug, Default)]
pub(super) struct CandidateRules {
    /// The responses received since the node last requested votes or pre-votes.
    votes: BTreeMap<NodeId, bool>,
    /// The last tick at which the node campaigned, changed its role, or was not eligible to
    /// campaign.
    waits_from: u64,
}

impl CandidateRules {
    pub(super) fn check(&mut self, step: &Transition<'_>, voter: &VoterRules) {
        let (raft, prior) = (step.raft, step.prior);
        self.check_tally(step, voter);
        let requests_votes = step.sent().any(is_request);
        if requests_votes {
            self.votes.clear();
            check_requests(step, voter);
        }
        let may_lead = raft.members().is_voter(raft.id()) && raft.applied() >= raft.commit();
        let starts_election = raft.term() > prior.term && raft.vote() == Some(raft.id());
        if requests_votes
            || starts_election
            || !may_lead
            || step.is_leader()
            || raft.role() != prior.role
        {
            self.waits_from = step.tick;
        }
        let waited = step.tick - self.waits_from.max(voter.waits_from);
        step.require(waited <= 2 * step.timeout(), NoCampaign, 0, 0);
        if let Input::Message(message) = step.input
            && message.body == Body::TimeoutNow
            && message.term >= prior.term
        {
            step.require(starts_election || !may_lead, NoCampaign, message.from, 0);
        }
    }

    fn check_tally(&mut self, step: &Transition<'_>, voter: &VoterRules) {
        let (prior, role) = (step.prior, step.raft.role());
        let response = counted_response(step);
        self.votes.extend(response);
        let has_won_pre_vote = (prior.role, role) == (Role::PreCandidate, Role::Candidate);
        if step.is_leader() || response.is_none() && !has_won_pre_vote {
            return;
        }
        let own = prior.role == Role::PreCandidate || !voter.is_bound_by_lease(step);
        let has_won = step.by_quorum(own, |id| self.votes.get(&id) == Some(&true));
        let may_win = step.by_quorum(true, |id| self.votes.get(&id) != Some(&false));
        let is_forced = match step.input {
            Input::Message(message) => message.body == Body::TimeoutNow,
            input => matches!(input, Input::Calls),
        };
        let (holds, kind) = match role {
            Role::Follower => (!may_win, Miscounted),
            _ if role == prior.role => (
                !has_won || response.is_some_and(|(_, granted)| !granted),
                Miscounted,
            ),
            _ => (has_won || is_forced, CampaignUncalledFor),
        };
        step.require(holds, kind, 0, 0);
    }
}

fn is_request(message: &Message) -> bool {
    matches!(message.body, Body::Vote { .. } | Body::PreVote { .. })
}

/// Returns the sender and its decision if the input is a response to the current vote or pre-vote.
fn counted_response(step: &Transition<'_>) -> Option<(NodeId, bool)> {
    let (Input::Message(message), term) = (step.input, step.prior.term) else {
        return None;
    };
    let (counts, granted) = match (&message.body, step.prior.role) {
        (Body::VoteResponse { granted, .. }, Role::Candidate) => (message.term == term, granted),
        (
            Body::PreVoteResponse {
                campaign, granted, ..
            },
            Role::PreCandidate,
        ) => (*campaign == term + 1 && message.term <= term, granted),
        _ => return None,
    };
    counts.then_some((message.from, *granted))
}

/// Checks that a campaign is justified and that every voter receives a correct request.
fn check_requests(step: &Transition<'_>, voter: &VoterRules) {
    let (raft, members) = (step.raft, step.raft.members());
    let is_removed = !members.is_voter(raft.id()) && raft.members_index() <= step.prior.commit;
    // A node may campaign early until it has first heard from a leader or granted a vote.
    let is_early = voter.quiet_at > 0 && step.tick - voter.quiet_at < step.timeout();
    let skips_pre_vote = raft.config.pre_vote && raft.term() > step.prior.term;
    let is_wrong = step.is_tick() && (is_removed || is_early || skips_pre_vote);
    step.require(!is_wrong, CampaignUncalledFor, 0, 0);
    let is_transferee =
        matches!(step.input, Input::Message(message) if message.body == Body::TimeoutNow);
    for &peer in members.voters.union(&members.outgoing) {
        let mut sent = step.sent().filter(|message| message.to == peer);
        let has_request = sent.any(|message| match message.body {
            Body::Vote {
                last, is_transfer, ..
            } => last == raft.last() && is_transfer == is_transferee,
            Body::PreVote { last, .. } => last == raft.last(),
            _ => false,
        });
        step.require(
            has_request || peer == raft.id(),
            VoterUnasked,
            peer,
            raft.last().index,
        );
    }
}
