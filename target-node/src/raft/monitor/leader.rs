//! Checks when a leader steps down, which entries it commits, and how it changes membership and
//! transfers leadership (Raft thesis sections 3.6, 3.10, 4.1, 4.2.2 and 6.2).

use std::collections::BTreeMap;

use super::LapseKind::{
    CommitBehind, FollowerNeglected, LedAlone, LedAsOutsider, LeftEarly, NoOwnEntry, StaysJoint,
    SteppedDown, TransferEndless, TransferUnready,
};
use super::reads::RoundRules;
use super::replication::ReplicationRules;
use super::transition::{Input, Transition};
use crate::raft::{AppendOutcome, Body, Entry, Event, Index, Members, NodeId, Payload};

/// The monitor's state for one term in which this node is the leader. Times are in ticks.
#[derive(Debug)]
pub(super) struct LeaderRules {
    /// The configuration in effect, and the tick since which this leader has used it.
    members: (Members, u64),
    followers: BTreeMap<NodeId, ReplicationRules>,
    pub(super) rounds: RoundRules,
    transfer_since: u64,
}

impl LeaderRules {
    /// Checks a transition of a node in any role. Creates `rules` when the node is elected, and
    /// removes them when it steps down.
    pub(super) fn follow(rules: &mut Option<Self>, step: &Transition<'_>) {
        if step.is_leader() {
            rules.get_or_insert_with(|| Self::new(step)).check(step);
        } else if let Some(rules) = rules.take() {
            rules.check_end(step);
        }
    }

    fn new(step: &Transition<'_>) -> Self {
        step.require(step.raft.last().term == step.raft.term(), NoOwnEntry, 0, 0);
        Self {
            members: (step.raft.members().clone(), step.tick),
            followers: BTreeMap::new(),
            rounds: RoundRules::new(step.prior.last.index + 1),
            transfer_since: step.tick,
        }
    }

    fn check(&mut self, step: &Transition<'_>) {
        let raft = step.raft;
        if self.members.0 != *raft.members() {
            self.members = (raft.members().clone(), step.tick);
        }
        let sender = step.received().map(|(from, _)| from);
        for peer in step.sent().map(|message| message.to).chain(sender) {
            self.followers.entry(peer).or_default();
        }
        for (&peer, rules) in &mut self.followers {
            rules.check(step, peer);
        }
        check_commit(step);
        self.check_transfer(step);
        self.rounds.check(step);
        if step.is_tick() {
            self.check_contact(step);
        }
        if step.output().is_some() {
            check_applied_change(step);
        }
    }

    fn quorum_heard_at(&self, step: &Transition<'_>) -> Option<u64> {
        step.by_quorum(Some(step.tick), |id| self.followers.get(&id)?.heard_at)
    }

    fn check_contact(&self, step: &Transition<'_>) {
        let (config, (members, since)) = (&step.raft.config, &self.members);
        let age = |tick: Option<u64>| step.tick - tick.unwrap_or(0).max(*since);
        let is_heard = age(self.quorum_heard_at(step)) <= 2 * step.timeout();
        step.require(is_heard || !config.check_quorum, LedAlone, 0, 0);
        for peer in members.all().into_iter().filter(|&peer| peer != config.id) {
            let silence = age(self.followers.get(&peer).map(|rules| rules.heartbeat_at));
            step.require(
                silence <= 2 * u64::from(config.heartbeat_ticks),
                FollowerNeglected,
                peer,
                0,
            );
        }
    }

    /// Checks that the leader stepped down for a valid reason: a higher term, an admin command, a
    /// lost quorum, or its own removal.
    fn check_end(&self, step: &Transition<'_>) {
        let (raft, index) = (step.raft, step.raft.members_index());
        let is_silent = self
            .quorum_heard_at(step)
            .is_none_or(|at| at + step.timeout() < step.tick);
        let (holds, kind) = match step.input {
            _ if raft.term() > step.prior.term => return,
            Input::Calls => return,
            Input::Tick => (is_silent && raft.config.check_quorum, SteppedDown),
            _ if !raft.members().is_voter(raft.id()) => (index <= raft.commit(), LeftEarly),
            _ => (index != step.prior.members_index, SteppedDown),
        };
        step.require(holds, kind, 0, index);
    }

    /// Checks that a leadership transfer freezes the log, sends `TimeoutNow` only after the target
    /// has caught up, and lasts at most one election timeout.
    fn check_transfer(&mut self, step: &Transition<'_>) {
        let (Some(transferee), last) = (step.raft.transferring_to(), step.raft.last()) else {
            return;
        };
        if step
            .events
            .iter()
            .any(|event| matches!(event, Event::TransferBegan { .. }))
        {
            self.transfer_since = step.tick;
        }
        step.require(
            step.tick - self.transfer_since <= step.timeout(),
            TransferEndless,
            transferee,
            0,
        );
        let has_all = self
            .followers
            .get(&transferee)
            .is_some_and(|transferee| transferee.acknowledged >= last.index);
        let sent_timeout_now = step.sent().any(|message| message.body == Body::TimeoutNow);
        let grows = step.prior.is_transferring && last != step.prior.last;
        step.require(
            !grows && (has_all || !sent_timeout_now),
            TransferUnready,
            transferee,
            last.index,
        );
    }
}

/// Checks that the leader commits the entries of its term that a majority has persisted.
fn check_commit(step: &Transition<'_>) {
    let (raft, commit) = (step.raft, step.raft.commit());
    let may_advance = match step.received() {
        Some((from, Body::AppendResponse(AppendOutcome::Accepted { .. }))) => {
            raft.members().is_voter(from)
        }
        _ => matches!(step.input, Input::Persisted(_)),
    };
    if !may_advance && commit == step.prior.commit {
        return;
    }
    let matched = |id| raft.progress(id).map_or(0, |(matched, ..)| matched);
    let agreed = step.by_quorum(raft.durable(), matched);
    let is_own = |index| raft.log().term_at(index) == Some(raft.term());
    step.require(commit >= agreed || !is_own(agreed), CommitBehind, 0, agreed);
}

/// Checks that the leader completes a membership change, and steps down once its own removal is
/// applied.
fn check_applied_change(step: &Transition<'_>) {
    let (raft, members, index) = (step.raft, step.raft.members(), step.raft.members_index());
    if index > step.prior.applied {
        return;
    }
    step.require(members.is_voter(raft.id()), LedAsOutsider, 0, index);

    let is_change = |entry: &Entry| matches!(entry.payload, Payload::Members(_));
    let has_next_change = raft.entries(index + 1, Index::MAX).iter().any(is_change);
    let is_due = members.is_joint() && raft.transferring_to().is_none();
    step.require(!is_due || has_next_change, StaysJoint, 0, index);
}
