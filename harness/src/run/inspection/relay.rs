//! A TCP proxy between the clients and all nodes that breaks connections on request.
//!
//! ```text
//!   a namespace that owns the nodes' addresses                  the harness's namespace
//!   client ─────▶ 10.77.0.2:6379 ── relay ───────────────────────▶ 10.77.0.2:6379  n2
//! ```
//!
//! The relay listens on every address on which a node listens. It therefore works whether a client
//! learns an address from its command line or from another node.

use ordeal_nemesis::Node;
use ordeal_nemesis::network::{Namespace, Network};
use std::collections::BTreeSet;
use std::io;
use std::net::{self, SocketAddr};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The direction in which data passes through the relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    /// From a client to a node.
    Request,
    /// From a node to a client.
    Response,
}

/// The disruption that the relay applies next. A "part" is the data of one read from a socket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Disruption {
    /// Forward everything.
    #[default]
    Pass,
    /// Forward this number of parts in this direction, then drop one and close its connection.
    Cut(Direction, usize),
    /// Forward this number of response parts, then drop all further ones but keep the connection
    /// open.
    Hold(usize),
    /// The disruption has been applied.
    Triggered,
}

#[derive(Debug, Default)]
struct RelayState {
    disruption: Disruption,
    /// Whether requests are held back until the effect of the disrupted one has been observed.
    is_paused: bool,
    /// The traffic since the disruption was requested.
    connection: BrokenConnection,
}

/// The traffic before and after a disruption.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct BrokenConnection {
    /// Whether any part of a response was forwarded before the disruption.
    pub(super) has_responded: bool,
    /// Whether a client sent data after the disruption.
    pub(super) is_retried: bool,
}

/// The relay's handling of one part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RelayAction {
    Forward,
    Cut,
    Hold,
}

impl RelayState {
    /// Decides what happens to the next part in `direction`, and counts it toward the disruption.
    fn action_for(&mut self, direction: Direction) -> RelayAction {
        let action = match self.disruption {
            Disruption::Cut(which, 0) if which == direction => RelayAction::Cut,
            Disruption::Hold(0) if direction == Direction::Response => RelayAction::Hold,
            Disruption::Cut(which, parts) if which == direction => {
                self.disruption = Disruption::Cut(which, parts - 1);
                RelayAction::Forward
            }
            Disruption::Hold(responses) if direction == Direction::Response => {
                self.disruption = Disruption::Hold(responses - 1);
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
            _ => {
                self.disruption = Disruption::Triggered;
                self.is_paused = true;
            }
        }
        action
    }
}

/// Forwards traffic between the clients in its namespace and the nodes. It stops accepting
/// connections when dropped.
pub(super) struct Relay {
    state: Arc<watch::Sender<RelayState>>,
    /// The tasks that accept connections.
    _listeners: JoinSet<()>,
}

impl Relay {
    /// Accepts connections on `listeners`, and forwards each to the same address in the current
    /// namespace.
    pub(super) fn start(listeners: Vec<net::TcpListener>) -> io::Result<Self> {
        let state = Arc::new(watch::Sender::new(RelayState::default()));
        let mut tasks = JoinSet::new();
        for listener in listeners {
            listener.set_nonblocking(true)?;
            let listener = TcpListener::from_std(listener)?;
            let state = state.clone();
            let node = listener.local_addr()?;
            tasks.spawn(async move {
                while let Ok((client, _)) = listener.accept().await {
                    tokio::spawn(forward(client, node, state.clone()));
                }
            });
        }
        Ok(Relay {
            state,
            _listeners: tasks,
        })
    }

    /// Arms `disruption`, which is applied once.
    pub(super) fn disrupt(&self, disruption: Disruption) {
        self.state.send_replace(RelayState {
            disruption,
            ..RelayState::default()
        });
    }

    /// Waits until the disruption is applied. Further requests are then held until
    /// [`Self::resume`].
    pub(super) async fn triggered(&self) {
        let mut states = self.state.subscribe();
        let triggered = states.wait_for(|state| state.disruption == Disruption::Triggered);
        triggered.await.expect("`self` holds the sender");
    }

