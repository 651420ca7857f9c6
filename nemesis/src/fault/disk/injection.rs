//! Injection of disk faults. A fault is confirmed if at least one disk request hit it.
//!
//! Exiting on a disk error is correct behavior, so a node that does so is restarted after healing.

use std::collections::BTreeSet;

use super::DiskFault;
use crate::{
    backend::{AdminCommand, AdminCommandKind},
    disk::{DiskFaultId, Disks},
    fault::{
        DiskFaultKind,
        injection::{Abort, Failures, FaultResult, Injection, Stimulus, each},
    },
    node::Node,
    process::{State, UnexpectedExit},
    proof::{Confirmation, DiskHits},
    text::spaced,
};

impl Injection<'_> {
    pub(crate) fn disk_failure(
        &mut self,
        nodes: &BTreeSet<Node>,
        fault: &DiskFault,
    ) -> FaultResult {
        let kind = fault.ailment;
        let disks = self.disks()?;
        let action = format!("inject {kind} on the disk of {}", spaced(nodes));
        self.injecting_at(nodes, &action);
        let (mut installed, errors) = each(nodes, |node| {
            let no_hits = DiskHits {
                node,
                requests: 0,
                successor: None,
            };
            disks.install(node, kind).map(|id| (id, no_hits))
        });
        let mut failures = Failures::of(&errors);
        if installed.is_empty() {
            return Err(Abort::failed(format!(
                "failed to install the disk fault: {failures}"
            )));
        }
        self.mark_active();
        let restarted = self.watch_requests(disks, &mut installed, kind);
        self.healing();
        let mut hits = Vec::new();
        for (id, mut disk) in installed {
            match disks.heal(id) {
                Ok(requests) => {
                    self.update_hits(&mut disk, requests);
                    hits.push(disk);
                }
                Err(error) => failures.push(format!("failed to heal: {error}")),
            }
            failures.note_healed(!disks.ailments().contains(&id));
        }
        if kind.is_detectable() {
            self.restart_exited(&mut hits, &restarted, &mut failures);
        }
        let was_hit = hits.iter().any(|disk| disk.requests > 0);
        let proof = Confirmation::DiskMet { nodes: hits };
        if was_hit {
            self.installed(&proof);
        }
        Ok(failures.confirm_if(was_hit, proof, "no disk request hit the fault"))
    }

    /// Polls the number of disk requests that the fault has affected, until it is time to heal.
    /// Reports the fault as confirmed at the first such request, and records which processes made
    /// them. Returns the nodes that were restarted to force them to use their disks.
    fn watch_requests(
        &mut self,
        disks: &dyn Disks,
        installed: &mut [(DiskFaultId, DiskHits)],
        kind: DiskFaultKind,
    ) -> BTreeSet<Node> {
        let mut restarted = BTreeSet::new();
        let nodes: BTreeSet<Node> = installed.iter().map(|(_, disk)| disk.node).collect();
        loop {
            let is_time_to_heal = if self.is_installed {
                self.is_over()
            } else {
                self.is_over_unless_postponed(&nodes)
            };
            if is_time_to_heal {
                break;
            }
            for (id, disk) in installed.iter_mut() {
                self.update_hits(disk, disks.met(*id).unwrap_or(0));
            }
            if installed.iter().any(|(_, disk)| disk.requests > 0) {
                let nodes = installed.iter().map(|(_, disk)| disk.clone()).collect();
                self.installed(&Confirmation::DiskMet { nodes });
            }
            if !self.is_installed
                && let Some(round) = self.next_stimulus()
            {
                restarted.extend(self.force_disk_use(&nodes, kind, round));
            }
            self.wait_to_poll();
        }
        restarted
    }

    /// Updates the number of requests that hit the fault. If it grew, attributes the hit to the
    /// node's current or most recent process.
    fn update_hits(&mut self, disk: &mut DiskHits, requests: u64) {
        let before = std::mem::replace(&mut disk.requests, requests);
        if let Some(processes) = self.driver.backends.processes.as_deref()
            && requests > before
            && let State::Running { pid }
            | State::Paused { pid }
            | State::Died(UnexpectedExit { pid, .. }) = processes.state(disk.node)
        {
            self.record_hit(disk.node, pid);
        }
    }

    /// Restarts the nodes that exited because of the healed fault, and waits for the nodes in
    /// `restarted`, which were restarted to force them to use their disks, to serve.
    fn restart_exited(
        &mut self,
        hits: &mut [DiskHits],
        restarted: &BTreeSet<Node>,
        failures: &mut Failures,
    ) {
        let Some(processes) = self.driver.backends.processes.as_deref() else {
            return;
        };
        for disk in hits {
            let restarted = restarted.contains(&disk.node);
            if disk.requests == 0 && !restarted {
                continue;
            }
            match self.settle(processes, disk.node, restarted) {
                Ok(successor) => disk.successor = successor,
                Err(reason) => {
                    let state = processes.state(disk.node);
                    failures.note_healed(matches!(state, State::Running { .. }));
                    failures.push(reason);
                }
            }
        }
    }

    /// Makes `nodes` use their faulty disks, and returns those that were restarted for it.
    ///
    /// Rounds 0 and 1 request a snapshot, if the nodes support that and the fault affects writes.
    /// Otherwise, rounds 0 to 2 restart the nodes, if they can detect the fault.
    fn force_disk_use(
        &mut self,
        nodes: &BTreeSet<Node>,
        kind: DiskFaultKind,
        round: usize,
    ) -> BTreeSet<Node> {
        let needs_reads = matches!(kind, DiskFaultKind::ReadError | DiskFaultKind::ReadFlip);
        let mut snapshotting = nodes.clone();
        snapshotting.retain(|node| self.can_order(*node, AdminCommandKind::Snapshot));
        match self.driver.backends.admin.as_deref() {
            Some(admin) if !needs_reads && round < 2 && !snapshotting.is_empty() => {
                self.record_stimulus(Stimulus::Snapshot(snapshotting.clone()));
                for node in &snapshotting {
                    // A node that cannot write the snapshot may exit instead of responding.
                    let _ = admin.order(*node, &AdminCommand::Snapshot);
                }
                BTreeSet::new()
            }
            _ if kind.is_detectable() && round < 3 => self.force_restart(nodes),
            _ => BTreeSet::new(),
        }
    }
}
