//! The ways to make a candidate request votes, and what the run has learned about them.

use std::{collections::BTreeMap, time::Duration};

use super::ballot::{Ballot, Standing};
use crate::{
    engine::{
        Engine,
        outcome::{Break, Flow},
    },
    fault::ActionSpec,
    node::Node,
    text::spaced,
};

/// The most campaigns of a candidate for which its voters stay paused.
const TERMS_MAX: u32 = 3;
/// The number of lost elections after which a system that has decided none counts as unsteerable.
/// One that decides every second election has a 6% chance of that.
const LOSSES_MAX: u32 = 4;

/// A way to make a candidate request votes before its voters do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Method {
    /// The target's own command.
    Command,
    /// The voters are paused until the candidate's timer has expired.
    PauseVoters,
    /// All timers run. Only that makes a voter that counts ticks forget its leader.
    Wait,
}

/// The results of the attempts so far.
#[derive(Debug, Default)]
pub(in crate::engine) struct Experience {
    /// For each method, the attempts that led to a decision, minus those that did not.
    scores: BTreeMap<Method, i64>,
    /// The pauses after which the voters campaigned at once, minus the others. Timers that follow a
    /// clock expire during a pause, and those that count ticks do not.
    expired_timers: i64,
    /// Whether the target's command has ever succeeded.
    pub(super) is_command_proven: bool,
    /// Whether any attempt has led to a decision.
    has_decided: bool,
    /// The number of elections that ran out of time.
    pub(super) losses: u32,
}

impl Experience {
    /// Returns the method of the next attempt. Each of those from outside prepares for the other,
    /// so they alternate, beginning with the one that has worked better. A command that has never
    /// succeeded gets only the first attempt of each election.
    pub(super) fn choose(&self, has_command: bool, last: Option<Method>) -> Method {
        let score = |method| self.scores.get(&method).copied().unwrap_or(0);
        match last {
            _ if has_command && (self.is_command_proven || last.is_none()) => Method::Command,
            Some(Method::Wait) => Method::PauseVoters,
            None if score(Method::PauseVoters) > score(Method::Wait) => Method::PauseVoters,
            _ => Method::Wait,
        }
    }

    pub(super) fn note(&mut self, method: Method, is_decisive: bool) {
        *self.scores.entry(method).or_default() += if is_decisive { 1 } else { -1 };
        self.has_decided |= is_decisive;
    }

    /// Returns true if further elections would probably only run out of time.
    pub(super) fn is_futile(&self) -> bool {
        !self.has_decided && self.losses >= LOSSES_MAX
    }
}

