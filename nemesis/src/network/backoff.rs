//! The TCP backoff setting of a network, and a test connection that measures the backoff.
//!
//! TCP retransmits data lost in a partition after 0.2 s, 0.4 s, 0.8 s and so on. When the partition
//! heals, the next retransmission can be as far away as the partition was long, and nodes that keep
//! their connections must wait for it. A run opens no test connection; it reads the timers of the
//! nodes' own connections instead.

use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};

use super::{Network, address};
use crate::{
    grudge::Grudge,
    node::{Edge, Node},
};

/// The limit on TCP's retransmission backoff in the namespaces of a network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TcpBackoff {
    /// Cap the backoff at one second if the kernel supports it (Linux 6.15), so that slow recovery
    /// after a partition can be attributed to the target. The retry count is raised, so that a
    /// connection survives 254 s without a response.
    #[default]
    Bounded,
    /// Keep the kernel's default of up to 120 s, as in production. The backoff remaining after a
    /// partition is read from the kernel's timers.
    Kernel,
}

/// The connect timeout, which is ample for two nodes that are not partitioned.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A TCP connection opened before a partition, for measuring how soon it resumes after the heal.
/// Use it only on an otherwise idle network, because the partition counts its packets.
#[derive(Debug)]
pub struct OldConnection {
    sender: TcpStream,
    receiver: TcpStream,
}

impl OldConnection {
    /// Connects the endpoints of the first node-to-node edge of `grudge`, the set of directed links
    /// that a partition will block. Returns `None` if there is no such edge or the connection
    /// fails, for example because the edge is already blocked.
    pub fn over(network: &dyn Network, grudge: &Grudge) -> Option<Self> {
        let ends = |edge: Edge| Some((edge.from.node()?, edge.to.node()?));
        let (from, to) = grudge.edges().find_map(ends)?;
        Self::between(network, from, to).ok()
    }

    /// Opens a connection from the namespace of `from` to the namespace of `to`.
    fn between(network: &dyn Network, from: Node, to: Node) -> io::Result<Self> {
        let listen = move || TcpListener::bind((address(to), 0));
        let listener = network.namespace(to).run(listen)??;
        let at: SocketAddr = listener.local_addr()?;
        let connect = move || TcpStream::connect_timeout(&at, CONNECT_TIMEOUT);
        let sender = network.namespace(from).run(connect)??;
        let (receiver, _) = listener.accept()?;
        Ok(Self { sender, receiver })
    }

    /// Sends one byte. Call it while the partition is active.
    ///
    /// # Errors
    ///
    /// Fails if the write fails.
    pub fn send(&mut self) -> io::Result<()> {
        self.sender.write_all(&[1])
    }

    /// Waits for the byte to arrive and returns the elapsed time, or `None` after `timeout`. Call
    /// it immediately after the heal.
    pub fn await_resumption(mut self, timeout: Duration) -> Option<Duration> {
        let healed = Instant::now();
        self.receiver.set_read_timeout(Some(timeout)).ok()?;
        self.receiver.read_exact(&mut [0]).ok()?;
        Some(healed.elapsed())
    }
}
