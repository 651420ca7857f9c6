//! Tracks the installed iptables faults and interprets their counters.
//!
//! A *cut* is a partition, and a *shaping* is a packet fault. An *edge* is one direction between
//! two endpoints, and a *site* is an endpoint whose namespace holds rules of a fault. *Queues* are
//! the tc qdiscs that delay or limit a site's outgoing packets.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    queues::{Egress, EgressLink},
    removal::Removal,
    rules::{self, KernelMechanism, RuleCount, kernel_mechanism},
};
use crate::{
    network::{NetworkError, PacketFaultId, PartitionId},
    node::{Edge, Endpoint},
    proof::{Dropped, Shaped},
    shaping::Shaping,
    text::joined,
};

/// The installed partitions and packet faults, by identifier.
#[derive(Debug, Default)]
pub(super) struct IptablesFaults {
    pub(super) installed: BTreeMap<u64, InstalledFault>,
    pub(super) last_id: u64,
}

/// A partition or packet fault, with the location of its rules and the counters of removed rules.
#[derive(Debug, Clone)]
pub(super) struct InstalledFault {
    pub(super) id: u64,
    edges: BTreeSet<Edge>,
    /// The packet effects, or `None` for a partition.
    shaping: Option<Shaping>,
    /// The endpoints whose namespaces contain rules of this fault.
    pub(super) sites: BTreeSet<Endpoint>,
    /// The final counters from the sites at which the rules have been removed.
    pub(super) counted: Vec<RuleCount>,
    /// The sites at which another process deleted rules of this fault or the jumps to them.
    pub(super) disturbed: BTreeSet<Endpoint>,
}

/// The queues that one namespace needs with and without a given fault.
#[derive(Debug)]
pub(super) struct QueueChange {
    pub(super) without: Egress,
    pub(super) with: Egress,
}

/// The queue changes of one fault, by site. Empty for a partition.
pub(super) type QueueChanges = BTreeMap<Endpoint, QueueChange>;

impl IptablesFaults {
    pub(super) fn cuts(&self) -> impl Iterator<Item = &InstalledFault> {
        self.installed
            .values()
            .filter(|fault| fault.shaping.is_none())
    }

    pub(super) fn shapings(&self) -> impl Iterator<Item = &InstalledFault> {
        self.installed
            .values()
            .filter(|fault| fault.shaping.is_some())
    }

    pub(super) fn cut(&self, id: PartitionId) -> Result<&InstalledFault, NetworkError> {
        let found = self.cuts().find(|cut| cut.id == id.0);
        found.ok_or(NetworkError::NoSuchCut(id))
    }

    pub(super) fn shaping(&self, id: PacketFaultId) -> Result<&InstalledFault, NetworkError> {
        let found = self.shapings().find(|shaping| shaping.id == id.0);
        found.ok_or(NetworkError::NoSuchShaping(id))
    }

    /// Records that another process damaged the base chains at `sites`. Packets there bypassed the
    /// rules of every fault, so no fault's counters can be trusted.
    pub(super) fn disturb(&mut self, sites: &BTreeSet<Endpoint>) {
        for fault in self.installed.values_mut() {
            fault.disturbed.extend(fault.sites.intersection(sites));
        }
    }

    /// Returns the queue changes of fault `id` at both ends of its edges. This includes sites whose
    /// rules an earlier heal removed, because queues are removed only after all rules.
    pub(super) fn queue_changes(&self, id: u64) -> QueueChanges {
        let fault = &self.installed[&id];
        if fault.shaping.is_none() {
            return QueueChanges::new();
        }
        let change = |site| QueueChange {
            without: egress(site, self.shapings().filter(|other| other.id != id)),
            with: egress(site, self.shapings()),
        };
        let sites = ends_of(&fault.edges).into_iter();
        sites.map(|site| (site, change(site))).collect()
    }
}

impl InstalledFault {
    pub(super) fn new(id: u64, edges: BTreeSet<Edge>, shaping: Option<Shaping>) -> Self {
        let sites = match shaping {
            // A partition drops packets at their receiver.
            None => edges.iter().map(|edge| edge.to).collect(),
            Some(_) => ends_of(&edges),
        };
        Self {
            id,
            edges,
            shaping,
            sites,
            counted: Vec::new(),
            disturbed: BTreeSet::new(),
        }
    }

