//! The cluster under test, as the engine sees it.

use std::time::Duration;

use super::outcome::{Outage, StepEvent};
use crate::{
    deadline::DeadlineClock,
    fault::FaultSpec,
    network::gates::Gates,
    node::{Edge, Node},
    shard::Shard,
    step::{Observation, Operations, Workload},
};

/// The engine's access to time, nodes, clients and faults. The provided methods suit a cluster
/// whose observations are always current, and whose clients have a constant rate.
pub trait Cluster: DeadlineClock {
    /// Waits for a moment, or until something happens. Returns false if the run is ending.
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

    /// Returns true if the run ends at `outage`. Heals then no longer wait for the cluster's help.
    fn abandon_at(&mut self, _outage: &Outage) -> bool {
        false
    }

    /// Returns the gates of the network, if it has any.
    fn gates(&self) -> Option<&dyn Gates> {
        None
    }

    /// Returns true if a command of the target can make `node` campaign.
    fn can_order_campaign(&self, _node: Node) -> bool {
        false
    }

    /// Sends that command once. Returns true if the node accepted it.
    fn order_campaign(&mut self, _node: Node) -> bool {
        false
    }

    /// Returns the highest log index that `node` reports, if it responds.
    fn log_index(&self, _node: Node) -> Option<u64> {
        None
    }

    /// Asks the clients of `nodes` to send `operations`, in place of any that they have not sent.
    fn aim(&mut self, _operations: Operations, _nodes: &[Node]) {}

    /// Returns the state of the operations of the last call of [`Cluster::aim`].
    fn aimed(&self) -> AimedProgress {
        AimedProgress::default()
    }

    /// Notes that a round begins.
    fn begin_round(&mut self) {}

    /// Returns the shard to which leaders and successes refer, if the nodes report shards.
    fn shard(&self) -> Option<Shard> {
        None
    }

    /// Returns the names of the shards that get writes, but have answered none that was sent after
    /// `time_ns`.
    fn unserved_shards(&self, _time_ns: u64) -> Vec<String> {
        Vec::new()
    }
}

/// The numbers of aimed operations in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AimedProgress {
    /// Those that wait for a free client.
    pub unsent: usize,
    /// Those that wait for their response.
    pub pending: usize,
    /// Those that have succeeded.
    pub ok: usize,
    /// Those that have ended with an error or a timeout.
    pub failed: usize,
}

/// The current step's need for the clients' answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answers {
    /// It does not wait for any.
    Unneeded,
    /// It waits for some. Clients may still slow down if the faults last for very long.
    Wanted,
    /// It waits for some from every shard.
    FromEveryShard,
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
