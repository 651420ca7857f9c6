//! Evidence of partitions.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::{node::Edge, text::counted};

/// The number of packets that one partition dropped, per directed edge.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dropped {
    /// The drop count for each blocked edge, including edges with a count of 0.
    pub packets: BTreeMap<Edge, u64>,
    /// The time from healing until the last waiting TCP connection on these edges retransmits, in
    /// milliseconds, read from the kernel's timers. `None` if the backoff is bounded or no
    /// connection was waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumed_after_ms: Option<u64>,
}

impl Dropped {
    /// Returns the number of dropped packets on all edges.
    pub fn total(&self) -> u64 {
        self.packets.values().sum()
    }
}

impl fmt::Display for Dropped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hit = self
            .packets
            .values()
            .filter(|packets| **packets > 0)
            .count();
        let edges = counted(self.packets.len(), "edge");
        write!(
            f,
            "{} dropped on {hit} of {edges}",
            counted(self.total(), "packet")
        )?;
        match self.resumed_after_ms {
            Some(ms) => write!(f, ", TCP retransmits in {ms} ms"),
            None => Ok(()),
        }
    }
}
