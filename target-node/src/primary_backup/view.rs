//! Read-only accessors for the driver, the status endpoint and tests.

use super::{Acknowledge, PrimaryBackup};
use crate::raft::log::Log;
use crate::raft::{Entry, Index, LogId, NodeId, Role, Snapshot, Term};

impl PrimaryBackup {
    /// Returns the IDs of all other nodes.
    pub(super) fn peers(&self) -> Vec<NodeId> {
        let others = self.config.members.iter().copied();
        others.filter(|&id| id != self.config.id).collect()
    }

    /// Returns the ID of this node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.config.id
    }

    /// Returns the log, including its latest snapshot and its commit and applied indexes.
    pub(crate) fn log(&self) -> &Log {
        &self.log
    }

    /// Returns [`Role::Leader`] for a primary and [`Role::Follower`] for a backup.
    #[must_use]
    pub fn role(&self) -> Role {
        match self.primary {
            Some(_) => Role::Leader,
            None => Role::Follower,
        }
    }

    /// Returns the current epoch.
    #[must_use]
    pub fn term(&self) -> Term {
        self.hard_state.term
    }

    /// Returns the primary of the current epoch.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.hard_state.vote
    }

    /// Returns the number of ticks since the last message from the primary, or `None` on a primary.
    #[must_use]
    pub fn silent_ticks(&self) -> Option<u64> {
        self.primary.is_none().then_some(self.silent_ticks)
    }

    /// Returns the highest index known to be committed.
    #[must_use]
    pub fn commit(&self) -> Index {
        self.log.commit
    }

    /// Returns the highest index that was output for applying.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.log.applied
    }

    /// Returns the highest index that is durable on this node.
    #[must_use]
    pub fn durable(&self) -> Index {
        self.log.durability.durable()
    }

    /// Returns the ID of the last log entry.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.log.last()
    }

    /// Returns the ID of the entry that precedes the first retained log entry.
    #[must_use]
    pub fn base(&self) -> LogId {
        self.log.base()
    }

    /// Returns the latest snapshot, if any.
    #[must_use]
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.log.snapshot.as_ref()
    }

    /// Returns the last index covered by the latest snapshot, or 0 if there is no snapshot.
    #[must_use]
    pub fn snapshot_index(&self) -> Index {
        self.log.snapshot_index()
    }

    /// Returns the retained log entries with indexes in `first..=last`.
    #[must_use]
    pub fn entries(&self, first: Index, last: Index) -> &[Entry] {
        self.log.range(first, last)
    }

    /// Returns true if committed entries can never be replaced. This holds only in `sync` mode, in
    /// which every log contains them.
    #[must_use]
    pub fn is_commit_final(&self) -> bool {
        self.config.acknowledge == Acknowledge::All
    }

    /// Returns the highest index at which the log of `backup` is known to match the primary's, or
    /// `None` if this node is not the primary or `backup` is unknown.
    #[must_use]
    pub fn matched(&self, backup: NodeId) -> Option<Index> {
        let backups = &self.primary.as_ref()?.backups;
        Some(backups.get(&backup)?.match_index)
    }
}
