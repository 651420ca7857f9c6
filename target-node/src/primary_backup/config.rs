//! Configuration of a primary-backup node.

use std::collections::BTreeSet;

use thiserror::Error;

use crate::raft::{NodeId, Term};

/// The nodes that must persist a write before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledge {
    /// The primary and all backups (`sync`). Writes block while any backup is unreachable.
    All,
    /// The primary and at least one backup (`semisync`). If no backup responds in time, the primary
    /// falls back to [`Acknowledge::Own`] until a backup has caught up.
    One {
        /// The number of ticks that the primary waits for a backup before it falls back.
        patience_ticks: u32,
    },
    /// Only the primary (`async`).
    Own,
}

/// The startup configuration of a primary-backup node.
#[derive(Clone, Debug)]
pub struct Config {
    /// The ID of this node.
    pub id: NodeId,
    /// The IDs of all nodes in the cluster, including this one.
    pub members: BTreeSet<NodeId>,
    /// The nodes that must persist a write before it is acknowledged.
    pub acknowledge: Acknowledge,
    /// The interval between the primary's heartbeats, in ticks.
    pub heartbeat_ticks: u32,
    /// The number of ticks after which a request without a response is retransmitted.
    pub resend_ticks: u32,
    /// The maximum payload of an append message, in bytes. A single entry may exceed it.
    pub append_bytes_max: usize,
    /// The maximum size of a snapshot chunk, in bytes.
    pub chunk_bytes_max: usize,
    /// The number of entries that stay in the log although a snapshot covers them.
    pub trailing_entries: u64,
    /// The first read ID. It must be higher than all read IDs that this node used before it
    /// restarted.
    pub first_read: u64,
}

/// An invalid primary-backup configuration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The node is not a member of the cluster.
    #[error("node {id} is not one of the members {members:?}; add it to the list of peers")]
    NotAMember {
        /// The ID of the node.
        id: NodeId,
        /// The configured members.
        members: BTreeSet<NodeId>,
    },
    /// The heartbeat interval, the retransmission interval or the chunk size is 0.
    #[error("heartbeat_ticks, resend_ticks and chunk_bytes_max must be at least 1")]
    Zero,
    /// `semisync` was selected for a single-node cluster, which has no backup to wait for.
    #[error("semisync requires a backup; configure at least two nodes")]
    NoBackup,
}

impl Config {
    /// Creates a configuration with default intervals and limits.
    #[must_use]
    pub fn new(id: NodeId, members: BTreeSet<NodeId>, acknowledge: Acknowledge) -> Self {
        Self {
            id,
            members,
            acknowledge,
            heartbeat_ticks: 1,
            resend_ticks: 10,
            append_bytes_max: 1024 * 1024,
            chunk_bytes_max: 64 * 1024,
            trailing_entries: 500,
            first_read: 1,
        }
    }

    /// Returns the only node that can be the primary of `epoch`. Epochs are assigned round-robin,
    /// starting with the lowest node ID at epoch 1.
    ///
    /// # Panics
    /// Panics if there are no members, which [`Config::validate`] rejects.
    #[must_use]
    pub fn owner(&self, epoch: Term) -> NodeId {
        let position = epoch.saturating_sub(1) % self.members.len() as u64;
        let position = usize::try_from(position).unwrap_or(0);
        let owner = self.members.iter().nth(position);
        *owner.expect("the remainder is less than the member count")
    }

    /// Checks that the configuration is valid.
    ///
    /// # Errors
    /// Returns the first problem found.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if !self.members.contains(&self.id) {
            return Err(ConfigError::NotAMember {
                id: self.id,
                members: self.members.clone(),
            });
        }
        if self.heartbeat_ticks == 0 || self.resend_ticks == 0 || self.chunk_bytes_max == 0 {
            return Err(ConfigError::Zero);
        }
        if matches!(self.acknowledge, Acknowledge::One { .. }) && self.members.len() < 2 {
            return Err(ConfigError::NoBackup);
        }
        Ok(())
    }
}
