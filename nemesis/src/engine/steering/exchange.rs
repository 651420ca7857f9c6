//! Delivers the held messages between a candidate and its voters in turn, until their election is
//! decided. This is the second half of an attempt to steer an election, after `candidacy`.

use super::ballot::Ballot;
use crate::{
    engine::{
        cluster::Cluster,
        outcome::{ElectionResult, StepResult},
        testbed::Testbed,
    },
    step::Goal,
};

/// The most round trips of an attempt: enough for a handshake, a pre-vote, a vote and a recovery.
const ROUND_TRIPS_MAX: usize = 12;

/// The message exchange of one attempt.
pub(super) struct Exchange<'e, 'a> {
    testbed: &'e mut Testbed<'a>,
    ballot: &'e Ballot,
    /// The term in which the candidate has requested votes, once that is known.
    requested_term: Option<u64>,
    /// Whether a voter has replied to that request.
    has_voter_replied: bool,
}

/// The result of delivering the candidate's messages.
struct Delivery {
    /// Whether the voters have entered the term of the candidate's request.
    is_request_received: bool,
    /// Whether the voters have the request, as far as the nodes' statuses can show that.
    is_request_likely_received: bool,
    /// Whether a voter has a higher term than the candidate.
    has_stale_term: bool,
}

impl<'e, 'a> Exchange<'e, 'a> {
    pub(super) fn new(testbed: &'e mut Testbed<'a>, ballot: &'e Ballot) -> Self {
        Self {
            testbed,
            ballot,
            requested_term: None,
            has_voter_replied: false,
        }
    }

    /// Delivers the candidate's messages and the voters' replies in turn. Returns `None` if they
    /// end without a decision.
    pub(super) fn run(mut self) -> StepResult<Option<ElectionResult>> {
        // With no message to deliver, the attempt would end at once, and so would the next one.
        self.await_held_message()?;

        let mut state = self.ballot.poll_state(self.testbed)?;
        for _ in 0..ROUND_TRIPS_MAX {
            if state.has_newer_term() {
                self.requested_term = Some(state.term);
            }
            // A candidate with a shorter log gets one more round trip after the first replies,
            // because votes that took long to store arrive only then.
            let is_last_chance =
                self.has_voter_replied && self.ballot.is_candidate_behind(self.testbed.cluster());

            let delivery = self.deliver_requests()?;
            // A `campaign` step has reached its goal once the voters have the request.
            if self.ballot.goal == Goal::Requested && delivery.is_request_likely_received {
                return Ok(Some(ElectionResult::Won));
            }

            let has_more_messages = self.deliver_replies(delivery.is_request_received)?;
            state = self.ballot.poll_state(self.testbed)?;
            if state.has_won() {
                return Ok(Some(ElectionResult::Won));
            }

            // If a voter is in a later term, the replies may have included its own request for
            // votes. Discard the candidate's answer, which could elect that voter. A deposed leader
            // that still claims to lead has granted no vote, and may need several round trips to
            // reconnect before it learns of the later term.
            if delivery.has_stale_term && !state.claims_to_lead {
                let gates = self.testbed.cluster().require_gates()?;
                gates.discard(&self.ballot.request_edges());
                return Ok(is_last_chance.then_some(ElectionResult::Refused));
            }

            // Give up if no message is left, if the candidate has moved past the term in which the
            // voters replied, if it has had its last chance, or if a voter leads.
            let has_left_term = self.has_voter_replied && Some(state.term) > self.requested_term;
            if !has_more_messages || has_left_term || is_last_chance || state.has_leading_voter {
                break;
            }
        }
        // The candidate has not won. If a voter replied to its request, that reply was a refusal.
        Ok(self.has_voter_replied.then_some(ElectionResult::Refused))
    }

    /// Waits until a message is held in either direction, for at most the time of a reply.
    fn await_held_message(&mut self) -> StepResult {
        let reply_time = self.testbed.timing.reply_time();
        let edges = self.ballot.exchange_edges();
        let is_held = |cluster: &dyn Cluster| cluster.messages_held(&edges) > 0;
        self.testbed.poller.for_at_most(reply_time, is_held)
    }

    /// Delivers the candidate's messages, and waits for a reply, which stays held.
    fn deliver_requests(&mut self) -> StepResult<Delivery> {
        let reply_time = self.testbed.timing.reply_time();
        let cluster = self.testbed.cluster();
        let reply = cluster.next_message_on(self.ballot.reply_edges());
        let has_reply = |cluster: &dyn Cluster| reply.has_arrived(cluster);

        let gates = cluster.require_gates()?;
        let released = gates.release(&self.ballot.request_edges(), usize::MAX);
        if released > 0 {
            self.testbed.poller.for_at_most(reply_time, has_reply)?;
        }

        let state = self.ballot.poll_state(self.testbed)?;
        let is_request_received = self.requested_term == Some(state.voter_term);
        if is_request_received && !self.has_voter_replied {
            // The voters must first store their votes, which a busy machine delays.
            self.has_voter_replied = self.testbed.poller.until_deadline(reply_time, has_reply)?;
        }

        // If the nodes report no terms, any reply counts as evidence of the request.
        let has_reply_without_term = !state.reports_terms() && has_reply(self.testbed.cluster());
        Ok(Delivery {
            is_request_received,
            is_request_likely_received: is_request_received || has_reply_without_term,
            has_stale_term: state.has_stale_term(),
        })
    }

    /// Delivers the voters' messages, which `may_be_votes`. Returns true if more messages follow.
    fn deliver_replies(&mut self, may_be_votes: bool) -> StepResult<bool> {
        let reply_time = self.testbed.timing.reply_time();
        let poller = &mut self.testbed.poller;
        let edges = self.ballot.exchange_edges();
        let has_more = |cluster: &dyn Cluster| cluster.messages_held(&edges) > 0;

        let gates = poller.cluster().require_gates()?;
        let released = gates.release(&self.ballot.reply_edges(), usize::MAX);

        // The candidate's reaction to votes decides the election, so a busy machine extends the
        // wait for it. Other replies get only a fixed time.
        if may_be_votes {
            poller.until_deadline(reply_time, has_more)?;
        } else if released > 0 {
            poller.for_at_most(reply_time, has_more)?;
        }
        Ok(has_more(poller.cluster()))
    }
}
