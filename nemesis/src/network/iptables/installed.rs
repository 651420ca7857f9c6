//! What is installed, and what its counters say.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    queues::{Egress, EgressLine},
    removal::Removal,
    rules::{self, CountedPackets, KernelMechanism, RuleCount, kernel_mechanism},
};
use crate::{
    network::{CutId, NetworkError, ShapingId},
    node::{Edge, Endpoint},
    proof::{Dropped, Shaped},
    shaping::Shaping,
};

/// All cuts and shapings, by their numbers.
#[derive(Debug, Default)]
pub(super) struct IptablesFaults {
    pub(super) installed: BTreeMap<u64, InstalledFault>,
    pub(super) next: u64,
}

/// A cut or a shaping: where its rules are, and what is known of those that are not there any more.
#[derive(Debug, Clone)]
pub(super) struct InstalledFault {
    pub(super) id: u64,
    edges: BTreeSet<Edge>,
    /// `None`: it is a cut.
    shaping: Option<Shaping>,
    /// The namespaces that have rules of it.
    pub(super) sites: BTreeSet<Endpoint>,
    /// What its rules had counted where they are removed.
    pub(super) counted: Vec<RuleCount>,
    /// Where somebody else has removed some of them, or kept packets away from them.
    pub(super) disturbed: BTreeSet<Endpoint>,
}

/// The queues of one namespace: as the other faults ask for them, and together with one more.
#[derive(Debug)]
pub(super) struct QueueChange {
    pub(super) without: Egress,
    pub(super) with: Egress,
}

/// What one fault changes about queues, by site; nothing for a cut.
pub(super) type QueueChanges = BTreeMap<Endpoint, QueueChange>;

impl IptablesFaults {
    pub(super) fn cuts(&self) -> impl Iterator<Item = &InstalledFault> {
        self.installed.values().filter(|it| it.shaping.is_none())
    }

    pub(super) fn shapings(&self) -> impl Iterator<Item = &InstalledFault> {
        self.installed.values().filter(|it| it.shaping.is_some())
    }

    pub(super) fn cut(&self, id: CutId) -> Result<&InstalledFault, NetworkError> {
        let found = self.cuts().find(|cut| cut.id == id.0);
        found.ok_or(NetworkError::NoSuchCut(id))
    }

    pub(super) fn shaping(&self, id: ShapingId) -> Result<&InstalledFault, NetworkError> {
        let found = self.shapings().find(|shaping| shaping.id == id.0);
        found.ok_or(NetworkError::NoSuchShaping(id))
    }

    /// Notes that no packet came to the rules of any fault at these sites.
    pub(super) fn disturb(&mut self, sites: &BTreeSet<Endpoint>) {
        for fault in self.installed.values_mut() {
            fault.disturbed.extend(fault.sites.intersection(sites));
        }
    }

    /// What an installed fault changes about queues, at both ends of its edges. Its rules may be
    /// gone at some of them since an earlier heal; its queues go after the last of them.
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

    /// The batch that installs its rules at `site`.
    pub(super) fn rules(&self, site: Endpoint, queues: &QueueChanges) -> String {
        let Some(shaping) = &self.shaping else {
            let into = self.edges.iter().filter(|edge| edge.to == site);
            return rules::cut(self.id, &into.copied().collect::<Vec<_>>());
        };
        let shape = rules::shape(self.id, site, &self.edges, shaping);
        rules::batch(&(shape + &rules::classify(&queues[&site].with)))
    }

    /// What takes them away again.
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

    /// What a heal that has left nothing says.
    pub(super) fn healed<T: ToString>(&self, met: T) -> Result<T, NetworkError> {
        if self.disturbed.is_empty() {
            return Ok(met);
        }
        Err(NetworkError::Disturbed {
            id: self.id,
            at: listed(&self.disturbed),
            met: met.to_string(),
        })
    }

    /// What these counts say of a cut.
    pub(super) fn dropped(&self, counts: &[RuleCount]) -> Dropped {
        let mut packets: BTreeMap<Edge, u64> = self.edges.iter().map(|edge| (*edge, 0)).collect();
        for count in counts.iter().filter(|it| it.what == CountedPackets::Cut) {
            *packets.entry(count.edge).or_default() += count.packets;
        }
        Dropped {
            packets,
            resumed_after_ms: None,
        }
    }

    /// What these counts say of a shaping.
    pub(super) fn shaped(&self, counts: &[RuleCount]) -> Shaped {
        let mut shaped = Shaped::default();
        for edge in &self.edges {
            let of_edge = shaped.edges.entry(*edge).or_default();
            let effects = self.shaping.iter().flat_map(Shaping::effects);
            of_edge.effects = effects.map(|effect| (effect, 0)).collect();
            for count in counts.iter().filter(|count| count.edge == *edge) {
                match count.what {
                    CountedPackets::Cut => {}
                    CountedPackets::All => of_edge.packets += count.packets,
                    CountedPackets::Effect(effect) => {
                        *of_edge.effects.entry(effect).or_default() += count.packets;
                    }
                }
            }
        }
        shaped
    }
}

/// The lines out of `site` that these faults ask for.
fn egress<'a>(site: Endpoint, faults: impl Iterator<Item = &'a InstalledFault>) -> Egress {
    let mut egress = Egress::new();
    for fault in faults {
        let Some(shaping) = fault.shaping.as_ref().filter(|it| rules::is_queued(it)) else {
            continue;
        };
        for Edge { to, .. } in fault.edges.iter().filter(|edge| edge.from == site) {
            let line = egress.entry(*to).or_insert_with(|| EgressLine::to(*to));
            line.add(shaping);
        }
    }
    egress
}

/// The effects that no rule and no qdisc has.
pub(super) fn check_effects(shaping: &Shaping) -> Result<(), NetworkError> {
    let mut effects = shaping.effects();
    match effects.find(|effect| kernel_mechanism(*effect) == KernelMechanism::Unsupported) {
        Some(effect) => Err(NetworkError::Cannot { effect }),
        None => Ok(()),
    }
}

/// `n1, n3`.
pub(super) fn listed(sites: &BTreeSet<Endpoint>) -> String {
    let names: Vec<String> = sites.iter().map(Endpoint::to_string).collect();
    names.join(", ")
}

/// All ends of these edges.
fn ends_of(edges: &BTreeSet<Edge>) -> BTreeSet<Endpoint> {
    edges.iter().flat_map(|edge| [edge.from, edge.to]).collect()
}
