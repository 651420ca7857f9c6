//! Executes `campaign` and `elect`, which steer an election toward a chosen candidate.
//!
//! Meanwhile, all links of the candidate's replication group are *closed*: a `gate` fault holds
//! their messages back. An *attempt* makes the candidate request votes (`candidacy`), and then
//! delivers the held messages between it and its voters in turn (`exchange`). The candidate always
//! goes first, so a voter whose own timer has expired can split the vote, but cannot win. Nothing
//! here counts messages, so it does not matter whether the system has a pre-vote.

mod ballot;
mod candidacy;
mod exchange;
mod experience;

pub(super) use self::ballot::Ballot;
use self::{
    candidacy::{Candidacy, pause_nodes},
    exchange::Exchange,
    experience::{Experience, Method},
};
use super::{
    gates::close_gate,
    outcome::{Break, ElectionResult, Outcome, StepResult},
    strategy::WaitStrategy,
    testbed::Testbed,
};
use crate::{fault::FaultKind, node::Node, step::Goal, text::spaced};

/// The time after which no further attempt begins, as a multiple of an attempt's expected length.
const ATTEMPTS_MAX: u32 = 8;
/// Replaces [`ATTEMPTS_MAX`] if a voter has a longer log than the candidate. Such a candidate
/// should lose, but it gets to try, because a faulty system may elect it.
const ATTEMPTS_MAX_IF_BEHIND: u32 = 2;

/// The steering of elections, and its results so far.
pub(super) struct Steering<'a> {
    strategy: &'a dyn WaitStrategy,
    experience: Experience,
    /// The results of the current round's `elect` steps.
    round_results: Vec<ElectionResult>,
}

impl<'a> Steering<'a> {
    pub(super) fn new(strategy: &'a dyn WaitStrategy) -> Self {
        Self {
            strategy,
            experience: Experience::default(),
            round_results: Vec::new(),
        }
    }

    pub(super) fn begin_round(&mut self) {
        self.round_results.clear();
    }

    pub(super) fn round_results(&self) -> &[ElectionResult] {
        &self.round_results
    }

    /// Returns true if the system's elections have proved impossible to steer.
    pub(super) fn is_futile(&self) -> bool {
        self.experience.is_futile()
    }

    /// Steers an election until the candidate of `ballot` has requested votes or won, whichever is
    /// the step's goal. Afterward the gates are as they were.
    pub(super) fn steer(&mut self, testbed: &mut Testbed<'_>, ballot: &Ballot) -> Outcome {
        // The candidate's last claim to leadership may be from before a crash, so it is rechecked.
        let was_leading =
            ballot.last_state(testbed.cluster()).has_won() && ballot.poll_state(testbed)?.has_won();

        // The gate and the pauses of this step get higher ids than this one. They are healed before
        // an error is returned, so that a missed step leaves none behind.
        let last_earlier_fault = testbed.faults.last_id();
        let result = freeze_group(testbed, ballot).and_then(|()| self.attempt(testbed, ballot));
        testbed.heal_faults(&testbed.faults.ids(|open| open.id > last_earlier_fault))?;
        let result = result?;
        testbed.poller.note_action();

        if result == ElectionResult::Lost {
            self.experience.note_loss();
        }
        // Record the result only if it shows how well steering works. It does not if the candidate
        // already led, or during a membership change, when it is unknown which nodes can win.
        let mut faults = testbed.faults.iter();
        let are_members_changed = faults.any(|open| open.fault.class() == FaultKind::Membership);
        if ballot.goal == Goal::Won && !are_members_changed && !was_leading {
            self.round_results.push(result);
        }

        step_outcome(ballot, result, was_leading)
    }

    /// Makes attempts until the election is decided or has had its time.
    fn attempt(
        &mut self,
        testbed: &mut Testbed<'_>,
        ballot: &Ballot,
    ) -> StepResult<ElectionResult> {
        let start_ns = testbed.cluster().now_ns();
        let mut last_method = None;
        let mut was_refused_before = false;

        loop {
            let state = ballot.poll_state(testbed)?;
            if state.has_won() {
                return Ok(ElectionResult::Won);
            }
            if let Some(result) = self.result_after_timeout(testbed, ballot, start_ns) {
                return Ok(result);
            }

            // A deposed leader that still claims to lead does not campaign. It must first learn of
            // its successor from the messages that the exchange delivers.
            let method = if state.claims_to_lead {
                None
            } else {
                Some(self.start_campaign(testbed, ballot, last_method)?)
            };
            let mut result = Exchange::new(testbed, ballot).run()?;

            // A split vote looks like a refusal. If the logs do not explain a refusal, it
            // therefore counts only the second time.
            let is_refused = result == Some(ElectionResult::Refused);
            if is_refused && !ballot.is_candidate_behind(testbed.cluster()) && !was_refused_before {
                was_refused_before = true;
                result = None;
            }

            if let Some(method) = method {
                self.experience.note_attempt(method, result.is_some());
                last_method = Some(method);
            }
            if let Some(result) = result {
                return Ok(result);
            }

            // A node that has exited stays down until the episode ends, and later steps rely on it
            // too, so further attempts are pointless.
            if let Some(node) = exited_participant(testbed, ballot) {
                return Err(Break::Missed(format!("{node} has exited; see its log")));
            }
        }
    }

