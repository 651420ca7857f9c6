//! Messages between the primary and its backups.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::raft::{Entry, Index, LogId, NodeId, Opaque, Term};

/// A primary-backup message. The network may drop, delay, duplicate or reorder messages, but does
/// not corrupt them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The sender.
    pub from: NodeId,
    /// The recipient.
    pub to: NodeId,
    /// The sender's epoch at the time of sending.
    pub epoch: Term,
    /// The primary of `epoch`.
    pub primary: NodeId,
    /// The type and contents of the message.
    pub body: Body,
}

/// The type and contents of a primary-backup message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A request to append `entries` after `prev`, provided that the backup's log contains `prev`.
    Append {
        /// The entry that immediately precedes `entries`.
        prev: LogId,
        /// Consecutive entries starting at `prev.index + 1`. May be empty.
        entries: Vec<Entry>,
        /// The primary's commit index.
        commit: Index,
    },
    /// A response confirming that the backup has persisted the primary's log up to `matched`.
    Accepted {
        /// The index of the last entry known to match.
        matched: Index,
    },
    /// A response to an append whose `prev` is not in the backup's log.
    Rejected {
        /// The index of the rejected `prev`. The primary uses it to detect stale rejections.
        at: Index,
        /// The backup's last entry that could match. See `Log::last_possible_match`.
        hint: LogId,
    },
    /// A request for a full snapshot, because the backup's own snapshot covers entries that cannot
    /// be matched with the primary's log.
    Diverged,
    /// A heartbeat from the primary.
    Heartbeat {
        /// The primary's commit index, capped at the backup's match index.
        commit: Index,
        /// The latest read round. A response confirms this round and all earlier ones.
        round: u64,
    },
    /// The response to [`Body::Heartbeat`].
    HeartbeatAnswer {
        /// The read round of the heartbeat.
        round: u64,
    },
    /// A chunk of a snapshot that covers all entries up to `last`.
    Snapshot {
        /// The last entry covered by the snapshot.
        last: LogId,
        /// The size of the complete snapshot, in bytes.
        total: u64,
        /// The byte offset of this chunk in the snapshot.
        offset: u64,
        /// The contents of the chunk.
        chunk: Opaque,
    },
    /// The response to a snapshot chunk. A completed snapshot gets [`Body::Accepted`] instead.
    Received {
        /// The last entry covered by the snapshot.
        last: LogId,
        /// The number of contiguous bytes received so far.
        received: u64,
    },
    /// A request for the index that a backup must apply before it serves a read.
    ReadIndex {
        /// The requester's ID for the read, unique across its restarts.
        read: u64,
    },
    /// The response to [`Body::ReadIndex`].
    ReadIndexAnswer {
        /// The read ID from the request.
        read: u64,
        /// An index that covers every write acknowledged before the request arrived.
        index: Index,
    },
    /// The response to a request from a stale epoch. The enclosing [`Message`] carries the current
    /// epoch and its primary.
    Fenced,
}

impl Body {
    /// Returns the name of the message type, such as `append`.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Append { .. } => "append",
            Self::Accepted { .. } => "accepted",
            Self::Rejected { .. } => "rejected",
            Self::Diverged => "diverged",
            Self::Heartbeat { .. } => "heartbeat",
            Self::HeartbeatAnswer { .. } => "heartbeat_answer",
            Self::Snapshot { .. } => "snapshot",
            Self::Received { .. } => "received",
            Self::ReadIndex { .. } => "read_index",
            Self::ReadIndexAnswer { .. } => "read_index_answer",
            Self::Fenced => "fenced",
        }
    }

    /// Returns true if the message must be held until all pending writes are durable, because it
    /// reports on the backup's log and commits the backup to an epoch.
    #[must_use]
    pub const fn is_promise(&self) -> bool {
        matches!(
            self,
            Self::Accepted { .. } | Self::Rejected { .. } | Self::Diverged | Self::Received { .. }
        )
    }

    /// Returns true if the message is a request. A request from a stale epoch gets [`Body::Fenced`]
    /// in response.
    #[must_use]
    pub const fn is_request(&self) -> bool {
        matches!(
            self,
            Self::Append { .. }
                | Self::Heartbeat { .. }
                | Self::Snapshot { .. }
                | Self::ReadIndex { .. }
        )
    }

    /// Returns true if only the primary of the message's epoch may send this type of message.
    const fn is_from_primary(&self) -> bool {
        matches!(
            self,
            Self::Append { .. }
                | Self::Heartbeat { .. }
                | Self::Snapshot { .. }
                | Self::ReadIndexAnswer { .. }
        )
    }
}

impl Message {
    /// Returns false if no correct node could have sent this message. The recipient drops such
    /// messages.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        if self.body.is_from_primary() && self.from != self.primary {
            return false;
        }
        match &self.body {
            Body::Snapshot {
                last,
                total,
                offset,
                chunk,
            } => {
                let end = offset.checked_add(chunk.as_bytes().len() as u64);
                let is_in_bounds = end.is_some_and(|end| end <= *total);
                is_in_bounds && last.term <= self.epoch && last.index > 0
            }
            Body::Append { prev, entries, .. } => Entry::are_behind(entries, *prev, self.epoch),
            _ => true,
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            from,
            to,
            epoch,
            primary,
            body,
        } = self;
        write!(f, "{from}->{to} epoch={epoch}/n{primary} {body}")
    }
}

impl fmt::Display for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Append {
                prev,
                entries,
                commit,
            } => {
                let entries: Vec<String> = entries.iter().map(Entry::to_string).collect();
                let entries = entries.join(" ");
                write!(f, "append prev={prev} commit={commit} [{entries}]")
            }
            Self::Accepted { matched } => write!(f, "accepted matched={matched}"),
            Self::Rejected { at, hint } => write!(f, "rejected at={at} hint={hint}"),
            Self::Diverged => write!(f, "diverged"),
            Self::Heartbeat { commit, round } => {
                write!(f, "heartbeat commit={commit} round={round}")
            }
            Self::HeartbeatAnswer { round } => write!(f, "heartbeat-answer round={round}"),
            Self::Snapshot {
                last,
                total,
                offset,
                chunk,
            } => {
                let end = offset + chunk.as_bytes().len() as u64;
                write!(f, "snapshot last={last} bytes={offset}..{end} of={total}")
            }
            Self::Received { last, received } => {
                write!(f, "received last={last} bytes={received}")
            }
            Self::ReadIndex { read } => write!(f, "read-index read={read}"),
            Self::ReadIndexAnswer { read, index } => {
                write!(f, "read-index-answer read={read} index={index}")
            }
            Self::Fenced => write!(f, "fenced"),
        }
    }
}
