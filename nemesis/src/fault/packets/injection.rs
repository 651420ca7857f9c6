//! Injection of packet faults. A fault is confirmed once each of its effects, such as delay or
//! loss, has affected a packet. The network backend calls these effects a *shaping*.

use std::collections::BTreeSet;

use super::Packets;
use crate::{
    fault::{
        PacketEffect,
        injection::{
            Active, FaultResult, Injection, Outcome, Pending,
            stimulus::{self, StimulusSchedule},
        },
        network::{failed_heal, failed_install, nodes_on, senders},
    },
    network::{Network, PacketFaultId},
    node::Edge,
    proof::{Confirmation, FaultEffect, Shaped},
    text::{counted, joined},
};

/// Applies the fault's effects to its edges, and removes them after its duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &Packets) -> FaultResult {
    let context = pending.context;
    let Packets { scope, shaping } = fault;
    let edges = pending.targets.edges(scope)?;
    let network = context.network()?;

    let action = format!("apply {shaping} to {}", counted(edges.len(), "edge"));
    let nodes = nodes_on(edges.iter().copied());
    let announced = pending.announce_with_edges(nodes, edges.iter().copied().collect(), &action);
    let id = match network.shape(&edges, shaping, context.packet_seed()) {
        Ok(id) => id,
        Err(error) => {
            let remove = |id| network.unshape(PacketFaultId(id)).map(drop);
            return Err(failed_install(announced, "packet fault", &error, remove));
        }
    };

    let mut active = announced.activate();
    await_effects(&mut active, network, id, &edges);

    let mut healing = active.await_healing();
    let shaped = network.unshape(id).map_err(|error| failed_heal(&error))?;
    let healed = !network.shapings().contains(&id);
    let effect = match missing_effects(&shaped) {
        Some(reason) => FaultEffect::NoEffect(reason),
        None => FaultEffect::Installed(Confirmation::Shaped(shaped)),
    };

    // The last effect may have hit a packet after the last poll.
    healing.confirm_if_installed(&effect);
    Ok(Outcome { effect, healed })
}

/// Polls the packet counts until it is time to heal, and confirms the fault once every effect has
/// hit a packet. Until then, periodically applies a stimulus: an action that provokes the missing
/// traffic.
fn await_effects(
    active: &mut Injection<'_, Active>,
    network: &dyn Network,
    id: PacketFaultId,
    edges: &BTreeSet<Edge>,
) {
    let senders = senders(edges);
    let mut stimuli = StimulusSchedule::new(active.context);
    loop {
        // Nodes that other faults keep down send nothing, so the duration starts again.
        active.timer.postpone_if_down(&senders);
        if active.timer.is_over() {
            return;
        }

        // A failed read of the counters is not fatal, because the final count decides.
        let counts = network.shaped(id).ok();
        if let Some(counts) = &counts
            && missing_effects(counts).is_none()
        {
            active.confirm(&Confirmation::Shaped(counts.clone()));
            return;
        }

        // A partition may be dropping all the traffic that this fault could affect.
        let is_idle = counts.iter().any(|counts| counts.total().packets == 0);
        if is_idle && !network.cuts().is_empty() {
            active.timer.postpone();
        }

        active.context.wait_for(network.look_interval());
        let round = stimuli.poll();
        if let Some((counts, round)) = counts.zip(round) {
            // `refuse` affects only new connections, so make the nodes reconnect. On idle edges, an
            // election produces traffic.
            if counts.missing().contains(&PacketEffect::Refuse) {
                stimulus::reset_connections(active, network, edges);
            } else if is_idle {
                stimulus::request_election(active, edges, round);
            }
        }
    }
}

/// Returns the reason to report the fault as having no effect, if one of its effects (such as delay
/// or loss) affected no packet. A fault is confirmed only if each of its effects affected one.
fn missing_effects(shaped: &Shaped) -> Option<String> {
    let missing = joined(shaped.missing(), " or ");
    (!missing.is_empty())
        .then(|| format!("no packet was affected by the injected {missing} ({shaped})"))
}
