//! The loopback addresses of one run, and the rules that translate a node's addresses into them.
//!
//! Each run has a block of 64 × 256 addresses. An address encodes two numbers, called its sender
//! and its receiver. They are usually node numbers; the constants below reserve some receivers for
//! other uses. In block 0, for example, n1 reaches n2 through `127.64.1.2`.
//!
//! ```text
//!   127 . X . Y + SENDER . RECEIVER      X and Y select the block
//!
//!   sender 0, receiver j    the address of node j, as clients and other nodes know it
//!   sender i, receiver j    the relay's entrance for the connections of node i to node j
//!   sender j, receiver j    the address on which node j really listens
//! ```

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddrV4},
    ops::RangeInclusive,
};

use crate::node::{Endpoint, NODES_MAX, Node};

/// The number of runs that can have addresses at the same time.
pub(super) const BLOCKS: u32 = 640;

/// The number of address bits within a block: 6 for the sender, and 8 for the receiver.
const BLOCK_BITS: u32 = 14;

/// The receiver number of the relay's UDP sockets that send the clients' datagrams on to nodes.
const CLIENT_PROXY: u8 = 253;
/// The receiver number that represents the clients.
const CLIENT_HOST: u8 = 254;

// The receiver numbers that replace `::`, `127.0.0.1` and `::1`. They differ because a node may
// bind the same port on each of these addresses.
const ANY_V6: u8 = 100;
const LOCAL_V4: u8 = 101;
const LOCAL_V6: u8 = 102;
/// The receivers that replace the other loopback addresses, such as `127.0.0.2`.
const ALIASES: RangeInclusive<u8> = 103..=LAST_ALIAS;
const LAST_ALIAS: u8 = 252;

/// The address that Debian gives to the name of the machine.
const HOST_NAME: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// The addresses of one run, identified by an index below [`BLOCKS`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Block(pub(super) u32);

/// The place to which a node sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Destination {
    /// The node itself, on the first of these addresses that has a socket.
    Own(Vec<Ipv4Addr>),
    /// An address that the node shares with the machine. It means the node itself if one of these
    /// addresses has a socket, and otherwise another program, such as a DNS resolver.
    OwnOrMachine(Vec<Ipv4Addr>),
    /// Another endpoint.
    Peer(Endpoint),
    /// An address that does not belong to the run.
    Foreign,
}

impl Block {
    /// Returns the address that encodes `sender` and `receiver`. The clients are sender 0.
    fn at(self, sender: Endpoint, receiver: u8) -> Ipv4Addr {
        let sender = sender.node().map_or(0, |_| host(sender));
        let in_first_block = u32::from_be_bytes([127, 64, sender, receiver]);
        Ipv4Addr::from(in_first_block + (self.0 << BLOCK_BITS))
    }

    /// Returns the sender and the receiver of `address`, if it is in this block.
    pub(super) fn split(self, address: Ipv4Addr) -> Option<(u8, u8)> {
        let offset = u32::from(address).checked_sub(self.at(Endpoint::Clients, 0).into())?;
        let [_, _, sender, receiver] = offset.to_be_bytes();
        (offset < 1 << BLOCK_BITS).then_some((sender, receiver))
    }

    /// Returns the address to which `from` connects in order to reach `to`.
    pub(super) fn entrance(self, from: Endpoint, to: Endpoint) -> Ipv4Addr {
        self.at(from, host(to))
    }

    /// Returns the address by which `endpoint` is known.
    pub(super) fn public(self, endpoint: Endpoint) -> Ipv4Addr {
        self.entrance(Endpoint::Clients, endpoint)
    }

    /// Returns the addresses on which `endpoint` may have bound a socket that others can reach.
    pub(super) fn reachable(self, endpoint: Endpoint) -> [Ipv4Addr; 2] {
        [self.entrance(endpoint, endpoint), self.at(endpoint, ANY_V6)]
    }

    /// Returns the endpoint to which `address` leads. A program can learn any address of the block
    /// from its sockets, and pass it on.
    pub(super) fn owner(self, address: Ipv4Addr) -> Option<Endpoint> {
        let node = match self.split(address)? {
            (_, CLIENT_HOST) => return Some(Endpoint::Clients),
            // A receiver that replaces a wildcard or loopback address leads back to the sender.
            // Any other receiver is the number of a node.
            (node, ANY_V6..=LAST_ALIAS) | (_, node) => node.into(),
        };
        (1..=NODES_MAX).contains(&node).then_some(Node(node).into())
    }

