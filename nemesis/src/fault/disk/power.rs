//! Injection of power losses. The evidence is the reaped process, the data that its disk lost, and
//! the replacement process.
//!
//! ```text
//!  isolate ─▶ SIGKILL ─▶ drop unsynced writes ─▶ fresh network namespace ─▶ new boot id
//!    … power is off … ─▶ remove the partition ─▶ start ─▶ wait until it serves
//! ```
//!
//! The node is isolated first, so that no packet leaves it after the moment of the power loss.
//! Replacing the namespace discards its sockets without a FIN or RST, as peers would see it after a
//! real power loss.
//!
//! The result states two independent facts: whether the fault took effect, and whether it is
//! *healed*, which means that no part of it can still be active. If no node is killed, an `Abort`
//! reports them. Otherwise the fault continues despite errors, and [`Failures`] collects both.

use std::collections::BTreeSet;

use rand::{Rng, SeedableRng, rngs::ChaCha8Rng};

use super::PowerLoss;
use crate::{
    disk::Disks,
    fault::{
        Keep,
        injection::{
            Failures, FaultContext, FaultResult, Injection, Pending, Restarter, at_least_one_ended,
            each,
        },
        network::{failed_heal, install_partition},
    },
    grudge::Grudge,
    network::Network,
    node::Node,
    proof::{Confirmation, Killed, PowerLost},
    sync::lock,
    text::spaced,
};

/// Cuts the power of the target nodes, and boots them again after the fault's duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &PowerLoss) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let processes = context.processes()?;
    let network = context.network()?;
    let disks = context.disks()?;

    let announced = pending.announce(nodes, &format!("cut power to {}", spaced(nodes)));
    let grudge = isolation(nodes, context.node_count());
    let (announced, partition) = install_partition(announced, network, &grudge)?;
    let isolated_ns = context.now_ns();

    // While this is locked, the heal of an overlapping fault cannot start one of the nodes.
    let power_cut = lock(context.driver.power_cut);
    let kills = each(nodes, |node| processes.kill(node));
    let (killed, mut failures) = match at_least_one_ended(kills) {
        Ok(killed) => killed,
        // No node was killed, so only the partition has to be undone.
        Err(mut abort) => {
            if let Err(error) = network.heal(partition) {
                // The fault is healed only if no kill timed out and the partition is gone. It can
                // be gone despite the error, for example if another program removed its rules.
                let is_partition_gone = failed_heal(&error).healed;
                abort.healed &= is_partition_gone;
            }
            return Err(abort);
        }
    };
    let mut lost = lose_state(context, disks, network, killed, fault.keep, &mut failures);
    for node in lost.iter().map(|lost| lost.killed.node) {
        if let Err(error) = processes.reboot(node, boot_id(context, node)) {
            failures.push(error);
        }
    }
    drop(power_cut);

    // The fault counts as active from the isolation, and not from now, because tearing down a node
    // can take more than a second if the backend cannot replace its namespace.
    let mut active = announced.activate_since(isolated_ns);
    // After any failure, a node may have survived, kept its unsynced writes or stayed reachable.
    // That would not be a power loss, so the fault is not confirmed. Otherwise, emit the
    // `installed` event now, so that a waiting scenario can continue while the power is off.
    if failures.is_empty() {
        active.confirm(&Confirmation::PowerLost {
            nodes: lost.clone(),
        });
    }

    active.await_healing();
    if let Err(error) = network.heal(partition) {
        let abort = failed_heal(&error);
        failures.push(format!("failed to reconnect the node: {}", abort.reason));
        // `push` only records the error. This marks the fault as unhealed if the partition may
        // still be active.
        failures.note_healed(abort.healed);
    }
    Restarter::new(context, processes).restart_all(&mut lost, &mut failures);
    // Unlike `active.confirm`, this builds the final outcome. Its evidence now includes the
    // replacement processes, and any failure makes the effect indeterminate.
    Ok(failures.confirm(Confirmation::PowerLost { nodes: lost }))
}

/// Drops the unsynced writes and the network state of each killed node.
fn lose_state(
    context: FaultContext<'_>,
    disks: &dyn Disks,
    network: &dyn Network,
    killed: Vec<Killed>,
    keep: Keep,
    failures: &mut Failures,
) -> Vec<PowerLost> {
    let mut lost = Vec::new();
    for killed in killed {
        let node = killed.node;
        let disk_loss = disks.lose_power(node, keep, context.seed_of(node));
        if let Err(error) = &disk_loss {
            failures.push(error);
        }
        lost.push(PowerLost {
            killed,
            lost: disk_loss.unwrap_or_default(),
        });

        if let Err(error) = network.renew(node) {
            failures.push(error);
        }
    }
    lost
}

/// Returns the boot id that `node` has after the fault.
fn boot_id(context: FaultContext<'_>, node: Node) -> u128 {
    // The disk picks the lost writes from stream 0 of this seed. Stream 1 is independent of that.
    let mut rng = ChaCha8Rng::seed_from_u64(context.seed_of(node));
    rng.set_stream(1);

    let high = rng.next_u64();
    let low = rng.next_u64();
    u128::from(high) << 64 | u128::from(low)
}

/// Returns the edges to block so that `nodes` can reach no other node and no client.
fn isolation(nodes: &BTreeSet<Node>, count: u16) -> Grudge {
    let isolated = nodes.iter().map(|node| Grudge::isolate(*node, count));
    isolated.fold(Grudge::clients(nodes), Grudge::union)
}