impl Engine<'_> {
    /// Makes the candidate request votes. Its requests are then held.
    pub(super) fn start_candidacy(
        &mut self,
        ballot: &Ballot,
        method: Method,
        is_first: bool,
    ) -> Flow {
        let before = ballot.standing(&self.observe_with_status());
        let has_requested = before.is_ahead() && self.waiting(&ballot.requests()) > 0;
        // A deposed leader must first hear of its successor.
        if before.claims_to_lead {
            return Ok(());
        }
        let is_rival = before.term == before.voter_term && self.waiting(&ballot.requests()) > 0;
        match method {
            // It may be campaigning in the voters' term already, which a new campaign would skip.
            _ if is_first && is_rival => Ok(()),
            Method::Command => self.order_campaigns(ballot, before),
            _ if has_requested => Ok(()),
            Method::Wait => self.await_request(ballot, before),
            Method::PauseVoters => {
                let pause = self.pause_nodes(&ballot.voters)?;
                // A voter whose timer expires begins the next term itself when it resumes.
                let lead = if self.steering.expired_timers > 0 {
                    2
                } else {
                    1
                };
                self.await_term(ballot, before, before.voter_term + lead)?;
                self.heal_faults(pause.as_slice())?;
                self.for_at_most(self.reply_time() / 4, |_| false)?;
                let has_expired = self.standing(ballot)?.voter_term > before.voter_term;
                self.steering.expired_timers += if has_expired { 1 } else { -1 };
                Ok(())
            }
        }
    }

    /// Orders campaigns until the candidate has reached the term of its voters. It runs in that
    /// term first, because they must remember any vote that they have given in it.
    fn order_campaigns(&mut self, ballot: &Ballot, before: Standing) -> Flow {
        let requests = ballot.requests();
        let sent_before = self.arrived(&requests);
        let behind = before.voter_term.saturating_sub(before.term);
        let start_ns = self.now_ns();
        for _ in 0..behind.max(1) {
            self.steering.is_command_proven |= self.cluster.order_campaign(ballot.candidate);
            if before.term == 0 || self.is_overdue(start_ns, self.election_time()) {
                break;
            }
        }
        self.for_at_most(self.reply_time(), |engine| {
            engine.arrived(&requests) > sent_before
        })?;
        Ok(())
    }

    /// Waits until the candidate has probably campaigned. Other messages look like pre-votes, but
    /// no timer expires within half an election.
    fn await_request(&mut self, ballot: &Ballot, before: Standing) -> Flow {
        let start_ns = self.now_ns();
        while self.await_message(ballot, self.longest_timer())? {
            let may_have_expired = self.cluster.elapsed_since(start_ns) > self.election_time() / 2;
            if may_have_expired || self.standing(ballot)?.term > before.term {
                break;
            }
        }
        Ok(())
    }

    /// Waits until the candidate runs in `wanted_term`. With a pre-vote, its term does not rise, so
    /// the wait ends when its timer must have expired.
    fn await_term(&mut self, ballot: &Ballot, before: Standing, wanted_term: u64) -> Flow {
        if before.term == 0 {
            // Without reports of terms, only a second campaign is sure to overtake the voters.
            return self.for_at_most(2 * self.longest_timer(), |_| false);
        }
        let mut term = before.term;
        let mut term_start_ns = self.now_ns();
        let mut terms_left = TERMS_MAX;
        loop {
            let waited = self.cluster.elapsed_since(term_start_ns);
            if !self.await_message(ballot, self.longest_timer().saturating_sub(waited))? {
                return Ok(());
            }
            let current = self.standing(ballot)?.term;
            if current > term {
                terms_left -= 1;
                if current >= wanted_term || terms_left == 0 {
                    return Ok(());
                }
                term = current;
                term_start_ns = self.now_ns();
            }
        }
    }

    /// Returns true if the candidate sends another message to a voter within `limit`.
    fn await_message(&mut self, ballot: &Ballot, limit: Duration) -> Flow<bool> {
        let requests = ballot.requests();
        let sent_before = self.arrived(&requests);
        self.for_at_most(limit, |engine| engine.arrived(&requests) > sent_before)?;
        Ok(self.arrived(&requests) > sent_before)
    }

    /// Returns the time within which any node's timer expires. A usual election takes only as long
    /// as the shortest of several.
    fn longest_timer(&self) -> Duration {
        self.election_time() * 3 / 2
    }

    /// Pauses those of `nodes` that are running, and returns the id of that fault. They need not
    /// respond: a restarted node may campaign long before it serves its status.
    pub(super) fn pause_nodes(&mut self, nodes: &[Node]) -> Flow<Option<u32>> {
        let pauses = self.open_ids(|open| matches!(open.fault.action, ActionSpec::Pause(_)));
        let pauses = pauses.into_iter().map(|id| self.cluster.fault(id));
        let paused = Vec::from_iter(
            pauses
                .filter(|pause| !pause.has_finished())
                .flat_map(|pause| pause.nodes),
        );
        let observed = self.observe_without_status();
        let is_running = |node: &&Node| {
            observed.of(**node).is_some_and(|state| state.runs) && !paused.contains(node)
        };
        let nodes = spaced(nodes.iter().filter(is_running));
        if nodes.is_empty() {
            return Ok(None);
        }
        let fault = self
            .model
            .parse(&format!("pause {nodes}"))
            .map_err(Break::Missed)?;
        let id = self.start_fault(&fault, None, None)?;
        self.until_deadline(self.limits.bound, |engine| engine.is_settled(id))?;
        Ok(Some(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_decision_outweighs_any_number_of_losses() {
        let mut experience = Experience {
            losses: u32::MAX,
            ..Experience::default()
        };
        assert!(experience.is_futile());
        experience.note(Method::Wait, true);
        experience.note(Method::Wait, false);
        assert!(!experience.is_futile());
    }

    #[test]
    fn command_that_never_succeeded_yields_to_steering_from_outside() {
        let attempts = |is_command_proven| {
            let experience = Experience {
                is_command_proven,
                ..Experience::default()
            };
            let mut last = None;
            [(); 3].map(|()| {
                let method = experience.choose(true, last);
                last = Some(method);
                method
            })
        };
        assert_eq!(attempts(true), [Method::Command; 3]);
        assert_eq!(
            attempts(false),
            [Method::Command, Method::Wait, Method::PauseVoters]
        );
    }
}
