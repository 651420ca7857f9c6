//! Executes `gate`, `release` and `drop`.

use std::{collections::BTreeSet, time::Duration};

use super::{
    Engine,
    injection::ACTION_TIMEOUT,
    outcome::{Break, Flow, Outcome},
};
use crate::{
    fault::{ActionSpec, FaultSpec},
    network::gates::Gates,
    node::Edge,
    step::{Template, gate_of},
    text::counted,
};

/// The number of answers that fit into an election. Raft needs an order of magnitude between them.
const REPLIES_PER_ELECTION: u32 = 10;
/// The number of answers that fit into a request's timeout. A quorum's write takes several.
const REPLIES_PER_REQUEST: u32 = 50;
/// The silence after which a node's answer counts as complete.
const QUIET: Duration = Duration::from_millis(5);

impl Engine<'_> {
    /// Executes `gate`. The new links close before the old ones open, so no message slips through.
    pub(super) fn set_gate(&mut self, links: Option<&Template>) -> Outcome {
        let mut closed = None;
        if let Some(links) = links {
            let fault = self.resolve_fault(&gate_of(links))?;
            closed = Some(self.close_gate(&fault)?);
        }
        let previous = std::mem::replace(&mut self.gate, closed);
        self.heal_faults(previous.as_slice())?;
        let edges = closed.map_or(0, |id| self.cluster.fault(id).edges.len());
        Ok(format!("{} closed", counted(edges, "edge")))
    }

    /// Injects the gate `fault`, waits until it is closed, and returns its id.
    pub(super) fn close_gate(&mut self, fault: &FaultSpec) -> Flow<u32> {
        let id = self.start_fault(fault, None, None)?;
        let is_closed = |engine: &Self| !engine.cluster.fault(id).edges.is_empty();
        self.until_deadline(ACTION_TIMEOUT, |engine| {
            is_closed(engine) || engine.is_settled(id)
        })?;
        if !is_closed(self) {
            return Err(Break::Missed(self.cluster.fault(id).outcome));
        }
        self.mark();
        Ok(id)
    }

    /// Executes `release`. With a `count`, it first waits for that many messages on each link.
    pub(super) fn release(&mut self, count: Option<usize>, links: &Template) -> Outcome {
        let edges = self.closed_edges(links)?;
        if let Some(count) = count {
            self.for_at_most(self.election_time(), |engine| {
                edges
                    .iter()
                    .all(|edge| engine.waiting(&[*edge].into()) >= count)
            })?;
        }
        let released = self.deliver(&edges, count.unwrap_or(usize::MAX))?;
        self.note_action();
        let outcome = format!("{} delivered", counted(released, "message"));
        match count.map(|count| count * edges.len()) {
            Some(wanted) if released < wanted => Err(self.setback(format!(
                "{outcome} instead of {wanted}; wait for more first, or omit the count"
            ))),
            _ => Ok(outcome),
        }
    }

    /// Executes `drop`.
    pub(super) fn discard(&mut self, links: &Template) -> Outcome {
        let edges = self.closed_edges(links)?;
        let dropped = self.gates()?.discard(&edges);
        Ok(format!("{} dropped", counted(dropped, "message")))
    }

    /// Delivers up to `limit` held messages of each of `edges`, and gives their receivers time to
    /// answer. Returns the number of delivered messages.
    fn deliver(&mut self, edges: &BTreeSet<Edge>, limit: usize) -> Flow<usize> {
        let mut awaited = Vec::new();
        for edge in edges
            .iter()
            .filter(|edge| self.waiting(&[**edge].into()) > 0)
        {
            let back = BTreeSet::from([edge.reversed()]);
            awaited.push((self.arrived(&back), back));
        }
        let released = self.gates()?.release(edges, limit);
        if released > 0 {
            self.for_at_most(self.reply_time(), |engine| {
                awaited
                    .iter()
                    .all(|(before, back)| engine.arrived(back) > *before)
            })?;
            self.for_at_most(QUIET, |_| false)?;
        }
        Ok(released)
    }

    /// Returns the time within which a node answers a message, if it answers at all. It is real
    /// time, because the nodes' timers keep running on a busy machine.
    pub(super) fn reply_time(&self) -> Duration {
        if self.model.topology.has_leader {
            self.election_time() / REPLIES_PER_ELECTION
        } else {
            self.limits.request / REPLIES_PER_REQUEST
        }
    }

    pub(super) fn gates(&self) -> Flow<&dyn Gates> {
        let gates = self.cluster.gates();
        gates.ok_or_else(|| Break::Missed("a gate needs the switch".to_owned()))
    }

    pub(super) fn is_closed(&self, edge: Edge) -> bool {
        self.cluster
            .gates()
            .is_some_and(|gates| gates.is_closed(edge))
    }

    pub(super) fn arrived(&self, edges: &BTreeSet<Edge>) -> usize {
        self.cluster.gates().map_or(0, |gates| gates.arrived(edges))
    }

    pub(super) fn waiting(&self, edges: &BTreeSet<Edge>) -> usize {
        self.cluster.gates().map_or(0, |gates| gates.waiting(edges))
    }

    /// Returns the edges of `links` that are closed. The step is missed if there is none.
    fn closed_edges(&mut self, links: &Template) -> Flow<BTreeSet<Edge>> {
        let ActionSpec::Gate(gate) = self.resolve_fault(&gate_of(links))?.action else {
            unreachable!("the notation begins with `gate`");
        };
        // The links now list their nodes, so they need neither a leader nor a seed.
        let count = self.model.topology.count();
        let edges = gate
            .links
            .iter()
            .flat_map(|links| links.edges(count, None, 0));
        let closed = BTreeSet::from_iter(edges.filter(|edge| self.is_closed(*edge)));
        if closed.is_empty() {
            return Err(Break::Missed(format!(
                "no gate holds `{links}`; add `gate {links}` first"
            )));
        }
        Ok(closed)
    }
}
