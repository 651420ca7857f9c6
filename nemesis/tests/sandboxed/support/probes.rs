//! Tests connectivity by sending one datagram over every directed edge.

use std::{
    collections::BTreeSet,
    io::ErrorKind,
    net::{IpAddr, SocketAddr, UdpSocket},
};

use ordeal_nemesis::{
    Edge, Endpoint, Fault, Grudge, Node,
    network::{CLIENT_ADDRESS, Network},
};

use super::{PORT, TIMEOUT, in_node};

pub(crate) fn at(end: Endpoint) -> SocketAddr {
    let address = match end {
        Endpoint::Clients => CLIENT_ADDRESS,
        Endpoint::Node(node) => ordeal_nemesis::network::address(node),
    };
    SocketAddr::new(IpAddr::V4(address), PORT)
}

pub(crate) fn set(nodes: &[u16]) -> BTreeSet<Node> {
    nodes.iter().copied().map(Node).collect()
}

/// Parses a partition into its blocked edges, for a five-node cluster in which n2 and n4 both claim
/// leadership.
pub(crate) fn grudge_of(text: &str) -> Grudge {
    let Fault::Partition(shape) = text.parse().unwrap() else {
        panic!("{text} is not a partition")
    };
    shape.grudge(5, &[Node(2), Node(4)]).unwrap()
}

/// One UDP socket at every endpoint.
pub(crate) struct Probes {
    sockets: Vec<(Endpoint, UdpSocket)>,
    round: u8,
}

impl Probes {
    pub(crate) fn new(network: &dyn Network) -> Self {
        let open = |end| {
            let socket = UdpSocket::bind(at(end)).unwrap();
            socket.set_read_timeout(Some(TIMEOUT)).unwrap();
            (end, socket)
        };
        let mut sockets = vec![open(Endpoint::Clients)];
        for node in Node::first(network.nodes()) {
            sockets.push(in_node(network, node, move || open(node.into())));
        }
        Self { sockets, round: 0 }
    }

    pub(crate) fn edges(&self) -> BTreeSet<Edge> {
        let ends = || self.sockets.iter().map(|(end, _)| *end);
        let pairs = ends().flat_map(|from| ends().map(move |to| Edge::new(from, to)));
        pairs.filter(|edge| edge.from != edge.to).collect()
    }

    fn socket(&self, end: Endpoint) -> &UdpSocket {
        let found = self.sockets.iter().find(|(other, _)| *other == end);
        &found.unwrap().1
    }

    /// Sends one datagram over every edge, and returns the edges on which it arrived.
    ///
    /// Loss is never inferred from a timeout. After its probes, each sender sends a fence over an
    /// edge that is known to be open. A sender's packets stay in order, so once its fence has
    /// arrived, each of its probes has been either delivered or dropped.
    pub(crate) fn arrivals(&mut self, open: impl Fn(Edge) -> bool) -> BTreeSet<Edge> {
        self.round += 1;
        let edges = self.edges();
        for edge in &edges {
            self.socket(edge.from)
                .send_to(&[self.round, b'p'], at(edge.to))
                .unwrap();
        }
        // With kernel forwarding, a probe can take a different path than the fence, so also wait
        // for every probe that should arrive.
        let mut awaited: BTreeSet<(u8, Edge)> = edges
            .iter()
            .filter(|edge| open(**edge))
            .map(|edge| (b'p', *edge))
            .collect();
        for (from, socket) in &self.sockets {
            let fence = edges.iter().find(|edge| edge.from == *from && open(**edge));
            let fence = fence.expect("every endpoint has an open outgoing edge in these tests");
            socket.send_to(&[self.round, b'f'], at(fence.to)).unwrap();
            awaited.insert((b'f', *fence));
        }
        let mut arrived = BTreeSet::new();
        while let Some((_, next)) = awaited.first().copied() {
            let (kind, edge) = self.try_receive(next.to).expect("a datagram arrives");
            awaited.remove(&(kind, edge));
            if kind == b'p' {
                arrived.insert(edge);
            }
        }
        for (end, socket) in &self.sockets {
            socket.set_nonblocking(true).unwrap();
            while let Some((b'p', edge)) = self.try_receive(*end) {
                arrived.insert(edge);
            }
            socket.set_nonblocking(false).unwrap();
        }
        arrived
    }

    pub(crate) fn try_receive(&self, to: Endpoint) -> Option<(u8, Edge)> {
        let mut buffer = [0; 16];
        match self.socket(to).recv_from(&mut buffer) {
            Ok((2, sender)) => {
                assert_eq!(buffer[0], self.round, "the datagram is of an earlier round");
                let (from, _) = self.sockets.iter().find(|it| at(it.0) == sender).unwrap();
                Some((buffer[1], Edge::new(*from, to)))
            }
            Ok(other) => panic!("unexpected datagram: {other:?}"),
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::WouldBlock);
                None
            }
        }
    }

    /// Asserts that exactly the edges of `blocked` are blocked.
    pub(crate) fn assert_blocked(&mut self, blocked: &Grudge, when: &str) {
        let mut expected = self.edges();
        expected.retain(|edge| !blocked.contains(*edge));
        let arrived = self.arrivals(|edge| !blocked.contains(edge));
        assert_eq!(arrived, expected, "{when}");
    }
}
