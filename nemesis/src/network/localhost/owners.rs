//! The table from ports to the nodes that have bound them.
//!
//! A port stays with its node for the whole run. While the node is dead or partitioned, its peers
//! therefore still dial its address, and the network decides what they see.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::Ipv4Addr,
};

use crate::{
    network::sockets::Protocol,
    node::{Endpoint, Node},
};

/// A protocol and a port number.
pub(super) type Port = (Protocol, u16);

/// The loopback addresses on which a socket accepts traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Host {
    Any,
    Only(Ipv4Addr),
}

/// The uses of all ports.
#[derive(Debug, Default)]
pub(super) struct Owners(BTreeMap<Port, Uses>);

/// The uses of one port.
#[derive(Debug, Default)]
struct Uses {
    binds: BTreeSet<(Node, Host)>,
    dials: BTreeSet<(Endpoint, Ipv4Addr)>,
}

impl Uses {
    /// Returns the nodes that accept traffic for `host`.
    fn owners(&self, host: Ipv4Addr) -> BTreeSet<Node> {
        let mut owners = BTreeSet::new();
        for &(node, bound) in &self.binds {
            if bound == Host::Any || bound == Host::Only(host) {
                owners.insert(node);
            }
        }
        owners
    }
}

impl Owners {
    /// Records that `node` binds `port` on `host`. Returns true if that is new.
    pub(super) fn claim(&mut self, node: Node, port: Port, host: Host) -> bool {
        self.0.entry(port).or_default().binds.insert((node, host))
    }

    /// Records that `from` dials `port` on `host`. Returns true if that is new.
    pub(super) fn note_dial(&mut self, from: Endpoint, port: Port, host: Ipv4Addr) -> bool {
        self.0.entry(port).or_default().dials.insert((from, host))
    }

    /// Returns true if `node` has bound `port` on any address.
    pub(super) fn has_claimed(&self, node: Node, port: Port) -> bool {
        let has_node = |uses: &Uses| uses.binds.iter().any(|(owner, _)| *owner == node);
        self.0.get(&port).is_some_and(has_node)
    }

    /// Returns the node that `from` reaches at `port` on `host`: itself if it has that port, and
    /// otherwise the only node that does.
    pub(super) fn find(&self, from: Node, port: Port, host: Ipv4Addr) -> Option<Node> {
        let owners = self.0.get(&port)?.owners(host);
        if owners.contains(&from) {
            return Some(from);
        }
        owners.first().copied().filter(|_| owners.len() == 1)
    }

    /// Returns the TCP ports that `from` has dialed, and that no node has bound.
    pub(super) fn missing_ports(&self, from: Node) -> Vec<u16> {
        let mut missing = Vec::new();
        for (&(protocol, number), uses) in &self.0 {
            let is_in_vain = |&(dialer, host): &(Endpoint, Ipv4Addr)| {
                dialer == from.into() && uses.owners(host).is_empty()
            };
            if protocol == Protocol::Tcp && uses.dials.iter().any(is_in_vain) {
                missing.push(number);
            }
        }
        missing
    }

    /// Returns the conflict on `port`, if it has several owners and someone else has dialed it.
    pub(super) fn conflict(&self, port: Port) -> Option<PortConflict> {
        let uses = self.0.get(&port)?;
        uses.dials.iter().find_map(|&(dialer, host)| {
            let owners = Vec::from_iter(uses.owners(host));
            let is_owner = dialer.node().is_some_and(|node| owners.contains(&node));
            let nodes = *owners.first_chunk().filter(|_| !is_owner)?;
            Some(PortConflict {
                port,
                nodes,
                dialer,
            })
        })
    }
}

/// A port that two nodes have bound, although it must lead to only one of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PortConflict {
    port: Port,
    nodes: [Node; 2],
    dialer: Endpoint,
}

impl fmt::Display for PortConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [first, second] = self.nodes;
        let (protocol, number) = self.port;
        let protocol = match protocol {
            Protocol::Tcp => "TCP",
            Protocol::Udp => "UDP",
        };
        write!(
            f,
            "{first} and {second} both use {protocol} port {number}, "
        )?;
        match self.dialer.node() {
            Some(node) => write!(f, "which {node} dials on localhost"),
            None => f.write_str("which is the client port of one node"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PORT: Port = (Protocol::Tcp, 7000);
    const LOCAL: Ipv4Addr = Ipv4Addr::LOCALHOST;

    #[test]
    fn port_leads_to_the_node_that_bound_its_address() {
        let host = |last| Ipv4Addr::new(127, 0, 0, last);
        let mut owners = Owners::default();
        owners.claim(Node(1), PORT, Host::Only(host(1)));
        owners.claim(Node(2), PORT, Host::Only(host(2)));
        owners.note_dial(Node(3).into(), PORT, host(2));

        let found = [1, 2, 3].map(|last| owners.find(Node(1), PORT, host(last)));
        assert_eq!(found, [Some(Node(1)), Some(Node(2)), None]);
        assert_eq!(owners.find(Node(1), (Protocol::Udp, 7000), LOCAL), None);
        assert_eq!(owners.conflict(PORT), None);
    }

    #[test]
    fn dialed_port_is_missing_until_a_node_binds_it() {
        let mut owners = Owners::default();
        owners.note_dial(Node(1).into(), PORT, LOCAL);
        // Resolvers connect UDP sockets to arbitrary ports, only to learn the source address.
        owners.note_dial(Node(1).into(), (Protocol::Udp, 9), LOCAL);
        assert_eq!(owners.missing_ports(Node(1)), [7000]);
        assert!(owners.missing_ports(Node(2)).is_empty());

        owners.claim(Node(2), PORT, Host::Any);
        assert!(owners.missing_ports(Node(1)).is_empty());
    }

    #[test]
    fn shared_port_conflicts_only_if_a_third_node_dials_it() {
        let mut owners = Owners::default();
        owners.claim(Node(1), PORT, Host::Any);
        owners.claim(Node(2), PORT, Host::Only(LOCAL));
        owners.note_dial(Node(2).into(), PORT, LOCAL);
        let found = [1, 2, 3].map(|node| owners.find(Node(node), PORT, LOCAL));
        assert_eq!(found, [Some(Node(1)), Some(Node(2)), None]);
        assert_eq!(owners.conflict(PORT), None);

        owners.note_dial(Node(3).into(), PORT, LOCAL);
        let conflict = owners.conflict(PORT).unwrap();
        assert_eq!(conflict.nodes, [Node(1), Node(2)]);
        assert_eq!(conflict.dialer, Node(3).into());

        // The third node turns out to have meant its own port.
        owners.claim(Node(3), PORT, Host::Any);
        assert_eq!(owners.conflict(PORT), None);
    }
}
