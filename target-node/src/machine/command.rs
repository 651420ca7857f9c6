//! The commands stored in log entries, and their results.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::protocol::{Guard, MicroOp, is_false};
use crate::raft::{LogId, Opaque};

/// A session ID, which is the index of the log entry that opened the session.
pub(crate) type SessionId = u64;

/// A time on the log clock, in milliseconds. The clock starts with the cluster and stops while
/// there is no leader.
pub(crate) type LogTime = u64;

/// The identity of a request within a session, used to detect retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestId {
    pub(crate) session: SessionId,
    pub(crate) seq: u64,
    /// The client has received the responses to all sequence numbers below this one.
    pub(crate) acked_below: u64,
}

/// The payload of a command entry. It is stored as JSON so that logs are human-readable.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Proposal {
    pub(crate) command: Command,
    /// The session and sequence number, if the request belongs to a session.
    #[serde(rename = "turn", default, skip_serializing_if = "Option::is_none")]
    pub(crate) request_id: Option<RequestId>,
    /// The log time, which the leader sets when it appends a session-related entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) at: Option<LogTime>,
}

impl From<Command> for Proposal {
    fn from(command: Command) -> Self {
        Self {
            command,
            request_id: None,
            at: None,
        }
    }
}

impl Proposal {
    pub(crate) fn encode(&self) -> Opaque {
        let bytes = serde_json::to_vec(self).expect("the proposal serializes to JSON");
        Opaque::from(bytes)
    }

    /// Deserializes a proposal. Returns `None` if this version cannot parse `bytes`.
    pub(crate) fn decode(bytes: &Opaque) -> Option<Self> {
        serde_json::from_slice(bytes.as_bytes()).ok()
    }

    /// Returns true if the leader must timestamp this proposal.
    pub(crate) fn needs_time(&self) -> bool {
        self.request_id.is_some() || self.command.is_about_sessions()
    }
}

/// An operation on the state machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Command {
    /// Set `key` to `value`.
    Put {
        key: String,
        value: Value,
        /// Whether to return the previous value.
        #[serde(default, skip_serializing_if = "is_false")]
        prev: bool,
    },
    /// Delete `key`.
    Delete {
        key: String,
        /// Whether to return the previous value.
        #[serde(default, skip_serializing_if = "is_false")]
        prev: bool,
    },
    /// Set `key` to `value` if it matches `expect`.
    Cas {
        key: String,
        expect: Expect,
        value: Value,
    },
    /// Append `element` to the list at `key`.
    Append {
        key: String,
        element: Value,
        /// Whether to return the entire list.
        #[serde(default, skip_serializing_if = "is_false")]
        list: bool,
    },
    /// Add `delta` to the integer at `key`.
    Add { key: String, delta: i64 },
    /// Atomically run `then` if all `guards` hold, and `otherwise` if not.
    Transaction {
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        guards: Vec<Guard>,
        then: Vec<MicroOp>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        otherwise: Vec<MicroOp>,
    },
    /// Open a session. Its ID is the index of this entry.
    OpenSession { ttl_ms: u64 },
    /// Reset the session's idle time.
    KeepSession { session: SessionId },
    /// Close the session.
    CloseSession { session: SessionId },
    /// Remove all sessions that have been idle for their TTL.
    ExpireSessions,
}

/// The precondition of a compare-and-set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Expect {
    /// The key is absent.
    Absent,
    /// The key has this value.
    Value(Value),
    /// The key has this version. An absent key has version 0.
    Version(u64),
}

impl Command {
    /// Returns the key of a single-key command, or `None` for transactions and session commands.
    pub(crate) fn key(&self) -> Option<&str> {
        match self {
            Self::Put { key, .. }
            | Self::Delete { key, .. }
            | Self::Cas { key, .. }
            | Self::Append { key, .. }
            | Self::Add { key, .. } => Some(key),
            Self::Transaction { .. }
            | Self::OpenSession { .. }
            | Self::KeepSession { .. }
            | Self::CloseSession { .. }
            | Self::ExpireSessions => None,
        }
    }

