//! The current state of each fault, for the live log and for steps that wait for a fault.

use ordeal_nemesis::injector::FaultPhase;
use ordeal_nemesis::internal::{
    FaultEffect, FaultReport, FaultSpec, FaultStatus, FaultUpdate, ScheduledFault,
};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The faults of one injection, by id.
pub(super) struct FaultStates(Mutex<BTreeMap<u32, Entry>>);

struct Entry {
    fault: FaultSpec,
    status: FaultStatus,
}

impl FaultStates {
    /// Registers the faults of `schedule`. Those of steps are added as they are injected.
    pub(super) fn of(schedule: &[ScheduledFault]) -> Self {
        let states = FaultStates(Mutex::default());
        schedule.iter().for_each(|planned| states.add(planned));
        states
    }

    pub(super) fn add(&self, planned: &ScheduledFault) {
        let entry = Entry {
            fault: planned.fault.clone(),
            status: FaultStatus::default(),
        };
        self.0.lock().insert(planned.id, entry);
    }

    /// Records the progress of a fault. It is confirmed once its effect has been measured.
    pub(super) fn observe(&self, update: &FaultUpdate) {
        if let Some(Entry { status, .. }) = self.0.lock().get_mut(&update.fault) {
            status.is_confirmed |= update.what == FaultPhase::Installed;
            status.nodes.clone_from(&update.nodes);
            status.edges.clone_from(&update.edges);
        }
    }

    /// Records the outcome of a fault that has ended.
    pub(super) fn finish(&self, report: &FaultReport) {
        if let Some(entry) = self.0.lock().get_mut(&report.planned.id) {
            entry.status.is_confirmed = report.effect.is_installed();
            entry.status.healed = Some(report.healed);
            entry.status.outcome = match &report.effect {
                FaultEffect::Installed(proof) => proof.to_string(),
                other => other.to_string(),
            };
        }
    }

    pub(super) fn latest_id(&self) -> Option<u32> {
        self.0.lock().keys().next_back().copied()
    }

    pub(super) fn fault(&self, id: u32) -> Option<FaultSpec> {
        self.0.lock().get(&id).map(|entry| entry.fault.clone())
    }

    /// Returns the notation of fault `id`, or an empty string if it is unknown.
    pub(super) fn notation(&self, id: u32) -> String {
        self.fault(id)
            .map_or(String::new(), |fault| fault.to_string())
    }

    /// Returns true if fault `id` only adds background latency to the network.
    pub(super) fn is_background(&self, id: u32) -> bool {
        self.0
            .lock()
            .get(&id)
            .is_some_and(|entry| entry.fault.is_background_latency())
    }

    pub(super) fn status(&self, id: u32) -> FaultStatus {
        self.0
            .lock()
            .get(&id)
            .map(|entry| entry.status.clone())
            .unwrap_or_default()
    }
}