    /// Forwards requests again.
    pub(super) fn resume(&self) {
        self.state.send_modify(|state| state.is_paused = false);
    }

    /// Resets the relay to forward everything. Returns the traffic around the disruption, if it was
    /// applied.
    pub(super) fn reset(&self) -> Option<BrokenConnection> {
        let state = self.state.send_replace(RelayState::default());
        (state.disruption == Disruption::Triggered).then_some(state.connection)
    }
}

/// Forwards one connection in both directions until it closes or is cut.
async fn forward(
    mut client: TcpStream,
    node: SocketAddr,
    state: Arc<watch::Sender<RelayState>>,
) -> io::Result<()> {
    let mut server = TcpStream::connect(node).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    let mut request = [0; 16 << 10];
    let mut response = [0; 16 << 10];
    let mut client_closed = false;
    let mut server_closed = false;
    let mut drops_responses = false;

    while !(client_closed && server_closed) {
        let (direction, count) = tokio::select! {
            count = client.read(&mut request), if !client_closed => (Direction::Request, count?),
            count = server.read(&mut response), if !server_closed => (Direction::Response, count?),
        };
        match (direction, count) {
            (Direction::Request, 0) => {
                client_closed = true;
                server.shutdown().await?;
                continue;
            }
            (Direction::Response, 0) => {
                server_closed = true;
                client.shutdown().await?;
                continue;
            }
            (Direction::Response, _) if drops_responses => continue,
            _ => {}
        }

        if direction == Direction::Request {
            let mut states = state.subscribe();
            // This cannot fail, because `state` is the sender.
            drop(states.wait_for(|state| !state.is_paused).await);
        }

        let mut action = RelayAction::Forward;
        state.send_modify(|state| action = state.action_for(direction));
        match (action, direction) {
            (RelayAction::Cut, _) => return Ok(()),
            (RelayAction::Hold, _) => drops_responses = true,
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

/// Returns the TCP addresses on which the nodes of `network` currently listen.
///
/// # Errors
/// If the kernel's socket tables cannot be read.
pub(super) fn listening_addresses(network: &dyn Network) -> io::Result<BTreeSet<SocketAddr>> {
    let mut all = BTreeSet::new();
    for node in Node::first(network.nodes()) {
        let address = network.address(node);
        let listeners = network.namespace(node).listeners()?;
        all.extend(
            listeners
                .iter()
                .map(|listener| SocketAddr::from((address, listener.port()))),
        );
    }
    Ok(all)
}

/// Binds a listener to each of `addresses` in `namespace`.
///
/// # Errors
/// If an address cannot be bound.
pub(super) fn listeners(
    namespace: &Namespace,
    addresses: BTreeSet<SocketAddr>,
) -> io::Result<Vec<net::TcpListener>> {
    let bind = move || addresses.into_iter().map(net::TcpListener::bind).collect();
    let bound = namespace.spawn("listeners", bind)?.join();
    bound.expect("opening sockets does not panic")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drops_the_selected_part_and_forwards_the_rest() {
        let mut state = RelayState {
            disruption: Disruption::Cut(Direction::Response, 1),
            ..RelayState::default()
        };
        let parts = [[Direction::Request, Direction::Response]; 2].concat();
        let actions = Vec::from_iter(parts.iter().map(|direction| state.action_for(*direction)));
        assert_eq!(actions[..3], [RelayAction::Forward; 3]);
        assert_eq!(actions[3], RelayAction::Cut);
        assert!(state.connection.has_responded && state.is_paused && !state.connection.is_retried);
        assert_eq!(state.action_for(Direction::Request), RelayAction::Forward);
        assert!(state.connection.is_retried);
    }

    #[test]
    fn finds_a_listening_socket() {
        let socket = net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let port = socket.local_addr().unwrap().port();
        let listeners = Namespace::of_this_process().unwrap().listeners().unwrap();
        assert!(listeners.iter().any(|listener| listener.port() == port));
    }
}
