//! The socket calls that Linux allows, but that the relay must refuse.

use serde::{Deserialize, Serialize};

use crate::node::Node;

/// A node's attempt to use an interface that needs namespaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Denial {
    /// The node whose call failed.
    pub node: Node,
    /// The interface that it tried to use.
    pub interface: SocketInterface,
}

/// A use of sockets that the relay cannot forward.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SocketInterface {
    /// Multicast or broadcast.
    Multicast,
    /// `listen` without `bind`.
    UnboundListen,
    /// Any call of a process that has changed its user or is not dumpable.
    InaccessibleProcess,
}