    /// Returns the node for which `address` is a [reachable](Self::reachable) one.
    pub(super) fn node_on(self, address: Ipv4Addr) -> Option<Endpoint> {
        let node = self.owner(address)?.node()?.into();
        self.reachable(node).contains(&address).then_some(node)
    }

    /// Returns the address for a proxy: the relay's socket that represents the UDP socket which
    /// `owner` has at `real`. If a node has bound that socket inside the block, the proxy must have
    /// the same port, because peers send to it. Otherwise the port is 0, for any free one.
    pub(super) fn proxy(self, owner: Endpoint, real: SocketAddrV4) -> (Ipv4Addr, u16) {
        match (owner, self.split(*real.ip())) {
            (Endpoint::Clients, _) => (self.at(owner, CLIENT_PROXY), 0),
            (_, bound) => (self.public(owner), bound.map_or(0, |_| real.port())),
        }
    }

    /// Returns the address that `node` binds in place of `address`, if that is one of its own.
    /// `machine` has the addresses of the machine's interfaces.
    pub(super) fn bound(
        self,
        node: Endpoint,
        address: IpAddr,
        machine: &[IpAddr],
    ) -> Option<Ipv4Addr> {
        let receiver = match address.to_canonical() {
            ip if machine.contains(&ip) => host(node),
            IpAddr::V6(ip) if ip.is_unspecified() => ANY_V6,
            IpAddr::V6(ip) => ip.is_loopback().then_some(LOCAL_V6)?,
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => host(node),
            IpAddr::V4(Ipv4Addr::LOCALHOST | HOST_NAME) => LOCAL_V4,
            IpAddr::V4(ip) if self.owner(ip) == Some(node) => self.split(ip)?.1,
            IpAddr::V4(ip) => alias(ip)?,
        };
        Some(self.at(node, receiver))
    }

    /// Returns the public address of the endpoint to which `address` leads, or else `address`.
    pub(super) fn published(self, address: IpAddr) -> IpAddr {
        match address.to_canonical() {
            IpAddr::V4(ip) => self.owner(ip).map_or(ip, |owner| self.public(owner)).into(),
            IpAddr::V6(ip) => ip.into(),
        }
    }

    /// Returns the address that `node` binds in place of 127.0.0.1.
    pub(super) fn localhost(self, node: Endpoint) -> Ipv4Addr {
        self.at(node, LOCAL_V4)
    }

    /// Returns the place that `node` means by `address`.
    pub(super) fn destination(
        self,
        node: Endpoint,
        address: IpAddr,
        machine: &[IpAddr],
    ) -> Destination {
        use Destination::{Foreign, Own, OwnOrMachine, Peer};
        let own = |receivers: &[u8]| {
            let addresses = receivers.iter().map(|receiver| self.at(node, *receiver));
            addresses.collect()
        };
        match address.to_canonical() {
            ip if machine.contains(&ip) => OwnOrMachine(own(&[host(node), ANY_V6])),
            IpAddr::V6(ip) if ip.is_unspecified() || ip.is_loopback() => {
                Own(own(&[LOCAL_V6, ANY_V6]))
            }
            IpAddr::V6(_) => Foreign,
            IpAddr::V4(Ipv4Addr::UNSPECIFIED | Ipv4Addr::LOCALHOST | HOST_NAME) => {
                Own(own(&[LOCAL_V4, host(node), ANY_V6]))
            }
            IpAddr::V4(ip) => match (self.owner(ip), alias(ip)) {
                (Some(owner), _) if owner == node => Own(own(&[ip.octets()[3], ANY_V6])),
                (Some(owner), _) => Peer(owner),
                (None, Some(alias)) => OwnOrMachine(own(&[alias, host(node), ANY_V6])),
                (None, None) => Foreign,
            },
        }
    }
}

