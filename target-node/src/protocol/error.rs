//! The API's error responses.

use serde::{Deserialize, Serialize};

use super::NodeId;

/// The body of every response other than 200.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorBody {
    /// The error's details.
    pub error: ErrorInfo,
}

/// An API error, including whether the request may still have taken effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorInfo {
    /// The machine-readable error code.
    pub code: ErrorCode,
    /// If true, the request was not applied and never will be. If false, its outcome is unknown.
    pub definite: bool,
    /// The stage that the request had reached.
    pub stage: Stage,
    /// A human-readable description.
    pub message: String,
    /// The current leader, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<LeaderHint>,
    /// The node's current term.
    pub term: u64,
}

/// The leader to which a client can send its request instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderHint {
    /// The leader's ID.
    pub id: NodeId,
    /// The leader's client URL, `http://HOST:PORT`, if this node knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

/// The stage that a request had reached when it failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The request was never appended to a log.
    PreAppend,
    /// The request was appended to a log. This does not imply that it was committed.
    PostAppend,
    /// The request was committed, and the state machine rejected it.
    Applied,
    /// The request was submitted, and no result came back.
    Unknown,
}

/// The complete list of error codes. A definite error guarantees that the request was not applied
/// and never will be; after an indefinite error, the outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ErrorCode {
    /// The request is invalid, such as malformed JSON, an unknown field or a wrong type. Definite.
    Invalid,
    /// This node has not joined the cluster, or was removed from it. Definite.
    NotMember,
    /// The node is a non-voting learner and cannot become the leader. Definite.
    Learner,
    /// A leadership transfer prevented this node from handling the request in time. Definite.
    TransferInProgress,
    /// The request, or the list that it would produce, exceeds a size limit. Definite.
    TooLarge,
    /// This node is not the leader and does not forward requests. With `--client-routing redirect`,
    /// the response is a 307 redirect to the leader. Definite.
    NotLeader,
    /// This node does not know a leader. Definite.
    NoLeader,
    /// Too many requests are pending. Definite.
    Overloaded,
    /// The node is still recovering from its data directory. Definite.
    Starting,
    /// Too few replicas responded to form a quorum, and nothing was stored. Definite.
    NoQuorum,
    /// The replication mode does not support this operation. Definite.
    Unsupported,
    /// The previous membership change has not finished. Definite.
    ConfchangePending,
    /// The membership cannot change yet, because the leader is new or a learner has not caught up.
    /// Definite.
    ConfchangeNotReady,
    /// A different entry was committed at the request's log index. Definite.
    Superseded,
    /// The session is unknown, closed or expired. Definite only for a first attempt.
    SessionUnknown,
    /// The client already acknowledged this sequence number. Definite only for a first attempt.
    SeqTooOld,
    /// The request timed out. Indefinite for writes.
    Timeout,
    /// The node lost leadership after appending the request. Indefinite.
    LeadershipLost,
    /// The node is shutting down with the request in flight. Indefinite.
    ShuttingDown,
    /// The request was forwarded to the leader, and no usable response arrived. Indefinite.
    ForwardFailed,
    /// An internal error in the node. Indefinite.
    Internal,
}
