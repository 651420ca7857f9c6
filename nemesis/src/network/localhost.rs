//! Lets nodes that were written for one machine reach each other on localhost.
//!
//! ```text
//!  n2 ── bind(127.0.0.1:8082) ─────▶ bind(n2:8082), and port 8082 now belongs to n2
//!  n1 ── connect(127.0.0.1:8082) ──▶ connect(n2:8082), through the network and its faults
//! ```
//!
//! A seccomp filter suspends the socket calls, and their addresses are changed in the caller's
//! memory. The kernel then executes them, so refusals and timeouts are those of the real network.
//!
//! - `owners.rs` is the table from ports to nodes.
//! - `translator.rs` chooses the addresses for one process tree.
//! - `router.rs` applies them in a namespace. Without namespaces, the relay does.

mod owners;
pub(crate) mod router;
pub(super) mod translator;

use std::{
    collections::BTreeMap,
    fmt,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

pub use owners::PortConflict;

use self::owners::{Host, Owners, Port};
use super::{held_socket::HeldSocket, sockets::Protocol};
use crate::{
    node::{Endpoint, Node},
    sync::lock,
};

/// The time for which a conflict must last. A node may dial a port that every node has, such as one
/// for metrics, just before it binds its own.
const CONFLICT_GRACE: Duration = Duration::from_secs(2);

/// The most sockets in each list of [`Localhost`]. Closing a socket is not intercepted, so the
/// entry with the lowest inode, usually the oldest, is dropped at this limit.
const SOCKETS_MAX: usize = 1 << 10;

/// The ports that the nodes of one run believe to share.
pub struct Localhost {
    owners: Mutex<Owners>,
    /// The sockets that were bound to port 0, by inode.
    ephemeral: Mutex<BTreeMap<u64, EphemeralSocket>>,
    /// The UDP sockets that were connected to a port without an owner, by inode.
    early: Mutex<BTreeMap<u64, EarlySocket>>,
    on_conflict: Box<dyn Fn(PortConflict) + Send + Sync>,
}

/// A socket whose port the kernel chooses.
struct EphemeralSocket {
    node: Node,
    socket: HeldSocket,
    /// The port, once it has been looked up.
    port: Option<u16>,
}

/// A UDP socket that was connected before its peer had bound the port.
struct EarlySocket {
    node: Node,
    socket: HeldSocket,
    peer: SocketAddrV4,
}

impl Localhost {
    /// Creates an empty table. `on_conflict` is called if two nodes bind a port that must lead to
    /// only one of them.
    pub fn new(on_conflict: impl Fn(PortConflict) + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self {
            owners: Mutex::default(),
            ephemeral: Mutex::default(),
            early: Mutex::default(),
            on_conflict: Box::new(on_conflict),
        })
    }

    /// Records the port at which clients reach each node. Call it before any node starts.
    pub fn set_client_ports(&self, ports: &[u16]) {
        // Clients identify the nodes by their addresses, so one port for all of them works. If
        // the ports differ, each is meant for one node.
        if ports.iter().all(|port| *port == ports[0]) {
            return;
        }
        let mut owners = lock(&self.owners);
        for &number in ports {
            owners.note_dial(
                Endpoint::Clients,
                (Protocol::Tcp, number),
                Ipv4Addr::LOCALHOST,
            );
        }
    }

    /// Records that `node`, whose address is `address`, binds `port` on `host`.
    fn claim(self: &Arc<Self>, node: Node, address: Ipv4Addr, port: Port, host: Host) {
        if !lock(&self.owners).claim(node, port, host) {
            return;
        }
        self.check_for_conflict(port);

        let is_for_node = |_: &u64, early: &mut EarlySocket| {
            port == (Protocol::Udp, early.peer.port())
                && lock(&self.owners).find(early.node, port, *early.peer.ip()) == Some(node)
        };
        let waiting = Vec::from_iter(lock(&self.early).extract_if(.., is_for_node));
        for (_, early) in waiting {
            // The socket may have been closed. If the machine forbids access to it instead, its
            // datagrams are refused until the program connects again.
            let _ = early.socket.reconnect(SocketAddrV4::new(address, port.1));
        }
    }

    /// Records that `node` binds `socket` to port 0.
    fn claim_ephemeral(&self, node: Node, socket: HeldSocket) {
        let port = None;
        let entry = EphemeralSocket { node, socket, port };
        let mut sockets = lock(&self.ephemeral);
        // Short-lived client sockets must not displace a listener.
        if sockets.len() >= SOCKETS_MAX {
            sockets.retain(|_, entry| entry.socket.is_open());
        }
        insert_bounded(&mut sockets, socket.inode, entry);
    }

    /// Connects the UDP `socket` of `node` again as soon as `peer` has an owner.
    fn await_owner(&self, node: Node, socket: HeldSocket, peer: SocketAddrV4) {
        let entry = EarlySocket { node, socket, peer };
        insert_bounded(&mut lock(&self.early), socket.inode, entry);
    }

    /// Records that a process of `node` dials `port` on `host`.
    fn note_dial(self: &Arc<Self>, node: Node, port: Port, host: Ipv4Addr) {
        if lock(&self.owners).note_dial(node.into(), port, host) {
            self.check_for_conflict(port);
        }
    }

    /// Returns the node with an open socket to which the kernel has given `port`.
    fn find_ephemeral(&self, (protocol, number): Port) -> Option<Node> {
        let mut owner = None;
        lock(&self.ephemeral).retain(|_, entry| {
            let may_match = entry.port.is_none_or(|port| port == number);
            if entry.socket.protocol != protocol || !may_match {
                return true;
            }
            if !entry.socket.is_open() {
                return false;
            }
            entry.port = entry.port.or_else(|| entry.socket.port());
            if entry.port == Some(number) {
                owner = Some(entry.node);
            }
            true
        });
        owner
    }

    /// Reports the conflict on `port`, if there is one and it lasts.
    fn check_for_conflict(self: &Arc<Self>, port: Port) {
        if lock(&self.owners).conflict(port).is_none() {
            return;
        }

        let this = Arc::clone(self);
        let report = move || {
            thread::sleep(CONFLICT_GRACE);
            let conflict = lock(&this.owners).conflict(port);
            if let Some(conflict) = conflict {
                (this.on_conflict)(conflict);
            }
        };
        // Without the thread, connections to the port are still refused.
        let _ = thread::Builder::new()
            .name("port conflict".to_owned())
            .spawn(report);
    }
}

impl fmt::Debug for Localhost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Localhost").field(&self.owners).finish()
    }
}

/// Returns the port of a socket with `protocol` at `address`.
fn port_of(protocol: Protocol, address: SocketAddr) -> Port {
    (protocol, address.port())
}

fn insert_bounded<T>(sockets: &mut BTreeMap<u64, T>, inode: u64, entry: T) {
    if sockets.len() >= SOCKETS_MAX {
        sockets.pop_first();
    }
    sockets.insert(inode, entry);
}
