//! Tests that nodes reach each other on localhost, on each network. Threads replace the processes.

use std::{
    io::ErrorKind,
    net::{SocketAddr, TcpListener, TcpStream, UdpSocket},
    os::fd::{AsRawFd, OwnedFd},
    time::Duration,
};

use nix::sys::socket::{SockaddrIn, connect};
use ordeal_nemesis::{
    Edge, Node,
    internal::{Localhost, Mark, create_routing_relay, route_localhost},
    network::Network,
    sandbox::Sandbox,
};
use rustix::net::{self, AddressFamily, SocketType, sockopt::set_ipv6_v6only};

use crate::{
    cases,
    runner::Case,
    support::{self, N1, N2, TIMEOUT, backend::Backend, eventually, eventually_some, in_node},
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside peers_are_reached_through_the_switch,
        Inside peers_are_reached_through_iptables,
        Unprivileged peers_are_reached_through_the_relay,
    ]
}

const N3: Node = Node(3);

/// The time for which something must not happen.
const SILENCE: Duration = Duration::from_millis(100);

/// The addresses on which a server listens and that a peer dials, in any combination.
const LOCAL: [&str; 4] = ["127.0.0.1", "0.0.0.0", "::", "::1"];

fn peers_are_reached_through_the_switch(sandbox: &Sandbox) {
    check_in_namespaces(&*Backend::Auto.create(sandbox, 3));
}

fn peers_are_reached_through_iptables(sandbox: &Sandbox) {
    check_in_namespaces(&*Backend::Iptables.create(sandbox, 3));
}

fn peers_are_reached_through_the_relay(mark: Mark) {
    let localhost = Localhost::new(|conflict| panic!("{conflict}"));
    let relay = create_routing_relay(mark, 3, None, None, Some(&localhost)).unwrap();
    check_all(&relay);
    // This needs a whole process inside the node's namespace, so the harness tests it there.
    port_that_the_kernel_chose_is_reached(&relay);
}

fn check_in_namespaces(network: &dyn Network) {
    let localhost = Localhost::new(|conflict| panic!("{conflict}"));
    route_localhost(&localhost, network, None, None);
    check_all(network);
    own_address_is_found_without_a_route(network);
}

/// The address is one for documentation, and connecting a datagram socket sends nothing.
fn own_address_is_found_without_a_route(network: &dyn Network) {
    let own = in_node(network, N2, || {
        let socket = UdpSocket::bind(at("0.0.0.0", 0)).unwrap();
        socket.connect(at("192.0.2.1", 80)).unwrap();
        socket.local_addr().unwrap().ip()
    });
    assert_eq!(own, network.address(N2));
}

/// Runs each check with ports of its own, because a port stays with its node.
fn check_all(network: &dyn Network) {
    every_local_address_reaches_a_stream_server(network, 21000);
    every_local_address_reaches_a_datagram_server(network, 21010);
    dead_peer_refuses_and_partitioned_peer_times_out(network, 21020);
    one_port_can_have_a_loopback_address_for_each_node(network, 21030);
    node_reaches_its_own_copy_of_a_shared_port(network, 21040);
    server_can_open_one_port_in_both_families(network, 21050);
    address_buffer_can_be_reused_for_another_port(network, 21060);
    datagram_socket_can_connect_before_its_peer_binds(network, 21070);
}

fn at(ip: &str, port: u16) -> SocketAddr {
    SocketAddr::new(ip.parse().unwrap(), port)
}

fn listen(network: &dyn Network, node: Node, address: SocketAddr) -> TcpListener {
    in_node(network, node, move || TcpListener::bind(address).unwrap())
}

fn dial(network: &dyn Network, from: Node, to: SocketAddr, wait: Duration) -> Option<ErrorKind> {
    let connect = move || TcpStream::connect_timeout(&to, wait);
    in_node(network, from, connect).err().map(|it| it.kind())
}

#[track_caller]
fn assert_reaches(network: &dyn Network, from: Node, to: SocketAddr, listener: &TcpListener) {
    let stream = in_node(network, from, move || {
        TcpStream::connect_timeout(&to, TIMEOUT)
    });
    assert!(stream.is_ok(), "{from} to {to}, {listener:?}: {stream:?}");
    assert_accepts(listener);
}

