//! Makes a chosen candidate *campaign*, that is, request votes. This is the first half of an
//! attempt to steer an election. The links are closed, so the requests are held until the second
//! half, `exchange`, delivers them.

use std::time::Duration;

use super::{
    ballot::{Ballot, ElectionState},
    experience::{Experience, Method},
};
use crate::{
    engine::{
        outcome::{Break, StepResult},
        testbed::Testbed,
    },
    node::Node,
    text::spaced,
};

/// The most campaigns of a candidate for which its voters stay paused.
const TERMS_MAX: u32 = 3;

/// One attempt to start a campaign.
pub(super) struct Candidacy<'c, 'a> {
    testbed: &'c mut Testbed<'a>,
    ballot: &'c Ballot,
    experience: &'c mut Experience,
    /// The state of the election at the start of the attempt.
    before: ElectionState,
}

impl<'c, 'a> Candidacy<'c, 'a> {
    pub(super) fn new(
        testbed: &'c mut Testbed<'a>,
        ballot: &'c Ballot,
        experience: &'c mut Experience,
    ) -> Self {
        Self {
            before: ballot.last_state(testbed.cluster()),
            testbed,
            ballot,
            experience,
        }
    }

    /// Makes the candidate request votes by `method`, unless it needs no new campaign.
    pub(super) fn start(mut self, method: Method, is_first_attempt: bool) -> StepResult {
        let before = self.before;

        // If the candidate has held messages and is in the voters' term, it may already be
        // campaigning. Try those requests first, because a new campaign would skip that term.
        let requests = self.ballot.request_edges();
        let has_held_requests = self.testbed.cluster().messages_held(&requests) > 0;
        if is_first_attempt && has_held_requests && before.term == before.voter_term {
            return Ok(());
        }

        let is_campaigning = has_held_requests && before.has_newer_term();
        match method {
            Method::Command => self.order_campaigns(),
            Method::Wait | Method::PauseVoters if is_campaigning => Ok(()),
            Method::Wait => self.await_campaign(),
            Method::PauseVoters => self.await_campaign_with_paused_voters(),
        }
    }

    /// Sends the target's `campaign` command until the candidate has reached the term of its
    /// voters, and at least once. Each command raises its term by one. Campaigning in the voters'
    /// own term tests that they remember any vote that they have given in it.
    fn order_campaigns(&mut self) -> StepResult {
        let election_time = self.testbed.timing.election_time();
        let reply_time = self.testbed.timing.reply_time();
        let cluster = self.testbed.cluster_mut();
        let request = cluster.next_message_on(self.ballot.request_edges());

        let terms_behind = self.before.voter_term.saturating_sub(self.before.term);
        let start_ns = cluster.now_ns();
        for _ in 0..terms_behind.max(1) {
            let is_accepted = cluster.order_campaign(self.ballot.candidate);
            if is_accepted {
                self.experience.note_accepted_command();
            }
            if !self.before.reports_terms() || cluster.is_overdue(start_ns, election_time) {
                break;
            }
        }

        self.testbed
            .poller
            .for_at_most(reply_time, |cluster| request.has_arrived(cluster))
    }

    /// Waits until the candidate has probably campaigned.
    fn await_campaign(&mut self) -> StepResult {
        let start_ns = self.testbed.cluster().now_ns();
        while self.await_message(self.testbed.timing.longest_timer())? {
            // A higher term proves a campaign, but a pre-vote does not raise the term. No election
            // timer expires within half an election time, so only a later message can be a
            // pre-vote.
            let waited = self.testbed.cluster().elapsed_since(start_ns);
            let may_be_pre_vote = waited > self.testbed.timing.election_time() / 2;
            if may_be_pre_vote || self.ballot.poll_state(self.testbed)?.term > self.before.term {
                break;
            }
        }
        Ok(())
    }

    /// Pauses the voters until the candidate has a higher term than they will have.
    fn await_campaign_with_paused_voters(&mut self) -> StepResult {
        let pause = pause_nodes(self.testbed, &self.ballot.voters)?;

        // A voter whose timer expires during the pause begins the next term itself when it resumes.
        // The candidate must then be two terms ahead to still have the higher one.
        let terms_ahead = if self.experience.do_timers_expire_in_pause() {
            2
        } else {
            1
        };
        self.await_term(self.before.voter_term + terms_ahead)?;
        self.testbed.heal_faults(pause.as_slice())?;

        // Give the voters a moment to campaign, which shows whether their timers have expired.
        let moment = self.testbed.timing.reply_time() / 4;
        self.testbed.poller.sleep(moment)?;
        let after = self.ballot.poll_state(self.testbed)?;
        self.experience
            .note_pause(after.voter_term > self.before.voter_term);
        Ok(())
    }

    /// Waits until the candidate runs in `wanted_term`. With a pre-vote, its term does not rise, so
    /// the wait ends when its timer must have expired.
    fn await_term(&mut self, wanted_term: u64) -> StepResult {
        let longest_timer = self.testbed.timing.longest_timer();
        if !self.before.reports_terms() {
            // Without terms to observe, wait for two campaigns. The second is sure to overtake the
            // voters, even if they begin a new term when they resume.
            return self.testbed.poller.sleep(2 * longest_timer);
        }

        let mut term = self.before.term;
        let mut term_start_ns = self.testbed.cluster().now_ns();
        let mut terms_left = TERMS_MAX;
        loop {
            let waited = self.testbed.cluster().elapsed_since(term_start_ns);
            if !self.await_message(longest_timer.saturating_sub(waited))? {
                return Ok(());
            }

            let current = self.ballot.poll_state(self.testbed)?.term;
            if current > term {
                terms_left -= 1;
                if current >= wanted_term || terms_left == 0 {
                    return Ok(());
                }
                term = current;
                term_start_ns = self.testbed.cluster().now_ns();
            }
        }
    }

    /// Waits until the candidate sends a message to a voter. Returns false if `limit` passes first.
    fn await_message(&mut self, limit: Duration) -> StepResult<bool> {
        let poller = &mut self.testbed.poller;
        let message = poller
            .cluster()
            .next_message_on(self.ballot.request_edges());
        poller.for_at_most(limit, |cluster| message.has_arrived(cluster))?;
        Ok(message.has_arrived(poller.cluster()))
    }
}

/// Pauses those of `nodes` that are running, and returns the id of that fault, if there are any.
pub(super) fn pause_nodes(testbed: &mut Testbed<'_>, nodes: &[Node]) -> StepResult<Option<u32>> {
    let paused = testbed.faults.paused_nodes(testbed.cluster());
    let observed = testbed.cluster().observe_without_status();
    // Test for a process, and not for a response to status polls: after a restart, a node may
    // campaign long before it responds to them.
    let has_process = |node: Node| observed.of(node).is_some_and(|state| state.runs);
    let is_running = |node: &&Node| has_process(**node) && !paused.contains(node);
    let running = spaced(nodes.iter().filter(is_running));
    if running.is_empty() {
        return Ok(None);
    }

    let pause = testbed.model().parse(&format!("pause {running}"));
    let id = testbed.start_fault(pause.map_err(Break::Missed)?);
    testbed.await_settled(id, testbed.limits().recovery_bound)?;
    Ok(Some(id))
}
