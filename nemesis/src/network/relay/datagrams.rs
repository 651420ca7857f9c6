//! Forwards UDP datagrams.
//!
//! Each UDP socket has a proxy in the relay. A datagram arrives at the receiver's proxy, and leaves
//! through the sender's. A socket that a node has bound has its proxy on the same port of the
//! node's usual address. That of a client's socket, or of a node's unbound one, has a free port.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use rustix::net::{SendFlags, sendto, sockopt::set_socket_recv_buffer_size};
use tokio::{net::UdpSocket, task::AbortHandle, time::sleep};

use super::engine::{Engine, Shared};
use crate::{
    network::sockets::{Protocol::Udp, read_table},
    node::{Edge, Endpoint, NODES_MAX, Node},
    sync::lock,
};

/// The size of a receive buffer, if the kernel permits it.
const BUFFER_BYTES: usize = 16 << 20;

/// A UDP socket and its endpoint.
type EndpointSocket = (Endpoint, SocketAddrV4);

#[derive(Default)]
pub(super) struct Datagrams {
    /// Each proxy with its task and its socket's address, by that socket's endpoint and port.
    pub(super) proxies: BTreeMap<(Endpoint, u16), (Weak<UdpSocket>, AbortHandle, Ipv4Addr)>,
    /// The node of each unbound socket that has sent, by inode.
    pub(super) unbound: BTreeMap<u64, Endpoint>,
    /// The blocked edges that a datagram of an unknown sender may have crossed.
    pub(super) crossed: BTreeSet<Edge>,
    /// The edges and ports to which nodes have sent since the sockets were listed.
    pub(super) addressed: BTreeSet<(Edge, u16)>,
    /// The nodes that have sent since then, to any address, each with the port.
    pub(super) sent: BTreeSet<(Endpoint, u16)>,
    /// The edges on which a node sends to the real port of an unbound socket, which has no proxy.
    pub(super) direct: BTreeSet<Edge>,
}

struct Datagram {
    due: Instant,
    edge: Edge,
    /// The sender's proxy.
    through: Arc<UdpSocket>,
    target: SocketAddrV4,
    bytes: Vec<u8>,
}

impl Engine {
    /// Records the edges on which recent datagrams have gone to an unbound socket directly.
    fn note_direct_traffic(&mut self) -> io::Result<()> {
        for (edge, port) in std::mem::take(&mut self.datagrams.addressed) {
            let wildcard = self.listeners.find(Udp, &[Ipv4Addr::UNSPECIFIED], port);
            self.datagrams.direct.extend(wildcard.map(|_| edge));
        }
        let mut sent = std::mem::take(&mut self.datagrams.sent);
        let wildcard = |port| self.listeners.find(Udp, &[Ipv4Addr::UNSPECIFIED], port);
        sent.retain(|(_, port)| wildcard(*port).is_some());
        if sent.is_empty() {
            return Ok(());
        }
        for socket in read_table("udp", None)? {
            let Some(&owner) = self.datagrams.unbound.get(&socket.inode) else {
                continue;
            };
            for &(sender, port) in &sent {
                if port == socket.local.port() && sender != owner {
                    self.datagrams.direct.insert(Edge::new(sender, owner));
                }
            }
        }
        Ok(())
    }

    /// Opens and closes proxies, so that they match the sockets that exist.
    pub(super) fn update_proxies(&mut self) -> io::Result<()> {
        let noted = self.note_direct_traffic();
        let proxies = &mut self.datagrams.proxies;
        let unused = proxies.extract_if(.., |(owner, port), (proxy, _, real)| {
            let [v4, v6] = self.block.reachable(*owner);
            let addresses = [v4, v6, *real, Ipv4Addr::UNSPECIFIED];
            // Delayed datagrams keep the proxy of their sender.
            proxy.strong_count() <= 1 && self.listeners.find(Udp, &addresses, *port).is_none()
        });
        unused.for_each(|(_, (_, task, _))| task.abort());
        let bound = self.reachable(Udp).into_iter();
        let results = bound.map(|(owner, real)| self.proxy(owner, real).map(drop));
        results.fold(noted, io::Result::and)
    }

