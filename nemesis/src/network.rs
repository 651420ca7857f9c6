//! The network between clients and nodes, and the interface that its backends implement.
//!
//! ```text
//!  clients (harness's own namespace)    n1 (own namespace)      n2 …
//!        10.77.0.254                        10.77.0.1            10.77.0.2
//!             └──────────────── backend ────────┴────────────────────┘
//! ```
//!
//! An *endpoint* is a node, or all clients together. An *edge* is one direction of the link between
//! two endpoints. A backend injects two kinds of fault into edges:
//!
//! - A *partition*, called a *cut* in method names, drops every packet. Its edges are given as a
//!   [`Grudge`], which is Jepsen's word for the set of blocked edges.
//! - A *packet fault*, called a *shaping*, applies effects such as delay, loss or corruption.
//!
//! To *heal* a fault is to remove it. Each fault counts the packets that it affects, and these
//! counters *confirm* it: they show that it had an effect.

mod argument;
mod backend;
mod backoff;
mod endpoint;
pub(crate) mod gates;
mod held_socket;
mod iptables;
pub(crate) mod localhost;
mod namespace;
mod netlink;
mod orphan;
pub(crate) mod relay;
mod resend;
mod sockets;
mod switch;
pub(crate) mod tap;
mod veth;

use std::{collections::BTreeSet, io, net::Ipv4Addr, sync::Arc, time::Duration};

pub use backend::{Backend, BackendPreference, Choice, NetworkNameError};
pub use backoff::{OldConnection, TcpBackoff};
pub use endpoint::{backoff_through, bound_backoff};
pub use iptables::{Iptables, IptablesOptions, Variant};
pub use namespace::Namespace;
pub(crate) use relay::Relay;
pub(crate) use resend::last_attempt;
pub use switch::{Ports, Switch, SwitchOptions, Traffic};

#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{CutId, FateSeed, ShapingId, Wanted};
pub use crate::node::NODES_MAX;
use crate::{
    grudge::Grudge,
    node::{Edge, Endpoint, Node},
    proof::{Dropped, Shaped},
    shaping::{PacketEffect, Shaping},
};
/// The IP address that all clients share.
pub const CLIENT_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 254);

/// The identifier of an installed partition. It is never reused within a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId(pub u64);

/// The identifier of an installed packet fault. It is never reused within a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PacketFaultId(pub u64);

/// The seed for the random decisions of a packet fault. With the same seed and fault, the n-th
/// packet on an edge gets the same treatment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PacketSeed {
    /// The plan's seed.
    pub seed: u64,
    /// The fault's id.
    pub fault: u32,
}

/// A network backend, which connects the nodes and clients and injects network faults.
pub trait Network: Send + Sync {
    /// Returns the number of nodes.
    fn nodes(&self) -> u16;

    /// Returns the IP address of `node`: `10.77.0.N`.
    fn address(&self, node: Node) -> Ipv4Addr {
        address(node)
    }

    /// Returns the addresses under which `to` can appear as the peer of a socket of `seen_from`.
    /// The address that [`Self::address`] returns for a node comes first. Only the relay, the
    /// backend that works without namespaces, has a second one.
    #[doc(hidden)]
    fn addresses_of(&self, to: Endpoint, _seen_from: Endpoint) -> Vec<Ipv4Addr> {
        vec![to.node().map_or(CLIENT_ADDRESS, |node| self.address(node))]
    }

    /// Returns the network namespace of `node`.
    ///
    /// # Panics
    ///
    /// Panics if `node` is not in this network.
    fn namespace(&self, node: Node) -> &Namespace;

    /// Returns a short description of how the backend forwards packets and injects faults.
    fn mechanism(&self) -> String;

    /// Returns true if TCP's retransmission backoff is capped at 1 s in every namespace. The cap
    /// (`net.ipv4.tcp_rto_max_ms`) needs Linux 6.15 and is disabled by [`TcpBackoff::Kernel`].
    /// Without it, an open connection can take as long to recover as the partition lasted, through
    /// no fault of the target.
    fn bounds_tcp_backoff(&self) -> bool;

    /// Returns the number of packets lost although no fault asked for it, for example because a
    /// queue overflowed. Returns `None` if the backend cannot count them.
    fn lost_unasked(&self) -> Option<u64> {
        None
    }

    /// Returns how long to wait between two reads ("looks") of a fault's counters with
    /// [`Self::dropped`] or [`Self::shaped`]. A backend whose reads are expensive overrides this.
    fn look_interval(&self) -> Duration {
        Duration::from_millis(5)
    }

    /// Resets the namespace of `node` as after a power loss: its old sockets become unreachable,
    /// and their peers are not notified. The node must already be partitioned and its processes
    /// must have exited. Threads inside the namespace may have to enter it again (see
    /// [`Namespace::renewals`]).
    ///
    /// # Errors
    ///
    /// Fails if the backend fails.
    fn renew(&self, node: Node) -> Result<(), NetworkError> {
        // By default, the namespace is kept, and this waits until the kernel has discarded the
        // orphans: the sockets that outlive their process.
        orphan::await_orphans(self.namespace(node), node)
    }

