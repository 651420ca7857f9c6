//! The cluster under test, as the engine sees it.
//!
//! A *status* is a node's own report of its state, such as its term. It is *fresh* if it was polled
//! since the faults last changed or new statuses were requested. An *edge* is one direction of a
//! link. A *gate* is a fault that closes edges: it holds their messages back until a step releases
//! them.

use std::{collections::BTreeSet, fmt::Display, time::Duration};

use super::outcome::{Break, Outage, StepEvent, StepResult};
use crate::{
    deadline::{Deadline, DeadlineClock},
    disk::inventory::Inventory,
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

    /// Records what the engine does or waits for from now on, so that a user can be told.
    fn note_activity(&mut self, _activity: &dyn Display) {}

    /// Records that a fault has just begun or ended. Earlier statuses are no longer fresh.
    fn note_fault_change(&mut self) {}

    /// Requests new statuses immediately. Earlier ones are no longer fresh.
    fn poll_statuses(&mut self) {}

    /// Returns true if the status of every node is fresh.
    fn is_status_fresh(&self) -> bool {
        true
    }

    /// Adapts the clients' rate to the current step's need for their responses.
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

    /// Returns true if the run ends at `outage`, without waiting for a recovery. Heals that need a
    /// working cluster then stop waiting for it.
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

    /// Sends `node` the command to start an election. Returns true if the node accepted it.
    fn order_campaign(&mut self, _node: Node) -> bool {
        false
    }

    /// Returns the highest log index that `node` reports, if it responds.
    fn log_index(&self, _node: Node) -> Option<u64> {
        None
    }

    /// Returns the lowest index that is still in the log of `node`, if the target shows it.
    fn log_start(&self, _node: Node) -> Option<u64> {
        None
    }

    /// Returns a number that grows whenever `node` receives a snapshot, if the target shows that.
    fn snapshots_received(&self, _node: Node) -> Option<u64> {
        None
    }

    /// Lists the files of `node`, if it has a simulated disk.
    fn files(&self, _node: Node) -> Option<Inventory> {
        None
    }

    /// Aims operations: makes the clients of `nodes` send `operations`, outside the regular
    /// workload. Cancels the operations of the previous call that are still unsent.
    fn aim(&mut self, _operations: Operations, _nodes: &[Node]) {}

    /// Aims reads of everything that was written since the previous call.
    fn aim_read_back(&mut self, _nodes: &[Node]) {}

    /// Returns the state of the operations that were aimed last.
    fn aimed(&self) -> AimedProgress {
        AimedProgress::default()
    }

    /// Records that a round begins.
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

/// The queries that the engine derives from the methods of the trait.
impl dyn Cluster + '_ {
    /// Returns true if `limit` has passed since `start_ns` on the clock for deadlines, which slows
    /// down while the machine is busy.
    pub(super) fn is_overdue(&self, start_ns: u64, limit: Duration) -> bool {
        Deadline::new(start_ns, limit).has_passed(self)
    }

    /// Returns the state of the nodes, including their own status reports.
    pub(super) fn observe_with_status(&self) -> Observation {
        self.observe(true)
    }

    /// Returns the state of the nodes, for callers that need none of their status reports.
    pub(super) fn observe_without_status(&self) -> Observation {
        self.observe(false)
    }

    /// Returns the number of successful operations on all nodes so far.
    pub(super) fn total_successes(&self) -> u64 {
        let observed = self.observe_without_status();
        observed.nodes.iter().map(|node| node.ok).sum()
    }

    pub(super) fn operations_in_flight(&self) -> u64 {
        self.observe_without_status().under_way
    }

    /// Returns true if the fault `id` is confirmed, or has finished and so never will be.
    pub(super) fn is_settled(&self, id: u32) -> bool {
        let status = self.fault(id);
        status.is_confirmed || status.has_finished()
    }

    /// Returns true if all of the faults `ids` have finished.
    pub(super) fn have_finished(&self, ids: &[u32]) -> bool {
        ids.iter().all(|id| self.fault(*id).has_finished())
    }

    /// Returns the gates of the network. The step is missed if it has none.
    pub(super) fn require_gates(&self) -> StepResult<&dyn Gates> {
        self.gates()
            .ok_or_else(|| Break::Missed("a gate needs the switch".to_owned()))
    }

    /// Returns true if a gate holds the messages on `edge`.
    pub(super) fn is_closed(&self, edge: Edge) -> bool {
        self.gates().is_some_and(|gates| gates.is_closed(edge))
    }

    /// Returns the number of messages that gates hold on `edges`.
    pub(super) fn messages_held(&self, edges: &BTreeSet<Edge>) -> usize {
        self.gates().map_or(0, |gates| gates.waiting(edges))
    }

    /// Begins to watch for the next message that arrives at a gate on one of `edges`.
    pub(super) fn next_message_on(&self, edges: BTreeSet<Edge>) -> NextMessage {
        NextMessage {
            arrived_before: self.messages_arrived(&edges),
            edges,
        }
    }

    /// Returns the number of messages that have arrived at gates on `edges`, held or not.
    fn messages_arrived(&self, edges: &BTreeSet<Edge>) -> usize {
        self.gates().map_or(0, |gates| gates.arrived(edges))
    }
}

/// A message that is expected on one of some closed edges.
pub(super) struct NextMessage {
    edges: BTreeSet<Edge>,
    arrived_before: usize,
}

impl NextMessage {
    pub(super) fn has_arrived(&self, cluster: &dyn Cluster) -> bool {
        cluster.messages_arrived(&self.edges) > self.arrived_before
    }
}

/// The progress of the operations of a `write`, `flood` or `read` step, as a count per state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AimedProgress {
    /// Those that wait for a free client.
    pub unsent: usize,
    /// Those that wait for their response.
    pub pending: usize,
    /// Those that have succeeded. A write must also have changed the data.
    pub ok: usize,
    /// The writes that were answered, but are not known to have changed the data.
    pub unchanged: usize,
    /// Those that have ended with an error or a timeout.
    pub failed: usize,
}

/// The current step's need for responses to client operations. Clients adapt their rate to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answers {
    /// The step waits for no response.
    Unneeded,
    /// The step waits for responses. Clients may still slow down if the faults last very long.
    Wanted,
    /// The step waits for a response from every shard.
    FromEveryShard,
    /// The step counts responses against a time limit, so clients must not slow down.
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
///
/// A fault is *queued* until its injection begins, and *confirmed* once there is evidence of its
/// effect. It has *finished* when it has ended, with or without that evidence. A confirmed or
/// finished fault is *settled*.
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

    pub(super) fn is_healed(&self) -> bool {
        self.healed == Some(true)
    }

    /// Returns true if the attempt to heal the fault has failed.
    pub(super) fn is_unhealed(&self) -> bool {
        self.healed == Some(false)
    }
}
