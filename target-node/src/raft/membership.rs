//! Membership changes (Raft paper section 6, Raft thesis chapter 4).
//!
//! ```text
//!  joint    C_old ──▶ entry C_old,new ──committed──▶ entry C_new ──committed──▶ C_new
//!                     quorum: both majorities        quorum: a majority of C_new
//!  single   C_old ──▶ entry C_new, adds or removes one voter: any two majorities overlap
//!  direct   C_old ──▶ entry C_new, any change: unsafe, for demonstration
//! ```
//!
//! A configuration is stored as a log entry. With [`Effect::Append`], as in the paper, it takes
//! effect when it is appended, and is rolled back if the entry is truncated. With
//! [`Effect::Apply`], as in etcd, it takes effect when it is applied, which needs three more rules:
//!
//! - A node must not campaign while it has a committed configuration that it has not applied.
//! - A configuration is in effect if the log contains a later one, because the later one was
//!   proposed only after the earlier one was committed.
//! - Election messages carry the sender's last committed entry: see [`Raft::learn_committed`].
//!
//! A leader starts a change only after the previous change has finished and it has committed an
//! entry in its own term. Otherwise a change started by an earlier leader could still be committed,
//! and two disjoint majorities could make decisions (Ongaro, raft-dev, 2015).

use std::collections::BTreeSet;

use super::Raft;
use super::change::Effect;
use super::entry::{Entry, Index, NodeId, Payload};
use super::members::Members;
use super::message::{Body, Message};
use super::output::Event;
use super::progress::Progress;
use super::quorum::Quorum;
use super::replication::Leader;
use super::role::{Role, State};
use crate::defect::{Defects, SeededDefect};

/// The configuration history of a log: a base configuration and all later configuration entries.
#[derive(Debug)]
pub(super) struct Membership {
    effect: Effect,
    /// The configuration at `base_index`, from the startup parameters or a snapshot.
    base: Members,
    base_index: Index,
    /// The configuration entries after `base_index`, in log order.
    logged: Vec<(Index, Members)>,
    applied: Index,
    /// The configuration that was most recently reported as being in effect.
    announced: Members,
}

impl Membership {
    pub(super) fn new(effect: Effect, base: Members, base_index: Index, entries: &[Entry]) -> Self {
        let mut membership = Self {
            effect,
            base,
            base_index,
            logged: Vec::new(),
            applied: base_index,
            announced: Members::default(),
        };
        for entry in entries.iter().filter(|entry| entry.id.index > base_index) {
            membership.append(entry);
        }
        membership.announced = membership.current().1.clone();
        membership
    }

    /// Applies the seeded defects that corrupt the configuration during recovery.
    pub(super) fn restored(mut self, defects: Defects) -> Self {
        if defects.carries(SeededDefect::JointLostOnRestart) {
            for (_, members) in &mut self.logged {
                members.outgoing.clear();
            }
        }
        self
    }

    fn append(&mut self, entry: &Entry) {
        if let Payload::Members(members) = &entry.payload {
            self.logged.push((entry.id.index, members.clone()));
        }
    }

    fn truncate_from(&mut self, first: Index) {
        self.logged.retain(|&(index, _)| index < first);
    }

    /// Returns the number of entries in `logged` that have taken effect.
    fn count_in_effect(&self) -> usize {
        match self.effect {
            Effect::Append => self.logged.len(),
            Effect::Apply => {
                let applied = self
                    .logged
                    .iter()
                    .filter(|&&(index, _)| index <= self.applied);
                applied.count().max(self.logged.len().saturating_sub(1))
            }
        }
    }

    /// Returns the log index and the members of the configuration in effect.
    pub(super) fn current(&self) -> (Index, &Members) {
        match self.count_in_effect().checked_sub(1) {
            Some(position) => (self.logged[position].0, &self.logged[position].1),
            None => (self.base_index, &self.base),
        }
    }

    /// Returns the index of the last configuration in the log.
    pub(super) fn latest_index(&self) -> Index {
        self.logged
            .last()
            .map_or(self.base_index, |&(index, _)| index)
    }

    /// Returns the last configuration at or before `index`.
    pub(super) fn at(&self, index: Index) -> &Members {
        let before = self.logged.iter().rev().find(|&&(at, _)| at <= index);
        before.map_or(&self.base, |(_, members)| members)
    }

