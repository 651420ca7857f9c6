//! The `gate` fault, which holds all messages on some links while their connections stay open. It
//! is confirmed once it holds a message. Only the switch, ordeal's user-space network, has gates.

use std::{collections::BTreeSet, fmt, time::Duration};

use super::{
    Scope,
    injection::{Abort, FaultResult, Injection, Outcome, Pending},
    network::nodes_on,
    notation::NotationError,
    packets::scope,
    parameters::{FaultParameters, InvalidFault, validate_edges},
};
use crate::{
    node::Node,
    proof::{Confirmation, FaultEffect},
    text::{counted, joined},
};

/// Usage examples for a parse error. The message adds the first and the last backtick.
const FORM: &str = "gate n1` or `gate n1 -> n2 n3` or `gate n1 -> n2, n3";
/// The interval between checks for the first held message. It delays only the confirmation.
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
        // Whether a link has any edges depends on neither the leader nor the seed, so n1 and 0 are
        // placeholders.
        all.try_for_each(|links| validate_edges(links.edges(count, Some(Node(1)), 0)))
    }
}

/// Closes the gate on the fault's links, and opens it after the fault's duration.
pub(super) fn inject(pending: Injection<'_, Pending>, fault: &Gate) -> FaultResult {
    let context = pending.context;
    let gates = context.network()?.gates();
    let gates = gates.ok_or_else(|| Abort::skipped("a gate needs the switch"))?;
    let mut edges = BTreeSet::new();
    for links in &fault.links {
        edges.extend(pending.targets.edges(links)?);
    }

    // The backend's counters include the messages of earlier gates. Subtract only those that were
    // delivered: a message that an earlier gate still holds is now held by this gate too.
    let passed = gates.arrived(&edges).saturating_sub(gates.waiting(&edges));
    let confirmation = || {
        let messages = gates.arrived(&edges) - passed;
        let edges = edges.iter().copied().collect();
        (messages > 0).then_some(Confirmation::Gated { edges, messages })
    };

    // The gate is closed before the fault is announced, because a scenario continues as soon as it
    // sees the announcement, and relies on the gate from then on.
    gates.close(context.id(), &edges);
    let action = format!("hold the messages on {}", counted(edges.len(), "edge"));
    let nodes = nodes_on(edges.iter().copied());
    let announced = pending.announce_with_edges(nodes, edges.iter().copied().collect(), &action);

    let mut active = announced.activate();
    while confirmation().is_none() && !active.timer.is_over() {
        context.wait_for(POLL_INTERVAL);
    }
    if let Some(proof) = confirmation() {
        active.confirm(&proof);
    }

    active.await_healing();
    gates.open(context.id());
    Ok(match confirmation() {
        Some(proof) => Outcome::healed(FaultEffect::Installed(proof)),
        None => Outcome::no_effect("no message reached the gate"),
    })
}
