//! The client API: JSON over HTTP, with one type for each request and response.
//!
//! | method, path | request | response |
//! |---|---|---|
//! | `POST /v1/kv/get` | [`GetRequest`] | [`GetResponse`] |
//! | `POST /v1/kv/changes` | [`ChangesRequest`] | [`ChangesResponse`] |
//! | `POST /v1/kv/put` | [`PutRequest`] | [`PutResponse`] |
//! | `POST /v1/kv/cas` | [`CasRequest`] | [`CasResponse`] |
//! | `POST /v1/kv/delete` | [`DeleteRequest`] | [`DeleteResponse`] |
//! | `POST /v1/kv/append` | [`AppendRequest`] | [`AppendResponse`] |
//! | `POST /v1/kv/add` | [`AddRequest`] | [`AddResponse`] |
//! | `POST /v1/txn` | [`TransactionRequest`] | [`TransactionResponse`] |
//! | `POST /v1/dump` | [`DumpRequest`] | [`DumpResponse`] |
//! | `POST /v1/session/open` | [`OpenSessionRequest`] | [`SessionResponse`] |
//! | `POST /v1/session/keepalive`, `/close` | [`SessionRequest`] | [`SessionResponse`] |
//! | `GET /v1/status` | – | [`Status`] |
//! | `GET /v1/hash?index=N` | – | [`StateHash`] of this node's applied state |
//! | `GET /v1/log?from=N&to=N` | – | [`LogResponse`], at most 1,000 entries |
//!
//! Every response other than 200 has an [`ErrorBody`]. If its `definite` flag is true, the request
//! was not applied and never will be. A compare-and-set that finds a different value, or a
//! transaction whose guards do not hold, is not an error and returns 200.
//!
//! Every write accepts a `session` ([`SessionTurn`]). Without one, a write that is sent twice may
//! be applied twice.

pub mod admin;

mod error;
mod kv;
mod session;
mod status;
mod transaction;

use serde::{Deserialize, Serialize};

pub use admin::{
    FailpointAction, FailpointRequest, FailpointState, Failpoints, NetAction, NetRule,
    NetRuleState, NetSide, SystemError,
};
pub use error::{ErrorBody, ErrorCode, ErrorInfo, LeaderHint, Stage};
pub use kv::{
    AddRequest, AddResponse, AppendRequest, AppendResponse, CasRequest, CasResponse,
    ChangesRequest, ChangesResponse, Consistency, DeleteRequest, DeleteResponse, DumpRequest,
    DumpResponse, DumpedKey, GetRequest, GetResponse, PutRequest, PutResponse,
};
pub use session::{OpenSessionRequest, SessionRequest, SessionResponse, SessionTurn};
pub use status::{
    Digest, FollowerProgress, LogResponse, LoggedEntry, Modes, Role, StateHash, Status,
};
pub use transaction::{
    Compare, Guard, GuardTarget, MicroOp, TransactionRequest, TransactionResponse,
};

/// The ID of a node within its cluster, starting at 1.
pub type NodeId = u64;

/// Response metadata: the responding node and the request's position in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    /// The node that responded.
    pub node: NodeId,
    /// For a write, the term of its log entry. For a read, the node's current term.
    pub term: u64,
    /// For a write, the index of its log entry. For a read, the applied index that it observed.
    pub index: u64,
    /// The node's applied index when it responded.
    #[serde(default)]
    pub applied: u64,
    /// The current leader, if the node knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<NodeId>,
    /// The read index, for a read that the leader confirmed. Every write acknowledged before the
    /// read began is at or below this index, and `applied` is at least this index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_index: Option<u64>,
    /// Whether the write was a retry within its session, answered with the original result.
    #[serde(default, skip_serializing_if = "is_false")]
    pub session_dup: bool,
}

#[allow(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde calls it with a reference"
)]
pub(crate) fn is_false(flag: &bool) -> bool {
    !flag
}
