//! The network backend of an external cluster. In a partition, each node drops the packets of the
//! nodes from which it is cut off.
//!
//! The [`Network`] trait calls a partition a cut, and its set of blocked edges a grudge. A shaping
//! is a packet fault such as delay, which external clusters do not support. A lease is the part of
//! a partition on one node.

use super::commands::{concurrently, numbers};
use super::leases::{Lease, Leases};
use super::undo::NodeFault;
use crate::target::parts::TaskError;
use ordeal_nemesis::network::{
    Namespace, Network, NetworkError, PacketFaultId, PacketSeed, PartitionId,
};
use ordeal_nemesis::proof::{Dropped, Shaped};
use ordeal_nemesis::{Edge, Grudge, Node, Shaping};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The interval between two runs of the `confirm` commands.
const CONFIRM_INTERVAL: Duration = Duration::from_millis(200);

/// The network between the nodes of an external cluster.
pub(crate) struct ExternalNetwork {
    leases: Arc<Leases>,
    addresses: Vec<Ipv4Addr>,
    /// The namespace from which all nodes are reached.
    namespace: Namespace,
    partitions: Mutex<BTreeMap<PartitionId, Partition>>,
    next_id: AtomicU64,
}

#[derive(Clone)]
struct Partition {
    /// One lease for each node that drops packets.
    leases: Vec<Arc<Lease>>,
    /// The highest counts so far. A restart of a node may reset its counters.
    dropped: Dropped,
}

impl ExternalNetwork {
    pub(crate) fn new(leases: Arc<Leases>, addresses: Vec<Ipv4Addr>, namespace: Namespace) -> Self {
        ExternalNetwork {
            leases,
            addresses,
            namespace,
            partitions: Mutex::default(),
            next_id: AtomicU64::new(1),
        }
    }

    fn partition(&self, id: PartitionId) -> Result<Partition, NetworkError> {
        let found = self.partitions.lock().get(&id).cloned();
        found.ok_or(NetworkError::NoSuchCut(id))
    }

    /// Returns the number of packets that the node of `lease` has dropped on each edge.
    fn count(&self, lease: &Lease) -> Result<Vec<(Edge, u64)>, NetworkError> {
        let (node, NodeFault::Partition(sources)) = (lease.undo.node, &lease.undo.fault) else {
            return Ok(Vec::new());
        };
        let output = match self.leases.confirm(lease) {
            // The command cannot count at the moment, for example because the node is down.
            Err(TaskError::Refused(_)) => return Ok(Vec::new()),
            output => output.map_err(|error| failed("confirm", node, &error))?,
        };
        let counts = numbers(&output).filter(|counts| counts.len() == sources.len());
        let wrong = format!("expected one packet count per source, got {output:?}");
        let counts = counts.ok_or_else(|| failed("confirm", node, &wrong))?;
        let edges = sources.iter().map(|source| Edge::new(*source, node));
        Ok(edges.zip(counts).collect())
    }

    /// Heals `leases`, and returns the first failure.
    fn heal_all(&self, leases: &[Arc<Lease>]) -> Result<(), NetworkError> {
        let heal = |lease: &Arc<Lease>| match self.leases.heal(lease) {
            Ok(_) => Ok(()),
            Err(error) => Err(failed("heal", lease.undo.node, &error)),
        };
        concurrently(leases, heal).into_iter().collect()
    }
}

fn failed(action: &str, node: Node, reason: &dyn ToString) -> NetworkError {
    NetworkError::Tool {
        program: format!("external.partition.{action} for {node}"),
        said: reason.to_string(),
    }
}

fn unsupported(what: &str) -> NetworkError {
    NetworkError::Tool {
        program: what.to_owned(),
        said: "an external cluster has no such faults".to_owned(),
    }
}

impl Network for ExternalNetwork {
    fn nodes(&self) -> u16 {
        u16::try_from(self.addresses.len()).expect("the number of nodes is limited")
    }

    fn address(&self, node: Node) -> Ipv4Addr {
        self.addresses[usize::from(node.0) - 1]
    }

