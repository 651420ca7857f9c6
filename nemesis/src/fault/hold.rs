//! The `hold` fault, which delivers the packets of some TCP connections late while all others flow.
//!
//! It keeps both directions, including FIN and RST, so a message can arrive after its sender has
//! given up on it. Retransmissions are dropped.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, Mutex},
};

use super::{
    Scope,
    injection::{Abort, FaultResult, Injection},
    notation::{NotationError, number},
    packets::scope,
    parameters::{FaultParameters, InvalidFault, validate_edges},
    partition::injection::{nodes, senders},
};
use crate::{
    network::tap::{Segment, Tap, TapVerdict},
    node::{Edge, Node},
    proof::{Confirmation, FaultEffect},
    sync::lock,
    text::counted,
};

/// The number of packets that one fault keeps. Later ones are dropped, and TCP resends them.
const PACKETS_MAX: usize = 10_000;
/// The seed selects the first connection by skipping up to this many messages.
const SKIPPED_MAX: u64 = 8;

/// A fault that holds TCP connections until it is healed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// The edges on which a connection must send data to be held.
    pub scope: Scope,
    /// The number of connections.
    pub connections: u16,
}

const FORM: &str = "hold leader` or `hold n1 -> n2: 3` (1 to 1000 connections) or `hold n1 n2";

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.connections {
            1 => write!(f, "hold {}", self.scope),
            count => write!(f, "hold {}: {count}", self.scope),
        }
    }
}

impl FaultParameters for Hold {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (edges, count) = text.split_once(':').unwrap_or((text, "1"));
        Ok(Self {
            scope: scope(edges, FORM)?,
            connections: number(count.trim(), "", 1..=1000).ok_or(NotationError::Form(FORM))?,
        })
    }

    fn named(&self) -> BTreeSet<Node> {
        self.scope.named()
    }

    fn needs_leader(&self) -> bool {
        matches!(&self.scope, Scope::Around(targets) if targets.need_leader())
    }

    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        // The result does not depend on the leader or the seed.
        validate_edges(self.scope.edges(count, Some(Node(1)), 0))
    }
}

#[derive(Debug)]
struct HoldTap {
    edges: BTreeSet<Edge>,
    connections_max: usize,
    state: Mutex<HeldPackets>,
}

/// The edge and the ports of one direction of a connection.
type Flow = (Edge, [u16; 2]);

#[derive(Debug, Default)]
struct HeldPackets {
    /// The number of messages that still pass before a connection is selected.
    messages_to_skip: u64,
    /// For each held connection, the direction in which it was selected.
    connections: BTreeSet<Flow>,
    /// The flow, TCP header fields and payload size of each held packet, by which retransmissions
    /// are recognized.
    seen: BTreeSet<(Flow, (u32, u32, u8), usize)>,
    packets: Vec<(Edge, Vec<u8>)>,
}

impl Tap for HoldTap {
    fn inspect(&self, segment: &Segment<'_>) -> TapVerdict {
        let Some(header) = segment.tcp else {
            return TapVerdict::Forward;
        };
        let (edge, [source, destination]) = (segment.edge, segment.ports);
        let flow = (edge, segment.ports);
        let reverse = (edge.reversed(), [destination, source]);
        let mut held = lock(&self.state);
        if !held.connections.contains(&flow) && !held.connections.contains(&reverse) {
            let is_full = held.connections.len() == self.connections_max;
            if is_full || segment.payload == 0 || !self.edges.contains(&edge) {
                return TapVerdict::Forward;
            }
            if held.messages_to_skip > 0 {
                held.messages_to_skip -= 1;
                return TapVerdict::Forward;
            }
            held.connections.insert(flow);
        }
        if held.seen.len() < PACKETS_MAX && held.seen.insert((flow, header, segment.payload)) {
            held.packets.push((edge, segment.bytes.to_vec()));
        }
        TapVerdict::Withhold
    }

    fn release(&self) -> Vec<(Edge, Vec<u8>)> {
        std::mem::take(&mut lock(&self.state).packets)
    }
}

impl HoldTap {
    /// Returns the evidence so far, unless no packet has been held.
    fn confirmation(&self) -> Option<Confirmation> {
        let held = lock(&self.state);
        (!held.seen.is_empty()).then(|| Confirmation::Held {
            connections: held.connections.iter().copied().collect(),
            packets: held.seen.len(),
        })
    }
}

impl Injection<'_> {
    pub(super) fn hold_connections(&mut self, _: &BTreeSet<Node>, fault: &Hold) -> FaultResult {
        let network = self.network()?;
        let edges = self.edges_of(&fault.scope)?;
        let tap = Arc::new(HoldTap {
            edges: edges.clone(),
            connections_max: fault.connections.into(),
            state: Mutex::default(),
        });
        lock(&tap.state).messages_to_skip = self.seed_of(Node(0)) % SKIPPED_MAX;
        if !network.tap(self.planned.id, tap.clone()) {
            return Err(Abort::skipped("holding a connection needs the switch"));
        }
        let action = format!("hold {}", counted(tap.connections_max, "connection"));
        self.injecting(nodes(edges.iter().copied()), Vec::new(), &action);
        self.mark_active();
        let senders = senders(&edges);
        while tap.confirmation().is_none() && !self.is_over_unless_postponed(&senders) {
            self.wait_to_poll();
        }
        if let Some(confirmation) = tap.confirmation() {
            self.installed(&confirmation);
        }
        self.await_healing();
        network.untap(self.planned.id);
        let idle = || FaultEffect::NoEffect("no TCP connection sent data".to_owned());
        Ok((
            tap.confirmation().map_or_else(idle, FaultEffect::Installed),
            true,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_connection_is_held_in_both_directions_without_retransmissions() {
        let edge = Edge::new(Node(1), Node(2));
        let tap = HoldTap {
            edges: [edge].into(),
            connections_max: 1,
            state: Mutex::default(),
        };
        let is_held = |edge, ports, sequence: u8, payload| {
            let tcp = Some((sequence.into(), 0, 16));
            let bytes = &[sequence][..];
            let segment = Segment {
                edge,
                ports,
                tcp,
                payload,
                bytes,
            };
            tap.inspect(&segment) == TapVerdict::Withhold
        };
        assert!(!is_held(edge, [5, 80], 1, 0), "an ACK selects nothing");
        assert!(is_held(edge, [6, 80], 2, 10));
        assert!(!is_held(edge, [5, 80], 3, 10), "another connection");
        assert!(is_held(edge.reversed(), [80, 6], 4, 0));
        assert!(is_held(edge, [6, 80], 2, 10), "a retransmission");
        assert_eq!(tap.release(), [(edge, vec![2]), (edge.reversed(), vec![4])]);
    }
}
