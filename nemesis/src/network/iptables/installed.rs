//! What is installed, and what its counters say.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    queues::{Egress, EgressLine},
    rules::{self, CountedPackets, KernelMechanism, RuleCount, kernel_mechanism},
};
use crate::{
    network::{CutId, NetworkError, ShapingId},
    node::{Edge, Endpoint},
    proof::{Dropped, Shaped},
    shaping::Shaping,
};

#[derive(Debug, Default)]
pub(super) struct IptablesFaults {
    pub(super) cuts: BTreeMap<CutId, InstalledCut>,
    pub(super) shapings: BTreeMap<ShapingId, InstalledShaping>,
    pub(super) next: u64,
}

#[derive(Debug)]
pub(super) struct InstalledCut {
    pub(super) edges: BTreeSet<Edge>,
    pub(super) rules: FaultRules,
}

#[derive(Debug)]
pub(super) struct InstalledShaping {
    pub(super) edges: BTreeSet<Edge>,
    pub(super) shaping: Shaping,
    pub(super) rules: FaultRules,
}

/// Where a fault's rules are, and what is known of those that are not there any more.
#[derive(Debug, Clone, Default)]
pub(super) struct FaultRules {
    pub(super) sites: BTreeSet<Endpoint>,
    /// What they had counted where they are removed.
    pub(super) counted: Vec<RuleCount>,
    /// Where somebody else has removed some of them, or kept packets away from them.
    pub(super) disturbed: BTreeSet<Endpoint>,
}

impl FaultRules {
    pub(super) fn at(sites: BTreeSet<Endpoint>) -> Self {
        Self {
            sites,
            ..Self::default()
        }
    }

    /// What a heal that has left nothing says.
    pub(super) fn healed<T: ToString>(&self, id: u64, met: T) -> Result<T, NetworkError> {
        if self.disturbed.is_empty() {
            return Ok(met);
        }
        let at = self.disturbed.iter().map(Endpoint::to_string);
        Err(NetworkError::Disturbed {
            id,
            at: at.collect::<Vec<_>>().join(", "),
            met: met.to_string(),
        })
    }
}

impl IptablesFaults {
    /// Notes that no packet came to the rules of any fault at these sites.
    pub(super) fn disturb(&mut self, sites: &BTreeSet<Endpoint>) {
        let cuts = self.cuts.values_mut().map(|cut| &mut cut.rules);
        let shapings = self.shapings.values_mut().map(|shaping| &mut shaping.rules);
        for rules in cuts.chain(shapings) {
            rules.disturbed.extend(rules.sites.intersection(sites));
        }
    }

    /// The lines out of each of `sites` that all shapings but one ask for together.
    pub(super) fn lines_out(
        &self,
        sites: &BTreeSet<Endpoint>,
        but: Option<ShapingId>,
    ) -> BTreeMap<Endpoint, Egress> {
        let out_of = |site: &Endpoint| {
            let others = self.shapings.iter().filter(|(id, _)| Some(**id) != but);
            (*site, egress(*site, others.map(|(_, installed)| installed)))
        };
        sites.iter().map(out_of).collect()
    }
}

/// The lines out of `site` that these shapings ask for.
fn egress<'a>(site: Endpoint, shapings: impl IntoIterator<Item = &'a InstalledShaping>) -> Egress {
    let mut egress = Egress::new();
    for installed in shapings {
        if !rules::is_queued(&installed.shaping) {
            continue;
        }
        for edge in installed.edges.iter().filter(|edge| edge.from == site) {
            let line = egress
                .entry(edge.to)
                .or_insert_with(|| EgressLine::to(edge.to));
            line.add(&installed.shaping);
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

pub(super) fn dropped(edges: &BTreeSet<Edge>, counts: &[RuleCount]) -> Dropped {
    let mut packets: BTreeMap<Edge, u64> = edges.iter().map(|edge| (*edge, 0)).collect();
    for count in counts
        .iter()
        .filter(|count| count.what == CountedPackets::Cut)
    {
        *packets.entry(count.edge).or_default() += count.packets;
    }
    Dropped {
        packets,
        resumed_after_ms: None,
    }
}

pub(super) fn shaped(installed: &InstalledShaping, counts: &[RuleCount]) -> Shaped {
    let mut shaped = Shaped::default();
    for edge in &installed.edges {
        let of_edge = shaped.edges.entry(*edge).or_default();
        of_edge.effects = installed
            .shaping
            .effects()
            .map(|effect| (effect, 0))
            .collect();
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

/// All ends of these edges.
pub(super) fn ends_of(edges: &BTreeSet<Edge>) -> BTreeSet<Endpoint> {
    edges.iter().flat_map(|edge| [edge.from, edge.to]).collect()
}
