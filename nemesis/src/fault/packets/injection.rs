//! Packet faults: proven when each effect planned has met a packet.

use std::{collections::BTreeSet, time::Duration};

use super::Packets;
use crate::{
    fault::{
        PacketEffect,
        injection::{Abort, FaultResult, Injection},
        partition::injection::{failed_heal, nodes, senders},
    },
    network::{Network, PacketSeed, ShapingId},
    node::{Edge, Node},
    proof::{Effect, Proof, Shaped},
    text::joined,
};

/// How long connections are reset: each end has something to say within it, or to acknowledge.
const RESETTING: Duration = Duration::from_millis(100);

impl Injection<'_> {
    pub(crate) fn shape(&mut self, _: &BTreeSet<Node>, fault: &Packets) -> FaultResult {
        let Packets { scope, shaping } = fault;
        let leader = self.leaders.first().copied();
        let edges = &scope.edges(self.node_count(), leader, self.seed_of(Node(0)));
        if edges.is_empty() {
            return Err(Abort::skipped("there is no such edge in this cluster"));
        }
        let network = self.network("whose packets can be shaped")?;
        let what = format!("{shaping} on {} edges", edges.len());
        self.injecting(
            nodes(edges.iter().copied()),
            edges.iter().copied().collect(),
            &what,
        );

        let heal = |id| network.unshape(ShapingId(id)).map(drop);
        let id = network.shape(edges, shaping, self.packet_seed());
        let id = id.map_err(|error| self.failed_install("shaping", &error, heal))?;
        self.mark_in_force();
        self.await_effects(network, id, edges);
        self.await_healing();
        let shaped = network.unshape(id).map_err(|error| failed_heal(&error))?;
        let healed = !network.shapings().contains(&id);
        if let Some(why) = unproven(&shaped) {
            return Ok((Effect::NoEffect(why), healed));
        }
        let proof = Proof::Shaped(shaped);
        self.installed(&proof);
        Ok((Effect::Installed(proof), healed))
    }

    /// Announces the proof as soon as there is one.
    fn await_effects(&mut self, network: &dyn Network, id: ShapingId, edges: &BTreeSet<Edge>) {
        let senders = senders(edges);
        while !self.is_over_unmet(&senders) {
            let shaped = network.shaped(id);
            if let Ok(shaped) = &shaped
                && unproven(shaped).is_none()
            {
                self.installed(&Proof::Shaped(shaped.clone()));
                return;
            }
            // A backend that cannot count now may do so at the end; that count decides.
            self.wait_to_poll_after(network.look_interval());
            let (Ok(shaped), Some(round)) = (shaped, self.next_trigger()) else {
                continue;
            };
            if shaped.missing().contains(&PacketEffect::Refuse) {
                self.trigger_connections(network, edges);
            } else if shaped.total().packets == 0 {
                self.trigger_traffic(edges, round);
            }
        }
    }

    /// Resets the connections over these edges, so that they are opened anew.
    fn trigger_connections(&mut self, network: &dyn Network, edges: &BTreeSet<Edge>) {
        let all = "reset 100%".parse().expect("a shaping");
        let Ok(id) = network.shape(edges, &all, self.packet_seed()) else {
            return;
        };
        self.record_trigger("open connections reset");
        self.wait_to_poll_after(RESETTING);
        // What is left of it is healed, and told, with all others at the end.
        let _ = network.unshape(id);
    }

    fn packet_seed(&self) -> PacketSeed {
        let (seed, fault) = (self.injector.seed, self.planned.id);
        PacketSeed { seed, fault }
    }
}

/// Why these counts prove nothing, if so: a fault that was to do two things has to do both.
fn unproven(shaped: &Shaped) -> Option<String> {
    let missing = joined(shaped.missing(), ", nor with ");
    (!missing.is_empty())
        .then(|| format!("no packet met with {missing} while it was there ({shaped})"))
}
