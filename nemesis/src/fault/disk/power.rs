//! Power loss: proven by the reaped process, by what its disk has lost, and by its successor.
//!
//! ```text
//!  cut both ways ─▶ SIGKILL ─▶ drop what was not fsynced ─▶ fresh network namespace
//!    … the power is off … ─▶ heal the cut ─▶ start ─▶ it serves
//! ```
//!
//! The cut comes first, so that nobody hears of what the machine does after its last moment; and
//! the namespace is a fresh one, so that its peers' connections end as they do when a machine goes:
//! without a word.

use std::collections::BTreeSet;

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
    proof::{Killed, PowerLost, Proof},
    text::spaced,
};

impl Injection<'_> {
    pub(crate) fn power_loss(&mut self, nodes: &BTreeSet<Node>, fault: &PowerLoss) -> FaultResult {
        let keep = fault.keep;
        let processes = self.processes("that can be killed")?;
        let network = self.network("that can be cut")?;
        let disks = self.disks()?;
        let what = format!("take the power from {}", spaced(nodes));
        self.injecting_at(nodes, &what);
        let cut = self.install_cut(network, &isolation(nodes, self.node_count()))?;
        // From here on: it takes a second and more until nothing of the machine is left where its
        // namespace cannot be a fresh one.
        let cut_ns = (self.injector.clock)();
        let killed = at_least_one_ended(each(nodes, |node| processes.kill(node)));
        let (killed, mut failures) = killed.map_err(|mut abort| {
            abort.healed &= network
                .heal(cut)
                .err()
                .is_none_or(|e| failed_heal(&e).healed);
            abort
        })?;
        let mut lost = self.lose_power(disks, network, killed, keep, &mut failures);
        self.mark_in_force_since(cut_ns);
        // Whoever was not killed, kept what it was to lose or could still be heard lost no power.
        if failures.is_empty() {
            self.installed(&Proof::PowerLost {
                nodes: lost.clone(),
            });
        }
        self.await_healing();
        if let Err(error) = network.heal(cut) {
            let Abort { why, healed, .. } = failed_heal(&error);
            failures.push(format!("the cut: {why}"));
            failures.note_healed(healed);
        }
        self.bring_up(processes, &mut lost, &mut failures);
        Ok(failures.proven(Proof::PowerLost { nodes: lost }))
    }

    /// What each machine loses, besides its process.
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
            let of_disk = disks.lose_power(node, keep, self.seed_of(node));
            let of_disk = of_disk.inspect_err(|error| failures.push(error));
            lost.push(PowerLost {
                killed,
                lost: of_disk.unwrap_or_default(),
            });
            if let Err(error) = network.renew(node) {
                failures.push(error);
            }
        }
        lost
    }
}

/// These nodes hear nobody, and nobody hears them: no node, and no client.
fn isolation(nodes: &BTreeSet<Node>, count: u16) -> Grudge {
    let isolated = nodes.iter().map(|node| Grudge::isolate(*node, count));
    isolated.fold(Grudge::clients(nodes), Grudge::union)
}