    /// Returns the proxy of the socket of `owner` at `real`, and opens it if necessary.
    fn proxy(&mut self, owner: Endpoint, real: SocketAddrV4) -> io::Result<Arc<UdpSocket>> {
        let key = (owner, real.port());
        let _context = self.runtime.enter();
        if let Some(proxy) = self
            .datagrams
            .proxies
            .get(&key)
            .and_then(|(proxy, ..)| proxy.upgrade())
        {
            return Ok(proxy);
        }
        let socket = std::net::UdpSocket::bind(self.block.proxy(owner, real))?;
        socket.set_nonblocking(true)?;
        set_socket_recv_buffer_size(&socket, BUFFER_BYTES)?;
        let proxy = Arc::new(UdpSocket::from_std(socket)?);
        let task = tokio::spawn(serve(self.shared(), Arc::clone(&proxy), (owner, real)));
        let entry = (Arc::downgrade(&proxy), task.abort_handle(), *real.ip());
        self.datagrams.proxies.insert(key, entry);
        Ok(proxy)
    }

    /// Applies the faults to a datagram, and returns it unless it is dropped.
    fn receive(
        &mut self,
        source: SocketAddrV4,
        receiver: EndpointSocket,
        bytes: &[u8],
    ) -> io::Result<Option<Datagram>> {
        let (to, real) = receiver;
        let sender = self.sender(source)?;
        let matrix = self.matrix.borrow();
        let edge = Edge::new(sender.unwrap_or(Endpoint::Clients), to);
        if !matrix.on(edge).passes() {
            return Ok(None);
        }

        let ports = [source.port(), real.port()];
        let Ok([_, due]) = matrix.cross(edge, ports, None, bytes.len()) else {
            return Ok(None);
        };

        if sender.is_none() {
            let edges = Node::first(NODES_MAX).map(|from| Edge::new(from, to));
            let blocked = edges.filter(|edge| !matrix.on(*edge).cuts.is_empty());
            self.datagrams.crossed.extend(blocked);
        }
        drop(matrix);

        let bound = self
            .listeners
            .find(Udp, &self.block.reachable(to), real.port());
        Ok(Some(Datagram {
            due,
            edge,
            through: self.proxy(edge.from, source)?,
            target: SocketAddrV4::new(bound.unwrap_or(*real.ip()), real.port()),
            bytes: bytes.to_vec(),
        }))
    }

    /// Returns the endpoint of the socket `source`, unless it has been closed and may be a node's.
    fn sender(&self, source: SocketAddrV4) -> io::Result<Option<Endpoint>> {
        let owner = self.block.owner(*source.ip());
        let unbound = &self.datagrams.unbound;
        if owner.is_some() || unbound.is_empty() {
            return Ok(owner.or(Some(Endpoint::Clients)));
        }
        let mut rows = read_table("udp", None)?;
        rows.retain(|row| row.local.port() == source.port());
        let node = rows.iter().find_map(|row| unbound.get(&row.inode));
        Ok((!rows.is_empty()).then(|| node.copied().unwrap_or(Endpoint::Clients)))
    }
}

/// Forwards the datagrams that arrive at `proxy` to `socket`.
async fn serve(engine: Shared, proxy: Arc<UdpSocket>, socket: EndpointSocket) {
    let mut changes = lock(&engine).matrix.subscribe();
    let mut buffer = vec![0; 1 << 16];
    // The delayed datagrams, by due time and sequence number.
    let mut delayed = BTreeMap::<(Instant, u64), Datagram>::new();
    for number in 0.. {
        let until_next_due = delayed.keys().next().map(|(due, _)| *due - Instant::now());
        // Only datagrams that are due within this time are examined below.
        let mut horizon = Duration::ZERO;
        tokio::select! {
            received = proxy.recv_from(&mut buffer) => {
                let Ok((size, SocketAddr::V4(source))) = received else { continue };
                let mut engine = lock(&engine);
                match engine.receive(source, socket, &buffer[..size]) {
                    Ok(Some(datagram)) => {
                        delayed.insert((datagram.due, number), datagram);
                    }
                    Ok(None) => {}
                    Err(_) => engine.failures += 1,
                }
            }
            () = sleep(until_next_due.unwrap_or_default()), if until_next_due.is_some() => {}
            // The end of a packet fault releases datagrams however long their delay is.
            _ = changes.changed() => horizon = Duration::from_secs(u32::MAX.into()),
        }

        let now = Instant::now();
        let matrix = changes.borrow();
        let is_due =
            |datagram: &Datagram| datagram.due <= now || matrix.on(datagram.edge).links.is_empty();
        let within_horizon = ..(now + horizon, u64::MAX);
        for (_, datagram) in delayed.extract_if(within_horizon, |_, datagram| is_due(datagram)) {
            if matrix.on(datagram.edge).passes() {
                // A datagram may be lost.
                let _ = sendto(
                    &datagram.through,
                    &datagram.bytes,
                    SendFlags::empty(),
                    &datagram.target,
                );
            }
        }
    }
}
