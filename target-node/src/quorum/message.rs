//! Messages between coordinators and replicas.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::register::Register;
use crate::raft::NodeId;

/// A quorum message. The network may drop, delay, duplicate or reorder messages, but does not
/// corrupt them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The sender.
    pub from: NodeId,
    /// The recipient.
    pub to: NodeId,
    /// The coordinator's ID for the operation, unique across its restarts.
    pub operation: u64,
    /// The type and contents of the message.
    pub body: Body,
}

/// The type and contents of a quorum message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A request for the replica's register for `key`.
    Query {
        /// The key to read.
        key: String,
    },
    /// The response to [`Body::Query`].
    Value {
        /// The replica's durable register, or `None` if it has never stored the key.
        register: Option<Register>,
    },
    /// A request to store `register`, unless the replica has a higher stamp for `key`.
    Store {
        /// The key to write.
        key: String,
        /// The value and stamp to store.
        register: Register,
    },
    /// The response to [`Body::Store`]: the replica has persisted that register or a newer one.
    Stored,
}

impl Body {
    /// Returns the name of the message type, such as `query`.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Query { .. } => "query",
            Self::Value { .. } => "value",
            Self::Store { .. } => "store",
            Self::Stored => "stored",
        }
    }

    /// Returns true if the message must be held until all pending writes are durable. A replica
    /// that loses state after reporting it invalidates every quorum that counted the response.
    #[must_use]
    pub const fn is_promise(&self) -> bool {
        matches!(self, Self::Value { .. } | Self::Stored)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            from,
            to,
            operation,
            body,
        } = self;
        write!(f, "{from}->{to} op={operation} {body}")
    }
}

impl fmt::Display for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Query { key } => write!(f, "query {key}"),
            Self::Value { register: None } => write!(f, "value nothing"),
            Self::Value {
                register: Some(register),
            } => write!(f, "value {register}"),
            Self::Store { key, register } => write!(f, "store {key} {register}"),
            Self::Stored => write!(f, "stored"),
        }
    }
}
