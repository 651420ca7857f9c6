//! Chooses the addresses that replace localhost in the socket calls of one process tree.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4},
    sync::Arc,
};

use super::{
    Localhost,
    owners::{Host, Port},
    port_of,
};
use crate::{
    network::{
        argument::int_option,
        held_socket::{HeldSocket, socket_of},
        sockets::Protocol,
    },
    node::Node,
    sync::lock,
    sys::Syscall,
};

/// The most IPv6-only sockets that are remembered. The option is needed only until `bind`.
const V6_ONLY_MAX: usize = 1 << 10;

/// The place that a process means by an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::network) enum Route {
    /// The address does not stand for localhost.
    AsWritten,
    /// The owner of the port, which may be the caller's own node.
    To(Node),
    /// A port on this loopback address that has no owner yet, or several.
    Unowned(Ipv4Addr),
}

/// The view of localhost that one process tree has.
#[derive(Debug, Clone)]
pub(in crate::network) struct Translator {
    localhost: Arc<Localhost>,
    node: Node,
    /// The address of each node, starting with n1.
    addresses: Arc<[Ipv4Addr]>,
    /// Whether the processes are commands that the harness runs next to the node.
    is_visitor: bool,
    /// The inodes of the sockets that have requested `IPV6_V6ONLY`.
    v6_only: BTreeSet<u64>,
    /// For each port, the socket that receives the traffic for the node's address.
    exposed: BTreeMap<Port, (LocalAddress, HeldSocket)>,
    /// The loopback address that each node's address has last replaced in the caller's memory. The
    /// caller may use that buffer again, and change only its port.
    replaced: BTreeMap<Node, Ipv4Addr>,
}

/// The address to which a process tries to bind a socket.
#[derive(Debug, Clone, Copy)]
struct LocalAddress {
    /// An IPv4-mapped address appears as an IPv4 one.
    ip: IpAddr,
    is_v6_only: bool,
}

impl LocalAddress {
    /// Returns true if a socket on this address accepts traffic for `ip`.
    fn includes(self, ip: IpAddr) -> bool {
        match self.ip {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => ip.is_ipv4(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => ip.is_ipv6() || !self.is_v6_only,
            own => own == ip,
        }
    }

    fn overlaps(self, other: Self) -> bool {
        self.includes(other.ip) || other.includes(self.ip)
    }
}

impl Translator {
    pub(in crate::network) fn new(
        localhost: Arc<Localhost>,
        node: Node,
        addresses: Arc<[Ipv4Addr]>,
    ) -> Self {
        Self {
            localhost,
            node,
            addresses,
            is_visitor: false,
            v6_only: BTreeSet::new(),
            exposed: BTreeMap::new(),
            replaced: BTreeMap::new(),
        }
    }

    /// Returns the view of a command that runs next to the node. Such a command may poll a port
    /// long before the node binds it, so it never causes a conflict.
    pub(in crate::network) fn for_visitor(&self) -> Self {
        let is_visitor = true;
        Self {
            is_visitor,
            ..self.clone()
        }
    }

    /// Returns the address of `node`.
    pub(super) fn address(&self, node: Node) -> Ipv4Addr {
        self.addresses[usize::from(node.0) - 1]
    }

    /// Returns the TCP ports that the node has dialed on localhost, and that no node has bound.
    pub(in crate::network) fn missing_ports(&self) -> Vec<u16> {
        lock(&self.localhost.owners).missing_ports(self.node)
    }

    fn node_at(&self, ip: IpAddr) -> Option<Node> {
        let mut nodes = (1..).map(Node).zip(self.addresses.iter());
        nodes.find_map(|(node, address)| (ip == *address).then_some(node))
    }

    /// Records the value that `call` gives to `IPV6_V6ONLY`. The option must not take effect,
    /// because the nodes have only IPv4 addresses.
    pub(in crate::network) fn set_v6_only(&mut self, call: &Syscall) {
        let (Some(value), Some((_, inode))) = (int_option(call), socket_of(call)) else {
            return;
        };
        if self.v6_only.len() >= V6_ONLY_MAX {
            self.v6_only.pop_first();
        }
        if value == 0 {
            self.v6_only.remove(&inode);
        } else {
            self.v6_only.insert(inode);
        }
    }