    /// Returns the `iptables-restore` batch that installs the fault's rules at `site`.
    pub(super) fn rules(&self, site: Endpoint, queues: &QueueChanges) -> String {
        let Some(shaping) = &self.shaping else {
            let inbound = self.edges.iter().filter(|edge| edge.to == site);
            return rules::cut(self.id, &inbound.copied().collect::<Vec<_>>());
        };
        let shape = rules::shape(self.id, site, &self.edges, shaping);
        rules::batch(&(shape + &rules::classify(&queues[&site].with)))
    }

    /// Returns the commands that remove the fault's rules at `site`.
    pub(super) fn removal(&self, site: Endpoint, queues: &QueueChanges) -> Removal {
        let id = self.id;
        let (chains, undo) = match self.shaping {
            None => (vec![rules::chain(id)], rules::uncut(id)),
            Some(_) => (
                vec![rules::chain(id), rules::chain_out(id)],
                rules::unshape(id) + &rules::classify(&queues[&site].without),
            ),
        };
        Removal {
            chains,
            undo,
            counting: rules::counting(&self.rules(site, queues)),
        }
    }

    /// Returns the result of a completed heal: `counters`, or an error if another process deleted
    /// some of the fault's rules while it was active.
    pub(super) fn healed<T: ToString>(&self, counters: T) -> Result<T, NetworkError> {
        if self.disturbed.is_empty() {
            return Ok(counters);
        }
        Err(NetworkError::Disturbed {
            id: self.id,
            at: joined(&self.disturbed, ", "),
            met: counters.to_string(),
        })
    }

    /// Sums `counts` into the number of packets that this partition dropped on each edge.
    pub(super) fn dropped(&self, counts: &[RuleCount]) -> Dropped {
        let mut packets: BTreeMap<Edge, u64> = self.edges.iter().map(|edge| (*edge, 0)).collect();
        for count in counts {
            *packets.entry(count.edge).or_default() += count.packets;
        }
        Dropped {
            packets,
            resumed_after_ms: None,
        }
    }

    /// Sums `counts` into the per-edge statistics of this packet fault.
    pub(super) fn shaped(&self, counts: &[RuleCount]) -> Shaped {
        let mut shaped = Shaped::default();
        for edge in &self.edges {
            let edge_stats = shaped.edges.entry(*edge).or_default();
            let effects = self.shaping.iter().flat_map(Shaping::effects);
            edge_stats.effects = effects.map(|effect| (effect, 0)).collect();
            for count in counts.iter().filter(|count| count.edge == *edge) {
                match count.effect {
                    None => edge_stats.packets += count.packets,
                    Some(effect) => *edge_stats.effects.entry(effect).or_default() += count.packets,
                }
            }
        }
        shaped
    }
}

/// Returns the outgoing queues that `faults` require at `site`.
fn egress<'a>(site: Endpoint, faults: impl Iterator<Item = &'a InstalledFault>) -> Egress {
    let mut egress = Egress::new();
    for fault in faults {
        let Some(shaping) = fault
            .shaping
            .as_ref()
            .filter(|shaping| rules::is_queued(shaping))
        else {
            continue;
        };
        for Edge { to, .. } in fault.edges.iter().filter(|edge| edge.from == site) {
            let link = egress.entry(*to).or_insert_with(|| EgressLink::to(*to));
            link.add(shaping);
        }
    }
    egress
}

/// Rejects `shaping` if it has an effect that neither iptables nor tc supports.
pub(super) fn check_effects(shaping: &Shaping) -> Result<(), NetworkError> {
    let mut effects = shaping.effects();
    match effects.find(|effect| kernel_mechanism(*effect) == KernelMechanism::Unsupported) {
        Some(effect) => Err(NetworkError::Cannot { effect }),
        None => Ok(()),
    }
}

/// Returns the endpoints of `edges`.
fn ends_of(edges: &BTreeSet<Edge>) -> BTreeSet<Endpoint> {
    edges.iter().flat_map(|edge| [edge.from, edge.to]).collect()
}
