//! The facts of the findings that only Maelstrom tests have.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The file in a node's directory that holds its [`MessageCounts`].
pub(crate) const MESSAGES_FILE: &str = "messages.json";

/// The messages that a node sent, and those that it received from clients and services.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct MessageCounts {
    /// The number of messages from or to a client.
    pub(super) client: u64,
    /// The number of messages between nodes.
    pub(super) node: u64,
    /// The number of messages between a node and a service.
    pub(super) service: u64,
    /// The number of datagrams that were dropped at a full receive buffer.
    pub(super) overflowed: u64,
}

/// The messages of all nodes, compared with the number of client operations.
#[derive(Serialize)]
pub(super) struct Messages {
    #[serde(flatten)]
    pub(super) counts: MessageCounts,
    pub(super) operations: u64,
    /// The number of messages that involve no client, divided by `operations`.
    pub(super) per_operation: f64,
}

/// The time that the values of a set took to become visible everywhere. For each value, it runs
/// from the acknowledgement to the start of the last read that lacks the value.
#[derive(Serialize)]
pub(super) struct Stability {
    pub(super) values: u64,
    pub(super) median_ms: u64,
    pub(super) p95_ms: u64,
    pub(super) p99_ms: u64,
    pub(super) max_ms: u64,
}

/// The outcomes of the main phase.
#[derive(Serialize)]
pub(super) struct Availability {
    pub(super) invoked: u64,
    pub(super) ok: u64,
    /// The share that must succeed.
    pub(super) required: Option<f64>,
    /// The message types that never succeeded.
    pub(super) never_ok: Vec<String>,
}

/// An operation that did not succeed, in a run whose availability is too low.
#[derive(Serialize)]
pub(super) struct Unavailable {
    /// The type of the request.
    pub(super) request: String,
    pub(super) node: Option<String>,
    pub(super) error: Option<String>,
}

/// The number of replies in the `echo` workload, and of those that differ from their request.
#[derive(Serialize)]
pub(super) struct Echoes {
    pub(super) replies: u64,
    pub(super) wrong: usize,
}

/// A reply in the `echo` workload that differs from its request.
#[derive(Serialize)]
pub(super) struct WrongEcho<'a> {
    pub(super) sent: &'a Value,
    pub(super) returned: &'a Value,
}

/// The durability result of a workload without final reads.
#[derive(Serialize)]
pub(super) struct NoDurability;
