//! Membership change requests and their validation.
//!
//! See [`membership`](super::membership) for the protocol.

use std::collections::BTreeSet;

use thiserror::Error;

use super::Raft;
use super::entry::{Index, LogId, NodeId, Payload};
use super::members::Members;
use super::role::{Role, State};
use crate::defect::SeededDefect;

/// The algorithm used to change the set of voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ConfChange {
    /// Joint consensus: allows any change, and requires both majorities during the transition.
    #[default]
    #[value(help = "Joint consensus: any change; needs majorities of the old and new voters")]
    Joint,
    /// Single-server changes: adds or removes one voter at a time.
    #[value(help = "Add or remove one voter at a time")]
    Single,
    /// Makes any change in one step. Unsafe, because the old and new majorities may be disjoint;
    /// for demonstration only.
    #[value(help = "Any change in one step (unsafe, for demonstration only)")]
    DirectUnsafe,
}

/// The point at which a new configuration takes effect on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Effect {
    /// When its entry is appended to the log.
    #[default]
    #[value(help = "When its entry is appended to the log")]
    Append,
    /// When its entry is applied.
    #[value(help = "When its entry is applied")]
    Apply,
}

/// A requested membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds a learner, which receives the log but does not vote.
    AddLearner(NodeId),
    /// Adds a voter, regardless of how much of the log it has.
    AddVoter(NodeId),
    /// Promotes a learner to a voter. The learner must have caught up with the leader.
    Promote(NodeId),
    /// Removes a voter or a learner.
    Remove(NodeId),
    /// Replaces the entire membership.
    Replace {
        /// The new voters.
        voters: BTreeSet<NodeId>,
        /// The new learners.
        learners: BTreeSet<NodeId>,
    },
}

impl Change {
    /// Returns the nodes named in this change.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        let (one, voters, learners) = match self {
            Self::AddLearner(id) | Self::AddVoter(id) | Self::Promote(id) | Self::Remove(id) => {
                (Some(*id), None, None)
            }
            Self::Replace { voters, learners } => (None, Some(voters), Some(learners)),
        };
        let many = voters.into_iter().chain(learners).flatten().copied();
        one.into_iter().chain(many)
    }
}

/// The reason why a membership change was rejected. Nothing was appended to the log.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ChangeError {
    /// This node is not the leader.
    #[error("this node is not the leader")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// A leadership transfer is in progress.
    #[error("this node is transferring leadership to node {to}")]
    Transferring {
        /// The target of the transfer.
        to: NodeId,
    },
    /// The previous membership change, at this log index, has not finished.
    #[error("the membership change at index {0} is still in progress; retry when it has finished")]
    Pending(Index),
    /// The leader has not yet committed an entry in its term.
    #[error("the leader has not yet committed an entry in its term; retry shortly")]
    NotReady,
    /// The change would leave the cluster without voters.
    #[error("the cluster must have at least one voter")]
    NoVoters,
    /// A single-server change would add or remove this number of voters instead of one.
    #[error("cannot change {0} voters in one step; add or remove one voter at a time")]
    TooMany(usize),
    /// The requested configuration is already in effect.
    #[error("the configuration is already {0}")]
    NoChange(Members),
    /// The node to promote is not a learner.
    #[error("cannot promote node {0}: it is not a learner")]
    NotALearner(NodeId),
    /// The learner to promote lags too far behind, and would delay commits as a voter.
    #[error(
        "cannot promote learner {id}: it has {matched} of {last} entries; wait for it to catch up"
    )]
    LearnerBehind {
        /// The lagging learner.
        id: NodeId,
        /// The learner's match index.
        matched: Index,
        /// The leader's last index. The learner needs at least 90% of it.
        last: Index,
    },
    /// The replication mode has a fixed membership.
    #[error("this replication mode does not support membership changes")]
    Unsupported,
}

impl Raft {
    /// Starts a membership change and returns the ID of its first entry. The change is complete
    /// when a non-joint configuration is in effect and committed.
    ///
    /// # Errors
    /// Returns a [`ChangeError`], and appends nothing, if the change is not allowed.
    pub fn change(&mut self, change: &Change) -> Result<LogId, ChangeError> {
        if self.role() != Role::Leader {
            return Err(ChangeError::NotLeader {
                leader: self.leader,
            });
        }
        if let Some(to) = self.transferring_to() {
            return Err(ChangeError::Transferring { to });
        }
        let pending = self.membership.latest_index();
        let allows_overlap = self.has_defect(SeededDefect::ChangeUnderWay);
        if (self.members().is_joint() || pending > self.settled_index()) && !allows_overlap {
            return Err(ChangeError::Pending(pending));
        }
        let may_skip = self.has_defect(SeededDefect::ConfchangeNoNoop);
        if !may_skip && !self.has_committed_in_term() {
            return Err(ChangeError::NotReady);
        }
        let next = self.next_members(change)?;
        Ok(self.push(Payload::Members(next)))
    }

    /// Returns the index up to which configuration entries are final: the commit index, or the
    /// applied index with [`Effect::Apply`].
    pub(super) fn settled_index(&self) -> Index {
        match self.config.conf_effective {
            Effect::Append => self.log.commit,
            Effect::Apply => self.log.applied,
        }
    }

    /// Validates `change` and returns the configuration to append for it.
    fn next_members(&self, change: &Change) -> Result<Members, ChangeError> {
        let current = self.members();
        let mut next = current.clone();
        match change {
            Change::AddLearner(id) => {
                if !next.voters.contains(id) {
                    next.learners.insert(*id);
                }
            }
            Change::AddVoter(id) => {
                next.learners.remove(id);
                next.voters.insert(*id);
            }
            Change::Promote(id) => {
                self.check_caught_up(*id)?;
                next.learners.remove(id);
                next.voters.insert(*id);
            }
            Change::Remove(id) => {
                next.voters.remove(id);
                next.learners.remove(id);
            }
            Change::Replace { voters, learners } => {
                next.voters.clone_from(voters);
                next.learners = learners.difference(voters).copied().collect();
            }
        }
        if next.voters.is_empty() && !self.has_defect(SeededDefect::NoVotersAccepted) {
            return Err(ChangeError::NoVoters);
        }
        if next == *current {
            return Err(ChangeError::NoChange(next));
        }
        let changed_voters = next.voters.symmetric_difference(&current.voters).count();
        match self.config.conf_change {
            _ if changed_voters == 0 || self.has_defect(SeededDefect::DirectSwitch) => {}
            ConfChange::Joint => next.outgoing.clone_from(&current.voters),
            ConfChange::Single if changed_voters > 1 => {
                return Err(ChangeError::TooMany(changed_voters));
            }
            ConfChange::Single | ConfChange::DirectUnsafe => {}
        }
        Ok(next)
    }

    /// Checks that `id` is a learner with at least 90% of the leader's log, as etcd does.
    fn check_caught_up(&self, id: NodeId) -> Result<(), ChangeError> {
        let last = self.log.last().index;
        let State::Leader(leader) = &self.state else {
            return Ok(());
        };
        let progress = leader.progress.get(&id);
        let progress = progress.filter(|_| self.members().learners.contains(&id));
        let matched = progress.ok_or(ChangeError::NotALearner(id))?.match_index();
        if matched.saturating_mul(10) < last.saturating_mul(9) {
            return Err(ChangeError::LearnerBehind { id, matched, last });
        }
        Ok(())
    }
}