#[track_caller]
fn assert_accepts(listener: &TcpListener) {
    listener.set_nonblocking(true).unwrap();
    eventually("the connection arrives", || listener.accept().is_ok());
}

/// Returns an unbound socket in the address family of `address`.
fn socket(address: SocketAddr, kind: SocketType) -> OwnedFd {
    let family = match address {
        SocketAddr::V4(_) => AddressFamily::INET,
        SocketAddr::V6(_) => AddressFamily::INET6,
    };
    net::socket(family, kind, None).unwrap()
}

/// Calls `send` until a datagram arrives at `server`, and checks that `client` gets the reply.
#[track_caller]
fn assert_exchange(server: &UdpSocket, client: &UdpSocket, send: impl Fn()) {
    server.set_read_timeout(Some(SILENCE)).unwrap();
    client.set_read_timeout(Some(TIMEOUT)).unwrap();
    let (_, source) = eventually_some("the request arrives", || {
        send();
        server.recv_from(&mut [0; 8]).ok()
    });
    // An earlier request may have been refused.
    client.take_error().unwrap();
    server.send_to(b"reply", source).unwrap();
    assert_eq!(client.recv(&mut [0; 8]).unwrap(), 5);

    server.set_nonblocking(true).unwrap();
    while server.recv(&mut [0; 8]).is_ok() {}
    server.set_nonblocking(false).unwrap();
}

fn every_local_address_reaches_a_stream_server(network: &dyn Network, first_port: u16) {
    for (ip, port) in LOCAL.into_iter().zip(first_port..) {
        let address = at(ip, port);
        let (listener, name) = in_node(network, N2, move || {
            let listener = TcpListener::bind(address).unwrap();
            let name = listener.local_addr().unwrap();
            (listener, name)
        });
        assert_eq!(name, address);
        assert_eq!(
            network.namespace(N2).listening_addresses().unwrap(),
            [address]
        );
        assert_eq!(network.namespace(N1).listening_addresses().unwrap(), []);

        let public = SocketAddr::from((network.address(N2), port));
        for to in LOCAL.map(|ip| at(ip, port)).into_iter().chain([public]) {
            assert_reaches(network, N1, to, &listener);
            assert_reaches(network, N2, to, &listener);
        }
        let _client = TcpStream::connect_timeout(&public, TIMEOUT).unwrap();
        assert_accepts(&listener);
    }
}

fn every_local_address_reaches_a_datagram_server(network: &dyn Network, first_port: u16) {
    for (ip, port) in LOCAL.into_iter().zip(first_port..) {
        let server = in_node(network, N2, move || UdpSocket::bind(at(ip, port)).unwrap());
        for ip in LOCAL {
            let to = at(ip, port);
            let open = move || UdpSocket::from(socket(to, SocketType::DGRAM));
            let unbound = in_node(network, N1, open);
            assert_exchange(&server, &unbound, || {
                let client = unbound.try_clone().unwrap();
                in_node(network, N1, move || client.send_to(b"ask", to).unwrap());
            });

            let connected = in_node(network, N1, move || {
                let client = UdpSocket::bind(at(ip, 0)).unwrap();
                client.connect(to).unwrap();
                client
            });
            assert_exchange(&server, &connected, || drop(connected.send(b"ask")));
        }
    }
}

fn dead_peer_refuses_and_partitioned_peer_times_out(network: &dyn Network, port: u16) {
    let address = at("127.0.0.1", port);
    let refused = Some(ErrorKind::ConnectionRefused);
    assert_eq!(dial(network, N1, address, TIMEOUT), refused);
    drop(listen(network, N2, address));
    assert_eq!(dial(network, N1, address, TIMEOUT), refused);

    // A partition hides whether the peer is dead.
    let cut = network
        .cut(&[Edge::new(N1, N2)].into_iter().collect())
        .unwrap();
    assert_eq!(
        dial(network, N1, address, SILENCE),
        Some(ErrorKind::TimedOut)
    );
    let listener = listen(network, N2, address);
    assert_eq!(
        dial(network, N1, address, SILENCE),
        Some(ErrorKind::TimedOut)
    );
    assert_reaches(network, N3, address, &listener);

    let dropped = network.heal(cut).unwrap();
    assert!(dropped.packets.values().sum::<u64>() > 0, "{dropped:?}");
    assert_reaches(network, N1, address, &listener);
}

