//! Stands between clients and all nodes, and breaks connections when it is told to.
//!
//! ```text
//!   a namespace in which the nodes' addresses are its own       the harness's own
//!   client ─────▶ 10.77.0.2:6379 ── relay ───────────────────────▶ 10.77.0.2:6379  n2
//! ```
//!
//! It listens wherever a node does, so that it does not matter how a client learns where to go: by
//! its command line, or from another node.

use ordeal_nemesis::Node;
use ordeal_nemesis::network::{Namespace, Network};
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::{self, SocketAddr};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Who sends a part of what goes through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    /// A client.
    Request,
    /// A node.
    Response,
}

/// How a connection is to be disrupted, and when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Disruption {
    /// Pass everything on.
    #[default]
    Pass,
    /// After so many more parts of this kind, drop one and close its connection.
    Cut(Direction, usize),
    /// After so many more answers, drop one and all after it, and leave the connection open.
    Hold(usize),
    /// It has happened.
    Triggered,
}

#[derive(Debug, Default)]
struct RelayState {
    disruption: Disruption,
    /// Nothing more is asked until somebody has seen what came of it.
    is_paused: bool,
    /// What went through since the disruption was asked for.
    connection: BrokenConnection,
}

/// What came of a cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct BrokenConnection {
    /// Something of an answer had gone through before.
    pub(super) has_responded: bool,
    /// Somebody sent something afterwards.
    pub(super) is_retried: bool,
}

/// What the relay does with a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RelayAction {
    Forward,
    Cut,
    Hold,
}

impl RelayState {
    fn action_for(&mut self, direction: Direction) -> RelayAction {
        let action = match self.disruption {
            Disruption::Cut(which, 0) if which == direction => RelayAction::Cut,
            Disruption::Hold(0) if direction == Direction::Response => RelayAction::Hold,
            Disruption::Cut(which, parts) if which == direction => {
                self.disruption = Disruption::Cut(which, parts - 1);
                RelayAction::Forward
            }
            Disruption::Hold(answers) if direction == Direction::Response => {
                self.disruption = Disruption::Hold(answers - 1);
                RelayAction::Forward
            }
            _ => RelayAction::Forward,
        };
        match (action, direction) {
            (RelayAction::Forward, Direction::Response) => {
                self.connection.has_responded |= self.disruption != Disruption::Triggered;
            }
            (RelayAction::Forward, Direction::Request) => {
                self.connection.is_retried |= self.disruption == Disruption::Triggered;
            }
            _ => (self.disruption, self.is_paused) = (Disruption::Triggered, true),
        }
        action
    }
}

/// Passes on what clients in its namespace and nodes say to each other, as long as it lives.
pub(super) struct Relay {
    state: Arc<watch::Sender<RelayState>>,
    /// Who waits for connections.
    _listeners: JoinSet<()>,
}

impl Relay {
    /// Takes connections on these sockets, and makes others to the same addresses.
    pub(super) fn before(listeners: Vec<net::TcpListener>) -> io::Result<Self> {
        let state = Arc::new(watch::Sender::new(RelayState::default()));
        let mut tasks = JoinSet::new();
        for listener in listeners {
            listener.set_nonblocking(true)?;
            let (listener, state) = (TcpListener::from_std(listener)?, state.clone());
            let node = listener.local_addr()?;
            tasks.spawn(async move {
                while let Ok((client, _)) = listener.accept().await {
                    tokio::spawn(pass(client, node, state.clone()));
                }
            });
        }
        Ok(Relay {
            state,
            _listeners: tasks,
        })
    }

    /// Disrupts what comes next, once.
    pub(super) fn disrupt(&self, disruption: Disruption) {
        self.state.send_replace(RelayState {
            disruption,
            ..RelayState::default()
        });
    }

    /// Waits until it has come to that. Whoever asks again then waits for [`Self::resume`].
    pub(super) async fn is_triggered(&self) {
        let mut states = self.state.subscribe();
        let triggered = states.wait_for(|state| state.disruption == Disruption::Triggered);
        triggered.await.expect("its sender is here");
    }

    /// Lets requests through again.
    pub(super) fn resume(&self) {
        self.state.send_modify(|state| state.is_paused = false);
    }

    /// What came of it, if it came to that; from now on everything goes through.
    pub(super) fn broken(&self) -> Option<BrokenConnection> {
        let state = self.state.send_replace(RelayState::default());
        (state.disruption == Disruption::Triggered).then_some(state.connection)
    }
}