    /// Makes the candidate request votes by the method that follows `last_method`, and returns it.
    fn start_campaign(
        &mut self,
        testbed: &mut Testbed<'_>,
        ballot: &Ballot,
        last_method: Option<Method>,
    ) -> StepResult<Method> {
        let has_command = testbed.cluster().can_order_campaign(ballot.candidate);
        let method = self.experience.choose_method(has_command, last_method);
        let is_first = last_method.is_none();
        Candidacy::new(testbed, ballot, &mut self.experience).start(method, is_first)?;
        Ok(method)
    }

    /// Returns the result of an election that began at `start_ns`, if it has had its time.
    fn result_after_timeout(
        &self,
        testbed: &Testbed<'_>,
        ballot: &Ballot,
        start_ns: u64,
    ) -> Option<ElectionResult> {
        let cluster = testbed.cluster();
        let has_working_command =
            cluster.can_order_campaign(ballot.candidate) && self.experience.has_command_worked();
        let budget = self
            .strategy
            .steering_budget(testbed.timing.election_time(), has_working_command);
        let has_lasted = |attempts| cluster.elapsed_since(start_ns) > budget.attempt * attempts;

        if ballot.is_candidate_behind(cluster) {
            return has_lasted(ATTEMPTS_MAX_IF_BEHIND).then_some(ElectionResult::Refused);
        }
        let is_lost = has_lasted(ATTEMPTS_MAX) && cluster.is_overdue(start_ns, budget.minimum);
        is_lost.then_some(ElectionResult::Lost)
    }
}

/// Closes all links of the group, and pauses the bystanders: the nodes that are neither the
/// candidate nor a voter.
fn freeze_group(testbed: &mut Testbed<'_>, ballot: &Ballot) -> StepResult {
    let is_closed = |edge| testbed.cluster().is_closed(edge);
    if !ballot.group_edges().into_iter().all(is_closed) {
        let notation = format!("gate {0} -> {0}", spaced(ballot.group()));
        let gate = testbed.model().parse(&notation).map_err(Break::Missed)?;
        close_gate(testbed, gate)?;
    }

    // A node that has just crashed may still be restarting.
    let limit = testbed.timing.election_time();
    testbed.poller.for_at_most(limit, |cluster| {
        !testbed.faults.has_active_timed_fault(cluster)
    })?;

    // Bystanders would keep campaigning without success, and so would all end in different terms.
    pause_nodes(testbed, &ballot.bystanders)?;
    Ok(())
}

/// Returns a candidate or voter that has no process, although no open fault explains that.
fn exited_participant(testbed: &Testbed<'_>, ballot: &Ballot) -> Option<Node> {
    use FaultKind::{Admin, Clock, Packet, Partition, Pause, SlowCpu};
    // Faults of these kinds never end a process, so they do not explain an exit.
    let nonfatal = [Admin, Clock, Packet, Partition, Pause, SlowCpu];
    let cluster = testbed.cluster();
    let may_have_exited: Vec<Node> = testbed
        .faults
        .iter()
        .filter(|open| !nonfatal.contains(&open.fault.class()))
        .flat_map(|open| cluster.fault(open.id).nodes)
        .collect();

    let observed = cluster.observe_without_status();
    let has_exited = |node: Node| observed.of(node).is_some_and(|state| !state.runs);
    let mut participants = ballot.voters.iter().copied().chain([ballot.candidate]);
    participants.find(|node| has_exited(*node) && !may_have_exited.contains(node))
}

/// Returns the outcome of the step whose election ended with `result`.
fn step_outcome(ballot: &Ballot, result: ElectionResult, was_leading: bool) -> Outcome {
    let candidate = ballot.candidate;
    let outcome = match (ballot.goal, result) {
        (Goal::Won, ElectionResult::Won) => Ok(format!("{candidate} leads")),
        (Goal::Won, ElectionResult::Refused) => Err(format!(
            "the voters refused {candidate}; to give it a complete log, hold the workload first"
        )),
        (Goal::Won, ElectionResult::Lost) => Err(format!("{candidate} got no majority")),
        (Goal::Requested, _) if was_leading => {
            Err(format!("{candidate} leads already; choose a follower"))
        }
        (Goal::Requested, ElectionResult::Won) => Ok(format!("{candidate} requested votes")),
        (Goal::Requested, _) => Err(format!("the voters ignored {candidate}")),
    };
    outcome.map_err(Break::Failed)
}