    /// Returns true if `id` must be allowed to campaign, because the cluster may be unable to elect
    /// any other node. That is the case if `id` is a voter in the current configuration, or if that
    /// configuration is not known to be committed and `id` is a voter in one that it would replace.
    fn may_need(&self, id: NodeId, commit: Index) -> bool {
        let (in_effect, members) = self.current();
        let logged = self.logged.iter();
        let mut replaced = logged.filter(|&&(index, _)| commit < index && index < in_effect);
        members.is_voter(id)
            || in_effect > commit
                && (self.at(commit).is_voter(id) || replaced.any(|(_, older)| older.is_voter(id)))
    }

    /// Returns every node in the base configuration or in a later one.
    fn known_nodes(&self) -> BTreeSet<NodeId> {
        let logged = self.logged.iter().map(|(_, members)| members);
        logged.chain([&self.base]).flat_map(Members::all).collect()
    }
}

impl Raft {
    /// Returns true if this node is the leader and `message` is from a non-member that must not
    /// depose it. A removed node keeps receiving the log until it learns of its removal, and may
    /// respond with a higher term. Messages from candidates and leaders are exempt, because their
    /// senders may know a later configuration.
    pub(super) fn is_from_removed_node(&self, message: &Message) -> bool {
        let may_know_more =
            matches!(message.body, Body::Vote { .. }) || message.body.is_from_leader();
        self.role() == Role::Leader && !may_know_more && !self.members().contains(message.from)
    }

    /// Returns the configuration in effect on this node.
    #[must_use]
    pub fn members(&self) -> &Members {
        self.membership.current().1
    }

    /// Returns the moment at which a configuration takes effect.
    pub(crate) fn conf_effective(&self) -> Effect {
        self.config.conf_effective
    }

    /// Returns the last configuration at or before `index`, or the oldest one that is still known.
    pub(crate) fn members_at(&self, index: Index) -> &Members {
        self.membership.at(index)
    }

    /// Returns the log index of the configuration in effect, or 0 for the initial configuration.
    #[must_use]
    pub fn members_index(&self) -> Index {
        self.membership.current().0
    }

    /// Returns true if a committed configuration excludes this node, so that it must not serve
    /// clients. This includes a node that is waiting to be added.
    #[must_use]
    pub fn is_outside(&self) -> bool {
        let (index, members) = self.membership.current();

        index <= self.log.commit && !members.contains(self.config.id)
    }

    /// Updates the membership after `entry` was appended to the log.
    pub(super) fn on_appended(&mut self, entry: &Entry) {
        if matches!(entry.payload, Payload::Members(_)) {
            let before = self.members_index();
            self.membership.append(entry);
            self.members_may_have_changed(before);
        }
    }

    /// Rolls back the configurations at and after `first`, which were truncated from the log.
    pub(super) fn on_truncated(&mut self, first: Index) {
        if self.has_defect(SeededDefect::ConfigNotRolledBack) {
            return;
        }
        let before = self.members_index();
        self.membership.truncate_from(first);
        self.members_may_have_changed(before);
    }

    /// Updates the membership after the applied index has advanced.
    pub(super) fn on_applied(&mut self) {
        let before = self.members_index();
        self.membership.applied = self.log.applied;
        self.members_may_have_changed(before);
    }

    /// Resets the membership after a snapshot at index `last` has replaced the log.
    pub(super) fn on_installed(&mut self, members: Members, last: Index) {
        let before = self.members_index();
        let announced = std::mem::take(&mut self.membership.announced);
        self.membership = Membership::new(self.config.conf_effective, members, last, &[]);
        self.membership.announced = announced;
        self.members_may_have_changed(before);
    }

    /// Returns the configuration at the applied index, for a snapshot, and discards older ones.
    pub(super) fn settle_members(&mut self) -> Members {
        let members = self.membership.at(self.log.applied).clone();
        self.membership.base = members.clone();
        self.membership.base_index = self.log.applied;
        self.membership
            .logged
            .retain(|&(index, _)| index > self.log.applied);
        members
    }

    fn members_may_have_changed(&mut self, before: Index) {
        let (index, members) = self.membership.current();
        if index == before || *members == self.membership.announced {
            return;
        }
        let members = members.clone();
        self.membership.announced.clone_from(&members);
        let is_campaigning = matches!(self.role(), Role::PreCandidate | Role::Candidate);
        if is_campaigning && self.has_defect(SeededDefect::ConfCampaignUnapplied) {
            // Seeded defect: keep the quorum with which the campaign started.
            return;
        }
        self.quorum = Quorum::new(&self.quorum_members(members.clone()));
        self.record(Event::Configured {
            index,
            members: members.clone(),
        });
        match self.role() {
            Role::Leader => self.update_replication_targets(&members),
            // The campaign was addressed to the previous set of voters, so abandon it.
            Role::PreCandidate | Role::Candidate => self.become_follower(self.term()),
            Role::Follower => {}
        }
    }

