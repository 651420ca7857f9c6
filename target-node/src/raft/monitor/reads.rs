//! What a linearizable read rests on, and that each is answered (Raft thesis section 6.4).

use std::collections::BTreeMap;

use super::LapseKind::{LeaseAfterTransfer, LeaseOutlived, ReadForgotten, ReadUnproven};
use super::transition::Transition;
use crate::raft::{Body, Index, Moment, NodeId, ReadMode, Role, Term};

/// So many of the newest questions of each node are remembered.
const QUESTIONS_MAX: usize = 256;

/// Of the rounds of heartbeats in one term that this node leads.
#[derive(Debug, Default)]
pub(super) struct RoundRules {
    /// The first entry of the term: all that earlier leaders acknowledged stands before it.
    first: Index,
    latest: u64,
    /// When each round that is not confirmed yet was first sent.
    sent_at: BTreeMap<u64, Moment>,
    answered: BTreeMap<NodeId, u64>,
    confirmed: u64,
    /// Until when nobody else can lead.
    safe_until: Moment,
    /// It was the only voter after the last input.
    was_alone: bool,
    /// Who was asked to take over.
    heir: Option<NodeId>,
    questions: BTreeMap<NodeId, BTreeMap<u64, ReadQuestion>>,
}

/// Where the leader stood when it was first asked about a read.
#[derive(Debug)]
struct ReadQuestion {
    mode: ReadMode,
    round: u64,
    commit: Index,
    last: Index,
}

impl RoundRules {
    pub(super) fn new(first: Index) -> Self {
        Self {
            first,
            ..Self::default()
        }
    }

    pub(super) fn check(&mut self, step: &Transition<'_>) {
        self.take_note(step);
        self.confirmed = self.confirmed.max(self.answered_by_quorum(step));
        let is_alone = step.by_quorum(true, |_| false);
        // The only voter confirms the round of a turn before it applies a change in that turn.
        let confirms_alone = is_alone || self.was_alone && step.output().is_some();
        self.was_alone = is_alone;
        let confirmed = self.sent_at.extract_if(..=self.confirmed, |_, _| true);
        if let Some(sent) = confirmed
            .map(|(_, sent)| sent)
            .chain(confirms_alone.then_some(step.now))
            .max()
        {
            self.safe_until = self.safe_until.max(sent + step.timeout() * 1000);
        }
        if let Some(left) = step.raft.lease() {
            step.require(step.now + left <= self.safe_until, LeaseOutlived, 0, 0);
            step.require(
                self.heir.is_none(),
                LeaseAfterTransfer,
                self.heir.unwrap_or(0),
                0,
            );
        }
        let has_lease =
            step.raft.config.has_leases() && step.now < self.safe_until && self.heir.is_none();
        for message in step.sent() {
            if let Body::ReadIndexResponse { read, index } = message.body
                && let Some(asked) = self
                    .questions
                    .get(&message.to)
                    .and_then(|its| its.get(&read))
            {
                let still_leads = self.confirmed > asked.round
                    || asked.mode == ReadMode::Lease && has_lease
                    || step.raft.commit() > asked.last
                    || is_alone
                    || step.raft.members_index() != step.prior.members_index;
                let is_fresh = index >= asked.commit.max(self.first);
                step.require(still_leads && is_fresh, ReadUnproven, message.to, index);
            }
        }
    }

    fn answered_by_quorum(&self, step: &Transition<'_>) -> u64 {
        step.by_quorum(self.latest, |id| {
            self.answered.get(&id).copied().unwrap_or(0)
        })
    }

    fn take_note(&mut self, step: &Transition<'_>) {
        match step.received() {
            Some((from, &Body::HeartbeatResponse { round })) => {
                let answered = self.answered.entry(from).or_default();
                *answered = round.max(*answered);
            }
            Some((from, &Body::ReadIndex { read, mode })) => {
                let questions = self.questions.entry(from).or_default();
                questions.entry(read).or_insert(ReadQuestion {
                    mode,
                    round: self.latest,
                    commit: step.prior.commit,
                    last: step.prior.last.index,
                });
                if questions.len() > QUESTIONS_MAX {
                    questions.pop_first();
                }
            }
            _ => {}
        }
        for message in step.sent() {
            match message.body {
                Body::Heartbeat { round, .. } if round > self.latest => {
                    self.latest = round;
                    self.sent_at.insert(round, step.now);
                }
                Body::TimeoutNow => self.heir = Some(message.to),
                _ => {}
            }
        }
    }
}

/// Of the reads of this node's own clients, by their names.
#[derive(Debug, Default)]
pub(in crate::raft) struct LocalReadRules(BTreeMap<u64, WaitingRead>);

#[derive(Debug, Default)]
struct WaitingRead {
    /// From where a leader lets it be served.
    index: Option<Index>,
    /// For how many ticks a leader was known, and not asked.
    unasked: u64,
    /// This node has led meanwhile, and may have answered itself.
    has_led: bool,
    /// The latest round when this leader had nothing else left to wait for, with its term.
    due_after: Option<(Term, u64)>,
}

impl LocalReadRules {
    pub(in crate::raft) fn begin(&mut self, read: u64) {
        self.0.insert(read, WaitingRead::default());
    }

    pub(in crate::raft) fn cancel(&mut self, read: u64) {
        self.0.remove(&read);
    }

    pub(super) fn check(&mut self, step: &Transition<'_>, rounds: Option<&RoundRules>) {
        let (id, applied) = (step.raft.id(), step.raft.applied());
        let has_led = step.leads() || step.prior.role == Role::Leader;
        if let Some((_, Body::ReadIndexResponse { read, index })) = step.received()
            && let Some(read) = self.0.get_mut(read)
        {
            read.index.get_or_insert(*index);
        }
        for message in step.sent() {
            match message.body {
                Body::ReadIndex { read, .. } => {
                    self.0.entry(read).and_modify(|read| read.unasked = 0);
                }
                Body::ReadIndexResponse { index, .. } => {
                    step.require(has_led, ReadUnproven, message.to, index);
                }
                _ => {}
            }
        }
        for ready in step.output().iter().flat_map(|output| &output.reads) {
            let is_allowed = self.0.remove(&ready.name).is_none_or(|read| {
                has_led || read.has_led || read.index.is_some_and(|index| index <= applied)
            });
            step.require(
                is_allowed && ready.index <= applied,
                ReadUnproven,
                id,
                applied,
            );
        }
        for read in self.0.values_mut() {
            read.has_led |= has_led;
            read.unasked += u64::from(step.is_tick() && step.raft.leader().is_some());
            let is_overdue = step.output().is_some() && read.is_overdue(step, rounds);
            step.require(!is_overdue, ReadForgotten, 0, applied);
        }
    }
}

impl WaitingRead {
    fn is_overdue(&mut self, step: &Transition<'_>, rounds: Option<&RoundRules>) -> bool {
        let raft = step.raft;
        let Some(rounds) = rounds else {
            let is_unasked = self.unasked > step.timeout();
            return !self.has_led
                && self
                    .index
                    .map_or(is_unasked, |index| index <= raft.applied());
        };
        self.due_after.take_if(|(term, _)| *term != raft.term());
        if raft.applied() == raft.last().index && raft.transferring_to().is_none() {
            self.due_after.get_or_insert((raft.term(), rounds.latest));
        }
        raft.members_index() == step.prior.members_index
            && self
                .due_after
                .is_some_and(|(_, round)| rounds.answered_by_quorum(step) > round)
    }
}
