//! Injection of packet faults. A fault is confirmed once each of its effects, such as delay or
//! loss, has affected a packet.

use std::{collections::BTreeSet, time::Duration};

use super::Packets;
use crate::{
    fault::{
        PacketEffect, Scope, Targets,
        injection::{Abort, FaultResult, Injection, Stimulus},
        partition::injection::{failed_heal, nodes, senders},
    },
    network::{Network, PacketFaultId, PacketSeed},
    node::{Edge, Node},
    proof::{Confirmation, FaultEffect, Shaped},
    text::{counted, joined},
};

/// How long the reset stimulus lasts: long enough for each connection to carry data or an ACK.
const RESET_DURATION: Duration = Duration::from_millis(100);

impl Injection<'_> {
    pub(crate) fn shape(&mut self, _: &BTreeSet<Node>, fault: &Packets) -> FaultResult {
        let Packets { scope, shaping } = fault;
        let edges = &self.edges_of(scope)?;
        let network = self.network()?;
        let action = format!("apply {shaping} to {}", counted(edges.len(), "edge"));
        self.injecting(
            nodes(edges.iter().copied()),
            edges.iter().copied().collect(),
            &action,
        );

        let heal = |id| network.unshape(PacketFaultId(id)).map(drop);
        let id = network.shape(edges, shaping, self.packet_seed());
        let id = id.map_err(|error| self.failed_install("packet fault", &error, heal))?;
        self.mark_active();
        self.await_effects(network, id, edges);
        self.await_healing();
        let shaped = network.unshape(id).map_err(|error| failed_heal(&error))?;
        let healed = !network.shapings().contains(&id);
        if let Some(reason) = missing_effects(&shaped) {
            return Ok((FaultEffect::NoEffect(reason), healed));
        }
        let proof = Confirmation::Shaped(shaped);
        self.installed(&proof);
        Ok((FaultEffect::Installed(proof), healed))
    }

    /// Resolves `scope` to its edges, and skips the fault if there are none.
    pub(crate) fn edges_of(&self, scope: &Scope) -> Result<BTreeSet<Edge>, Abort> {
        let scope = match scope {
            Scope::Around(targets) => &Scope::Around(Targets::Nodes(self.resolve(targets))),
            between @ Scope::Between { .. } => between,
        };
        // The scope now lists its nodes, so it needs neither a leader nor a seed.
        let edges = scope.edges(self.node_count(), None, 0);
        if edges.is_empty() {
            return Err(Abort::skipped("the fault matches no edge in this cluster"));
        }
        Ok(edges)
    }

    /// Polls the packet counts and reports the fault as confirmed once every effect has hit a
    /// packet.
    fn await_effects(&mut self, network: &dyn Network, id: PacketFaultId, edges: &BTreeSet<Edge>) {
        let senders = senders(edges);
        while !self.is_over_unless_postponed(&senders) {
            let shaped = network.shaped(id);
            if let Ok(shaped) = &shaped
                && missing_effects(shaped).is_none()
            {
                self.installed(&Confirmation::Shaped(shaped.clone()));
                return;
            }
            // A partition may be dropping all the traffic that this fault could affect.
            let is_idle = shaped
                .as_ref()
                .is_ok_and(|counts| counts.total().packets == 0);
            if is_idle && !network.cuts().is_empty() {
                self.postpone();
            }
            // A failed read of the counters is not fatal, because the final count decides.
            self.wait_to_poll_after(network.look_interval());
            let (Ok(shaped), Some(round)) = (shaped, self.next_stimulus()) else {
                continue;
            };
            if shaped.missing().contains(&PacketEffect::Refuse) {
                self.force_reconnects(network, edges);
            } else if shaped.total().packets == 0 {
                self.force_traffic(edges, round);
            }
        }
    }

    /// Resets the open connections on `edges`, which forces the nodes to reconnect.
    fn force_reconnects(&mut self, network: &dyn Network, edges: &BTreeSet<Edge>) {
        let reset = "reset 100%".parse().expect("the notation is valid");
        let Ok(id) = network.shape(edges, &reset, self.packet_seed()) else {
            return;
        };
        self.record_stimulus(Stimulus::ConnectionReset);
        self.wait_to_poll_after(RESET_DURATION);
        // If this fails, the injector retries and reports it at the end of the run.
        let _ = network.unshape(id);
    }

    pub(crate) fn packet_seed(&self) -> PacketSeed {
        let seed = self.driver.seed;
        let fault = self.planned.id;
        PacketSeed { seed, fault }
    }
}

/// Returns the reason to report the fault as having no effect, if one of its effects (such as delay
/// or loss) affected no packet. A fault is confirmed only if each of its effects affected one.
fn missing_effects(shaped: &Shaped) -> Option<String> {
    let missing = joined(shaped.missing(), " or ");
    (!missing.is_empty())
        .then(|| format!("no packet was affected by the injected {missing} ({shaped})"))
}
