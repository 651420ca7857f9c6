//! The peer transport: one TCP connection per ordered pair of nodes, dialed by the sender.
//!
//! Delivery is at most once: data written to a broken connection is never resent. That is enough
//! for Raft, and it prevents a forwarded write from being applied twice.
//!
//! | module | purpose |
//! |---|---|
//! | [`frame`] | encodes and decodes messages, without I/O |
//! | [`link`] | dials a peer and sends messages |
//! | [`rule`] | drops, holds or duplicates selected messages, without I/O |
//! | [`listener`] | accepts connections and receives messages |

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "links and listeners use sockets and timeouts"
)]

mod frame;
mod link;
mod listener;
mod rule;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

pub(crate) use link::Links;
pub(crate) use listener::listen;
pub(crate) use rule::{AddressedMessage, RuleError, Rules};

use crate::console::Console;
use crate::primary_backup;
use crate::quorum;
use crate::raft::{AppendOutcome, Body, Index, Message, NodeId, Opaque, Term};

/// A message on a peer connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PeerMessage {
    /// The first message on every connection: the sender's cluster, client address and initial
    /// voters. `founders` is empty if the sender was started with `--join`.
    Hello {
        cluster: String,
        client: String,
        founders: BTreeSet<NodeId>,
    },
    /// A message between Raft cores.
    Raft(Message),
    /// A message between a primary and a backup.
    PrimaryBackup(primary_backup::Message),
    /// A message between a quorum coordinator and a replica.
    Quorum(quorum::Message),
    /// A client's write, forwarded to the leader.
    Propose { ticket: u64, command: Opaque },
    /// The result of the forwarded write `ticket`. It is JSON because it may contain JSON values.
    Proposed { ticket: u64, result: Opaque },
}

impl PeerMessage {
    /// The names of the message types that Raft does not have, for message rules.
    const KINDS: &[&str] = &[
        "propose",
        "proposed",
        "accepted",
        "rejected",
        "diverged",
        "heartbeat_answer",
        "received",
        "read_index_answer",
        "fenced",
        "query",
        "value",
        "store",
        "stored",
    ];

    /// Returns the message's type name and its term, if it has one.
    fn label(&self) -> (&'static str, Option<Term>) {
        match self {
            Self::Hello { .. } => ("hello", None),
            Self::Raft(message) => (message.body.kind(), Some(message.term)),
            Self::PrimaryBackup(message) => (message.body.kind(), Some(message.epoch)),
            Self::Quorum(message) => (message.body.kind(), None),
            Self::Propose { .. } => ("propose", None),
            Self::Proposed { .. } => ("proposed", None),
        }
    }

    /// Returns the type, term and acknowledged index of a Raft message that commits its sender to
    /// durable state: a vote request, a granted vote or a successful append response.
    pub(crate) fn promise(&self) -> Option<(&'static str, Term, Option<Index>)> {
        let Self::Raft(Message { term, body, .. }) = self else {
            return None;
        };
        let matched = match body {
            Body::Vote { .. } | Body::VoteResponse { granted: true, .. } => None,
            Body::AppendResponse(AppendOutcome::Accepted { matched }) => Some(*matched),
            _ => return None,
        };
        Some((body.kind(), *term, matched))
    }

    /// Returns false for forwarded writes and their responses. TCP never duplicates them, so their
    /// receivers do not deduplicate.
    fn may_be_duplicated(&self) -> bool {
        !matches!(self, Self::Propose { .. } | Self::Proposed { .. })
    }

    /// Returns the sender that the message itself names, if any.
    fn sender(&self) -> Option<NodeId> {
        match self {
            Self::Raft(message) => Some(message.from),
            Self::PrimaryBackup(message) => Some(message.from),
            Self::Quorum(message) => Some(message.from),
            Self::Hello { .. } | Self::Propose { .. } | Self::Proposed { .. } => None,
        }
    }
}

/// A core's message that can be sent to a peer.
pub(crate) trait Envelope {
    /// Returns the recipient.
    fn to(&self) -> NodeId;
    /// Wraps the message for the transport.
    fn into_peer_message(self) -> PeerMessage;
}

impl Envelope for Message {
    fn to(&self) -> NodeId {
        self.to
    }

    fn into_peer_message(self) -> PeerMessage {
        PeerMessage::Raft(self)
    }
}

impl Envelope for primary_backup::Message {
    fn to(&self) -> NodeId {
        self.to
    }

    fn into_peer_message(self) -> PeerMessage {
        PeerMessage::PrimaryBackup(self)
    }
}

impl Envelope for quorum::Message {
    fn to(&self) -> NodeId {
        self.to
    }

    fn into_peer_message(self) -> PeerMessage {
        PeerMessage::Quorum(self)
    }
}

/// A transport event for the driver.
#[derive(Debug)]
pub(crate) enum PeerEvent {
    /// A message arrived.
    Arrived { from: NodeId, message: PeerMessage },
    /// The connection to a peer broke. Recently sent messages may or may not have arrived.
    Lost { to: NodeId },
}

/// This node's identity and the addresses of its peers.
#[derive(Clone, Debug)]
pub(crate) struct Membership {
    pub(crate) id: NodeId,
    pub(crate) cluster: String,
    /// The family of the replication mode, or `None` for Raft.
    pub(crate) family: Option<&'static str>,
    /// The peer address of every node, including this one.
    pub(crate) addresses: BTreeMap<NodeId, String>,
    /// The initial voters. Empty if the node was started with `--join`.
    pub(crate) founders: BTreeSet<NodeId>,
    /// This node's advertised client address.
    pub(crate) client: String,
}

/// The client address of each node, learned from the peers' `Hello` messages.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    clients: Mutex<BTreeMap<NodeId, String>>,
}

impl Directory {
    /// Creates a directory that contains only this node's address.
    pub(crate) fn of(membership: &Membership) -> Self {
        let directory = Self::default();
        directory.insert(membership.id, membership.client.clone());
        directory
    }

    fn insert(&self, node: NodeId, client: String) {
        self.clients().insert(node, client);
    }

    /// Returns the client address of `node` as `HOST:PORT`, if known.
    pub(crate) fn client(&self, node: NodeId) -> Option<String> {
        self.clients().get(&node).cloned()
    }

    fn clients(&self) -> MutexGuard<'_, BTreeMap<NodeId, String>> {
        self.clients.lock().expect("the lock is not poisoned")
    }
}

impl Membership {
    /// Returns the cluster name, qualified with the replication family. It must match for a node to
    /// accept a peer connection or a data directory.
    pub(crate) fn realm(&self) -> String {
        match self.family {
            None => self.cluster.clone(),
            Some(family) => format!("{} ({family})", self.cluster),
        }
    }
}

/// The node state that links and listeners share.
#[derive(Clone, Debug)]
pub(crate) struct PeerContext {
    pub(crate) membership: Membership,
    pub(crate) console: Console,
    pub(crate) events: mpsc::Sender<PeerEvent>,
    pub(crate) directory: Arc<Directory>,
}