/// Passes everything on until the connection is to be cut.
async fn pass(
    mut client: TcpStream,
    node: SocketAddr,
    state: Arc<watch::Sender<RelayState>>,
) -> io::Result<()> {
    let mut server = TcpStream::connect(node).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut request, mut response) = ([0; 16 << 10], [0; 16 << 10]);
    // Whether one side has said all, and whether nothing more of the answers comes through.
    let (mut has_requested, mut has_responded, mut is_held) = (false, false, false);
    while !(has_requested && has_responded) {
        let (direction, count) = tokio::select! {
            count = client.read(&mut request), if !has_requested => (Direction::Request, count?),
            count = server.read(&mut response), if !has_responded => (Direction::Response, count?),
        };
        match (direction, count) {
            (Direction::Request, 0) => {
                has_requested = true;
                server.shutdown().await?;
                continue;
            }
            (Direction::Response, 0) => {
                has_responded = true;
                client.shutdown().await?;
                continue;
            }
            (Direction::Response, _) if is_held => continue,
            _ => {}
        }
        if direction == Direction::Request {
            let mut states = state.subscribe();
            // Its sender is here, so that this ends only as it should.
            drop(states.wait_for(|state| !state.is_paused).await);
        }
        let mut action = RelayAction::Forward;
        state.send_modify(|state| action = state.action_for(direction));
        match (action, direction) {
            (RelayAction::Cut, _) => return Ok(()),
            (RelayAction::Hold, _) => is_held = true,
            (RelayAction::Forward, Direction::Request) => {
                server.write_all(&request[..count]).await?;
            }
            (RelayAction::Forward, Direction::Response) => {
                client.write_all(&response[..count]).await?;
            }
        }
    }
    Ok(())
}

/// Where the nodes of this network take connections now.
///
/// # Errors
/// If the kernel does not tell.
pub(super) fn listening(network: &dyn Network) -> io::Result<BTreeSet<SocketAddr>> {
    let mut all = BTreeSet::new();
    for node in Node::first(network.nodes()) {
        let look = network.namespace(node).spawn("ports", ports)?;
        let ports = look.join().expect("reading a file does not panic")?;
        let address = network.address(node);
        all.extend(ports.iter().map(|port| SocketAddr::from((address, *port))));
    }
    Ok(all)
}

/// Takes the places of nodes in this namespace.
///
/// # Errors
/// If a socket cannot be had.
pub(super) fn listeners(
    stand_in: &Namespace,
    places: BTreeSet<SocketAddr>,
) -> io::Result<Vec<net::TcpListener>> {
    let bind = move || places.into_iter().map(net::TcpListener::bind).collect();
    let bound = stand_in.spawn("listeners", bind)?.join();
    bound.expect("opening sockets does not panic")
}

/// The ports at which somebody listens in this thread's network namespace.
fn ports() -> io::Result<BTreeSet<u16>> {
    let mut all = listening_ports(&fs::read_to_string("/proc/thread-self/net/tcp")?);
    // Not there without IPv6; a JVM listens for both kinds of addresses at once.
    let second = fs::read_to_string("/proc/thread-self/net/tcp6").unwrap_or_default();
    all.extend(listening_ports(&second));
    Ok(all)
}

/// Those in a table of the kernel's (`proc_pid_net(5)`): number, own address, other one, state, …
fn listening_ports(table: &str) -> BTreeSet<u16> {
    const LISTEN: &str = "0A";
    let port = |line: &str| {
        let mut fields = line.split_whitespace().skip(1);
        let (own, _, state) = (fields.next()?, fields.next()?, fields.next()?);
        let port = u16::from_str_radix(own.rsplit_once(':')?.1, 16).ok()?;
        (state == LISTEN).then_some(port)
    };
    table.lines().filter_map(port).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_dropped_at_its_turn_and_what_follows_goes_through() {
        let mut state = RelayState {
            disruption: Disruption::Cut(Direction::Response, 1),
            ..RelayState::default()
        };
        let parts = [
            Direction::Request,
            Direction::Response,
            Direction::Request,
            Direction::Response,
        ];
        let actions = parts.map(|direction| state.action_for(direction));
        assert_eq!(actions[..3], [RelayAction::Forward; 3]);
        assert_eq!(actions[3], RelayAction::Cut);
        assert!(state.connection.has_responded && state.is_paused && !state.connection.is_retried);
        assert_eq!(state.action_for(Direction::Request), RelayAction::Forward);
        assert!(state.connection.is_retried);
    }

    #[test]
    fn who_listens_stands_in_the_kernels_table() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when\n\
             \x20  0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000\n\
             \x20  1: 0100007F:1F90 0100007F:C350 01 00000000:00000000 00:00000000\n\
             \x20  2: 00000000000000000000000000000000:0885 00000000000000000000000000000000:0000 \
             0A 00000000:00000000\n";
        assert_eq!(listening_ports(table), [8080, 0x885].into());
    }

    #[test]
    fn a_socket_that_listens_is_found() {
        let socket = net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let port = socket.local_addr().unwrap().port();
        assert!(ports().unwrap().contains(&port));
    }
}
