//! Recognizes multicast and broadcast, which the relay cannot deliver.
//!
//! A node's sockets are bound to unicast addresses, so they receive neither. The kernel would lose
//! such a datagram silently, or send it to the machine's real network.

use std::net::{IpAddr, Ipv4Addr};

use super::address::Block;
use crate::{node::Endpoint, sys::CallRule};

/// Returns the rules for the calls that join a multicast group.
pub(super) fn join_rules() -> [CallRule; 7] {
    let options = [
        (libc::IPPROTO_IP, libc::IP_ADD_MEMBERSHIP),
        (libc::IPPROTO_IP, libc::IP_ADD_SOURCE_MEMBERSHIP),
        (libc::IPPROTO_IP, libc::MCAST_JOIN_GROUP),
        (libc::IPPROTO_IP, libc::MCAST_JOIN_SOURCE_GROUP),
        (libc::IPPROTO_IPV6, libc::IPV6_ADD_MEMBERSHIP),
        (libc::IPPROTO_IPV6, libc::MCAST_JOIN_GROUP),
        (libc::IPPROTO_IPV6, libc::MCAST_JOIN_SOURCE_GROUP),
    ];
    options.map(|(level, name)| {
        CallRule::from(libc::SYS_setsockopt)
            .only_if(1, level)
            .only_if(2, name)
    })
}

/// Returns the broadcast addresses of the machine's subnets, and of the nodes' addresses in
/// `block` if a program takes those for a /24 subnet.
pub(super) fn broadcast_addresses(block: Block) -> Vec<Ipv4Addr> {
    let interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
    let of_machine = interfaces.filter_map(|interface| {
        let ip = interface.address?.as_sockaddr_in()?.ip();
        let mask = interface.netmask?.as_sockaddr_in()?.ip();
        broadcast_of(ip, mask)
    });
    let of_nodes = broadcast_of(
        block.public(Endpoint::Clients),
        Ipv4Addr::new(255, 255, 255, 0),
    );
    of_machine.chain(of_nodes).collect()
}

/// Returns the broadcast address of a subnet. One with at most two addresses has none.
fn broadcast_of(ip: Ipv4Addr, mask: Ipv4Addr) -> Option<Ipv4Addr> {
    let host_bits = !u32::from(mask);
    if host_bits <= 1 {
        return None;
    }
    Some(Ipv4Addr::from(u32::from(ip) | host_bits))
}

/// Returns true if `address` is for multicast or broadcast. `broadcasts` has those of the subnets.
pub(super) fn is_group(address: IpAddr, broadcasts: &[Ipv4Addr]) -> bool {
    match address.to_canonical() {
        IpAddr::V4(ip) => ip.is_multicast() || ip.is_broadcast() || broadcasts.contains(&ip),
        IpAddr::V6(ip) => ip.is_multicast(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_told_from_single_hosts() {
        let broadcasts = broadcast_addresses(Block(0));
        for (text, expected) in [
            ("239.7.7.7", true),
            ("::ffff:239.7.7.7", true),
            ("ff02::1", true),
            ("255.255.255.255", true),
            ("127.64.0.255", true),
            ("127.64.0.1", false),
            ("0.0.0.0", false),
            ("::1", false),
        ] {
            assert_eq!(
                is_group(text.parse().unwrap(), &broadcasts),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn smallest_subnets_have_no_broadcast_address() {
        let ip = Ipv4Addr::new(192, 0, 2, 9);
        let found =
            [252, 254, 255].map(|last| broadcast_of(ip, Ipv4Addr::new(255, 255, 255, last)));
        assert_eq!(found, [Some(Ipv4Addr::new(192, 0, 2, 11)), None, None]);
    }
}
