//! The effects that the core requests from its driver.
//!
//! ```text
//!            ┌──────────── one Output ────────────┐
//!   batch ───┼─▶ disk: hard state, truncate, append, in one write and one sync
//!   send_now ┼─▶ network, immediately, without waiting for the disk
//!   send_durable ─▶ network, but only once batch number `barrier` is durable
//!   committed ┼─▶ state machine, in order
//!   reads ────┼─▶ clients, after `committed` is applied
//!   events ───┼─▶ log lines and traces; nothing depends on them
//!            └────────────────────────────────────┘
//! ```
//!
//! Batches become durable in the order of their IDs. The driver reports each one with
//! [`Raft::persisted`](super::Raft::persisted). Until then, the core does not count this node as a
//! replica of the batch's entries.

use super::entry::{Entry, HardState, Index, LogId, NodeId, Term};
use super::members::Members;
use super::message::Message;
use super::snapshot::Snapshot;

/// The sequence number of a [`Batch`], starting at 1. The value 0 means "no batch yet".
pub type BatchId = u64;

/// A set of changes to persist together, in the order of the fields.
///
/// The hard state comes first, so that a partially written batch never leaves an entry whose term
/// is higher than the persisted term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The batch's sequence number.
    pub id: BatchId,
    /// The new term and vote, if either has changed.
    pub hard_state: Option<HardState>,
    /// The index at and after which existing entries must be removed, if any.
    pub truncate_from: Option<Index>,
    /// A snapshot to store after the truncation, if any.
    pub snapshot: Option<Snapshot>,
    /// Whether `snapshot` replaces the entire log, so that all existing entries must be removed.
    pub drops_log: bool,
    /// The entries to append, after all other changes.
    pub append: Vec<Entry>,
}

/// A read that can be served from the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadyRead {
    /// The read's ID, as returned by [`Raft::read`](super::Raft::read).
    pub name: u64,
    /// The read index. Every write acknowledged before the read began is at or below it.
    pub index: Index,
}

/// The effects that a core has requested since its output was last taken.
///
/// `M` is the message type. The other replication modes use this struct with their own messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output<M = Message> {
    /// The changes to persist, if any.
    pub batch: Option<Batch>,
    /// The messages to send immediately.
    pub send_now: Vec<M>,
    /// The messages to send once batch `barrier` is durable.
    pub send_durable: Vec<M>,
    /// The most recently submitted batch, for which `send_durable` must wait.
    pub barrier: BatchId,
    /// Whether the state machine must first be reset to [`Raft::snapshot`](super::Raft::snapshot),
    /// or to empty if there is no snapshot. `committed` then starts directly after the snapshot.
    pub rebuild: bool,
    /// The committed entries to apply, in order.
    pub committed: Vec<Entry>,
    /// The reads to serve after `committed` has been applied.
    pub reads: Vec<ReadyRead>,
    /// The events to log and trace.
    pub events: Vec<Event>,
}

impl<M> Default for Output<M> {
    fn default() -> Self {
        Self {
            batch: None,
            send_now: Vec::new(),
            send_durable: Vec::new(),
            barrier: 0,
            rebuild: false,
            committed: Vec::new(),
            reads: Vec::new(),
            events: Vec::new(),
        }
    }
}

impl<M> Output<M> {
    /// Returns true if the output requests no effects.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.batch.is_none()
            && self.send_now.is_empty()
            && self.send_durable.is_empty()
            && !self.rebuild
            && self.committed.is_empty()
            && self.reads.is_empty()
            && self.events.is_empty()
    }
}

/// A state change in the core, reported for logs and traces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The node started a pre-vote.
    PreCampaigned {
        /// The term in which the node would campaign.
        campaign: Term,
        /// The node's last log entry.
        last: LogId,
    },
    /// The node started an election.
    Campaigned {
        /// The term of the election.
        term: Term,
        /// The node's last log entry.
        last: LogId,
    },
    /// The node granted its vote.
    Voted {
        /// The term of the vote.
        term: Term,
        /// The candidate that received the vote.
        candidate: NodeId,
    },
    /// The node became the leader.
    BecameLeader {
        /// The new leader's term.
        term: Term,
        /// The last log entry before the new leader's first entry.
        last: LogId,
    },
    /// The leader had no contact with a majority for an election timeout.
    LostQuorum {
        /// The term in which the node was the leader.
        term: Term,
    },
    /// The leader started a leadership transfer, and rejects proposals until it ends.
    TransferBegan {
        /// The leader's term.
        term: Term,
        /// The target of the transfer.
        to: NodeId,
    },
    /// A leadership transfer timed out, and this node remains the leader.
    TransferFailed {
        /// The leader's term.
        term: Term,
        /// The target of the transfer.
        to: NodeId,
    },
    /// The node stepped down as leader or abandoned its campaign.
    BecameFollower {
        /// The node's term after stepping down.
        term: Term,
    },
    /// The node learned which node is the leader.
    Follows {
        /// The leader's term.
        term: Term,
        /// The leader's ID.
        leader: NodeId,
    },
    /// A different cluster configuration took effect.
    Configured {
        /// The configuration's log index, or 0 for the initial configuration.
        index: Index,
        /// The new configuration.
        members: Members,
    },
    /// The node took a snapshot of its own state.
    Compacted {
        /// The last entry that the snapshot covers.
        last: LogId,
    },
    /// The node replaced its log with a snapshot from the leader.
    Installed {
        /// The last entry that the snapshot covers.
        last: LogId,
    },
    /// A semi-synchronous primary timed out waiting for its backups, and fell back to asynchronous
    /// replication.
    WentAlone {
        /// The primary's epoch.
        term: Term,
        /// The primary's last log entry.
        last: LogId,
    },
    /// A semi-synchronous primary resumed waiting for its backups.
    Accompanied {
        /// The primary's epoch.
        term: Term,
    },
    /// The node truncated a log suffix that conflicted with the leader's log.
    Truncated {
        /// The first index that was removed.
        from: Index,
        /// The last log entry before the truncation.
        last: LogId,
    },
}
