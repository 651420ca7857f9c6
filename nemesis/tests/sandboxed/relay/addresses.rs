//! The addresses that a node learns from its sockets, and those of the machine.

use std::{
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket},
    os::fd::OwnedFd,
};

use ordeal_nemesis::{
    Edge,
    internal::{Denial, Mark, SocketInterface},
    network::{CLIENT_ADDRESS, Network, NetworkError},
    sandbox::Sandbox,
};
use rustix::{
    io::Errno,
    net::{AddressFamily, SocketType, sockopt},
};

use super::{cut, datagram_sockets, receive, relay, send};
use crate::support::{self, N1, N2, PORT, in_node, matched};

fn unbound() -> UdpSocket {
    let socket = rustix::net::socket(AddressFamily::INET, SocketType::DGRAM, None);
    socket.unwrap().into()
}

pub(super) fn local_datagram_to_an_unbound_socket_voids_a_partition(mark: Mark) {
    let relay = relay(mark);
    let ([_, second], socket) = (datagram_sockets(&relay), unbound());
    send(
        &relay,
        &socket,
        relay.address(N2),
        "this makes the kernel choose a port",
    );
    let announced = (Ipv4Addr::LOCALHOST, socket.local_addr().unwrap().port());
    let id = cut(&relay, &[Edge::new(N2, N1)]);
    in_node(&relay, N2, move || second.send_to(b"direct", announced)).unwrap();
    assert_eq!(receive(&socket).0, "direct");
    matched!(relay.heal(id), Err(NetworkError::Bypassed(_)));
}

pub(super) fn connected_datagram_socket_shows_the_nodes_address(mark: Mark) {
    let relay = relay(mark);
    let peer = relay.address(N2);
    let bind: fn() -> UdpSocket = || UdpSocket::bind(("0.0.0.0", PORT)).unwrap();
    for open in [unbound, bind] {
        let (socket, shown) = in_node(&relay, N1, move || {
            let socket = open();
            socket.connect((peer, PORT)).unwrap();
            let shown = socket.local_addr().unwrap();
            (socket, shown)
        });
        // This thread is outside the node, so it gets the kernel's answer.
        let real_port = socket.local_addr().unwrap().port();
        assert_eq!(shown, (relay.address(N1), real_port).into());
    }
}

pub(super) fn addresses_of_the_machine_lead_to_the_node_itself(sandbox: &Sandbox) {
    // The switch gives this namespace an address, as a container's host name has one.
    let _switch = support::switch(sandbox, 1);
    let relay = relay(support::mark_in_sandbox());
    let alias = Ipv4Addr::new(127, 0, 0, 2);
    let wildcard = Ipv4Addr::UNSPECIFIED;
    let pairs = [
        (CLIENT_ADDRESS, CLIENT_ADDRESS),
        (wildcard, CLIENT_ADDRESS),
        (alias, alias),
    ];
    for (port, (bound, dialed)) in (PORT..).zip(pairs) {
        let connect = move || {
            let listener = TcpListener::bind((bound, port)).unwrap();
            assert_eq!(listener.local_addr().unwrap(), (bound, port).into());
            let _stream = TcpStream::connect((dialed, port)).unwrap();
            listener.accept().unwrap();
            listener
        };
        let _both_at_once = [N1, N2].map(|node| in_node(&relay, node, connect));
    }
    // Another program of the machine stays reachable.
    let other = TcpListener::bind((CLIENT_ADDRESS, 0)).unwrap();
    let address = other.local_addr().unwrap();
    in_node(&relay, N1, move || TcpStream::connect(address)).unwrap();
    other.accept().unwrap();
}

pub(super) fn multicast_and_broadcast_fail_with_a_reason(mark: Mark) {
    let relay = relay(mark);
    in_node(&relay, N1, || {
        let group = Ipv4Addr::new(239, 7, 7, 7);
        let socket = UdpSocket::bind(("0.0.0.0", PORT)).unwrap();
        socket.set_broadcast(true).unwrap();
        let joined = socket.join_multicast_v4(&group, &Ipv4Addr::LOCALHOST);
        assert_eq!(
            Errno::from_io_error(&joined.unwrap_err()),
            Some(Errno::NODEV)
        );
        for ip in [
            group,
            Ipv4Addr::BROADCAST,
            Ipv4Addr::new(127, 255, 255, 255),
        ] {
            let of_send = socket.send_to(b"hello", (ip, PORT)).unwrap_err();
            let of_connect = socket.connect((ip, PORT)).unwrap_err();
            for error in [of_send, of_connect] {
                assert_eq!(
                    Errno::from_io_error(&error),
                    Some(Errno::NETUNREACH),
                    "{ip}"
                );
            }
        }
    });
    let denial = Denial {
        node: N1,
        interface: SocketInterface::Multicast,
    };
    assert_eq!(relay.denials(), [denial]);
}

/// Opens a server's socket on `ip`, with the named `option`.
fn serve(kind: SocketType, ip: &str, option: &str) -> Result<OwnedFd, Errno> {
    let address = SocketAddr::new(ip.parse().unwrap(), PORT);
    let family = if address.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    let socket = rustix::net::socket(family, kind, None)?;
    match option {
        "SO_REUSEADDR" => sockopt::set_socket_reuseaddr(&socket, true)?,
        "SO_REUSEPORT" => sockopt::set_socket_reuseport(&socket, true)?,
        "IPV6_V6ONLY" if address.is_ipv6() => sockopt::set_ipv6_v6only(&socket, true)?,
        _ => {}
    }
    rustix::net::bind(&socket, &address)?;
    if kind == SocketType::STREAM {
        rustix::net::listen(&socket, 1)?;
    }
    Ok(socket)
}

/// Opens pairs of sockets on one port, and describes the result of each pair.
fn results_of_sharing_a_port() -> Vec<String> {
    let ips = ["0.0.0.0", "127.0.0.1", "127.0.0.2", "::"];
    let mut results = Vec::new();
    for kind in [SocketType::STREAM, SocketType::DGRAM] {
        for option in ["", "SO_REUSEADDR", "SO_REUSEPORT", "IPV6_V6ONLY"] {
            for first in ips {
                let _holder = serve(kind, first, option).unwrap();
                for second in ips {
                    let error = serve(kind, second, option).err();
                    results.push(format!("{kind:?} {option} {first} {second}: {error:?}"));
                }
            }
        }
    }
    results
}

pub(super) fn ports_conflict_as_in_a_namespace(sandbox: &Sandbox) {
    let _switch = support::switch(sandbox, 1);
    let of_linux = results_of_sharing_a_port();
    let relay = relay(support::mark_in_sandbox());
    let _of_another_node = in_node(&relay, N2, || serve(SocketType::STREAM, "::", "")).unwrap();
    let of_relay = in_node(&relay, N1, results_of_sharing_a_port);
    for (actual, expected) in of_relay.iter().zip(&of_linux) {
        assert_eq!(actual, expected);
    }
}
