//! When a node campaigns, whom it asks, and what it makes of the answers (Raft thesis section 3.4).

use std::collections::BTreeMap;

use super::LapseKind::{CampaignUncalledFor, Miscounted, NoCampaign, VoterUnasked, WonTooSoon};
use super::transition::{Input, Transition};
use super::voter::VoterRules;
use crate::raft::{Body, Message, NodeId, Role};

#[derive(Debug, Default)]
pub(super) struct CandidateRules {
    /// The answers since it last asked.
    votes: BTreeMap<NodeId, bool>,
    /// The tick at which it last campaigned, changed its role, or could not lead.
    waits_from: u64,
}

impl CandidateRules {
    pub(super) fn check(&mut self, step: &Transition<'_>, voter: &VoterRules) {
        let (raft, prior) = (step.raft, step.prior);
        self.check_tally(step, voter);
        let asks = step.sent().any(is_request);
        if asks {
            self.votes.clear();
            check_requests(step, voter);
        }
        let may_lead = raft.members().is_voter(raft.id()) && raft.applied() >= raft.commit();
        let stands = raft.term() > prior.term && raft.vote() == Some(raft.id());
        if asks || stands || !may_lead || step.leads() || raft.role() != prior.role {
            self.waits_from = step.tick;
        }
        let waited = step.tick - self.waits_from.max(voter.waits_from);
        step.require(waited <= 2 * step.timeout(), NoCampaign, 0, 0);
        if let Input::Message(message) = step.input
            && message.body == Body::TimeoutNow
            && message.term >= prior.term
        {
            step.require(stands || !may_lead, NoCampaign, message.from, 0);
        }
    }

    fn check_tally(&mut self, step: &Transition<'_>, voter: &VoterRules) {
        let (prior, role) = (step.prior, step.raft.role());
        let answer = counted_answer(step);
        self.votes.extend(answer);
        let is_elected = step.leads() && prior.role != Role::Leader;
        if answer.is_none()
            && !is_elected
            && (prior.role, role) != (Role::PreCandidate, Role::Candidate)
        {
            return;
        }
        let own = prior.role == Role::PreCandidate || !voter.is_bound(step);
        let has_won = step.by_quorum(own, |id| self.votes.get(&id) == Some(&true));
        let may_win = step.by_quorum(true, |id| self.votes.get(&id) != Some(&false));
        let is_ordered = match step.input {
            Input::Message(message) => message.body == Body::TimeoutNow,
            input => matches!(input, Input::Calls),
        };
        let (holds, kind) = match role {
            _ if is_elected => (has_won, WonTooSoon),
            Role::Follower => (!may_win, Miscounted),
            _ if role == prior.role => {
                (!has_won || answer.is_some_and(|(_, yes)| !yes), Miscounted)
            }
            _ => (has_won || is_ordered, CampaignUncalledFor),
        };
        step.require(holds, kind, 0, 0);
    }
}

fn is_request(message: &Message) -> bool {
    matches!(message.body, Body::Vote { .. } | Body::PreVote { .. })
}

/// Who answers the question that is open, and how.
fn counted_answer(step: &Transition<'_>) -> Option<(NodeId, bool)> {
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

/// A campaign has a reason, and tells every voter the truth.
fn check_requests(step: &Transition<'_>, voter: &VoterRules) {
    let (raft, members) = (step.raft, step.raft.members());
    let is_out = !members.is_voter(raft.id()) && raft.members_index() <= step.prior.commit;
    // Until it has heard anybody, a node may be hurried into an election.
    let is_early = voter.quiet_at > 0 && step.tick - voter.quiet_at < step.timeout();
    let skips_pre_vote = raft.config.pre_vote && raft.term() > step.prior.term;
    let is_wrong = step.is_tick() && (is_out || is_early || skips_pre_vote);
    step.require(!is_wrong, CampaignUncalledFor, 0, 0);
    let is_heir = matches!(step.input, Input::Message(message) if message.body == Body::TimeoutNow);
    for &peer in members.voters.union(&members.outgoing) {
        let mut said = step.sent().filter(|message| message.to == peer);
        let is_asked = said.any(|message| match message.body {
            Body::Vote {
                last, is_transfer, ..
            } => last == raft.last() && is_transfer == is_heir,
            Body::PreVote { last, .. } => last == raft.last(),
            _ => false,
        });
        step.require(
            is_asked || peer == raft.id(),
            VoterUnasked,
            peer,
            raft.last().index,
        );
    }
}
