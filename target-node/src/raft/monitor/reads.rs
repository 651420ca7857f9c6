//! Checks that linearizable reads are confirmed correctly and eventually served (Raft thesis
//! section 6.4).

use std::collections::BTreeMap;

use super::LapseKind::{LeaseAfterTransfer, LeaseOutlived, ReadForgotten, ReadUnproven};
use super::transition::Transition;
use crate::raft::{Body, Index, Moment, NodeId, ReadMode, Role, Term};

/// The maximum number of recent read requests that are tracked per node.
const REQUESTS_MAX: usize = 256;

/// The monitor's record of the heartbeat rounds in one term of this node's leadership.
#[derive(Debug, Default)]
pub(super) struct RoundRules {
    /// The first index of this term. All writes acknowledged by earlier leaders precede it.
    first: Index,
    latest: u64,
    /// The time at which each unconfirmed round was first sent.
    sent_at: BTreeMap<u64, Moment>,
    acknowledged: BTreeMap<NodeId, u64>,
    confirmed: u64,
    /// The time until which no other node can become the leader.
    safe_until: Moment,
    /// Whether this node was the only voter after the previous input.
    was_alone: bool,
    /// The node to which the leader has sent `TimeoutNow`, if any.
    transferee: Option<NodeId>,
    requests: BTreeMap<NodeId, BTreeMap<u64, ReadRequest>>,
}

/// The leader's state when it first received a read request.
#[derive(Debug)]
struct ReadRequest {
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
        self.record(step);
        self.confirmed = self.confirmed.max(self.acknowledged_by_quorum(step));
        let is_alone = step.by_quorum(true, |_| false);
        // A sole voter confirms a round before it applies a membership change in the same flush.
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
                self.transferee.is_none(),
                LeaseAfterTransfer,
                self.transferee.unwrap_or(0),
                0,
            );
        }
        let has_lease = step.raft.config.has_leases()
            && step.now < self.safe_until
            && self.transferee.is_none();
        for message in step.sent() {
            if let Body::ReadIndexResponse { read, index } = message.body
                && let Some(request) = self
                    .requests
                    .get(&message.to)
                    .and_then(|requests| requests.get(&read))
            {
                let is_confirmed = self.confirmed > request.round
                    || request.mode == ReadMode::Lease && has_lease
                    || step.raft.commit() > request.last
                    || is_alone
                    || step.raft.members_index() != step.prior.members_index;
                let is_fresh = index >= request.commit.max(self.first);
                step.require(is_confirmed && is_fresh, ReadUnproven, message.to, index);
            }
        }
    }

    fn acknowledged_by_quorum(&self, step: &Transition<'_>) -> u64 {
        step.by_quorum(self.latest, |id| {
            self.acknowledged.get(&id).copied().unwrap_or(0)
        })
    }

    fn record(&mut self, step: &Transition<'_>) {
        match step.received() {
            Some((from, &Body::HeartbeatResponse { round })) => {
                let acknowledged = self.acknowledged.entry(from).or_default();
                *acknowledged = round.max(*acknowledged);
            }
            Some((from, &Body::ReadIndex { read, mode })) => {
                let requests = self.requests.entry(from).or_default();
                requests.entry(read).or_insert(ReadRequest {
                    mode,
                    round: self.latest,
                    commit: step.prior.commit,
                    last: step.prior.last.index,
                });
                if requests.len() > REQUESTS_MAX {
                    requests.pop_first();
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
                Body::TimeoutNow => self.transferee = Some(message.to),
                _ => {}
            }
        }
    }
}

/// The monitor's record of the pending reads of this node's clients, by read ID.
#[derive(Debug, Default)]
pub(in crate::raft) struct LocalReadRules(BTreeMap<u64, WaitingRead>);

#[derive(Debug, Default)]
struct WaitingRead {
    /// The read index from the leader, once received.
    index: Option<Index>,
    /// The number of ticks with a known leader since the read was last sent to a leader.
    unsent_ticks: u64,
    /// Whether this node has been the leader since the read began, and so may have confirmed the
    /// read itself.
    has_led: bool,
    /// This leader's term and latest heartbeat round when it first had its whole log applied and no
    /// leadership transfer in progress. The read must be served once a later round is confirmed.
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
        let has_led = step.is_leader() || step.prior.role == Role::Leader;
        if let Some((_, Body::ReadIndexResponse { read, index })) = step.received()
            && let Some(read) = self.0.get_mut(read)
        {
            read.index.get_or_insert(*index);
        }
        for message in step.sent() {
            match message.body {
                Body::ReadIndex { read, .. } => {
                    self.0.entry(read).and_modify(|read| read.unsent_ticks = 0);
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
            read.unsent_ticks += u64::from(step.is_tick() && step.raft.leader().is_some());
            let is_overdue = step.output().is_some() && read.is_overdue(step, rounds);
            step.require(!is_overdue, ReadForgotten, 0, applied);
        }
    }
}

impl WaitingRead {
    fn is_overdue(&mut self, step: &Transition<'_>, rounds: Option<&RoundRules>) -> bool {
        let raft = step.raft;
        let Some(rounds) = rounds else {
            let is_unsent = self.unsent_ticks > step.timeout();
            return !self.has_led
                && self
                    .index
                    .map_or(is_unsent, |index| index <= raft.applied());
        };
        self.due_after.take_if(|(term, _)| *term != raft.term());
        if raft.applied() == raft.last().index && raft.transferring_to().is_none() {
            self.due_after.get_or_insert((raft.term(), rounds.latest));
        }
        raft.members_index() == step.prior.members_index
            && self
                .due_after
                .is_some_and(|(_, round)| rounds.acknowledged_by_quorum(step) > round)
    }
}
