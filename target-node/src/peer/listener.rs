//! Accepts incoming connections and verifies that they come from known peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use thiserror::Error;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::frame::{self, FrameError, Route};
use super::{PeerContext, PeerEvent, PeerMessage};
use crate::raft::NodeId;

/// The time that a new connection has to send its `Hello`.
const HELLO_TIMEOUT: Duration = Duration::from_secs(1);

/// The delay after a failed accept, which typically means that file descriptors ran out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The current incoming connection of each peer. A new connection replaces the old one, which is
/// dead even if a partition hid its close from this node.
type InboundConnections = Arc<Mutex<BTreeMap<NodeId, AbortHandle>>>;

/// The reason for closing an incoming connection.
#[derive(Debug, Error)]
enum ConnectionError {
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("the peer did not send a hello message")]
    NoHello,
    #[error("the peer belongs to cluster {0:?}")]
    Cluster(String),
    #[error("node {0} is not a known peer")]
    UnknownNode(NodeId),
    #[error(
        "the peer's initial voters {theirs:?} differ from this node's {ours:?}, so these are two \
         clusters with the same name; give all nodes the same --peer and --initial-voters, or \
         start new nodes with --join, and empty the data directories of misconfigured nodes"
    )]
    Founders {
        theirs: BTreeSet<NodeId>,
        ours: BTreeSet<NodeId>,
    },
    #[error("the peer is trying to reach node {0}")]
    Misdirected(NodeId),
    #[error("the peer's identity changed during the connection")]
    IdentityChanged,
}

/// Accepts peer connections until the task is dropped.
pub(crate) async fn listen(listener: TcpListener, context: PeerContext) {
    let connections = InboundConnections::default();
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                let connection = Connection {
                    stream,
                    bytes: Vec::new(),
                    consumed: 0,
                    context: context.clone(),
                };
                tokio::spawn(connection.receive(address, Arc::clone(&connections)));
            }
            Err(error) => {
                context
                    .console
                    .log(format_args!("cannot accept a peer connection: {error}"));
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

fn replace(connections: &InboundConnections, peer: NodeId, this: AbortHandle) {
    let mut connections = connections.lock().expect("the lock is not poisoned");
    if let Some(old) = connections.insert(peer, this) {
        old.abort();
    }
}

struct Connection {
    stream: TcpStream,
    bytes: Vec<u8>,
    /// The length of the prefix of `bytes` that has been decoded.
    consumed: usize,
    context: PeerContext,
}

impl Connection {
    async fn receive(mut self, address: SocketAddr, connections: InboundConnections) {
        let console = self.context.console;
        let hello = timeout(HELLO_TIMEOUT, self.handshake())
            .await
            .unwrap_or(Err(ConnectionError::NoHello));
        let result = match hello {
            Ok(peer) => {
                let this = tokio::spawn(async move { self.relay(peer).await });
                replace(&connections, peer, this.abort_handle());
                this.await.unwrap_or(Ok(()))
            }
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            console.log(format_args!(
                "rejected a connection from {address}: {error}"
            ));
        }
    }

    /// Reads the `Hello` and returns the peer's ID. Rejects unknown nodes and other clusters.
    async fn handshake(&mut self) -> Result<NodeId, ConnectionError> {
        let Some((route, message)) = self.next().await? else {
            return Err(ConnectionError::NoHello);
        };
        let PeerMessage::Hello {
            cluster,
            client,
            founders: theirs,
        } = message
        else {
            return Err(ConnectionError::NoHello);
        };
        let membership = &self.context.membership;
        if cluster != membership.realm() {
            return Err(ConnectionError::Cluster(cluster));
        }
        if route.from == membership.id || !membership.addresses.contains_key(&route.from) {
            return Err(ConnectionError::UnknownNode(route.from));
        }
        if route.to != membership.id {
            return Err(ConnectionError::Misdirected(route.to));
        }
        let ours = &membership.founders;
        if !theirs.is_empty() && !ours.is_empty() && theirs != *ours {
            let ours = ours.clone();
            return Err(ConnectionError::Founders { theirs, ours });
        }
        self.context.directory.insert(route.from, client);
        Ok(route.from)
    }

    /// Passes the peer's messages to the driver until the connection closes. Messages are dropped
    /// if the driver's queue is full.
    async fn relay(&mut self, peer: NodeId) -> Result<(), ConnectionError> {
        let membership = &self.context.membership;
        let cluster = frame::cluster_hash(&membership.realm());
        let expected = Route {
            cluster,
            from: peer,
            to: membership.id,
        };
        while let Some((route, message)) = self.next().await? {
            if route != expected {
                return Err(ConnectionError::IdentityChanged);
            }
            if message.sender().is_some_and(|sender| sender != peer) {
                return Err(ConnectionError::IdentityChanged);
            }
            let _ = self.context.events.try_send(PeerEvent::Arrived {
                from: peer,
                message,
            });
        }
        Ok(())
    }

    /// Reads the next frame. Returns `None` if the connection is closed or broken.
    async fn next(&mut self) -> Result<Option<(Route, PeerMessage)>, ConnectionError> {
        loop {
            if let Some((route, message, used)) = frame::decode(&self.bytes[self.consumed..])? {
                self.consumed += used;
                return Ok(Some((route, message)));
            }
            self.bytes.drain(..self.consumed);
            self.consumed = 0;
            match self.stream.read_buf(&mut self.bytes).await {
                Ok(0) | Err(_) => return Ok(None),
                Ok(_) => {}
            }
        }
    }
}
