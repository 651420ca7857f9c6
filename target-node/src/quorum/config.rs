//! Configuration of a quorum node.

use std::collections::BTreeSet;

use thiserror::Error;

use crate::raft::NodeId;

/// The read repair policy, which determines how a read treats stale replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Repair {
    /// Leaves stale replicas unchanged.
    #[value(help = "Do not repair stale replicas")]
    None,
    /// Sends the latest value to stale replicas without waiting for their responses.
    #[value(help = "Repair stale replicas in the background")]
    Async,
    /// Returns only after W replicas have persisted the latest value.
    #[value(help = "Return only after W replicas have stored the value that was read")]
    Abd,
}

/// The startup configuration of a quorum node.
#[derive(Clone, Debug)]
pub struct Config {
    /// The ID of this node.
    pub id: NodeId,
    /// The IDs of all nodes in the cluster, including this one.
    pub members: BTreeSet<NodeId>,
    /// N: the number of replicas of each key.
    pub replicas: usize,
    /// W: the number of replicas that must persist a write before it is acknowledged.
    pub writes: usize,
    /// R: the number of replicas that must respond to the query phase of a read or write.
    pub reads: usize,
    /// The read repair policy.
    pub repair: Repair,
    /// The interval at which requests without a response are retransmitted, in ticks.
    pub resend_ticks: u32,
    /// The timeout of an operation, in ticks.
    pub patience_ticks: u32,
    /// The number of register updates between snapshots.
    pub snapshot_entries: u64,
    /// The incarnation number of this process. It must be higher than in every earlier run of this
    /// node.
    pub life: u64,
}

/// An error that prevents a quorum node from starting.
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
    /// N is 0 or exceeds the number of nodes.
    #[error("--n must be between 1 and the number of nodes ({members}), got {replicas}")]
    Replicas {
        /// The configured N.
        replicas: usize,
        /// The number of nodes in the cluster.
        members: usize,
    },
    /// W or R is 0 or exceeds N.
    #[error("--{flag} must be between 1 and the number of replicas ({replicas}), got {count}")]
    Count {
        /// The name of the invalid flag: `w` or `r`.
        flag: &'static str,
        /// The value of the flag.
        count: usize,
        /// The configured N.
        replicas: usize,
    },
    /// The retransmission interval, the operation timeout or the snapshot interval is 0.
    #[error("the resend interval, operation timeout and snapshot interval must be at least 1")]
    Zero,
    /// The recovered log or snapshot cannot be decoded as registers.
    #[error(
        "cannot decode the registers in the log or snapshot; start the node with the version \
         that wrote them"
    )]
    State,
}

impl Config {
    /// Creates a configuration in which every node replicates every key, and both W and R are a
    /// majority.
    #[must_use]
    pub fn new(id: NodeId, members: BTreeSet<NodeId>) -> Self {
        let (replicas, majority) = (members.len(), members.len() / 2 + 1);
        Self {
            id,
            members,
            replicas,
            writes: majority,
            reads: majority,
            repair: Repair::None,
            resend_ticks: 10,
            patience_ticks: 100,
            snapshot_entries: 10_000,
            life: 1,
        }
    }

    /// Checks that the configuration is valid. R + W <= N is allowed, so that quorums that do not
    /// overlap can be tested.
    ///
    /// # Errors
    /// Returns the first problem found.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let (members, replicas) = (self.members.len(), self.replicas);
        if !self.members.contains(&self.id) {
            return Err(ConfigError::NotAMember {
                id: self.id,
                members: self.members.clone(),
            });
        }
        if !(1..=members).contains(&replicas) {
            return Err(ConfigError::Replicas { replicas, members });
        }
        for (flag, count) in [("w", self.writes), ("r", self.reads)] {
            if !(1..=replicas).contains(&count) {
                return Err(ConfigError::Count {
                    flag,
                    count,
                    replicas,
                });
            }
        }
        if self.resend_ticks == 0 || self.patience_ticks == 0 || self.snapshot_entries == 0 {
            return Err(ConfigError::Zero);
        }
        Ok(())
    }

    /// Returns the replicas of `key`: N consecutive nodes on the ring of all members, starting at
    /// the position selected by the key's hash.
    pub(super) fn replicas_of(&self, key: &str) -> Vec<NodeId> {
        let members: Vec<NodeId> = self.members.iter().copied().collect();
        let first = crc32fast::hash(key.as_bytes()) as usize % members.len();
        let ring = members.iter().cycle().skip(first);
        ring.take(self.replicas).copied().collect()
    }
}
