//! The cluster under test, as the engine sees it.

use std::time::Duration;

use super::outcome::StepEvent;
use crate::{
    deadline::DeadlineClock,
    fault::FaultSpec,
    node::{Edge, Node},
    step::{Observation, Workload},
};

/// The engine's access to time, nodes, clients and faults. The provided methods suit a cluster
/// whose observations are always current, and whose clients have a constant rate.
pub trait Cluster: DeadlineClock {
    /// Waits for a moment. Returns false if the run is ending.
    fn tick(&mut self) -> bool;

    /// Returns the state of the nodes, with the [`Successes`](super::Successes) of the run's
    /// policy. If `with_status` is true, it includes the nodes' own status reports.
    fn observe(&self, with_status: bool) -> Observation;

    /// Begins to inject a fault.
    fn inject(&mut self, request: FaultRequest);

    /// Begins to heal the faults with these `ids`.
    fn heal(&mut self, ids: &[u32]);

    /// Returns the state of an injected fault.
    fn fault(&self, id: u32) -> FaultStatus;

    /// Pauses or resumes the clients.
    fn set_workload(&mut self, change: Workload);

    /// Records the progress of a step.
    fn report(&mut self, event: StepEvent);

    /// Notes that a fault has just begun or ended. Statuses from before are no longer fresh.
    fn mark(&mut self) {}

    /// Asks for new statuses immediately. Those from before are no longer fresh.
    fn poll_statuses(&mut self) {}

    /// Returns true if the status of every node is fresh.
    fn is_status_fresh(&self) -> bool {
        true
    }

    /// Tells the clients whether a step waits for their answers.
    fn want_answers(&mut self, _answers: Answers) {}

    /// Restarts the nodes that exited because of a fault. Returns false if a node has crashed.
    fn revive(&mut self) -> bool {
        true
    }

    /// Returns the nodes whose timers may still have been delayed at `time_ns`, because healing a
    /// clock fault stepped their clock back. The engine restarts them if the cluster fails to
    /// recover.
    fn stepped_back(&mut self, _time_ns: u64) -> Vec<Node> {
        Vec::new()
    }
}

/// The current step's need for the clients' answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answers {
    /// It does not wait for any.
    Unneeded,
    /// It waits for some. Clients may still slow down if the faults last for very long.
    Wanted,
    /// It counts them against a time limit, so clients must not slow down.
    Timed,
}

/// A request to inject a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultRequest {
    /// The id under which the cluster reports the fault's state.
    pub id: u32,
    /// The fault.
    pub fault: FaultSpec,
    /// The time after which the fault heals automatically, if any.
    pub lasts: Option<Duration>,
}

/// The state of an injected fault.
#[derive(Debug, Clone, Default)]
pub struct FaultStatus {
    /// Whether its injection has yet to begin.
    pub is_queued: bool,
    /// Whether there is evidence of its effect.
    pub is_confirmed: bool,
    /// Once it has finished: whether it was healed.
    pub healed: Option<bool>,
    /// Once it has finished: a description of its effect.
    pub outcome: String,
    /// The nodes that it affects.
    pub nodes: Vec<Node>,
    /// The edges that it affects.
    pub edges: Vec<Edge>,
}

impl FaultStatus {
    pub(super) fn has_finished(&self) -> bool {
        self.healed.is_some()
    }

    /// Returns true if the fault is confirmed, or will never be.
    pub(super) fn is_settled(&self) -> bool {
        self.is_confirmed || self.has_finished()
    }

    /// Returns true if the attempt to heal the fault has failed.
    pub(super) fn is_unhealed(&self) -> bool {
        self.healed == Some(false)
    }
}
