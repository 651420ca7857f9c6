//! Requests and responses for client sessions, which make retried writes apply at most once.

use serde::{Deserialize, Serialize};

use super::Meta;

/// A request to open a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenSessionRequest {
    /// The idle time after which the session expires, in milliseconds. Defaults to one minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
}

/// A request to keep a session alive or to close it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SessionRequest {
    /// The session ID.
    pub session: u64,
}

/// The response to opening, keeping alive or closing a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionResponse {
    /// The session ID, which is the index of the log entry that opened the session.
    pub session: u64,
    /// The responding node and the log position of the operation.
    pub meta: Meta,
}

/// The session and sequence number of a write. A write that is retried with the same sequence
/// number is applied once, and every attempt gets the same result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SessionTurn {
    /// The session ID.
    pub id: u64,
    /// The sequence number, which must be unique for each write in the session.
    pub seq: u64,
    /// The client has received the responses to all sequence numbers below this one and will not
    /// retry them. Must not exceed `seq`.
    #[serde(default)]
    pub acked_below: u64,
    /// Whether this write was sent before. If so, `SESSION_UNKNOWN` and `SEQ_TOO_OLD` are
    /// indefinite, because an earlier attempt may have been applied.
    #[serde(default)]
    pub retry: bool,
}
