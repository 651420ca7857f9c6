//! Forwards UDP datagrams.
//!
//! For each port that a node has bound, the relay binds the same port on the node's usual address.
//! A datagram arrives at the receiver's such socket, and leaves through the sender's. The source
//! address identifies the sender. A client gets a port on an address of the relay instead.

use std::{
    collections::{BTreeMap, VecDeque, btree_map::Entry},
    io,
    net::{SocketAddr, SocketAddrV4, UdpSocket},
    os::fd::OwnedFd,
    time::Instant,
};

use rustix::{
    event::epoll::{self, EventFlags},
    net::sockopt::set_socket_recv_buffer_size,
};

use super::{
    address::{Block, CLIENTS, STAND_IN},
    passage::{Packet, Passage},
    sockets::{Listeners, Protocol},
    token::Token,
};
use crate::{network::switch::Matrix, sys};

/// The number of client sockets that can receive replies. The oldest one is forgotten first.
const CLIENTS_MAX: usize = 256;
/// The size of a receive buffer, if the kernel permits it.
const BUFFER_BYTES: usize = 16 << 20;

/// The receiver and the port of a socket of the relay.
type Key = (u8, u16);

struct Datagram {
    endpoints: [u8; 2],
    through: Key,
    target: SocketAddrV4,
    bytes: Vec<u8>,
}

pub(super) struct Datagrams {
    block: Block,
    sockets: BTreeMap<Key, UdpSocket>,
    /// The real address of each client's socket, and the port that stands in for it.
    clients: VecDeque<(SocketAddrV4, u16)>,
    /// The delayed datagrams, by due time and sequence number.
    delayed: BTreeMap<(Instant, u64), Datagram>,
    sequence: u64,
}

impl Datagrams {
    pub(super) fn new(block: Block) -> Self {
        Self {
            block,
            sockets: BTreeMap::new(),
            clients: VecDeque::new(),
            delayed: BTreeMap::new(),
            sequence: 0,
        }
    }

    /// Opens and closes sockets, so that they match those of the nodes.
    pub(super) fn update(&mut self, listeners: &Listeners, events: &OwnedFd) -> io::Result<()> {
        let ports = listeners.ports(self.block, Protocol::Udp);
        self.sockets
            .retain(|key, _| key.0 == STAND_IN || ports.contains(key));
        let opened = ports
            .into_iter()
            .map(|key| self.open(key, events).map(drop));
        opened.fold(Ok(()), io::Result::and)
    }

    /// Returns the number of datagrams that overflowed a receive buffer.
    pub(super) fn overflowed(&self) -> u64 {
        let counts = self.sockets.values().map(sys::dropped_packets);
        counts.map(u64::from).sum()
    }

    /// Opens the socket `key` unless it exists, and returns its key. Port 0 selects a free one.
    fn open(&mut self, key: Key, events: &OwnedFd) -> io::Result<Key> {
        if self.sockets.contains_key(&key) {
            return Ok(key);
        }
        let socket = UdpSocket::bind((self.block.at(CLIENTS, key.0), key.1))?;
        let key = (key.0, socket.local_addr()?.port());
        socket.set_nonblocking(true)?;
        set_socket_recv_buffer_size(&socket, BUFFER_BYTES)?;
        if let Entry::Vacant(entry) = self.sockets.entry(key) {
            let token = Token::Datagrams(key.0, key.1).into();
            epoll::add(events, entry.insert(socket), token, EventFlags::IN)?;
        }
        Ok(key)
    }

    /// Returns the socket through which the datagrams from `source` leave.
    fn exit(&mut self, from: u8, source: SocketAddrV4, events: &OwnedFd) -> io::Result<Key> {
        if from != CLIENTS {
            return self.open((from, source.port()), events);
        }
        if let Some((_, port)) = self.clients.iter().find(|it| it.0 == source) {
            return Ok((STAND_IN, *port));
        }
        let key = self.open((STAND_IN, 0), events)?;
        self.clients.push_back((source, key.1));
        if self.clients.len() > CLIENTS_MAX
            && let Some((_, port)) = self.clients.pop_front()
        {
            self.sockets.remove(&(STAND_IN, port));
        }
        Ok(key)
    }

    /// Takes one datagram from the socket `key`, and queues it. Returns its receiver if its source
    /// address names no endpoint: then a node may have sent it from a socket that it did not bind.
    pub(super) fn receive(
        &mut self,
        key: Key,
        (listeners, matrix, events): (&Listeners, &Matrix, &OwnedFd),
        buffer: &mut [u8],
    ) -> io::Result<Option<u8>> {
        let received = self.sockets.get(&key).map(|it| it.recv_from(buffer));
        let Some(Ok((payload, SocketAddr::V4(source)))) = received else {
            return Ok(None);
        };
        let (to, target) = if key.0 == STAND_IN {
            let client = self.clients.iter().find(|it| it.1 == key.1);
            (CLIENTS, client.map(|it| it.0))
        } else {
            let addresses = self.block.reachable(key.0);
            (key.0, listeners.find(Protocol::Udp, &addresses, key.1))
        };
        let sender = self.block.owner(*source.ip());
        let (from, now) = (sender.unwrap_or(CLIENTS), Instant::now());
        let packet = Packet {
            endpoints: [from, to],
            ports: [source.port(), key.1],
            sequence: None,
            payload,
        };
        if matrix.has(from.into())
            && matrix.passes(from.into(), to.into())
            && let Some(target) = target
            && let Passage::Arrives { due, .. } = packet.cross(matrix, now)
        {
            let datagram = Datagram {
                endpoints: packet.endpoints,
                through: self.exit(from, source, events)?,
                target,
                bytes: buffer[..payload].to_vec(),
            };
            self.sequence += 1;
            self.delayed.insert((due, self.sequence), datagram);
            return Ok(sender.is_none().then_some(to));
        }
        Ok(None)
    }

    /// Sends the datagrams that are due. Returns the time at which the next one is.
    pub(super) fn deliver(&mut self, now: Instant) -> Option<Instant> {
        while let Some(entry) = self.delayed.first_entry().filter(|it| it.key().0 <= now) {
            send(&self.sockets, &entry.remove());
        }
        self.delayed.keys().next().map(|key| key.0)
    }

    /// Sends the datagrams whose edge has no packet fault any more.
    pub(super) fn flush(&mut self, matrix: &Matrix) {
        self.delayed.retain(|_, datagram| {
            let [from, to] = datagram.endpoints.map(usize::from);
            let is_healed = matrix.links(from, to).is_empty();
            if is_healed {
                send(&self.sockets, datagram);
            }
            !is_healed
        });
    }
}

fn send(sockets: &BTreeMap<Key, UdpSocket>, datagram: &Datagram) {
    if let Some(socket) = sockets.get(&datagram.through) {
        // A datagram may be lost, as it is if its sender's socket has been closed.
        let _ = socket.send_to(&datagram.bytes, datagram.target);
    }
}
