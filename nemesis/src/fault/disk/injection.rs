//! Failing disks: proven by requests that met the fault.
//!
//! A node that ends itself because of its disk does what it should: it is started again when the
//! disk is well.

use std::collections::{BTreeMap, BTreeSet};

use super::DiskFault;
use crate::{
    disk::{AilmentId, Disks},
    fault::{
        Ailment,
        injection::{Abort, Failures, FaultResult, Injection},
    },
    lever::Order,
    node::Node,
    process::State,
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
        let mut installed = Vec::new();
        let mut failures = Failures::default();
        for node in nodes {
            match disks.install(*node, ailment) {
                Ok(id) => installed.push((*node, id)),
                Err(error) => failures.push(error),
            }
        }
        if installed.is_empty() {
            return Err(Abort::failed(format!("installing failed: {failures}")));
        }
        self.mark_in_force();
        let mut before = BTreeMap::new();
        let restarted = self.watch_requests(disks, &installed, ailment, &mut before);
        self.healing();
        let mut met = Vec::new();
        for (node, id) in &installed {
            match disks.heal(*id) {
                Ok(requests) => {
                    self.count(*node, requests, &mut before);
                    met.push(DiskMet {
                        node: *node,
                        requests,
                        successor: None,
                    });
                }
                Err(error) => failures.push(format!("healing failed: {error}")),
            }
        }
        let left = disks.ailments();
        failures.note_healed(!installed.iter().any(|(_, id)| left.contains(id)));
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
    /// down which processes met it. Returns whom it took to start again for that.
    fn watch_requests(
        &mut self,
        disks: &dyn Disks,
        installed: &[(Node, AilmentId)],
        ailment: Ailment,
        before: &mut BTreeMap<Node, u64>,
    ) -> BTreeSet<Node> {
        let mut restarted = BTreeSet::new();
        let nodes: BTreeSet<Node> = installed.iter().map(|(node, _)| *node).collect();
        while !(if self.is_installed {
            self.is_over()
        } else {
            self.is_over_unmet(&nodes)
        }) {
            let met = installed.iter().map(|(node, id)| DiskMet {
                node: *node,
                requests: disks.met(*id).unwrap_or(0),
                successor: None,
            });
            let met: Vec<DiskMet> = met.collect();
            for one in &met {
                self.count(one.node, one.requests, before);
            }
            if met.iter().any(|one| one.requests > 0) {
                self.installed(&Proof::DiskMet { nodes: met });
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

    /// Whoever runs, or did last, met it where more requests did than before.
    fn count(&mut self, node: Node, requests: u64, before: &mut BTreeMap<Node, u64>) {
        let counted = before.insert(node, requests).unwrap_or(0);
        if let Some(processes) = self.injector.levers.processes.as_deref()
            && requests > counted
        {
            self.has_met_in(node, &processes.state(node));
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
            if one.requests == 0 && !restarted.contains(&one.node) {
                continue;
            }
            let restarted = restarted.contains(&one.node);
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