fn one_port_can_have_a_loopback_address_for_each_node(network: &dyn Network, port: u16) {
    let [first, second] = ["127.0.0.1", "127.0.0.2"].map(|ip| at(ip, port));
    let of_n2 = listen(network, N2, second);
    // n2 must not mistake itself for the peer that has yet to start.
    let refused = Some(ErrorKind::ConnectionRefused);
    assert_eq!(dial(network, N2, first, TIMEOUT), refused);

    let of_n1 = listen(network, N1, first);
    for from in [N1, N2, N3] {
        assert_reaches(network, from, first, &of_n1);
        assert_reaches(network, from, second, &of_n2);
    }
}

fn node_reaches_its_own_copy_of_a_shared_port(network: &dyn Network, port: u16) {
    let address = at("127.0.0.1", port);
    let listeners = [N1, N2].map(|node| (node, listen(network, node, address)));
    for (node, listener) in &listeners {
        assert_reaches(network, *node, address, listener);
    }
    let refused = Some(ErrorKind::ConnectionRefused);
    assert_eq!(dial(network, N3, address, TIMEOUT), refused);
}

fn server_can_open_one_port_in_both_families(network: &dyn Network, first_port: u16) {
    let pairs = [
        ["127.0.0.1", "::1"],
        ["::1", "127.0.0.1"],
        ["0.0.0.0", "::"],
        ["::", "0.0.0.0"],
    ];
    for (pair, port) in pairs.into_iter().zip(first_port..) {
        let mut addresses = pair.map(|ip| at(ip, port));
        let open = |address: SocketAddr| {
            let socket = socket(address, SocketType::STREAM);
            if address.is_ipv6() {
                set_ipv6_v6only(&socket, true).unwrap();
            }
            net::bind(&socket, &address)?;
            net::listen(&socket, 8).map(|()| TcpListener::from(socket))
        };
        let [first, _second] = in_node(network, N2, move || {
            let listeners = addresses.map(|address| open(address).unwrap());
            assert!(addresses.iter().all(|address| open(*address).is_err()));
            listeners
        });

        for ip in ["127.0.0.1", "::1"] {
            assert_reaches(network, N1, at(ip, port), &first);
        }
        addresses.sort();
        assert_eq!(
            network.namespace(N2).listening_addresses().unwrap(),
            addresses
        );
    }
}

fn address_buffer_can_be_reused_for_another_port(network: &dyn Network, port: u16) {
    let owners = [(N2, port), (N3, port + 1), (N1, port + 2)];
    let listeners = owners.map(|(node, port)| listen(network, node, at("127.0.0.1", port)));

    let _streams = in_node(network, N1, move || {
        let mut address = libc::sockaddr_in::from(SockaddrIn::new(127, 0, 0, 1, 0));
        owners.map(|(_, port)| {
            // Keep the IP address that the previous call has left in the buffer.
            address.sin_port = port.to_be();
            let buffer = SockaddrIn::from(address);
            let stream = socket(at("127.0.0.1", port), SocketType::STREAM);
            connect(stream.as_raw_fd(), &buffer).unwrap();
            address = *std::hint::black_box(&buffer).as_ref();
            assert_ne!(SockaddrIn::from(address).ip().octets(), [127, 0, 0, 1]);
            stream
        })
    });
    listeners.iter().for_each(assert_accepts);
}

fn datagram_socket_can_connect_before_its_peer_binds(network: &dyn Network, port: u16) {
    let address = at("127.0.0.1", port);
    let client = in_node(network, N1, move || {
        let client = UdpSocket::from(socket(address, SocketType::DGRAM));
        client.connect(address).unwrap();
        client
    });
    let server = in_node(network, N2, move || UdpSocket::bind(address).unwrap());
    assert_exchange(&server, &client, || drop(client.send(b"ask")));

    drop(server);
    eventually("a dead peer refuses datagrams", || {
        let sent = client.send(b"ask");
        sent.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
    });
}

fn port_that_the_kernel_chose_is_reached(network: &dyn Network) {
    let listener = listen(network, N2, at("127.0.0.1", 0));
    let address = at("127.0.0.1", listener.local_addr().unwrap().port());
    assert_reaches(network, N1, address, &listener);
    assert_reaches(network, N2, address, &listener);
}
