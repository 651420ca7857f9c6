//! Outgoing peer connections. Each link reconnects automatically, and drops messages while it is
//! down or congested.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::frame::{self, Route};
use super::{PeerContext, PeerEvent, PeerMessage};
use crate::raft::NodeId;

/// The maximum number of queued messages per peer.
const QUEUE_MAX: usize = 4096;

/// The size at which a link stops adding queued messages to a single write.
const CHUNK_BYTES: usize = 256 * 1024;

/// The time after which a SYN is assumed lost. The kernel would wait a full second to resend it.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);

/// The `TCP_USER_TIMEOUT`: how long sent data may remain unacknowledged. Without it, the kernel's
/// exponential backoff would keep a link stalled long after a partition has healed.
const USER_TIMEOUT_MS: u32 = 1000;

const BACKOFF_MIN: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(200);

/// The outgoing links to all peers.
#[derive(Debug)]
pub(crate) struct Links {
    links: BTreeMap<NodeId, Link>,
}

#[derive(Debug)]
struct Link {
    queue: mpsc::Sender<PeerMessage>,
    is_up: Arc<AtomicBool>,
}

impl Links {
    /// Spawns a connection task for each peer.
    pub(crate) fn dial(context: &PeerContext) -> Self {
        let membership = &context.membership;
        let peers = membership
            .addresses
            .iter()
            .filter(|&(&peer, _)| peer != membership.id);
        let links = peers.map(|(&peer, address)| {
            let (queue, messages) = mpsc::channel(QUEUE_MAX);
            let is_up = Arc::new(AtomicBool::new(false));
            let dialer = Dialer {
                context: context.clone(),
                peer,
                address: address.clone(),
                messages,
                is_up: Arc::clone(&is_up),
            };
            tokio::spawn(dialer.run());
            (peer, Link { queue, is_up })
        });
        Self {
            links: links.collect(),
        }
    }

    /// Queues a message for peer `to`. Returns true if it may arrive, and false if it was
    /// definitely not sent because the link is down or congested.
    pub(crate) fn send(&self, to: NodeId, message: PeerMessage) -> bool {
        let Some(link) = self.links.get(&to) else {
            return false;
        };
        link.is_up.load(Ordering::Acquire) && link.queue.try_send(message).is_ok()
    }
}

/// The task that maintains the connection to one peer.
struct Dialer {
    context: PeerContext,
    peer: NodeId,
    address: String,
    messages: mpsc::Receiver<PeerMessage>,
    is_up: Arc<AtomicBool>,
}

impl Dialer {
    async fn run(mut self) {
        let mut backoff = BACKOFF_MIN;
        while !self.messages.is_closed() {
            if let Ok(Ok(stream)) = timeout(CONNECT_TIMEOUT, self.connect()).await {
                let begin = Instant::now();
                self.serve_connection(stream).await;
                // Keep backing off if the connection was short-lived: a peer that rejects this node
                // closes every connection immediately.
                if begin.elapsed() >= BACKOFF_MAX {
                    backoff = BACKOFF_MIN;
                }
            }
            sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        setsockopt(&stream, sockopt::TcpUserTimeout, &USER_TIMEOUT_MS)?;
        Ok(stream)
    }

    /// Sends messages over `stream` until it breaks, then notifies the driver.
    async fn serve_connection(&mut self, stream: TcpStream) {
        let (peer, address, console) = (self.peer, &self.address, self.context.console);
        console.log(format_args!("link to n{peer} ({address}) is up"));
        self.is_up.store(true, Ordering::Release);
        let result = self.pump(stream).await;
        self.is_up.store(false, Ordering::Release);
        // Discard the queued messages, which would be stale after reconnecting.
        while self.messages.try_recv().is_ok() {}
        if let Err(error) = result {
            console.log(format_args!("link to n{peer} is down: {error}"));
        }
        let _ = self.context.events.send(PeerEvent::Lost { to: peer }).await;
    }

    async fn pump(&mut self, mut stream: TcpStream) -> io::Result<()> {
        let membership = &self.context.membership;
        let cluster = frame::cluster_hash(&membership.realm());
        let route = Route {
            cluster,
            from: membership.id,
            to: self.peer,
        };
        let mut bytes = Vec::new();
        frame::encode(
            route,
            &PeerMessage::Hello {
                cluster: membership.realm(),
                client: membership.client.clone(),
                founders: membership.founders.clone(),
            },
            &mut bytes,
        );
        stream.write_all(&bytes).await?;
        let (mut incoming, mut outgoing) = stream.split();
        let mut probe = [0; 1];
        loop {
            let message = tokio::select! {
                // The peer never writes to this connection, so readability means that it closed.
                closed = incoming.read(&mut probe) => {
                    closed?;
                    let reason = "closed by the peer; see its log if it rejected this node";
                    return Err(io::Error::other(reason));
                }
                message = self.messages.recv() => message,
            };
            let Some(message) = message else {
                return Ok(());
            };
            bytes.clear();
            frame::encode(route, &message, &mut bytes);
            while bytes.len() < CHUNK_BYTES
                && let Ok(message) = self.messages.try_recv()
            {
                frame::encode(route, &message, &mut bytes);
            }
            outgoing.write_all(&bytes).await?;
        }
    }
}