    /// Installs a partition that blocks the edges of `grudge`, in addition to any other partitions.
    /// After it returns, only packets that were already forwarded can cross these edges.
    ///
    /// # Errors
    ///
    /// Fails if an edge names an unknown node or the backend fails. Nothing is left installed,
    /// unless the rollback fails too, which is reported as [`NetworkError::Half`].
    fn cut(&self, grudge: &Grudge) -> Result<PartitionId, NetworkError>;

    /// Removes the partition `cut`, leaving others in place, and returns the packets that it
    /// dropped.
    ///
    /// # Errors
    ///
    /// Fails if the partition is not installed or the backend fails. After
    /// [`NetworkError::Disturbed`] or [`NetworkError::Bypassed`], the partition has been removed.
    fn heal(&self, cut: PartitionId) -> Result<Dropped, NetworkError>;

    /// Returns the packets that the partition `cut` has dropped so far, which confirm the fault. If
    /// partitions overlap, each of them counts the packet.
    ///
    /// # Errors
    ///
    /// Fails if the partition is not installed or the backend fails.
    fn dropped(&self, cut: PartitionId) -> Result<Dropped, NetworkError>;

    /// Returns the installed partitions.
    fn cuts(&self) -> Vec<PartitionId>;

    /// Installs a packet fault that applies `shaping` to `edges`, in addition to any other packet
    /// faults. It takes effect on all edges together.
    ///
    /// # Errors
    ///
    /// Fails if an edge names an unknown node, or the backend lacks an effect or fails.
    fn shape(
        &self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        seed: PacketSeed,
    ) -> Result<PacketFaultId, NetworkError>;

    /// Removes the packet fault `shaping`, leaving others in place, and returns its counters.
    /// Packets still queued on an edge with no remaining fault are sent immediately, or dropped if
    /// the backend cannot flush them.
    ///
    /// # Errors
    ///
    /// Fails if the packet fault is not installed or the backend fails. After
    /// [`NetworkError::Disturbed`], the fault has been removed.
    fn unshape(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError>;

    /// Returns the current counters of the packet fault `shaping`, which confirm the fault.
    ///
    /// # Errors
    ///
    /// Fails if the packet fault is not installed or the backend fails.
    fn shaped(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError>;

    /// Returns the installed packet faults.
    fn shapings(&self) -> Vec<PacketFaultId>;

    /// Shows all packets to `tap`, an observer that may withhold single packets, on behalf of the
    /// fault `id`. Returns false if the backend does not support taps.
    #[doc(hidden)]
    fn tap(&self, _id: u32, _tap: Arc<dyn tap::Tap>) -> bool {
        false
    }

    /// Removes the tap of the fault `id`, if it has one, and forwards the packets that it releases.
    #[doc(hidden)]
    fn untap(&self, _id: u32) {}

    /// Returns the controls for *gates*, which hold the messages on an edge until they are released
    /// one by one. Returns `None` if the backend does not support gates.
    #[doc(hidden)]
    fn gates(&self) -> Option<&dyn gates::Gates> {
        None
    }
}

/// An error from creating a network or injecting a network fault.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NetworkError {
    /// The number of nodes is out of range.
    #[error("the number of nodes must be between 1 and {NODES_MAX}, got {0}")]
    Nodes(u16),
    /// The TUN device is missing or inaccessible.
    #[error("cannot open /dev/net/tun: {source}; {advice}")]
    Tun {
        /// The underlying error.
        source: io::Error,
        /// The suggested fix.
        advice: &'static str,
    },
    /// A network was created twice in one sandbox, which can contain only one at a time.
    #[error("this sandbox already has a network; drop it before creating another")]
    Twice,
    /// An edge names a node that is not in the network.
    #[error("node {0} is not in this network")]
    NoSuchNode(Node),
    /// The partition was never installed or has been healed.
    #[error("partition {} is not installed", .0.0)]
    NoSuchCut(PartitionId),
    /// The packet fault was never installed or has been healed.
    #[error("packet fault {} is not installed", .0.0)]
    NoSuchShaping(PacketFaultId),
    /// A command that the backend needs is not installed.
    #[error("{program} is not installed; run `sudo apt install {package}`")]
    Missing {
        /// The name of the command.
        program: String,
        /// The Debian package that provides it.
        package: &'static str,
    },
    /// A command could not be executed, so it changed nothing.
    #[error("cannot start {program}: {source}")]
    NotStarted {
        /// The path of the command.
        program: String,
        /// The underlying error.
        source: io::Error,
    },
    /// A command that the backend ran has failed.
    #[error("{program} failed: {said}")]
    Tool {
        /// The path of the command.
        program: String,
        /// What the command reported: its exit status and its error output.
        said: String,
    },
    /// The backend does not support a packet effect.
    #[error("iptables and tc do not support the effect `{effect}`; use `--network switch`")]
    Cannot {
        /// The unsupported effect.
        effect: PacketEffect,
    },
    /// The iptables rules of an installed fault are missing, because another process deleted them.
    #[error("the rules of fault {id} on {of} were removed by another process")]
    Gone {
        /// The endpoint whose namespace lacks the rules.
        of: Endpoint,
        /// The identifier of the partition or packet fault.
        id: u64,
    },
    /// The fault has been removed completely, but another process had already deleted some of its
    /// iptables rules, or the jumps that lead to them. Its counters are therefore unreliable.
    #[error(
        "another process removed rules on {at} before fault {id} was healed, so it is unknown \
         how long the fault was fully active; it is now removed ({met})"
    )]
    Disturbed {
        /// The identifier of the partition or packet fault.
        id: u64,
        /// The endpoints whose rules were removed.
        at: String,
        /// The packets that the remaining rules had counted, formatted for display.
        met: String,
    },
    /// The partition has been removed, but traffic may have crossed it while it was installed. Only
    /// the backend without namespaces reports this. The string describes the traffic.
    #[error("traffic may have bypassed the partition: {0}; only namespaces can block that")]
    Bypassed(String),
    /// The fault is half installed: installing it failed on some endpoints, and so did the
    /// rollback. The fault remains listed in [`Network::cuts`] or [`Network::shapings`], so that
    /// healing it can be retried.
    #[error(
        "failed to install fault {id}: {error}; rollback also failed, so the fault is still \
         active on {at}: {why}"
    )]
    Half {
        /// The identifier of the partition or packet fault.
        id: u64,
        /// The endpoints on which the fault is still active.
        at: String,
        /// The error from the installation.
        error: Box<NetworkError>,
        /// The error from the rollback.
        why: Box<NetworkError>,
    },
    /// The iptables rules or tc queues of a fault are still present after an attempt to remove
    /// them.
    #[error("failed to remove fault {id}: its rules or queues are still present on {of}")]
    Stays {
        /// The endpoint whose namespace still has them.
        of: Endpoint,
        /// The identifier of the partition or packet fault.
        id: u64,
    },
    /// A system call failed unexpectedly.
    #[error("network of {of}: {call}: {source}")]
    Call {
        /// The affected part of the network.
        of: String,
        /// The operation that failed.
        call: &'static str,
        /// The underlying error.
        source: io::Error,
    },
}

