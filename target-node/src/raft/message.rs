//! The messages that Raft nodes exchange.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::entry::{Entry, Index, LogId, NodeId, Opaque, Term};
use super::members::Members;
use super::read_round::ReadMode;

/// A message between two nodes. The network may drop, delay, duplicate or reorder messages, but
/// does not corrupt them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The sender.
    pub from: NodeId,
    /// The recipient.
    pub to: NodeId,
    /// The sender's term at the time of sending.
    pub term: Term,
    /// The request or response.
    pub body: Body,
}

/// The type and contents of a [`Message`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// Requests a vote in the message's term (`RequestVote` in the Raft paper).
    Vote {
        /// The candidate's last entry.
        last: LogId,
        /// Whether the election is part of a leadership transfer. If so, the recipient votes even
        /// while it is in contact with the leader.
        is_transfer: bool,
        /// The last entry that the candidate knows to be committed. A recipient that has this entry
        /// advances its commit index to it.
        committed: LogId,
    },
    /// Instructs the target of a leadership transfer to campaign immediately.
    TimeoutNow,
    /// The response to [`Body::Vote`].
    VoteResponse {
        /// Whether the vote was granted.
        granted: bool,
        /// The last entry that the voter knows to be committed.
        committed: LogId,
    },
    /// Replicates entries to a follower whose log contains `prev` (`AppendEntries` in the Raft
    /// paper).
    Append {
        /// The entry that directly precedes `entries`.
        prev: LogId,
        /// The entries to append, contiguous from `prev.index + 1`. May be empty.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
    },
    /// The response to [`Body::Append`].
    AppendResponse(AppendOutcome),
    /// Asserts the sender's leadership of the message's term.
    Heartbeat {
        /// The leader's commit index, capped at the follower's match index.
        commit: Index,
        /// The latest read round. A response confirms this round and all earlier ones.
        round: u64,
    },
    /// The response to [`Body::Heartbeat`].
    HeartbeatResponse {
        /// The read round of the heartbeat being acknowledged.
        round: u64,
    },
    /// Requests a read index from the leader, so that the sender can serve a linearizable read.
    ReadIndex {
        /// The sender's ID for the read, unique across restarts.
        read: u64,
        /// The method by which the leader must confirm its leadership.
        mode: ReadMode,
    },
    /// The response to [`Body::ReadIndex`].
    ReadIndexResponse {
        /// The read ID from the request.
        read: u64,
        /// The read index. Every write acknowledged before the request arrived is at or below it.
        index: Index,
    },
    /// Checks whether the recipient would vote for the sender in the sender's next term. Does not
    /// change either node's term.
    PreVote {
        /// The term in which the sender would campaign: its current term plus one.
        campaign: Term,
        /// The sender's last entry.
        last: LogId,
        /// The last entry that the sender knows to be committed.
        committed: LogId,
    },
    /// The response to [`Body::PreVote`].
    PreVoteResponse {
        /// The proposed term from the request.
        campaign: Term,
        /// Whether the sender of this response would grant its vote.
        granted: bool,
        /// The last entry that the sender of this response knows to be committed.
        committed: LogId,
    },
    /// One chunk of a snapshot that covers the log up to `last`.
    Snapshot {
        /// The last entry that the snapshot covers.
        last: LogId,
        /// The cluster configuration at `last`.
        members: Members,
        /// The size of the entire snapshot, in bytes.
        total: u64,
        /// The byte offset of this chunk in the snapshot.
        offset: u64,
        /// The chunk's data.
        chunk: Opaque,
    },
    /// The response to a snapshot chunk. Once the snapshot is complete, the follower responds with
    /// [`AppendOutcome::Accepted`] instead.
    SnapshotResponse {
        /// The last entry that the snapshot covers.
        last: LogId,
        /// The number of contiguous bytes received so far.
        received: u64,
    },
}

/// A follower's response to an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// The follower's log matches the leader's up to `matched`, and is durable up to that index.
    Accepted {
        /// The last index of the append. The follower's log may continue with divergent entries.
        matched: Index,
    },
    /// The follower's log does not contain the append's `prev` entry.
    Rejected {
        /// The index of the rejected `prev`. The leader uses it to detect stale rejections.
        at: Index,
        /// The follower's last entry that could possibly match: see `Log::last_possible_match`.
        hint: LogId,
    },
}

impl Body {
    /// The names of all message types.
    pub const KINDS: &[&str] = &[
        "vote",
        "timeout_now",
        "vote_response",
        "append",
        "append_response",
        "heartbeat",
        "heartbeat_response",
        "read_index",
        "read_index_response",
        "pre_vote",
        "pre_vote_response",
        "snapshot",
        "snapshot_response",
    ];

