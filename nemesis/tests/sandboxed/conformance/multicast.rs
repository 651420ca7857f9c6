//! Multicast and broadcast. The iptables backend is a kernel bridge, so it is the reference.

use std::net::{Ipv4Addr, UdpSocket};

use ordeal_nemesis::{Edge, Grudge, Node, network::address, sandbox::Sandbox};

use crate::support::{N1, N2, PORT, TIMEOUT, backend::Backend, eventually, in_node};

const GROUP: Ipv4Addr = Ipv4Addr::new(239, 7, 7, 7);
const SUBNET: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 255);

/// Opens a socket as a discovery protocol does, which leaves the choice of interface to the routes.
fn member() -> UdpSocket {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).unwrap();
    socket
        .join_multicast_v4(&GROUP, &Ipv4Addr::UNSPECIFIED)
        .unwrap();
    socket.set_broadcast(true).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket
}

#[track_caller]
fn assert_receives(socket: &UdpSocket, text: &str) {
    let mut buffer = [0; 16];
    let (length, from) = socket.recv_from(&mut buffer).unwrap();
    assert_eq!(
        (&buffer[..length], from.ip()),
        (text.as_bytes(), address(N1).into())
    );
}

pub(crate) fn copies_meet_their_own_faults(sandbox: &Sandbox, backend: Backend) {
    let network = backend.create(sandbox, 3);
    let [first, second, third] = [N1, N2, Node(3)].map(|node| in_node(&*network, node, member));
    for destination in [GROUP, SUBNET, Ipv4Addr::BROADCAST] {
        let send = |text: &str| first.send_to(text.as_bytes(), (destination, PORT)).unwrap();
        let cut = network
            .cut(&Grudge::from_iter([Edge::new(N1, N2)]))
            .unwrap();
        send("cut");
        assert_receives(&third, "cut");
        // The count can include the sender's membership reports, so the heal must wait for more.
        send("fence");
        assert_receives(&third, "fence");
        eventually("the copies for n2 are dropped", || {
            network.dropped(cut).unwrap().total() >= 2
        });
        network.heal(cut).unwrap();
        send("healed");
        assert_receives(&third, "healed");
        assert_receives(&second, "healed");
    }
}
