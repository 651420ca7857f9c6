//! Tests the switch's gates with the kernel's own TCP and UDP.

use std::{
    collections::BTreeSet,
    io::{ErrorKind, Read, Write},
    net::{TcpListener, TcpStream, UdpSocket},
    time::Duration,
};

use nix::sys::socket::{setsockopt, sockopt::TcpUserTimeout};
use ordeal_nemesis::{
    Grudge,
    internal::Gates,
    network::{Network, Switch, SwitchOptions, address},
    node::Edge,
    sandbox::Sandbox,
};

use crate::support::{N1, N2, TIMEOUT, eventually, in_node};

/// A connection from n1 to n2, whose direction is closed.
struct Gated {
    switch: Switch,
    link: BTreeSet<Edge>,
    sender: TcpStream,
    receiver: TcpStream,
}

impl Gated {
    fn new(sandbox: &Sandbox) -> Self {
        let switch = Switch::create(sandbox, 2, &SwitchOptions::default()).unwrap();
        let link = BTreeSet::from([Edge::new(N1, N2)]);
        switch.close(1, &link);
        let listen = || TcpListener::bind((address(N2), 80)).unwrap();
        let listener = in_node(&switch, N2, listen);
        let connect = || TcpStream::connect((address(N2), 80)).unwrap();
        let sender = in_node(&switch, N1, connect);
        let (receiver, _) = listener.accept().unwrap();
        for stream in [&sender, &receiver] {
            stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        }
        Self {
            switch,
            link,
            sender,
            receiver,
        }
    }

    /// Sends each byte as a message, and waits until the gate holds it.
    fn send_each(&mut self, bytes: &[u8]) {
        for byte in bytes {
            let before = self.switch.waiting(&self.link);
            self.sender.write_all(&[*byte]).unwrap();
            eventually("the gate holds the message", || {
                self.switch.waiting(&self.link) > before
            });
        }
    }

    /// Asserts that exactly `expected` arrives.
    fn receives(&mut self, expected: &[u8]) {
        let mut received = vec![0; expected.len()];
        self.receiver.read_exact(&mut received).unwrap();
        assert!(received == expected);
        self.receiver.set_nonblocking(true).unwrap();
        assert_eq!(
            self.receiver.read(&mut [0]).unwrap_err().kind(),
            ErrorKind::WouldBlock
        );
        self.receiver.set_nonblocking(false).unwrap();
    }
}

pub(crate) fn gate_releases_exact_counts_and_keeps_the_connection(sandbox: &Sandbox) {
    let mut gated = Gated::new(sandbox);
    setsockopt(&gated.sender, TcpUserTimeout, &1000).unwrap();
    gated.send_each(b"abcdefghijklmnopqrstuvwxyz");
    std::thread::sleep(Duration::from_millis(1500));
    gated.receives(b"");
    assert_eq!(gated.switch.release(&gated.link, 2), 2);
    gated.receives(b"ab");
    gated.receiver.write_all(b"!").unwrap();
    gated.sender.read_exact(&mut [0]).unwrap();
    gated.switch.open(1);
    gated.sender.write_all(b".").unwrap();
    gated.receives(b"cdefghijklmnopqrstuvwxyz.");
}

pub(crate) fn gate_loses_nothing_to_a_partition_or_a_full_buffer(sandbox: &Sandbox) {
    let mut gated = Gated::new(sandbox);
    let data = Vec::from_iter((0..251).cycle().take(500_000));
    let mut sender = gated.sender.try_clone().unwrap();
    gated.send_each(&data[..2]);
    std::thread::scope(|scope| {
        scope.spawn(|| sender.write_all(&data[2..]).unwrap());
        eventually("more is held", || gated.switch.waiting(&gated.link) > 2);
        let cut = gated.switch.cut(&Grudge::isolate(N1, 2)).unwrap();
        gated.switch.open(1);
        eventually("the data is cut", || {
            gated.switch.dropped(cut).unwrap().total() > 2
        });
        gated.receives(b"");
        gated.switch.heal(cut).unwrap();
        gated.receives(&data);
    });
}

pub(crate) fn held_messages_outlive_their_sender(sandbox: &Sandbox) {
    let mut gated = Gated::new(sandbox);
    gated.send_each(b"ab");
    drop(gated.sender);
    gated.switch.release(&gated.link, 2);
    let mut received = String::new();
    gated.receiver.read_to_string(&mut received).unwrap();
    assert_eq!(received, "ab");
}

pub(crate) fn drop_resets_a_connection_and_loses_datagrams(sandbox: &Sandbox) {
    let mut gated = Gated::new(sandbox);
    let [from, to] = [N1, N2].map(|node| {
        let bind = move || UdpSocket::bind((address(node), 53)).unwrap();
        in_node(&gated.switch, node, bind)
    });
    to.set_read_timeout(Some(TIMEOUT)).unwrap();
    gated.send_each(b"a");
    from.send_to(b"lost", (address(N2), 53)).unwrap();
    eventually("both are held", || gated.switch.waiting(&gated.link) == 2);
    assert_eq!(gated.switch.discard(&gated.link), 2);
    for mut stream in [&gated.sender, &gated.receiver] {
        assert_eq!(
            stream.read(&mut [0]).unwrap_err().kind(),
            ErrorKind::ConnectionReset
        );
    }
    from.send_to(b"late", (address(N2), 53)).unwrap();
    eventually("it is held", || gated.switch.waiting(&gated.link) == 1);
    gated.switch.open(1);
    let mut datagram = [0; 4];
    to.recv(&mut datagram).unwrap();
    assert_eq!(&datagram, b"late");
}