    /// Updates the leader's replication targets to `members`. Removed nodes keep receiving the log
    /// for a grace period.
    fn update_replication_targets(&mut self, members: &Members) {
        let (id, last) = (self.config.id, self.log.last().index);
        let grace_ticks = 2 * self.config.election_ticks;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        for peer in members.all().into_iter().filter(|&peer| peer != id) {
            // Reset the progress of a re-added node, because it may have returned with an empty
            // disk.
            if leader.departing.remove(&peer).is_some() {
                leader.progress.remove(&peer);
            }
            leader
                .progress
                .entry(peer)
                .or_insert_with(|| Progress::new(last));
        }
        for &peer in leader
            .progress
            .keys()
            .filter(|&&peer| !members.contains(peer))
        {
            leader.departing.entry(peer).or_insert(grace_ticks);
        }
        self.advance_commit();
    }

    /// Returns the initial state of a new leader. It replicates to all known nodes, including
    /// removed ones for a grace period, because they may not know of their removal.
    pub(super) fn new_leader(&self) -> Leader {
        let (id, last) = (self.config.id, self.log.last().index);
        let mut leader = Leader::default();
        for peer in self
            .membership
            .known_nodes()
            .into_iter()
            .filter(|&peer| peer != id)
        {
            leader.progress.insert(peer, Progress::new(last));
            if !self.members().contains(peer) {
                leader
                    .departing
                    .insert(peer, 2 * self.config.election_ticks);
            }
        }
        leader
    }

    /// Advances the grace period of removed nodes. Replication to them stops two election timeouts
    /// after the removal is committed.
    pub(super) fn tick_departing(&mut self) {
        let is_settled = self.membership.latest_index() <= self.log.commit;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if !is_settled {
            return;
        }
        let expired = leader.departing.extract_if(.., |_, left| {
            *left = left.saturating_sub(1);
            *left == 0
        });
        for (peer, _) in expired {
            leader.progress.remove(&peer);
        }
    }

    /// Appends the final configuration once the joint one is committed (or applied, with
    /// [`Effect::Apply`]). The current leader does this even if another leader started the change.
    pub(super) fn leave_joint(&mut self) {
        let (index, members) = self.membership.current();
        let is_due = members.is_joint()
            && index <= self.settled_index()
            && self.membership.latest_index() == index;
        if self.role() == Role::Leader && is_due && self.transferring_to().is_none() {
            let settled = members.settled();
            self.push(Payload::Members(settled));
        }
    }

    /// Steps down if this leader is no longer a voter and that change is final. Sends `TimeoutNow`
    /// to the voter with the highest match index, to avoid waiting for an election timeout. The
    /// rest of the log has already been sent to that voter.
    pub(super) fn step_down_if_removed(&mut self) {
        let (index, members) = self.membership.current();
        let is_removed = !members.is_voter(self.config.id)
            && self.should_step_down(index <= self.settled_index());
        let State::Leader(leader) = &self.state else {
            return;
        };
        if !is_removed {
            return;
        }
        let voters = members.voters.iter();
        let matched = voters.filter_map(|&id| Some((leader.progress.get(&id)?.match_index(), id)));
        if let Some((_, transferee)) = matched.max() {
            self.send(transferee, Body::TimeoutNow);
        }
        self.become_follower(self.term());
    }

    /// Returns true if this node is allowed to campaign.
    ///
    /// A node whose removal is not known to be committed may still campaign. It may be the only
    /// node with that entry, in which case no other node can be elected. It does not count its own
    /// vote, and it steps down once the entry is committed (Raft thesis section 4.2.2).
    pub(super) fn is_promotable(&self) -> bool {
        let has_unapplied =
            |&(index, _): &(Index, Members)| self.log.applied < index && index <= self.log.commit;
        let is_behind = self.config.conf_effective == Effect::Apply
            && self.membership.logged.iter().any(has_unapplied)
            && !self.has_defect(SeededDefect::ConfCampaignUnapplied);
        // An installed snapshot that has not been applied is not durable yet either.
        let is_snapshot_applied = self.log.applied >= self.log.base().index;
        let is_needed = self.membership.may_need(self.config.id, self.log.commit);
        is_needed && is_snapshot_applied && !is_behind
    }
}
