//! Injection of disk faults. A fault is confirmed if at least one disk request hit it, that is, was
//! failed, delayed or altered. An idle node may make no such request, so it gets a *stimulus*: a
//! snapshot request or a restart that makes it use its disk.
//!
//! Exiting on a disk error is correct behavior, so a node that does so is restarted after healing.

use std::collections::BTreeSet;

use super::DiskFault;
use crate::{
    disk::{DiskFaultId, Disks},
    fault::{
        DiskFaultKind,
        injection::{
            Abort, Active, Failures, FaultContext, FaultResult, Hits, Injection, Pending,
            Restarter, each,
            stimulus::{self, StimulusSchedule},
        },
    },
    node::Node,
    process::{State, UnexpectedExit},
    proof::{Confirmation, DiskHits},
    text::spaced,
};

/// The number of initial stimuli that are snapshot requests, unless the fault affects only reads.
const SNAPSHOT_ROUNDS: usize = 2;

/// The maximum number of stimuli. Each one that is not a snapshot request is a restart.
const STIMULUS_ROUNDS: usize = 3;

/// Installs the fault on the disks of the target nodes, and removes it after its duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &DiskFault) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let backend = context.disks()?;
    let kind = fault.ailment;

    let action = format!("inject {kind} on the disk of {}", spaced(nodes));
    let announced = pending.announce(nodes, &action);
    let installed = each(nodes, |node| {
        let id = backend.install(node, kind);
        id.map(|id| FaultyDisk::new(id, node))
    });
    let mut failures = Failures::of(&installed.errors);
    if installed.done.is_empty() {
        let reason = format!("failed to install the disk fault: {failures}");
        return Err(Abort::failed(reason));
    }

    let mut faulty = FaultyDisks {
        context,
        backend,
        kind,
        disks: installed.done,
        restarted: BTreeSet::new(),
    };
    let mut active = announced.activate();
    faulty.watch_requests(&mut active);

    let mut healing = active.start_healing();
    faulty.heal(healing.hits(), &mut failures);
    if kind.is_detectable() {
        faulty.restart_exited(healing.hits(), &mut failures);
    }

    if faulty.was_hit() {
        healing.confirm(&faulty.proof());
    }
    let otherwise = "no disk request hit the fault";
    Ok(failures.confirm_if(faulty.was_hit(), faulty.proof(), otherwise))
}

/// The disks on which one fault is installed.
struct FaultyDisks<'a> {
    context: FaultContext<'a>,
    backend: &'a dyn Disks,
    kind: DiskFaultKind,
    disks: Vec<FaultyDisk>,
    /// The nodes that a stimulus has restarted.
    restarted: BTreeSet<Node>,
}

impl FaultyDisks<'_> {
    /// Counts the requests that hit the fault until it is time to heal, and confirms the fault at
    /// the first one. Until then, applies stimuli.
    fn watch_requests(&mut self, active: &mut Injection<'_, Active>) {
        let nodes: BTreeSet<Node> = self.disks.iter().map(|disk| disk.record.node).collect();
        let mut stimuli = StimulusSchedule::new(self.context);
        loop {
            // Nodes that other faults keep down cannot hit this one, so its duration starts again.
            if !active.is_confirmed() {
                active.timer.postpone_if_down(&nodes);
            }
            if active.timer.is_over() {
                return;
            }

            for disk in &mut self.disks {
                let requests = self.backend.met(disk.id).unwrap_or(0);
                disk.update(self.context, requests, active.hits());
            }
            if self.was_hit() {
                active.confirm(&self.proof());
            }

            if !active.is_confirmed()
                && let Some(round) = stimuli.poll()
            {
                self.force_disk_use(active, &nodes, round);
            }
            self.context.wait_to_poll();
        }
    }

    /// Makes `nodes` use their disks: with a snapshot if possible, and otherwise with a restart.
    fn force_disk_use(
        &mut self,
        active: &mut Injection<'_, Active>,
        nodes: &BTreeSet<Node>,
        round: usize,
    ) {
        let needs_reads = matches!(
            self.kind,
            DiskFaultKind::ReadError | DiskFaultKind::ReadFlip
        );
        if !needs_reads && round < SNAPSHOT_ROUNDS {
            let has_requested = stimulus::request_snapshots(active, nodes);
            if has_requested {
                return;
            }
        }

        // A fault that a node can detect may make it exit, so no other fault stops that node
        // meanwhile. Only then is a restart certain not to interfere with another fault.
        if self.kind.is_detectable() && round < STIMULUS_ROUNDS {
            self.restarted.extend(stimulus::restart(active, nodes));
        }
    }

    /// Removes the fault from all disks, and takes their final counts. A disk for which that fails
    /// has no final count, and is left out of the evidence.
    fn heal(&mut self, hits: &mut Hits, failures: &mut Failures) {
        for mut disk in std::mem::take(&mut self.disks) {
            let id = disk.id;
            match self.backend.heal(id) {
                Ok(requests) => {
                    disk.update(self.context, requests, hits);
                    self.disks.push(disk);
                }
                Err(error) => failures.push(format!("failed to heal: {error}")),
            }
            // The fault is healed if the backend no longer lists it as installed.
            failures.note_healed(!self.backend.ailments().contains(&id));
        }
    }

    /// Restarts the nodes that exited because of the healed fault, and waits until those that a
    /// stimulus restarted serve.
    fn restart_exited(&mut self, hits: &mut Hits, failures: &mut Failures) {
        let Ok(processes) = self.context.processes() else {
            return;
        };
        let restarter = Restarter::new(self.context, processes);

        for FaultyDisk { record, .. } in &mut self.disks {
            let was_restarted = self.restarted.contains(&record.node);
            if record.requests == 0 && !was_restarted {
                continue;
            }

            match restarter.restart_if_exited(record.node, was_restarted, hits) {
                Ok(successor) => record.successor = successor,
                Err(reason) => {
                    let state = processes.state(record.node);
                    failures.note_healed(matches!(state, State::Running { .. }));
                    failures.push(reason);
                }
            }
        }
    }

    fn was_hit(&self) -> bool {
        self.disks.iter().any(|disk| disk.record.requests > 0)
    }

    fn proof(&self) -> Confirmation {
        let records = self.disks.iter().map(|disk| disk.record.clone());
        Confirmation::DiskMet {
            nodes: records.collect(),
        }
    }
}

/// The fault on one node's disk.
struct FaultyDisk {
    id: DiskFaultId,
    record: DiskHits,
}

impl FaultyDisk {
    fn new(id: DiskFaultId, node: Node) -> Self {
        let record = DiskHits {
            node,
            requests: 0,
            successor: None,
        };
        Self { id, record }
    }

    /// Sets the number of requests that hit the fault. If it grew, attributes the hit to the node's
    /// current or most recent process.
    fn update(&mut self, context: FaultContext<'_>, requests: u64, hits: &mut Hits) {
        let has_grown = requests > self.record.requests;
        self.record.requests = requests;

        let node = self.record.node;
        if has_grown && let Ok(processes) = context.processes() {
            match processes.state(node) {
                State::Running { pid }
                | State::Paused { pid }
                | State::Died(UnexpectedExit { pid, .. }) => hits.record(node, pid),
                State::Absent | State::Ended { .. } => {}
            }
        }
    }
}