    /// Returns true if neither the command's effect nor its result depends on the current value.
    pub(crate) fn is_blind(&self) -> bool {
        matches!(self, Self::Put { prev: false, .. })
    }

    fn is_about_sessions(&self) -> bool {
        match self {
            Self::OpenSession { .. }
            | Self::KeepSession { .. }
            | Self::CloseSession { .. }
            | Self::ExpireSessions => true,
            Self::Put { .. }
            | Self::Delete { .. }
            | Self::Cas { .. }
            | Self::Append { .. }
            | Self::Add { .. }
            | Self::Transaction { .. } => false,
        }
    }
}

/// The result of applying a proposal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Applied {
    /// The proposal's log entry. For a retry, this is the entry of the first attempt.
    pub(crate) id: LogId,
    /// The command's result.
    pub(crate) outcome: Outcome,
    /// Whether the request was a retry, answered from the session's cache.
    #[serde(default)]
    pub(crate) is_repeat: bool,
}

/// The result of a command.
///
/// Sessions cache outcomes and include them in their hash. The `reason` of a failed key operation
/// is therefore replicated state, and must be the same in every version of the node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    /// The key was set.
    Put {
        /// The number of changes since the key was created.
        version: u64,
        /// The previous value, if it was requested.
        prev: Option<Value>,
    },
    /// The key was deleted or was already absent.
    Delete {
        /// Whether the key existed.
        deleted: bool,
        /// The previous value, if it was requested.
        prev: Option<Value>,
    },
    /// The result of a compare-and-set. `current` is the value before the operation.
    Cas {
        succeeded: bool,
        current: Option<Value>,
    },
    /// An element was appended, and the list now has `length` elements.
    Append {
        length: u64,
        /// The entire list, if it was requested.
        list: Option<Value>,
    },
    /// The key's value after the addition.
    Add { value: i64 },
    /// Whether all guards held, and the operations that ran, with the results of their reads.
    Transaction { succeeded: bool, ops: Vec<MicroOp> },
    /// The session was opened, kept alive or closed.
    Session { id: SessionId },
    /// The number of sessions that expired.
    Expired { count: u64 },
    /// The session is unknown, closed or expired. Nothing was changed.
    NoSession,
    /// The client already acknowledged this sequence number, so its cached result was discarded.
    /// Nothing was changed.
    SeqTooOld { acked_below: u64 },
    /// The command is invalid in the current state. Every node rejects it and changes nothing.
    Refused { reason: String },
    /// The command would exceed a size limit. Every node rejects it and changes nothing.
    TooLarge { reason: String },
}

impl Outcome {
    pub(super) fn refused(reason: impl Into<String>) -> Self {
        Self::Refused {
            reason: reason.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn proposals_round_trip_and_invalid_bytes_fail() {
        let commands = [
            Command::Cas {
                key: "k".to_owned(),
                expect: Expect::Value(json!([1, "two"])),
                value: json!({"three": 3.5}),
            },
            Command::Put {
                key: "k".to_owned(),
                value: json!(1),
                prev: true,
            },
            Command::Transaction {
                guards: Vec::new(),
                then: vec![MicroOp::Add {
                    key: "n".to_owned(),
                    delta: i64::MIN,
                }],
                otherwise: Vec::new(),
            },
            Command::ExpireSessions,
        ];
        for command in commands {
            let mut proposal = Proposal::from(command);
            assert_eq!(Proposal::decode(&proposal.encode()), Some(proposal.clone()));
            proposal.at = Some(9);
            proposal.request_id = Some(RequestId {
                session: 3,
                seq: 2,
                acked_below: 1,
            });
            assert_eq!(Proposal::decode(&proposal.encode()), Some(proposal));
        }
        assert_eq!(Proposal::decode(&Opaque::from(&b"{}"[..])), None);
    }
}