    /// Returns the name of this message's type, one of [`Body::KINDS`].
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Vote { .. } => "vote",
            Self::TimeoutNow => "timeout_now",
            Self::VoteResponse { .. } => "vote_response",
            Self::Append { .. } => "append",
            Self::AppendResponse(_) => "append_response",
            Self::Heartbeat { .. } => "heartbeat",
            Self::HeartbeatResponse { .. } => "heartbeat_response",
            Self::ReadIndex { .. } => "read_index",
            Self::ReadIndexResponse { .. } => "read_index_response",
            Self::PreVote { .. } => "pre_vote",
            Self::PreVoteResponse { .. } => "pre_vote_response",
            Self::Snapshot { .. } => "snapshot",
            Self::SnapshotResponse { .. } => "snapshot_response",
        }
    }

    /// Returns the last committed entry that an election message carries, or [`LogId::ZERO`] for
    /// other messages.
    pub(super) const fn committed(&self) -> LogId {
        match self {
            Self::Vote { committed, .. }
            | Self::VoteResponse { committed, .. }
            | Self::PreVote { committed, .. }
            | Self::PreVoteResponse { committed, .. } => *committed,
            _ => LogId::ZERO,
        }
    }

    /// Returns true if the message must not be sent until all batches submitted so far are durable.
    ///
    /// Votes and acknowledgments must survive a crash. That includes the candidate's own vote,
    /// which its request implies. Other messages need not wait. An append may be sent before the
    /// leader has persisted it, because the leader counts itself only for durable entries (Raft
    /// thesis section 10.2.1). Heartbeats and their responses describe only the present, and
    /// pre-votes are not binding.
    #[must_use]
    pub const fn is_promise(&self) -> bool {
        matches!(
            self,
            Self::Vote { .. } | Self::VoteResponse { .. } | Self::AppendResponse(_)
        )
    }

    /// Returns true if only the leader of the message's term sends this type of message.
    #[must_use]
    pub const fn is_from_leader(&self) -> bool {
        matches!(
            self,
            Self::Append { .. } | Self::Heartbeat { .. } | Self::Snapshot { .. } | Self::TimeoutNow
        )
    }
}

impl Message {
    /// Returns false if no correct node could have sent this message. The core drops such messages.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        let is_valid = match &self.body {
            Body::PreVote { campaign, .. } => self.term.checked_add(1) == Some(*campaign),
            Body::Snapshot {
                last,
                total,
                offset,
                chunk,
                ..
            } => {
                let end = offset.checked_add(chunk.as_bytes().len() as u64);
                let is_in_bounds = end.is_some_and(|end| end <= *total);
                is_in_bounds && last.term <= self.term && last.index > 0
            }
            Body::Append { prev, entries, .. } => Entry::are_behind(entries, *prev, self.term),
            _ => true,
        };
        is_valid && self.body.committed().term <= self.term
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}->{} term={} {}",
            self.from, self.to, self.term, self.body
        )
    }
}

impl Body {
    /// Formats vote and pre-vote messages. Writes nothing for other messages.
    fn fmt_election(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Vote {
                last,
                is_transfer,
                committed,
            } => {
                let transfer = if *is_transfer { " transfer" } else { "" };
                write!(f, "vote last={last} committed={committed}{transfer}")
            }
            Self::VoteResponse { granted, committed } => {
                let outcome = if *granted { "granted" } else { "refused" };
                write!(f, "vote-{outcome} committed={committed}")
            }
            Self::PreVote {
                campaign,
                last,
                committed,
            } => {
                write!(
                    f,
                    "pre-vote for={campaign} last={last} committed={committed}"
                )
            }
            Self::PreVoteResponse {
                campaign,
                granted,
                committed,
            } => {
                let outcome = if *granted { "granted" } else { "refused" };
                write!(f, "pre-vote-{outcome} for={campaign} committed={committed}")
            }
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TimeoutNow => write!(f, "time-out-now"),
            Self::Append {
                prev,
                entries,
                commit,
            } => {
                write!(f, "append prev={prev} commit={commit} [")?;
                for (position, entry) in entries.iter().enumerate() {
                    write!(f, "{}{entry}", if position == 0 { "" } else { " " })?;
                }
                write!(f, "]")
            }
            Self::AppendResponse(AppendOutcome::Accepted { matched }) => {
                write!(f, "accepted matched={matched}")
            }
            Self::AppendResponse(AppendOutcome::Rejected { at, hint }) => {
                write!(f, "rejected at={at} hint={hint}")
            }
            Self::Heartbeat { commit, round } => {
                write!(f, "heartbeat commit={commit} round={round}")
            }
            Self::HeartbeatResponse { round } => write!(f, "heartbeat-answer round={round}"),
            Self::Snapshot {
                last,
                members,
                total,
                offset,
                chunk,
            } => {
                let end = offset + chunk.as_bytes().len() as u64;
                write!(
                    f,
                    "snapshot last={last} members={members} bytes={offset}..{end} of={total}"
                )
            }
            Self::SnapshotResponse { last, received } => {
                write!(f, "snapshot-answer last={last} received={received}")
            }
            Self::ReadIndex { read, mode } => {
                let suffix = match mode {
                    ReadMode::Index => "",
                    ReadMode::Lease => " lease",
                    ReadMode::Log => " log",
                };
                write!(f, "read-index read={read}{suffix}")
            }
            Self::ReadIndexResponse { read, index } => {
                write!(f, "read-index-answer read={read} index={index}")
            }
            Self::Vote { .. }
            | Self::VoteResponse { .. }
            | Self::PreVote { .. }
            | Self::PreVoteResponse { .. } => self.fmt_election(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::entry::Payload;
    use super::*;

    fn append(term: Term, prev: LogId, ids: &[LogId]) -> Message {
        let entries = ids
            .iter()
            .map(|&id| Entry {
                id,
                payload: Payload::Noop,
            })
            .collect();
        Message {
            from: 1,
            to: 2,
            term,
            body: Body::Append {
                prev,
                entries,
                commit: 0,
            },
        }
    }

    #[test]
    fn append_with_gap_or_future_term_is_malformed() {
        let prev = LogId::new(1, 4);
        assert!(append(3, prev, &[]).is_well_formed());
        assert!(append(3, prev, &[LogId::new(1, 5), LogId::new(3, 6)]).is_well_formed());
        assert!(!append(3, prev, &[LogId::new(1, 6)]).is_well_formed());
        assert!(!append(3, prev, &[LogId::new(2, 5), LogId::new(1, 6)]).is_well_formed());
        assert!(!append(3, prev, &[LogId::new(4, 5)]).is_well_formed());
        assert!(!append(3, LogId::new(1, u64::MAX), &[LogId::new(1, 0)]).is_well_formed());
    }
}
