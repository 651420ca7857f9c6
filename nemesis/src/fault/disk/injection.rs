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
        injection::{Abort, Injection, InjectionResult, proven},
    },
    lever::Order,
    node::Node,
    process::State,
    proof::{DiskMet, Effect, Proof},
    text::spaced,
};

impl Injection<'_> {
    pub(crate) fn disk_failure(
        &mut self,
        nodes: &BTreeSet<Node>,
        fault: &DiskFault,
    ) -> InjectionResult {
        let ailment = fault.ailment;
        let disks = self.disks()?;
        let what = format!("{ailment} on the disk of {}", spaced(nodes));
        self.injecting_at(nodes, &what);
        let mut installed = Vec::new();
        let mut trouble = Vec::new();
        for node in nodes {
            match disks.install(*node, ailment) {
                Ok(id) => installed.push((*node, id)),
                Err(error) => trouble.push(error.to_string()),
            }
        }
        if installed.is_empty() {
            return Err(Abort::failed(format!(
                "installing failed: {}",
                trouble.join("; ")
            )));
        }
        self.mark_in_force();
        let mut before = BTreeMap::new();
        let (seen, restarted) = self.watch_requests(disks, &installed, ailment, &mut before);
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
                Err(error) => trouble.push(format!("healing failed: {error}")),
            }
        }
        let left = disks.ailments();
        let mut healed = !installed.iter().any(|(_, id)| left.contains(id));
        if ailment.is_noticed() {
            healed &= self.start_what_ended(&mut met, &restarted, &mut trouble);
        }
        if met.iter().all(|one| one.requests == 0) && trouble.is_empty() {
            let why = "no request met it while it was there".to_owned();
            return Ok((Effect::NoEffect(why), healed));
        }
        let proof = Proof::DiskMet { nodes: met };
        if !seen {
            self.installed(&proof);
        }
        Ok((proven(proof, &trouble), healed))
    }

    /// Looks on until it is time to heal: announces the proof as soon as there is one, and takes
    /// down which processes met it. Returns whether there was a proof, in time, and whom it took to
    /// start again for that.
    fn watch_requests(
        &mut self,
        disks: &dyn Disks,
        installed: &[(Node, AilmentId)],
        ailment: Ailment,
        before: &mut BTreeMap<Node, u64>,
    ) -> (bool, BTreeSet<Node>) {
        let (mut seen, mut restarted) = (false, BTreeSet::new());
        let nodes: BTreeSet<Node> = installed.iter().map(|(node, _)| *node).collect();
        while !(if seen {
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
            if !seen && met.iter().any(|one| one.requests > 0) {
                self.installed(&Proof::DiskMet { nodes: met });
                seen = true;
            }
            if !seen && let Some(round) = self.next_trigger() {
                restarted.extend(self.trigger_disk_use(&nodes, ailment, round));
            }
            self.wait_to_poll();
        }
        (seen, restarted)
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
    /// that those serve that were restarted for it. Returns whether all run.
    fn start_what_ended(
        &self,
        met: &mut [DiskMet],
        restarted: &BTreeSet<Node>,
        trouble: &mut Vec<String>,
    ) -> bool {
        let Some(processes) = self.injector.levers.processes.as_deref() else {
            return true;
        };
        let mut all_run = true;
        for one in met {
            if one.requests == 0 && !restarted.contains(&one.node) {
                continue;
            }
            let restarted = restarted.contains(&one.node);
            match self.settle(processes, one.node, restarted) {
                Ok(successor) => one.successor = successor,
                Err(why) => {
                    all_run &= matches!(processes.state(one.node), State::Running { .. });
                    trouble.push(why);
                }
            }
        }
        all_run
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
