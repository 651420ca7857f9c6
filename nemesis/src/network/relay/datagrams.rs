//! Forwards UDP datagrams.
//!
//! For each port that a node has bound, the relay binds the same port on the node's usual address.
//! A datagram arrives at the receiver's such socket, and leaves through the sender's. The source
//! address identifies the sender. A client's socket, or a node's unbound one, is a guest: it gets a
//! port of the relay's choice instead.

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
    sockets::{Listeners, Protocol, udp_inodes},
    token::Token,
};
use crate::{network::switch::Matrix, sys};

/// The number of guests that can receive replies. The oldest one is forgotten first.
const GUESTS_MAX: usize = 256;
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

#[derive(Clone, Copy)]
struct Guest {
    address: SocketAddrV4,
    endpoint: u8,
    /// The socket that stands in for it.
    key: Key,
}

pub(super) struct Datagrams {
    block: Block,
    sockets: BTreeMap<Key, UdpSocket>,
    guests: VecDeque<Guest>,
    /// The node of each unbound socket that has sent, by inode.
    pub(super) unbound: BTreeMap<u64, u8>,
    /// The delayed datagrams, by due time and sequence number.
    delayed: BTreeMap<(Instant, u64), Datagram>,
    sequence: u64,
}

impl Datagrams {
    pub(super) fn new(block: Block) -> Self {
        Self {
            block,
            sockets: BTreeMap::new(),
            guests: VecDeque::new(),
            unbound: BTreeMap::new(),
            delayed: BTreeMap::new(),
            sequence: 0,
        }
    }

    /// Opens and closes sockets, so that they match those of the nodes.
    pub(super) fn update(&mut self, listeners: &Listeners, events: &OwnedFd) -> io::Result<()> {
        let ports = listeners.ports(self.block, Protocol::Udp);
        self.sockets
            .retain(|key, _| ports.contains(key) || self.guests.iter().any(|it| it.key == *key));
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

    /// Returns the endpoint of the socket `source`, unless it has been closed and may be a node's.
    fn sender(&self, source: SocketAddrV4) -> io::Result<Option<u8>> {
        let owner = self.block.owner(*source.ip());
        if owner.is_some() || self.unbound.is_empty() {
            return Ok(owner.or(Some(CLIENTS)));
        }
        let inodes = udp_inodes(source.port())?;
        let node = inodes.iter().find_map(|inode| self.unbound.get(inode));
        Ok((!inodes.is_empty()).then(|| node.copied().unwrap_or(CLIENTS)))
    }

    /// Returns the socket through which the datagrams of the guest at `address` leave.
    fn host(&mut self, address: SocketAddrV4, endpoint: u8, events: &OwnedFd) -> io::Result<Key> {
        let is_same = |it: &&Guest| (it.address, it.endpoint) == (address, endpoint);
        if let Some(guest) = self.guests.iter().find(is_same) {
            return Ok(guest.key);
        }
        if self.guests.len() == GUESTS_MAX {
            self.guests.pop_front();
        }
        let receiver = if endpoint == CLIENTS {
            STAND_IN
        } else {
            endpoint
        };
        let key = self.open((receiver, 0), events)?;
        self.guests.push_back(Guest {
            address,
            endpoint,
            key,
        });
        Ok(key)
    }

    /// Takes one datagram from the socket `key`, and queues it. Returns its receiver if its sender
    /// is unknown.
    pub(super) fn receive(
        &mut self,
        key: Key,
        (listeners, matrix, events): (&mut Listeners, &Matrix, &OwnedFd),
        buffer: &mut [u8],
    ) -> io::Result<Option<u8>> {
        let received = self.sockets.get(&key).map(|it| it.recv_from(buffer));
        let Some(Ok((payload, SocketAddr::V4(source)))) = received else {
            return Ok(None);
        };
        let bound = listeners.find(Protocol::Udp, &self.block.reachable(key.0), key.1);
        let guest = self.guests.iter().find(|it| it.key == key);
        let guest = guest.map(|it| (it.endpoint, it.address));
        let Some((to, target)) = guest.or(bound.map(|it| (key.0, it))) else {
            return Ok(None);
        };
        let sender = self.sender(source)?;
        let from = sender.unwrap_or(CLIENTS);
        let packet = Packet {
            endpoints: [from, to],
            ports: [source.port(), key.1],
            sequence: None,
            payload,
        };
        if matrix.has(from.into())
            && matrix.passes(from.into(), to.into())
            && let Passage::Arrives { due, .. } = packet.cross(matrix, Instant::now())
        {
            let through = if from != CLIENTS && self.block.split(*source.ip()).is_some() {
                // The reply can come before the next listing.
                listeners.add_sender(source);
                self.open((from, source.port()), events)?
            } else {
                self.host(source, from, events)?
            };
            let datagram = Datagram {
                endpoints: packet.endpoints,
                through,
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
    pub(super) fn deliver(&mut self, matrix: &Matrix, now: Instant) -> Option<Instant> {
        while let Some(entry) = self.delayed.first_entry().filter(|it| it.key().0 <= now) {
            send(&self.sockets, matrix, &entry.remove());
        }
        self.delayed.keys().next().map(|key| key.0)
    }

    /// Sends the datagrams whose edge has no packet fault any more.
    pub(super) fn flush(&mut self, matrix: &Matrix) {
        self.delayed.retain(|_, datagram| {
            let [from, to] = datagram.endpoints.map(usize::from);
            let is_healed = matrix.links(from, to).is_empty();
            if is_healed {
                send(&self.sockets, matrix, datagram);
            }
            !is_healed
        });
    }
}

fn send(sockets: &BTreeMap<Key, UdpSocket>, matrix: &Matrix, datagram: &Datagram) {
    let [from, to] = datagram.endpoints.map(usize::from);
    if let Some(socket) = sockets
        .get(&datagram.through)
        .filter(|_| matrix.passes(from, to))
    {
        // A datagram may be lost, as it is if its sender's socket has been closed.
        let _ = socket.send_to(&datagram.bytes, datagram.target);
    }
}
