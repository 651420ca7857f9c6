//! Injection of partitions. A partition blocks a set of directed edges, which Jepsen calls a
//! *grudge*, and is confirmed once it has dropped a packet.

use std::collections::BTreeSet;

use super::Shape;
use crate::{
    fault::{
        Selector,
        injection::{
            Abort, Active, FaultResult, Injection, Outcome, Pending,
            stimulus::{self, StimulusSchedule},
        },
        network::{RemovedPartition, install_partition, nodes_on, remove_partition, senders},
    },
    grudge::Grudge,
    network::{Network, PartitionId},
    node::{Edge, Node},
    proof::{Confirmation, FaultEffect},
};

/// Blocks the edges of `shape`, and unblocks them after the fault's duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, shape: &Shape) -> FaultResult {
    let grudge = blocked_edges(&pending, shape);
    if grudge.is_empty() {
        return Err(Abort::skipped("the partition would block no edge"));
    }
    let network = pending.context.network()?;

    // `isolate leader` blocks edges of every node, but is reported as a fault of the leader.
    let nodes = match pending.targets.role_holders.as_slice() {
        [] => nodes_on(grudge.edges()),
        role_holders => role_holders.to_vec(),
    };
    let action = format!("partition {grudge}");
    let announced = pending.announce_with_edges(nodes, grudge.edges().collect(), &action);
    let (announced, partition) = install_partition(announced, network, &grudge)?;

    let mut active = announced.activate();
    await_first_drop(&mut active, network, partition, &grudge);

    let mut healing = active.await_healing();
    let RemovedPartition { dropped, healed } = remove_partition(network, partition, &grudge)?;
    let effect = if dropped.total() > 0 {
        FaultEffect::Installed(Confirmation::Cut(dropped))
    } else {
        FaultEffect::NoEffect("the partition dropped no packets".to_owned())
    };

    // The first packet may have been dropped after the last poll.
    healing.confirm_if_installed(&effect);
    Ok(Outcome { effect, healed })
}

/// Returns the edges that `shape` blocks, now that its targets are known.
fn blocked_edges(pending: &Injection<'_, Pending>, shape: &Shape) -> Grudge {
    let node_count = pending.context.node_count();
    let targets = pending.targets;

    // `isolate ahead` cuts off the leader together with its most advanced followers. They stay
    // connected to each other, so the cluster is split into two sides.
    if pending.context.fault().selector == Some(Selector::Ahead) {
        let is_ahead = |node: &Node| targets.role_holders.contains(node);
        let (ahead, rest) = Node::first(node_count).partition(is_ahead);
        return Grudge::halves(&ahead, &rest);
    }

    let grudge = shape.grudge(node_count, &targets.leaders);
    grudge.unwrap_or_default()
}

/// Polls the drop counts until it is time to heal, and confirms the fault at the first dropped
/// packet. While the edges are idle, requests elections to generate traffic.
fn await_first_drop(
    active: &mut Injection<'_, Active>,
    network: &dyn Network,
    partition: PartitionId,
    grudge: &Grudge,
) {
    let edges: BTreeSet<Edge> = grudge.edges().collect();
    let senders = senders(&edges);
    let mut stimuli = StimulusSchedule::new(active.context);
    loop {
        // Nodes that other faults keep down send nothing, so the duration starts again.
        active.timer.postpone_if_down(&senders);
        if active.timer.is_over() {
            return;
        }

        // A failed read of the counters is not fatal, because the final count decides.
        if let Ok(dropped) = network.dropped(partition)
            && dropped.total() > 0
        {
            active.confirm(&Confirmation::Cut(dropped));
            return;
        }

        active.context.wait_for(network.look_interval());
        if let Some(round) = stimuli.poll() {
            stimulus::request_election(active, &edges, round);
        }
    }
}
