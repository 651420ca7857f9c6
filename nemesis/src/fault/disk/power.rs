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

use std::collections::BTreeSet;

use rand::{Rng, SeedableRng, rngs::ChaCha8Rng};

use super::PowerLoss;
use crate::{
    disk::Disks,
    fault::{
        Keep,
        injection::{Abort, Failures, FaultResult, Injection, at_least_one_ended, each},
        partition::injection::failed_heal,
    },
    grudge::Grudge,
    network::Network,
    node::Node,
    proof::{Confirmation, Killed, PowerLost},
    sync::lock,
    text::spaced,
};

impl Injection<'_> {
    pub(crate) fn power_loss(&mut self, nodes: &BTreeSet<Node>, fault: &PowerLoss) -> FaultResult {
        let keep = fault.keep;
        let processes = self.processes()?;
        let network = self.network()?;
        let disks = self.disks()?;
        let action = format!("cut power to {}", spaced(nodes));
        self.injecting_at(nodes, &action);
        let cut = self.install_partition(network, &isolation(nodes, self.node_count()))?;
        // The fault's window starts here, because tearing down the node can take more than a second
        // if the backend cannot replace its namespace.
        let cut_ns = (self.driver.clock)();
        let power_cut = lock(self.driver.power_cut);
        let killed = at_least_one_ended(each(nodes, |node| processes.kill(node)));
        let (killed, mut failures) = killed.map_err(|mut abort| {
            if let Err(error) = network.heal(cut) {
                abort.healed &= failed_heal(&error).healed;
            }
            abort
        })?;
        let mut lost = self.lose_power(disks, network, killed, keep, &mut failures);
        for node in lost.iter().map(|lost| lost.killed.node) {
            if let Err(error) = processes.reboot(node, self.boot_id(node)) {
                failures.push(error);
            }
        }
        drop(power_cut);
        self.mark_active_since(cut_ns);
        // It was not a power loss if the node survived, kept its unsynced writes or stayed
        // reachable.
        if failures.is_empty() {
            self.installed(&Confirmation::PowerLost {
                nodes: lost.clone(),
            });
        }
        self.await_healing();
        if let Err(error) = network.heal(cut) {
            let Abort { reason, healed, .. } = failed_heal(&error);
            failures.push(format!("failed to reconnect the node: {reason}"));
            failures.note_healed(healed);
        }
        self.restart_all(processes, &mut lost, &mut failures);
        Ok(failures.confirm(Confirmation::PowerLost { nodes: lost }))
    }

    /// Returns the boot id that `node` has after this fault.
    fn boot_id(&self, node: Node) -> u128 {
        // The disk uses the first stream of the same seed.
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed_of(node));
        rng.set_stream(1);
        u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64())
    }

    /// Drops the unsynced writes and the network state of each killed node.
    fn lose_power(
        &self,
        disks: &dyn Disks,
        network: &dyn Network,
        killed: Vec<Killed>,
        keep: Keep,
        failures: &mut Failures,
    ) -> Vec<PowerLost> {
        let mut lost = Vec::new();
        for killed in killed {
            let node = killed.node;
            let disk_loss = disks.lose_power(node, keep, self.seed_of(node));
            let disk_loss = disk_loss.inspect_err(|error| failures.push(error));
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
}

/// Returns a grudge that blocks all traffic between `nodes` and every other node or client.
fn isolation(nodes: &BTreeSet<Node>, count: u16) -> Grudge {
    let isolated = nodes.iter().map(|node| Grudge::isolate(*node, count));
    isolated.fold(Grudge::clients(nodes), Grudge::union)
}
