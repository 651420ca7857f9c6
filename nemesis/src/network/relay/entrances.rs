//! The relay's listening sockets: one for each sender and each port of a node.
//!
//! An entrance exists only while the node listens, so that the kernel refuses connections to a
//! dead one. During a partition it exists in any case, and drops every attempt.

use std::{collections::BTreeMap, io, net::SocketAddrV4, os::fd::OwnedFd};

use rustix::{
    event::epoll::{self, EventFlags},
    io::Errno,
    net::{acceptfrom_with, connect, listen},
};

use super::{
    address::{Block, CLIENTS},
    connection::{Connection, End},
    gate::{FLAGS, Gate},
    sockets::{Listeners, Protocol},
    token::Token,
};
use crate::{network::switch::Matrix, sync::lock};

/// The way from one endpoint to a port of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    pub(super) from: u8,
    pub(super) to: u8,
    pub(super) port: u16,
}

impl Route {
    /// Returns the socket at which the route ends, if there is one.
    pub(super) fn target(self, block: Block, listeners: &Listeners) -> Option<SocketAddrV4> {
        listeners.find(Protocol::Tcp, &block.reachable(self.to), self.port)
    }

    /// Returns the direction in which a partition blocks the handshake, if one does.
    fn blocked(self, matrix: &Matrix) -> Option<(usize, usize)> {
        let (from, to) = (self.from.into(), self.to.into());
        let mut directions = [(from, to), (to, from)].into_iter();
        directions.find(|(from, to)| matrix.is_cut(*from, *to))
    }

    /// Returns true if a packet fault refuses the next connection.
    pub(super) fn is_refused(self, matrix: &Matrix) -> bool {
        let links = matrix.links(self.from.into(), self.to.into());
        self.blocked(matrix).is_none() && links.iter().any(|link| lock(link).refuses())
    }
}

/// The routes that have been used or offered, each with its socket if it is open.
#[derive(Default)]
pub(super) struct Entrances(BTreeMap<Route, Option<Gate>>);

impl Entrances {
    pub(super) fn add(&mut self, route: Route) {
        self.0.entry(route).or_default();
    }

    pub(super) fn is_open(&self, route: Route) -> bool {
        matches!(self.0.get(&route), Some(Some(_)))
    }

    /// Opens, closes and blocks the entrances. After a failure, it continues with the others.
    pub(super) fn update(
        &mut self,
        (block, listeners): (Block, &Listeners),
        matrix: &Matrix,
        events: &OwnedFd,
    ) -> io::Result<()> {
        // Nothing announces the connections of clients.
        for (to, port) in listeners.ports(block, Protocol::Tcp) {
            let from = CLIENTS;
            self.add(Route { from, to, port });
        }
        let update = |(route, slot): (&Route, &mut Option<Gate>)| {
            let is_cut = route.blocked(matrix).is_some();
            if !is_cut && route.target(block, listeners).is_none() {
                *slot = None;
            } else if let Some(gate) = slot {
                gate.set_closed(is_cut)?;
            } else {
                let address = block.entrance(route.from, route.to);
                let mut gate = Gate::bind(SocketAddrV4::new(address, route.port))?;
                gate.set_closed(is_cut)?;
                listen(&gate.socket, libc::SOMAXCONN)?;
                let token = Token::Entrance(*route).into();
                epoll::add(events, &gate.socket, token, EventFlags::IN)?;
                *slot = Some(gate);
            }
            Ok(())
        };
        self.0.iter_mut().map(update).fold(Ok(()), io::Result::and)
    }

    /// Adds the packets that the gates have dropped to the counters of the partitions.
    pub(super) fn count_dropped(&mut self, matrix: &Matrix) {
        for (route, gate) in &mut self.0 {
            if let Some(((from, to), gate)) = route.blocked(matrix).zip(gate.as_mut()) {
                matrix.count(from, to, gate.take_dropped());
            }
        }
    }

    /// Accepts a connection on `route` and continues it to the node, which sees the sender's usual
    /// address. Returns `None` if there is none, or if it has been turned away.
    pub(super) fn accept(
        &self,
        route: Route,
        (block, listeners): (Block, &Listeners),
        matrix: &Matrix,
    ) -> io::Result<Option<Connection>> {
        let Some(Some(entrance)) = self.0.get(&route) else {
            return Ok(None);
        };
        let (near, source) = match acceptfrom_with(&entrance.socket, FLAGS) {
            Err(Errno::AGAIN | Errno::CONNABORTED) => return Ok(None),
            accepted => accepted?,
        };
        let near = Gate::new(near)?;
        // A node's attempt has already had its chance, in the system call.
        let is_refused = route.from == CLIENTS && route.is_refused(matrix);
        let Some(target) = route.target(block, listeners).filter(|_| !is_refused) else {
            near.abort();
            return Ok(None);
        };
        let far = Gate::bind(SocketAddrV4::new(block.public(route.from), 0))?;
        match connect(&far.socket, &target) {
            Ok(()) | Err(Errno::INPROGRESS) => {}
            Err(errno) => return Err(errno.into()),
        }
        let source = source.and_then(|it| SocketAddrV4::try_from(it).ok());
        Ok(Some(Connection([
            End::new(near, route.from, source.map_or(0, |it| it.port())),
            End::new(far, route.to, route.port),
        ])))
    }
}
