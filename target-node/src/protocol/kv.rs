//! Requests and responses for key-value operations.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Meta, SessionTurn, is_false};

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// The leader confirms its leadership after the request arrives (ReadIndex). The receiving node
    /// responds from its own state once it has applied the read index.
    #[default]
    Linearizable,
    /// The leader relies on its lease, or falls back to ReadIndex if it has none. Linearizable if
    /// clock drift stays within the lease's bound.
    Lease,
    /// The read waits for its own log entry to commit.
    Log,
    /// The node responds from its applied state, which may be stale. Not linearizable.
    Local,
}

/// A request to read one key.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GetRequest {
    /// The key to read.
    pub key: String,
    /// The consistency level. Defaults to the node's `--read-mode`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consistency: Option<Consistency>,
}

/// The value and metadata of a key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GetResponse {
    /// Whether the key exists.
    pub found: bool,
    /// The value, if the key exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The log index at which the key was created, or 0 if it is absent.
    pub create_index: u64,
    /// The log index of the key's last change, or 0 if it is absent.
    pub mod_index: u64,
    /// The number of changes since the key was created, or 0 if it is absent.
    pub version: u64,
    /// The responding node and the log position of the read.
    pub meta: Meta,
}

/// A request to read every value that a key has had since it was created.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangesRequest {
    /// The key to read.
    pub key: String,
    /// The consistency level. Defaults to the node's `--read-mode`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consistency: Option<Consistency>,
}

/// The value history of a key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ChangesResponse {
    /// The values in order, ending with the current one; empty if the key is absent. `None` if the
    /// history is incomplete: the node keeps at most 1,000 previous values, and only integers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub values: Option<Vec<Value>>,
    /// The responding node and the log position of the read.
    pub meta: Meta,
}

/// A request to set a key unconditionally.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PutRequest {
    /// The key to set.
    pub key: String,
    /// The new value, which may be any JSON value except `null`.
    pub value: Value,
    /// Whether to return the previous value.
    #[serde(default, skip_serializing_if = "is_false")]
    pub prev: bool,
    /// The session and sequence number that make retries safe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionTurn>,
}

/// The response to a [`PutRequest`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PutResponse {
    /// The number of changes since the key was created, including this one.
    pub version: u64,
    /// The previous value, if it was requested and the key existed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prev: Option<Value>,
    /// The responding node and the log position of the write.
    pub meta: Meta,
}

/// A request to delete a key.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeleteRequest {
    /// The key to delete.
    pub key: String,
    /// Whether to return the previous value.
    #[serde(default, skip_serializing_if = "is_false")]
    pub prev: bool,
    /// The session and sequence number that make retries safe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionTurn>,
}

/// The response to a [`DeleteRequest`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DeleteResponse {
    /// Whether the key existed.
    pub deleted: bool,
    /// The previous value, if it was requested and the key existed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prev: Option<Value>,
    /// The responding node and the log position of the write.
    pub meta: Meta,
}

/// A compare-and-set request: sets a key if it has the expected value or version.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CasRequest {
    /// The key to set.
    pub key: String,
    /// The expected value. If neither this nor `expect_version` is given, the key must be absent.
    #[serde(default)]
    pub expect: Option<Value>,
    /// The expected version, as an alternative to `expect`. Version 0 means that the key is absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_version: Option<u64>,
    /// The new value, which may be any JSON value except `null`.
    pub value: Value,
    /// The session and sequence number that make retries safe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionTurn>,
}

/// The response to a [`CasRequest`]. A failed comparison is a normal response, not an error.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CasResponse {
    /// Whether the comparison succeeded and the key was set.
    pub succeeded: bool,
    /// The key's value before the operation, if it existed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<Value>,
    /// The responding node and the log position of the operation.
    pub meta: Meta,
}

/// A request to append an element to a list. An absent key counts as an empty list.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AppendRequest {
    /// The key of the list.
    pub key: String,
    /// The element, which may be any JSON value except `null`.
    pub element: Value,
    /// Whether to return the entire list.
    #[serde(default, skip_serializing_if = "is_false")]
    pub list: bool,
    /// The session and sequence number that make retries safe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionTurn>,
}

/// The response to an [`AppendRequest`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AppendResponse {
    /// The length of the list after the append.
    pub length: u64,
    /// The list after the append, if it was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub list: Option<Value>,
    /// The responding node and the log position of the write.
    pub meta: Meta,
}

/// A request to add to an integer. An absent key counts as 0.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AddRequest {
    /// The key of the integer.
    pub key: String,
    /// The amount to add, which may be negative.
    pub delta: i64,
    /// The session and sequence number that make retries safe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionTurn>,
}

/// The response to an [`AddRequest`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AddResponse {
    /// The key's value after the addition.
    pub value: i64,
    /// The responding node and the log position of the write.
    pub meta: Meta,
}

/// A request to read all keys with a given prefix atomically.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DumpRequest {
    /// The key prefix. An empty prefix matches all keys.
    #[serde(default)]
    pub prefix: String,
    /// The consistency level. Defaults to the node's `--read-mode`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consistency: Option<Consistency>,
}

/// The response to a [`DumpRequest`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DumpResponse {
    /// The matching keys, in key order.
    pub keys: Vec<DumpedKey>,
    /// The responding node and the log position of the read.
    pub meta: Meta,
}

/// One key of a [`DumpResponse`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DumpedKey {
    /// The key.
    pub key: String,
    /// The key's value.
    pub value: Value,
    /// The log index at which the key was created.
    pub create_index: u64,
    /// The log index of the key's last change.
    pub mod_index: u64,
    /// The number of changes since the key was created.
    pub version: u64,
}
