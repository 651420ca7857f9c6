//! Packet faults, such as `packets n1 n2: delay 50ms ±10ms, loss 20%`.
//!
//! | scope | affected directed edges |
//! |---|---|
//! | `all`, `leader`, `n1 n2` | both directions between these nodes and every other node |
//! | `n1 n2 -> n3`, `clients -> n1` | from each endpoint on the left to each on the right |

pub(crate) mod generators;
pub(crate) mod injection;
pub(crate) mod probe;

use std::{collections::BTreeSet, fmt, time::Duration};

use super::{
    notation::{NotationError, name_set},
    parameters::{FaultParameters, InvalidFault, validate_edges},
    target::{Targets, targets},
};
use crate::{
    grudge::product,
    node::{Edge, Endpoint, Node},
    shaping::{PacketEffect, Shaping},
    text::spaced,
};

/// A fault that applies effects such as delay or loss to the packets on some edges.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packets {
    /// The affected edges.
    pub scope: Scope,
    /// The effects to apply.
    pub shaping: Shaping,
}

/// The longest delay that counts as normal latency between the nodes of one cluster.
const BACKGROUND_LATENCY_MAX: Duration = Duration::from_millis(10);

impl Packets {
    /// Returns true if the only effect is a delay of at most 10 ms between all nodes.
    pub(super) fn is_background_latency(&self) -> bool {
        let longest = self
            .shaping
            .delay()
            .map(|(shortest, jitter)| shortest + jitter);
        self.scope == Scope::Around(Targets::All)
            && self.shaping.effects().eq([PacketEffect::Delay])
            && longest.is_some_and(|longest| longest <= BACKGROUND_LATENCY_MAX)
    }
}

/// The directed edges that a packet fault affects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scope {
    /// All edges between one of these nodes and any other node. Client traffic is not affected.
    Around(Targets),
    /// The edges from each sender to each receiver.
    Between {
        /// The senders.
        from: BTreeSet<Endpoint>,
        /// The receivers.
        to: BTreeSet<Endpoint>,
    },
}

impl Scope {
    /// Returns the affected edges in a cluster of `count` nodes. Roles are resolved with
    /// [`Targets::resolve`].
    pub fn edges(&self, count: u16, leader: Option<Node>, seed: u64) -> BTreeSet<Edge> {
        let pairs: Vec<Edge> = match self {
            Self::Around(targets) => {
                let around = targets.resolve(count, leader, seed);
                let to_all = |node: Node| Node::first(count).map(move |to| Edge::new(node, to));
                let outgoing = around.into_iter().flat_map(to_all);
                outgoing.flat_map(|edge| [edge, edge.reversed()]).collect()
            }
            Self::Between { from, to } => product(from, to).collect(),
        };
        let without_loops = pairs.into_iter().filter(|edge| edge.from != edge.to);
        without_loops.collect()
    }

    /// Returns the nodes that the scope names explicitly.
    pub fn named(&self) -> BTreeSet<Node> {
        match self {
            Self::Around(Targets::Nodes(nodes)) => nodes.clone(),
            Self::Around(_) => BTreeSet::new(),
            Self::Between { from, to } => from.union(to).filter_map(|end| end.node()).collect(),
        }
    }
}

impl fmt::Display for Packets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "packets {}: {}", self.scope, self.shaping)
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Around(targets) => targets.fmt(f),
            Self::Between { from, to } => write!(f, "{} -> {}", spaced(from), spaced(to)),
        }
    }
}

/// Usage examples for a parse error. The message adds the first and the last backtick.
const FORM: &str = "packets n1 n2: delay 50ms` or `packets leader: loss 20%` or \
                    `packets clients -> n1: rate 1mbit";
/// Usage examples for a scope that names `clients` without a direction.
const CLIENTS: &str = "packets clients -> n1: loss 20%` (`clients` requires a direction) or \
                       `packets n1 n2 -> clients: delay 50ms";

/// Parses a scope. `form` is the usage example for the error.
pub(super) fn scope(text: &str, form: &'static str) -> Result<Scope, NotationError> {
    Ok(match text.split_once("->") {
        Some((from, to)) => Scope::Between {
            from: name_set(from, form)?,
            to: name_set(to, form)?,
        },
        None if text.split_whitespace().any(|word| word == "clients") => {
            return Err(NotationError::Form(CLIENTS));
        }
        None => Scope::Around(targets(text.trim(), form)?),
    })
}

impl FaultParameters for Packets {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (edges, shaping) = text.split_once(':').ok_or(NotationError::Form(FORM))?;
        Ok(Self {
            scope: scope(edges, FORM)?,
            shaping: shaping.parse()?,
        })
    }

    fn named(&self) -> BTreeSet<Node> {
        self.scope.named()
    }

    fn needs_leader(&self) -> bool {
        matches!(&self.scope, Scope::Around(targets) if targets.need_leader())
    }

    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        // The result does not depend on which node is the leader.
        let leader = Node::first(count).next();
        validate_edges(self.scope.edges(count, leader, 0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edges(scope: &str, count: u16) -> Vec<String> {
        let packets = Packets::read("packets", &format!("{scope}: loss 1%")).unwrap();
        let edges = packets.scope.edges(count, Some(Node(2)), 0);
        edges.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn scope_resolves_to_exact_edges() {
        assert_eq!(
            edges("leader", 3),
            ["n1 -> n2", "n2 -> n1", "n2 -> n3", "n3 -> n2"]
        );
        assert_eq!(edges("all", 3).len(), 6);
        assert_eq!(
            edges("n1 n2", 4).len(),
            10,
            "only the n3/n4 pair is unaffected"
        );
        assert_eq!(
            edges("clients n1 -> n1 n2", 2),
            ["clients -> n1", "clients -> n2", "n1 -> n2"]
        );
        assert!(edges("all", 1).is_empty());
    }

    #[test]
    fn leader_scope_is_empty_without_a_leader() {
        let packets = Packets::read("packets", "leader: loss 1%").unwrap();
        assert!(packets.scope.edges(3, None, 0).is_empty());
    }
}
