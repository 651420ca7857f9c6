//! Evidence of packet faults.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::{
    node::Edge,
    shaping::PacketEffect,
    text::{counted, joined},
};

/// The packet counts of one packet fault, per directed edge.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shaped {
    /// The counts for each affected edge.
    pub edges: BTreeMap<Edge, PacketCounts>,
}

/// The number of packets on an edge, and how many of them each effect, such as delay or loss, was
/// applied to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PacketCounts {
    /// The total number of packets sent.
    pub packets: u64,
    /// The number of packets that each configured effect hit, including effects with a count of 0.
    pub effects: BTreeMap<PacketEffect, u64>,
}

impl Shaped {
    /// Returns the counts summed over all edges.
    pub fn total(&self) -> PacketCounts {
        let mut total = PacketCounts::default();
        for counts in self.edges.values() {
            total.packets += counts.packets;
            for (effect, packets) in &counts.effects {
                *total.effects.entry(*effect).or_default() += packets;
            }
        }
        total
    }

    /// Returns the configured effects that were not applied to any packet.
    pub fn missing(&self) -> Vec<PacketEffect> {
        let effects = self.total().effects.into_iter();
        let missing = effects.filter(|(_, packets)| *packets == 0);
        missing.map(|(effect, _)| effect).collect()
    }
}

impl fmt::Display for Shaped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PacketCounts { packets, effects } = self.total();
        let packets = counted(packets, "packet");
        let edges = counted(self.edges.len(), "edge");
        let hits = effects
            .iter()
            .map(|(effect, hits)| format!("{effect} hit {hits}"));
        write!(f, "{packets} on {edges}: {}", joined(hits, ", "))
    }
}
