//! Partitions: proven by packets that met the cut.

use std::{collections::BTreeSet, time::Instant};

use super::Shape;
use crate::{
    fault::injection::{Abort, FaultResult, Injection},
    grudge::Grudge,
    lever::Order,
    network::{CutId, Network, NetworkError, last_attempt},
    node::{Edge, Endpoint, Node},
    proof::{Dropped, Effect, Proof},
    sync::millis,
};

/// Heals a cut: what it dropped, and whether nothing of it is left.
///
/// How long TCP's own back-off outlasts it is told besides, where nothing bounds it and a
/// connection waits: who did not count that would blame the target for it. It is read, not waited
/// for: the cut is over.
pub(crate) fn heal(
    network: &dyn Network,
    cut: CutId,
    grudge: &Grudge,
) -> Result<(Dropped, bool), Abort> {
    let healing = Instant::now();
    let mut dropped = network.heal(cut).map_err(|error| failed_heal(&error))?;
    let healed = !network.cuts().contains(&cut);
    if dropped.total() > 0 && !network.bounds_tcp_backoff() {
        let last = last_attempt(network, grudge.edges()).map_err(|error| Abort {
            healed,
            ..Abort::failed(format!("how long TCP's back-off lasts is unknown: {error}"))
        })?;
        dropped.resumed_after_ms = last.map(|last| millis(last.saturating_duration_since(healing)));
    }
    Ok((dropped, healed))
}

/// A heal that has no counts to tell. Where somebody else removed the rules, nothing is left.
pub(crate) fn failed_heal(error: &NetworkError) -> Abort {
    match error {
        NetworkError::Disturbed { .. } => Abort::failed(error.to_string()),
        _ => Abort::unhealed(format!("healing failed: {error}")),
    }
}

impl Injection<'_> {
    pub(crate) fn cut(&mut self, _: &BTreeSet<Node>, shape: &Shape) -> FaultResult {
        let grudge = shape.grudge(self.node_count(), &self.leaders);
        let grudge = &grudge.unwrap_or_default();
        if grudge.is_empty() {
            return Err(Abort::skipped("it would cut nothing"));
        }
        let network = self.network("that can be cut")?;
        let whom = if self.role_holders.is_empty() {
            nodes(grudge.edges())
        } else {
            self.role_holders.clone()
        };
        self.injecting(whom, grudge.edges().collect(), &format!("cut {grudge}"));
        let cut = self.install_cut(network, grudge)?;
        self.mark_in_force();
        self.await_first_drop(network, cut, grudge);
        self.await_healing();
        let (dropped, healed) = heal(network, cut, grudge)?;
        if dropped.total() == 0 {
            let why = "no packet met the cut while it was there".to_owned();
            return Ok((Effect::NoEffect(why), healed));
        }
        let proof = Proof::Cut(dropped);
        self.installed(&proof);
        Ok((Effect::Installed(proof), healed))
    }

    pub(crate) fn install_cut(
        &mut self,
        network: &dyn Network,
        grudge: &Grudge,
    ) -> Result<CutId, Abort> {
        let heal = |id| network.heal(CutId(id)).map(drop);
        let cut = network.cut(grudge);
        cut.map_err(|error| self.failed_install("cutting", &error, heal))
    }

    /// The end of a fault that a network refused: where a part of it is in force nevertheless, that
    /// is healed when its time is over, as all of it would have been.
    pub(crate) fn failed_install(
        &mut self,
        what: &str,
        error: &NetworkError,
        heal: impl FnOnce(u64) -> Result<(), NetworkError>,
    ) -> Abort {
        let why = format!("{what} failed: {error}");
        let NetworkError::Half { id, .. } = error else {
            return Abort::failed(why);
        };
        self.mark_in_force();
        self.await_healing();
        let later = match heal(*id) {
            Ok(()) => Abort::failed("it was healed later".to_owned()),
            Err(error) => failed_heal(&error),
        };
        let why = format!("{why}; {}", later.why);
        Abort { why, ..later }
    }

    /// Announces the proof as soon as there is one.
    fn await_first_drop(&mut self, network: &dyn Network, cut: CutId, grudge: &Grudge) {
        let edges: BTreeSet<Edge> = grudge.edges().collect();
        let senders = senders(&edges);
        while !self.is_over_unmet(&senders) {
            match network.dropped(cut) {
                Ok(dropped) if dropped.total() > 0 => {
                    self.installed(&Proof::Cut(dropped));
                    return;
                }
                // A backend that cannot count now may do so at the end; that count decides.
                Ok(_) | Err(_) => self.wait_to_poll_after(network.look_interval()),
            };
            if let Some(round) = self.next_trigger() {
                self.trigger_traffic(&edges, round);
            }
        }
    }

    /// Has somebody talk across these edges, over which nobody has sent anything: who is told to
    /// begin an election asks everybody for their votes.
    pub(crate) fn trigger_traffic(&mut self, edges: &BTreeSet<Edge>, round: usize) {
        let Some(admin) = self.injector.levers.admin.as_deref() else {
            return;
        };
        let leader = self.injector.observer.leader();
        let between = edges.iter().filter(|edge| edge.to != Endpoint::Clients);
        let senders: BTreeSet<Node> = between.filter_map(|edge| edge.from.node()).collect();
        let followers = senders.iter().filter(|node| Some(**node) != leader);
        let followers: Vec<Node> = followers.copied().collect();
        if followers.is_empty() || round >= 2 * followers.len() {
            return;
        }
        let candidate = followers[round % followers.len()];
        self.record_trigger(&format!("{candidate} told to begin an election"));
        // Whoever refuses is followed by the next one.
        let _ = admin.order(candidate, &Order::Campaign);
    }
}

/// Who has to run for a packet to go over one of these edges; nobody, where clients send too.
pub(crate) fn senders(edges: &BTreeSet<Edge>) -> BTreeSet<Node> {
    let senders = edges.iter().map(|edge| edge.from.node());
    let senders: Option<BTreeSet<Node>> = senders.collect();
    senders.unwrap_or_default()
}

/// The nodes that are at an end of these edges.
pub(crate) fn nodes(edges: impl Iterator<Item = Edge>) -> Vec<Node> {
    let named = edges.flat_map(|edge| [edge.from, edge.to]);
    let named: BTreeSet<Node> = named.filter_map(Endpoint::node).collect();
    named.into_iter().collect()
}
