//! Executes `gate`, `release` and `drop`, which hold, deliver and discard single messages.
//!
//! A *gate* is a fault that closes links. A closed link holds its messages back instead of losing
//! them. An *edge* is one direction of a link.

use std::{collections::BTreeSet, time::Duration};

use super::{
    cluster::Cluster,
    outcome::{Break, Outcome, StepResult},
    resolver::Resolver,
    settings::ACTION_TIMEOUT,
    testbed::Testbed,
};
use crate::{
    fault::{ActionSpec, FaultSpec},
    node::Edge,
    step::{Template, gate_of},
    text::counted,
};

/// The time after a node's first reply within which the rest of the reply is expected.
const REPLY_TAIL: Duration = Duration::from_millis(5);

/// The gate that the last `gate` step closed. Each such step replaces it.
#[derive(Default)]
pub(super) struct CurrentGate {
    fault_id: Option<u32>,
}

impl CurrentGate {
    /// Executes `gate`. The new links close before the old ones open, so no message slips through.
    pub(super) fn replace(
        &mut self,
        testbed: &mut Testbed<'_>,
        gate: Option<FaultSpec>,
    ) -> Outcome {
        let previous = self.fault_id;
        self.fault_id = match gate {
            Some(gate) => Some(close_gate(testbed, gate)?),
            None => None,
        };
        testbed.heal_faults(previous.as_slice())?;

        let edge_count = |id| testbed.cluster().fault(id).edges.len();
        let edges = self.fault_id.map_or(0, edge_count);
        Ok(format!("{} closed", counted(edges, "edge")))
    }
}

/// Injects the fault `gate`, waits until its links are closed, and returns its id.
pub(super) fn close_gate(testbed: &mut Testbed<'_>, gate: FaultSpec) -> StepResult<u32> {
    let id = testbed.start_fault(gate);

    // The fault's status lists its edges only once they are closed.
    let is_closed = |cluster: &dyn Cluster| !cluster.fault(id).edges.is_empty();
    testbed.poller.until_deadline(ACTION_TIMEOUT, |cluster| {
        is_closed(cluster) || cluster.is_settled(id)
    })?;
    if !is_closed(testbed.cluster()) {
        return Err(Break::Missed(testbed.cluster().fault(id).outcome));
    }

    testbed.note_fault_change();
    Ok(id)
}

/// The closed edges among the links that a `release` or `drop` step names. There is at least one.
pub(super) struct ClosedLinks {
    edges: BTreeSet<Edge>,
}

impl ClosedLinks {
    /// Resolves `links`. The step is missed if none of them is closed.
    pub(super) fn resolve(
        links: &Template,
        testbed: &mut Testbed<'_>,
        resolver: &mut Resolver<'_>,
    ) -> StepResult<Self> {
        let ActionSpec::Gate(gate) = resolver.fault(testbed, &gate_of(links))?.action else {
            unreachable!("the notation begins with `gate`");
        };

        // The resolver has replaced all placeholders by nodes, so `edges` needs no leader (`None`),
        // and its seed (0) has no effect.
        let count = testbed.model().topology.count();
        let edges: BTreeSet<Edge> = gate
            .links
            .iter()
            .flat_map(|links| links.edges(count, None, 0))
            .filter(|edge| testbed.cluster().is_closed(*edge))
            .collect();

        if edges.is_empty() {
            return Err(Break::Missed(format!(
                "no gate holds `{links}`; add `gate {links}` first"
            )));
        }
        Ok(Self { edges })
    }

    /// Executes `release`. With a `count`, it first waits for that many messages on each edge.
    pub(super) fn release(&self, testbed: &mut Testbed<'_>, count: Option<usize>) -> Outcome {
        if let Some(count) = count {
            let limit = testbed.timing.election_time();
            testbed.poller.for_at_most(limit, |cluster| {
                let has_enough = |edge: &Edge| cluster.messages_held(&[*edge].into()) >= count;
                self.edges.iter().all(has_enough)
            })?;
        }

        let released = self.deliver(testbed, count.unwrap_or(usize::MAX))?;
        testbed.poller.note_action();

        let message = format!("{} delivered", counted(released, "message"));
        let wanted = count.unwrap_or(0) * self.edges.len();
        if released < wanted {
            return Err(Break::Failed(format!(
                "{message} instead of {wanted}; wait for more first, or omit the count"
            )));
        }
        Ok(message)
    }

    /// Executes `drop`.
    pub(super) fn discard(&self, cluster: &dyn Cluster) -> Outcome {
        let dropped = cluster.require_gates()?.discard(&self.edges);
        Ok(format!("{} dropped", counted(dropped, "message")))
    }

    /// Delivers up to `limit` held messages of each edge, and gives their receivers time to reply.
    /// Returns the number of delivered messages.
    fn deliver(&self, testbed: &mut Testbed<'_>, limit: usize) -> StepResult<usize> {
        let cluster = testbed.cluster();
        // Each edge that delivers something may cause a reply in the opposite direction. Watch for
        // those before the release, so that no reply is overlooked.
        let mut replies = Vec::new();
        for edge in &self.edges {
            if cluster.messages_held(&[*edge].into()) > 0 {
                replies.push(cluster.next_message_on([edge.reversed()].into()));
            }
        }

        let released = cluster.require_gates()?.release(&self.edges, limit);

        if released > 0 {
            let reply_time = testbed.timing.reply_time();
            testbed.poller.for_at_most(reply_time, |cluster| {
                replies.iter().all(|reply| reply.has_arrived(cluster))
            })?;
            testbed.poller.sleep(REPLY_TAIL)?;
        }
        Ok(released)
    }
}