    fn namespace(&self, _: Node) -> &Namespace {
        &self.namespace
    }

    fn mechanism(&self) -> String {
        "external".to_owned()
    }

    fn bounds_tcp_backoff(&self) -> bool {
        false
    }

    fn look_interval(&self) -> Duration {
        CONFIRM_INTERVAL
    }

    fn cut(&self, grudge: &Grudge) -> Result<PartitionId, NetworkError> {
        // For each node, collect the sources: the nodes whose packets it must drop.
        let mut sources: BTreeMap<Node, Vec<Node>> = BTreeMap::new();
        for edge in grudge.edges() {
            let ends = edge.from.node().zip(edge.to.node());
            let (from, to) = ends.ok_or_else(|| unsupported("a partition of the clients"))?;
            if let Some(node) = [from, to].into_iter().find(|node| node.0 > self.nodes()) {
                return Err(NetworkError::NoSuchNode(node));
            }
            sources.entry(to).or_default().push(from);
        }

        let inject = |(node, sources): &(Node, Vec<Node>)| {
            let fault = NodeFault::Partition(sources.clone());
            (*node, self.leases.inject(*node, fault))
        };
        let mut leases = Vec::new();
        let mut failure = None;
        for (node, result) in concurrently(&Vec::from_iter(sources), inject) {
            match result {
                Ok(lease) => leases.push(lease),
                Err(refusal) => {
                    failure.get_or_insert(failed("inject", node, &refusal.error));
                    leases.extend(refusal.remains);
                }
            }
        }

        // If some node failed, roll back the others.
        let id = PartitionId(self.next_id.fetch_add(1, Relaxed));
        let result = match failure {
            None => Ok(id),
            Some(error) => match self.heal_all(&leases) {
                Ok(()) => return Err(error),
                // The rollback failed too. The partition is recorded, so that it can be healed.
                Err(why) => Err(NetworkError::Half {
                    id: id.0,
                    at: "some nodes".to_owned(),
                    error: error.into(),
                    why: why.into(),
                }),
            },
        };

        let dropped = Dropped {
            packets: grudge.edges().map(|edge| (edge, 0)).collect(),
            resumed_after_ms: None,
        };
        let partition = Partition { leases, dropped };
        self.partitions.lock().insert(id, partition);
        result
    }

    fn heal(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        // Update the counts a last time, while the partition still exists.
        let counted = self.dropped(cut);
        let Partition { leases, dropped } = self.partition(cut)?;
        self.heal_all(&leases)?;
        self.partitions.lock().remove(&cut);
        // A failed count matters only if no earlier one has confirmed the partition.
        if let Err(error) = counted
            && dropped.total() == 0
        {
            (self.leases.warn)(error.to_string());
        }
        Ok(dropped)
    }

    fn dropped(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        let counts = concurrently(&self.partition(cut)?.leases, |lease| self.count(lease));
        let mut partitions = self.partitions.lock();
        let partition = partitions.get_mut(&cut);
        let dropped = &mut partition.ok_or(NetworkError::NoSuchCut(cut))?.dropped;
        // Keep the counts of the nodes that responded, even if another node failed.
        for (edge, count) in counts.iter().flatten().flatten() {
            let known = dropped.packets.entry(*edge).or_default();
            *known = (*known).max(*count);
        }
        let failure = counts.into_iter().find_map(Result::err);
        failure.map_or_else(|| Ok(dropped.clone()), Err)
    }

    fn cuts(&self) -> Vec<PartitionId> {
        self.partitions.lock().keys().copied().collect()
    }

    fn shape(
        &self,
        _: &BTreeSet<Edge>,
        _: &Shaping,
        _: PacketSeed,
    ) -> Result<PacketFaultId, NetworkError> {
        Err(unsupported("a packet fault"))
    }

    fn unshape(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        Err(NetworkError::NoSuchShaping(shaping))
    }

    fn shaped(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        Err(NetworkError::NoSuchShaping(shaping))
    }

    fn shapings(&self) -> Vec<PacketFaultId> {
        Vec::new()
    }
}