/// Returns the IP address of `node`.
pub fn address(node: Node) -> Ipv4Addr {
    let [high, low] = node.0.to_be_bytes();
    Ipv4Addr::new(10, 77, high, low)
}

fn address_of(end: Endpoint) -> Ipv4Addr {
    end.node().map_or(CLIENT_ADDRESS, address)
}

/// Returns all endpoints: the clients, then n1, n2 and so on.
fn endpoints(nodes: u16) -> impl Iterator<Item = Endpoint> {
    std::iter::once(Endpoint::Clients).chain(Node::first(nodes).map(Endpoint::Node))
}

/// Rejects edges with an endpoint outside a network of `count` nodes.
fn check_nodes(edges: impl IntoIterator<Item = Edge>, count: u16) -> Result<(), NetworkError> {
    let ends = edges.into_iter().flat_map(|edge| [edge.from, edge.to]);
    let mut nodes = ends.filter_map(Endpoint::node);
    match nodes.find(|node| !(1..=count).contains(&node.0)) {
        Some(node) => Err(NetworkError::NoSuchNode(node)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_messages() {
        let of = Endpoint::Node(Node(2));
        let id = 7;
        let source = || io::Error::other("cause");
        let tc = || "tc".to_owned();
        let tool = |stderr: &str| NetworkError::Tool {
            program: tc(),
            said: stderr.to_owned(),
        };
        let errors = [
            NetworkError::Nodes(51),
            NetworkError::Tun {
                source: source(),
                advice: "advice",
            },
            NetworkError::Twice,
            NetworkError::NoSuchNode(Node(3)),
            NetworkError::NoSuchCut(PartitionId(id)),
            NetworkError::NoSuchShaping(PacketFaultId(id)),
            NetworkError::Missing {
                program: tc(),
                package: "iproute2",
            },
            NetworkError::NotStarted {
                program: tc(),
                source: source(),
            },
            NetworkError::Cannot {
                effect: PacketEffect::CorruptDeliver,
            },
            NetworkError::Gone { of, id },
            NetworkError::Disturbed {
                id,
                at: of.to_string(),
                met: "counters".to_owned(),
            },
            NetworkError::Half {
                id,
                at: of.to_string(),
                error: tool("first").into(),
                why: tool("second").into(),
            },
            NetworkError::Stays { of, id },
            NetworkError::Call {
                of: of.to_string(),
                call: "unshare",
                source: source(),
            },
        ];
        let mut lines = errors.map(|error| error.to_string()).to_vec();
        lines.push("wifi".parse::<BackendPreference>().unwrap_err().to_string());
        insta::assert_snapshot!(lines.join("\n"));
    }
}
