//! The interface for sending admin commands to a target.
//!
//! A command goes to one node over a path that network faults do not block, so it can reach a
//! partitioned leader. An accepted command has only started. Its result is observed by polling the
//! nodes' status.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{AdminCommand, AdminCommandKind};
use crate::node::Node;

/// A backend that sends admin commands to individual nodes and queries their status.
///
/// Both methods block until the node responds or the implementation's own timeout expires.
pub trait Admin: Send + Sync {
    /// Sends an admin command to the node `at`.
    ///
    /// # Errors
    ///
    /// Fails if the node rejects the command, or if it is unknown whether the node accepted it.
    fn order(&self, at: Node, command: &AdminCommand) -> Result<(), AdminError>;

    /// Returns the status that `node` reports about itself.
    ///
    /// # Errors
    ///
    /// Fails if the node does not respond.
    fn standing(&self, node: Node) -> Result<NodeStatus, AdminError>;

    /// Returns false if the target has no commands of this `kind`.
    fn supports(&self, _kind: AdminCommandKind) -> bool {
        true
    }

    /// Restarts `member` if it has exited because it was asked to leave, although the cluster never
    /// removed it. Returns true if it did so.
    #[doc(hidden)]
    fn restart_if_left(&self, _member: Node) -> bool {
        false
    }

    /// Notes that the leader lists `member` as a voter after the original members were restored,
    /// and restarts it if it has left.
    #[doc(hidden)]
    fn confirm_voter(&self, _member: Node) {}
}

/// An admin command that was rejected or whose outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// The node rejected the command, so it had no effect.
    #[error("{node} rejected `{order}`: {why}")]
    Refused {
        /// The node that received the command.
        node: Node,
        /// The command, in its text form.
        order: String,
        /// The reason that the node gave.
        why: String,
    },
    /// The node gave no conclusive response, so it may have accepted the command.
    #[error("{node} did not acknowledge `{order}`: {why}")]
    Unclear {
        /// The node to which the command was sent.
        node: Node,
        /// The command, in its text form.
        order: String,
        /// The timeout, error or unexpected response that occurred.
        why: String,
    },
}

impl AdminError {
    /// Returns true if the command was rejected and therefore had no effect.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused { .. })
    }
}

/// A node's replication status, as reported by the node itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Whether the node considers itself the leader.
    pub leads: bool,
    /// The node's current term.
    pub term: u64,
    /// The voters in the node's current configuration.
    pub voters: BTreeSet<Node>,
    /// The learners, which receive the log but do not vote.
    pub learners: BTreeSet<Node>,
    /// Whether the configuration is committed and no change is in progress.
    pub is_settled: bool,
    /// The log index of the configuration.
    pub members_index: u64,
    /// The highest index in the node's log.
    pub last: u64,
    /// The lowest index that is still in the node's log.
    pub first: u64,
    /// The last index covered by the latest snapshot, or 0 if there is none.
    pub snapshot: u64,
    /// The highest log index that the node has applied.
    pub applied: u64,
}