    /// Gives the port of `requested` to the node, and returns the address to which `socket` must be
    /// bound so that other endpoints can reach it.
    pub(in crate::network) fn bind(&mut self, socket: HeldSocket, requested: SocketAddr) -> IpAddr {
        let own = IpAddr::V4(self.address(self.node));
        let local = LocalAddress {
            ip: requested.ip().to_canonical(),
            is_v6_only: self.v6_only.remove(&socket.inode),
        };
        let host = match self.loopback_meant_by(local.ip) {
            _ if local.ip.is_unspecified() => Host::Any,
            Some(host) => Host::Only(host),
            None if local.ip == own => Host::Any,
            None => return local.ip,
        };

        let port = port_of(socket.protocol, requested);
        if requested.port() == 0 {
            self.localhost.claim_ephemeral(self.node, socket);
        } else {
            self.localhost
                .claim(self.node, self.address(self.node), port, host);

            // A server may open one port on several addresses, such as 127.0.0.1 and ::1. Only one
            // socket can have the node's address, so the later ones stay on the loopback interface.
            let is_later = self
                .exposed
                .get(&port)
                .is_some_and(|(first, its_socket)| !first.overlaps(local) && its_socket.is_open());
            if is_later {
                return match local.ip {
                    IpAddr::V4(_) if local.ip.is_unspecified() || local.ip == own => {
                        Ipv4Addr::LOCALHOST.into()
                    }
                    IpAddr::V4(_) => local.ip,
                    IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
                };
            }
            self.exposed.insert(port, (local, socket));
        }

        if local.includes(own) {
            return local.ip;
        }
        if let Host::Only(host) = host {
            self.replaced.insert(self.node, host);
        }
        own
    }

    /// Returns the place that a process means if it connects or sends to `address`.
    pub(in crate::network) fn route(&mut self, protocol: Protocol, address: SocketAddr) -> Route {
        let ip = address.ip().to_canonical();
        let port = port_of(protocol, address);
        let named = self.node_at(ip);
        if named.is_some_and(|node| lock(&self.localhost.owners).has_claimed(node, port)) {
            return Route::AsWritten;
        }
        let Some(host) = self.loopback_meant_by(ip) else {
            return Route::AsWritten;
        };

        let mut owner = lock(&self.localhost.owners).find(self.node, port, host);
        // A node's address with a port that no node has claimed is not a reused buffer. It is
        // usually a reply to a socket whose port the kernel has chosen.
        if named.is_none() {
            let ephemeral = owner.is_none().then(|| self.localhost.find_ephemeral(port));
            match ephemeral.flatten() {
                Some(node) => owner = Some(node),
                None if self.is_visitor => {}
                None => self.localhost.note_dial(self.node, port, host),
            }
        }

        match owner {
            Some(owner) => {
                self.replaced.insert(owner, host);
                Route::To(owner)
            }
            None if named.is_some() => Route::AsWritten,
            None => Route::Unowned(host),
        }
    }

    /// Returns the node's own address if `ip` is that of a host outside the cluster's network.
    pub(super) fn stand_in_for(&self, ip: IpAddr) -> Option<Ipv4Addr> {
        let own = self.address(self.node);
        let IpAddr::V4(ip) = ip.to_canonical() else {
            return None;
        };
        let is_in_cluster = ip.octets()[..3] == own.octets()[..3];
        let is_local = ip.is_loopback() || ip.is_unspecified();
        let is_group = ip.is_multicast() || ip.is_broadcast();
        (!is_in_cluster && !is_local && !is_group).then_some(own)
    }

    /// Records that the caller's buffer now has an address of its own node in place of 127.0.0.1.
    pub(in crate::network) fn note_own_address_written(&mut self) {
        self.replaced.insert(self.node, Ipv4Addr::LOCALHOST);
    }

    /// Prepares for `call`, which connects a UDP socket to `address`. That succeeds without a peer,
    /// so the program does not try again. If the port has no owner yet, the socket is therefore
    /// connected again when it gets one.
    pub(in crate::network) fn connect_udp(&mut self, call: &Syscall, address: SocketAddr) {
        if let Route::Unowned(host) = self.route(Protocol::Udp, address)
            && let Some(socket) = HeldSocket::of(call)
        {
            let peer = SocketAddrV4::new(host, address.port());
            self.localhost.await_owner(self.node, socket, peer);
        }
    }

    /// Returns the IPv4 loopback address for which `ip` stands, if there is one.
    fn loopback_meant_by(&self, ip: IpAddr) -> Option<Ipv4Addr> {
        if let Some(node) = self.node_at(ip) {
            return self.replaced.get(&node).copied();
        }
        match ip {
            IpAddr::V4(ip) if ip.is_loopback() => Some(ip),
            _ => (ip.is_loopback() || ip.is_unspecified()).then_some(Ipv4Addr::LOCALHOST),
        }
    }
}