/// Returns the receiver that replaces `ip`, if that is a loopback address outside all blocks.
fn alias(ip: Ipv4Addr) -> Option<u8> {
    let in_blocks = Block(0).at(Endpoint::Clients, 0)..Block(BLOCKS).at(Endpoint::Clients, 0);
    if !ip.is_loopback() || in_blocks.contains(&ip) {
        return None;
    }
    // There are fewer receivers than loopback addresses, so distant addresses may share one.
    let mut receivers = ALIASES;
    receivers.nth(u32::from(ip) as usize % ALIASES.len())
}

/// Returns the addresses of the machine's interfaces, except loopback addresses.
pub(super) fn machine_addresses() -> Vec<IpAddr> {
    // Some sandboxes hide the interfaces. The list is then empty, and nodes can use only their
    // loopback addresses.
    let interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
    let addresses = interfaces.filter_map(|interface| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
        v4.or_else(|| Some(IpAddr::V6(address.as_sockaddr_in6()?.ip())))
    });
    addresses.filter(|ip| !ip.is_loopback()).collect()
}

/// Returns the receiver number that represents `endpoint`.
fn host(endpoint: Endpoint) -> u8 {
    let number = |node: Node| u8::try_from(node.0).expect("there are at most NODES_MAX nodes");
    endpoint.node().map_or(CLIENT_HOST, number)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENTS: Endpoint = Endpoint::Clients;
    const MACHINE: [IpAddr; 1] = [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 9))];

    fn n(number: u16) -> Endpoint {
        Node(number).into()
    }

    #[test]
    fn blocks_are_disjoint_and_on_loopback() {
        let [first, second, last] = [0, 1, BLOCKS - 1].map(Block);
        assert_eq!(first.public(n(2)), Ipv4Addr::new(127, 64, 0, 2));
        assert_eq!(
            second.entrance(n(3), CLIENTS),
            Ipv4Addr::new(127, 64, 67, 254)
        );
        assert!(last.at(n(63), 255).is_loopback());
        assert_eq!(first.split(first.at(n(63), 255)), Some((63, 255)));
        assert_eq!(first.split(second.at(CLIENTS, 0)), None);
        assert_eq!(second.split(first.at(n(63), 255)), None);
    }

    #[test]
    fn node_binds_only_its_own_addresses() {
        let bound = |text: &str| Block(0).bound(n(2), text.parse().unwrap(), &MACHINE);
        let own = [
            "0.0.0.0",
            "127.64.0.2",
            "::ffff:127.64.0.2",
            "127.64.2.2",
            "192.0.2.9",
        ];
        assert_eq!(own.map(bound), [Some(Block(0).at(n(2), 2)); 5]);
        let distinct = [
            "0.0.0.0",
            "::",
            "127.0.0.1",
            "::1",
            "127.0.0.2",
            "127.0.0.3",
        ];
        let distinct = distinct.map(|text| bound(text).unwrap());
        assert_eq!(std::collections::BTreeSet::from(distinct).len(), 6);
        // A program may use its rewritten address again.
        assert_eq!(distinct.map(|ip| bound(&ip.to_string()).unwrap()), distinct);
        let foreign = ["127.64.0.1", "192.0.2.1", "2001:db8::1", "127.64.64.2"];
        assert_eq!(foreign.map(bound), [None; 4]);
    }

    #[test]
    fn every_address_of_a_peer_leads_to_it() {
        let destination = |text: &str| Block(0).destination(n(2), text.parse().unwrap(), &MACHINE);
        for peer in ["127.64.0.1", "127.64.1.1", "127.64.3.1", "127.64.1.100"] {
            assert_eq!(destination(peer), Destination::Peer(n(1)), "{peer}");
        }
        assert_eq!(destination("127.64.0.254"), Destination::Peer(CLIENTS));
        for own in ["127.0.0.1", "::1", "0.0.0.0", "127.64.0.2", "127.64.1.2"] {
            assert!(matches!(destination(own), Destination::Own(_)), "{own}");
        }
        for shared in ["127.0.0.53", "192.0.2.9", "::ffff:192.0.2.9"] {
            let is_shared = matches!(destination(shared), Destination::OwnOrMachine(_));
            assert!(is_shared, "{shared}");
        }
        for foreign in ["192.0.2.1", "127.64.64.1"] {
            assert_eq!(destination(foreign), Destination::Foreign, "{foreign}");
        }
    }
}
