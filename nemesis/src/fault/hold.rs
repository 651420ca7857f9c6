//! The `hold` fault, which delivers the packets of some TCP connections late while all others flow.
//!
//! It holds both directions, including FIN and RST, so a message can arrive after its sender has
//! given up on it. Retransmissions are dropped. The fault is a *tap*: a filter that the switch,
//! ordeal's user-space network, calls for every packet.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, Mutex},
};

use super::{
    Scope,
    injection::{Abort, FaultResult, Injection, Outcome, Pending},
    network::{nodes_on, senders},
    notation::{NotationError, number},
    packets::scope,
    parameters::{FaultParameters, InvalidFault, validate_edges},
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
/// The bound on the number of messages that pass before the first connection is selected. The seed
/// picks that number, so that different runs hold different connections.
const SKIPPED_MAX: u64 = 8;

/// A fault that holds TCP connections until it is healed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// The edges on which a connection must send data to be held.
    pub scope: Scope,
    /// The number of connections.
    pub connections: u16,
}

/// Usage examples for a parse error. The message adds the first and the last backtick.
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
        // Whether the scope has any edges depends on neither the leader nor the seed, so n1 and 0
        // are placeholders.
        validate_edges(self.scope.edges(count, Some(Node(1)), 0))
    }
}

/// The tap that selects up to `connections_max` connections on `edges`, and keeps their packets.
#[derive(Debug)]
struct HoldTap {
    edges: BTreeSet<Edge>,
    connections_max: usize,
    state: Mutex<HeldPackets>,
}

/// The edge and the ports of one direction of a connection.
type Flow = (Edge, [u16; 2]);

/// The fields that a packet shares with its retransmissions.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PacketIdentity {
    flow: Flow,
    /// The value of [`Segment::tcp`].
    header: (u32, u32, u8),
    payload_bytes: usize,
}

/// The connections that a tap has selected, and their packets.
#[derive(Debug, Default)]
struct HeldPackets {
    /// The number of messages that still pass before a connection is selected.
    messages_to_skip: u64,
    /// For each held connection, the direction in which it was selected.
    connections: BTreeSet<Flow>,
    /// The packets that have been held, including those that were released.
    seen: BTreeSet<PacketIdentity>,
    /// The packets that still await delivery, in the order of their arrival.
    packets: Vec<(Edge, Vec<u8>)>,
}

impl Tap for HoldTap {
    fn inspect(&self, segment: &Segment<'_>) -> TapVerdict {
        let Some(header) = segment.tcp else {
            return TapVerdict::Forward;
        };
        let edge = segment.edge;
        let [source, destination] = segment.ports;
        let flow = (edge, segment.ports);
        let reverse = (edge.reversed(), [destination, source]);

        // A connection that is not held yet is selected by sending data on one of the edges.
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

        let identity = PacketIdentity {
            flow,
            header,
            payload_bytes: segment.payload,
        };
        // Keep one copy of each packet. A retransmission is withheld without being kept.
        if held.seen.len() < PACKETS_MAX && !held.seen.contains(&identity) {
            held.seen.insert(identity);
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

/// Installs the tap, and removes it after the fault's duration, which delivers the held packets.
pub(super) fn inject(pending: Injection<'_, Pending>, fault: &Hold) -> FaultResult {
    let context = pending.context;
    let network = context.network()?;
    let edges = pending.targets.edges(&fault.scope)?;

    let tap = Arc::new(HoldTap {
        edges: edges.clone(),
        connections_max: fault.connections.into(),
        state: Mutex::new(HeldPackets {
            messages_to_skip: context.seed() % SKIPPED_MAX,
            ..HeldPackets::default()
        }),
    });
    let is_installed = network.tap(context.id(), tap.clone());
    if !is_installed {
        return Err(Abort::skipped("holding a connection needs the switch"));
    }

    // The edges are not reported, because other connections on them still work.
    let action = format!("hold {}", counted(tap.connections_max, "connection"));
    let nodes = nodes_on(edges.iter().copied());
    let announced = pending.announce_with_edges(nodes, Vec::new(), &action);

    let mut active = announced.activate();
    let senders = senders(&edges);
    while tap.confirmation().is_none() {
        // Nodes that other faults keep down send nothing, so the duration starts again.
        active.timer.postpone_if_down(&senders);
        if active.timer.is_over() {
            break;
        }
        context.wait_to_poll();
    }
    if let Some(proof) = tap.confirmation() {
        active.confirm(&proof);
    }

    active.await_healing();
    network.untap(context.id());
    Ok(match tap.confirmation() {
        Some(proof) => Outcome::healed(FaultEffect::Installed(proof)),
        None => Outcome::no_effect("no TCP connection sent data"),
    })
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
