//! Read-only accessors for the driver, the status endpoint and tests.

use super::Raft;
use super::entry::{Entry, Index, LogId, NodeId, Term};
use super::log::Log;
use super::role::{Role, State};

impl Raft {
    /// Returns this node's ID.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.config.id
    }

    /// Returns the log, including the latest snapshot and the commit and applied indexes.
    pub(crate) fn log(&self) -> &Log {
        &self.log
    }

    /// Returns this node's current role.
    #[must_use]
    pub fn role(&self) -> Role {
        self.state.role()
    }

    /// Returns this node's current term.
    #[must_use]
    pub fn term(&self) -> Term {
        self.hard_state.term
    }

    /// Returns the candidate that this node voted for in the current term, if any.
    #[must_use]
    pub fn vote(&self) -> Option<NodeId> {
        self.hard_state.vote
    }

    /// Returns the leader of the current term, if known.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns the highest index known to be committed.
    #[must_use]
    pub fn commit(&self) -> Index {
        self.log.commit
    }

    /// Returns the highest index passed to the driver to be applied.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.log.applied
    }

    /// Returns the highest index that is durable on the local disk.
    #[must_use]
    pub fn durable(&self) -> Index {
        self.log.durability.durable()
    }

    /// Returns the ID of the last log entry.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.log.last()
    }

    /// Returns the entries in `first..=last`, clamped to the log.
    #[must_use]
    pub fn entries(&self, first: Index, last: Index) -> &[Entry] {
        self.log.range(first, last)
    }

    /// Returns the match index, next index and flow control mode of `follower`. Returns `None`
    /// unless this node is the leader and replicates to `follower`.
    #[must_use]
    pub fn progress(&self, follower: NodeId) -> Option<(Index, Index, &'static str)> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let progress = leader.progress.get(&follower)?;
        Some((
            progress.match_index(),
            progress.next_index(),
            progress.state(),
        ))
    }
}
