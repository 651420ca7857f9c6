//! Static configuration of the Raft core.

use std::collections::BTreeSet;

use thiserror::Error;

use super::change::{ConfChange, Effect};
use super::entry::NodeId;
use crate::defect::Defects;

/// The parameters of a Raft node, fixed at startup.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node's ID.
    pub id: NodeId,
    /// The initial voters, including this node. A configuration in the log or in a snapshot
    /// overrides them. Empty for a node that waits to be added to an existing cluster.
    pub voters: BTreeSet<NodeId>,
    /// The algorithm for membership changes.
    pub conf_change: ConfChange,
    /// The point at which a new configuration takes effect. Must be the same on all nodes.
    pub conf_effective: Effect,
    /// The minimum election timeout (ET), in ticks. A follower campaigns if it receives nothing
    /// from a leader for this long, plus a random [`Config::jitter`].
    pub election_ticks: u32,
    /// The strategy for randomizing election timeouts.
    pub jitter: Jitter,
    /// Whether a node checks with a pre-vote that it could win an election before it raises its
    /// term.
    pub pre_vote: bool,
    /// Whether a leader steps down after an election timeout without contact with a majority. If
    /// set, a node also ignores vote requests while it is in contact with a leader.
    pub check_quorum: bool,
    /// Whether leaders may serve lease reads (see [`ReadMode::Lease`](super::ReadMode)). Requires
    /// `check_quorum`, and all nodes must enable both.
    pub leases: bool,
    /// The interval between a leader's heartbeats, in ticks.
    pub heartbeat_ticks: u32,
    /// The maximum payload of one append, in bytes. A larger entry is sent on its own.
    pub append_bytes_max: usize,
    /// The maximum size of a snapshot chunk, in bytes.
    pub chunk_bytes_max: usize,
    /// The number of entries that compaction keeps before the snapshot, so that a slightly lagging
    /// follower can catch up from the log.
    pub trailing_entries: u64,
    /// The maximum number of appends in flight to one follower.
    pub in_flight_max: usize,
    /// The first read ID. It must exceed every ID used before this node restarted, so that a
    /// delayed response to an old read cannot match a new one.
    pub first_read: u64,
    /// The enabled seeded defects.
    pub defects: Defects,
}

/// The strategy for randomizing election timeouts, which prevents repeated split votes.
///
/// `Etcd` and `Sofa` both pick a timeout in `[ET, 2*ET-1]`, for a minimum election timeout ET. They
/// differ in when they pick it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Jitter {
    /// Picks a new timeout on every role change.
    #[default]
    #[value(help = "Pick a random timeout on every role change")]
    Etcd,
    /// Picks an additional random delay each time that ET passes without contact with a leader.
    #[value(help = "Pick a random delay each time the minimum timeout expires")]
    Sofa,
    /// Uses exactly ET. Nodes that start together may split the vote indefinitely.
    #[value(help = "No randomization; split votes may repeat indefinitely")]
    None,
}

/// The reason why a [`Config`] is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The node is not one of the initial voters.
    #[error("node {id} is not one of the voters {voters:?}; add it to the list of peers")]
    NotAVoter {
        /// This node's ID.
        id: NodeId,
        /// The initial voters.
        voters: BTreeSet<NodeId>,
    },
    /// The heartbeat interval is zero, or is so long that followers would campaign between
    /// heartbeats.
    #[error(
        "the election timeout ({election_ticks} ticks) must be greater than the heartbeat \
         interval ({heartbeat_ticks} ticks), which must be at least 1"
    )]
    Ticks {
        /// The election timeout, in ticks.
        election_ticks: u32,
        /// The heartbeat interval, in ticks.
        heartbeat_ticks: u32,
    },
    /// `in_flight_max` or `chunk_bytes_max` is zero, so appends or snapshots could never be sent.
    #[error("the limit on in-flight appends and the snapshot chunk size must both be at least 1")]
    Window,
}

impl Config {
    /// Returns the default configuration for node `id` in a cluster of `voters`.
    #[must_use]
    pub fn new(id: NodeId, voters: BTreeSet<NodeId>) -> Self {
        Self {
            id,
            voters,
            conf_change: ConfChange::Joint,
            conf_effective: Effect::Append,
            election_ticks: 10,
            jitter: Jitter::Etcd,
            pre_vote: true,
            check_quorum: true,
            leases: true,
            heartbeat_ticks: 1,
            append_bytes_max: 256 * 1024,
            chunk_bytes_max: 64 * 1024,
            trailing_entries: 500,
            in_flight_max: 128,
            first_read: 1,
            defects: Defects::NONE,
        }
    }

    /// Returns true if leaders may serve lease reads.
    pub(super) fn has_leases(&self) -> bool {
        self.leases && self.check_quorum
    }

    /// Returns true if the node is deliberately unsafe: a seeded defect is enabled, or membership
    /// changes can produce two leaders in one term.
    pub(super) fn is_unsound(&self) -> bool {
        !self.defects.is_empty() || self.conf_change == ConfChange::DirectUnsafe
    }

    /// Validates the configuration.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] for the first invalid setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if !self.voters.contains(&self.id) && !self.voters.is_empty() {
            return Err(ConfigError::NotAVoter {
                id: self.id,
                voters: self.voters.clone(),
            });
        }
        if self.heartbeat_ticks == 0 || self.election_ticks <= self.heartbeat_ticks {
            return Err(ConfigError::Ticks {
                election_ticks: self.election_ticks,
                heartbeat_ticks: self.heartbeat_ticks,
            });
        }
        if self.in_flight_max == 0 || self.chunk_bytes_max == 0 {
            return Err(ConfigError::Window);
        }
        Ok(())
    }
}
