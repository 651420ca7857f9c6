//! Failing disks: proven by requests that met the fault.
//!
//! A node that ends itself because of its disk does what it should: it is started again when the
//! disk is well.

use std::collections::BTreeSet;

use super::DiskFault;
use crate::{
    disk::{AilmentId, Disks},
    fault::{
        Ailment,
        injection::{Abort, Failures, FaultResult, Injection, each},
    },
    lever::Order,
    node::Node,
    process::{Death, State},
    proof::{DiskMet, Proof},
    text::spaced,
};

impl Injection<'_> {
    pub(crate) fn disk_failure(
        &mut self,
        nodes: &BTreeSet<Node>,
        fault: &DiskFault,
    ) -> FaultResult {
        let ailment = fault.ailment;
        let disks = self.disks()?;
        let what = format!("{ailment} on the disk of {}", spaced(nodes));
        self.injecting_at(nodes, &what);
        let (mut installed, errors) = each(nodes, |node| {
            let unmet = DiskMet {
                node,
                requests: 0,
                successor: None,
            };
            disks.install(node, ailment).map(|id| (id, unmet))
        });
        let mut failures = Failures::of(&errors);
        if installed.is_empty() {
            return Err(Abort::failed(format!("installing failed: {failures}")));
        }
        self.mark_in_force();
        let restarted = self.watch_requests(disks, &mut installed, ailment);
        self.healing();
        let mut met = Vec::new();
        for (id, mut one) in installed {
            match disks.heal(id) {
                Ok(requests) => {
                    self.count(&mut one, requests);
                    met.push(one);
                }
                Err(error) => failures.push(format!("healing failed: {error}")),
            }
            failures.note_healed(!disks.ailments().contains(&id));
        }
        if ailment.is_noticed() {
            self.start_what_ended(&mut met, &restarted, &mut failures);
        }
        let is_met = met.iter().any(|one| one.requests > 0);
        let proof = Proof::DiskMet { nodes: met };
        if is_met {
            self.installed(&proof);
        }
        Ok(failures.proven_if(is_met, proof, "no request met it while it was there"))
    }

    /// Looks on until it is time to heal: announces the proof as soon as there is one, and takes
    /// down which processes met it. Returns the nodes that a trigger has restarted.
    fn watch_requests(
        &mut self,
        disks: &dyn Disks,
        installed: &mut [(AilmentId, DiskMet)],
        ailment: Ailment,
    ) -> BTreeSet<Node> {
        let mut restarted = BTreeSet::new();
        let nodes: BTreeSet<Node> = installed.iter().map(|(_, one)| one.node).collect();
        while !(if self.is_installed {
            self.is_over()
        } else {
            self.is_over_unmet(&nodes)
        }) {
            for (id, one) in installed.iter_mut() {
                self.count(one, disks.met(*id).unwrap_or(0));
            }
            if installed.iter().any(|(_, one)| one.requests > 0) {
                let nodes = installed.iter().map(|(_, one)| one.clone()).collect();
                self.installed(&Proof::DiskMet { nodes });
            }
            if !self.is_installed
                && let Some(round) = self.next_trigger()
            {
                restarted.extend(self.trigger_disk_use(&nodes, ailment, round));
            }
            self.wait_to_poll();
        }
        restarted
    }

    /// Takes down how many requests have met it by now. Where they are more than before, the
    /// process that runs, or did last, has met it.
    fn count(&mut self, one: &mut DiskMet, requests: u64) {
        let before = std::mem::replace(&mut one.requests, requests);
        if let Some(processes) = self.injector.levers.processes.as_deref()
            && requests > before
            && let State::Running { pid } | State::Paused { pid } | State::Died(Death { pid, .. }) =
                processes.state(one.node)
        {
            self.has_met(one.node, pid);
        }
    }

    /// Starts those that ended themselves because of it, now that their disks are well, and sees
    /// that those serve that were restarted for it.
    fn start_what_ended(
        &self,
        met: &mut [DiskMet],
        restarted: &BTreeSet<Node>,
        failures: &mut Failures,
    ) {
        let Some(processes) = self.injector.levers.processes.as_deref() else {
            return;
        };
        for one in met {
            let restarted = restarted.contains(&one.node);
            if one.requests == 0 && !restarted {
                continue;
            }
            match self.settle(processes, one.node, restarted) {
                Ok(successor) => one.successor = successor,
                Err(why) => {
                    let state = processes.state(one.node);
                    failures.note_healed(matches!(state, State::Running { .. }));
                    failures.push(why);
                }
            }
        }
    }

    /// Has nodes use their failing disks, which they have not done so far. Returns those that were
    /// started again.
    fn trigger_disk_use(
        &mut self,
        nodes: &BTreeSet<Node>,
        ailment: Ailment,
        round: usize,
    ) -> BTreeSet<Node> {
        let reads = matches!(ailment, Ailment::ReadError | Ailment::ReadFlip);
        match self.injector.levers.admin.as_deref() {
            Some(admin) if !reads && round < 2 => {
                self.record_trigger(&format!("{} told to take a snapshot", spaced(nodes)));
                for node in nodes {
                    // Whoever cannot write it may end instead of answering.
                    let _ = admin.order(*node, &Order::Snapshot);
                }
                BTreeSet::new()
            }
            _ if ailment.is_noticed() && round < 3 => self.trigger_restart(nodes),
            _ => BTreeSet::new(),
        }
    }
}
