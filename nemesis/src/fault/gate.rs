//! The `gate` fault, which holds all messages on some links while their connections stay open. It
//! is confirmed once it holds a message.

use std::{collections::BTreeSet, fmt, time::Duration};

use super::{
    Scope,
    injection::{Abort, FaultResult, Injection},
    notation::NotationError,
    packets::scope,
    parameters::{FaultParameters, InvalidFault, validate_edges},
    partition::injection::nodes,
};
use crate::{
    node::Node,
    proof::{Confirmation, FaultEffect},
    text::{counted, joined},
};

const FORM: &str = "gate n1` or `gate n1 -> n2 n3` or `gate n1 -> n2, n3";
/// The interval between checks for the first message. No step depends on it.
const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// A fault that holds messages until it is healed, or until steps release them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gate {
    /// The links that it closes.
    pub links: Vec<Scope>,
}

impl fmt::Display for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "gate {}", joined(&self.links, ", "))
    }
}

impl FaultParameters for Gate {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let links = text.split(',').map(|links| scope(links, FORM));
        Ok(Self {
            links: links.collect::<Result<_, _>>()?,
        })
    }

    fn named(&self) -> BTreeSet<Node> {
        self.links.iter().flat_map(Scope::named).collect()
    }

    fn needs_leader(&self) -> bool {
        let mut all = self.links.iter();
        all.any(|links| matches!(links, Scope::Around(targets) if targets.need_leader()))
    }

    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        // The result does not depend on the leader or the seed.
        let mut all = self.links.iter();
        all.try_for_each(|links| validate_edges(links.edges(count, Some(Node(1)), 0)))
    }
}

impl Injection<'_> {
    pub(super) fn close_gate(&mut self, _: &BTreeSet<Node>, fault: &Gate) -> FaultResult {
        let gates = self.network()?.gates();
        let gates = gates.ok_or_else(|| Abort::skipped("a gate needs the switch"))?;
        let mut edges = BTreeSet::new();
        for links in &fault.links {
            edges.extend(self.edges_of(links)?);
        }
        // Messages that an earlier gate holds would have been delivered without this one.
        let departed = gates.arrived(&edges).saturating_sub(gates.waiting(&edges));
        let confirmation = || {
            let messages = gates.arrived(&edges) - departed;
            let edges = edges.iter().copied().collect();
            (messages > 0).then_some(Confirmation::Gated { edges, messages })
        };
        // Steps take the report of the edges to mean that the gate is closed.
        gates.close(self.planned.id, &edges);
        let action = format!("hold the messages on {}", counted(edges.len(), "edge"));
        let listed = edges.iter().copied();
        self.injecting(nodes(listed.clone()), listed.collect(), &action);
        self.mark_active();
        while confirmation().is_none() && !self.is_over() {
            self.wait_to_poll_after(POLL_INTERVAL);
        }
        if let Some(confirmation) = confirmation() {
            self.installed(&confirmation);
        }
        self.await_healing();
        gates.open(self.planned.id);
        let idle = || FaultEffect::NoEffect("no message reached the gate".to_owned());
        Ok((
            confirmation().map_or_else(idle, FaultEffect::Installed),
            true,
        ))
    }
}
