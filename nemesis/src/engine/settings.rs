//! The settings of an engine, which stay the same during a run.

use std::{borrow::Cow, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{fault::ClusterModel, node::Node, shard::Shard, topology::Topology};

/// How long a step waits for an injection, a command or a heal that it must verify, including the
/// injector's own waits.
pub(crate) const ACTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Everything that stays the same while an engine runs.
#[derive(Debug, Clone)]
pub struct EngineSettings {
    /// The cluster's roles and declared faults.
    pub model: ClusterModel,
    /// The rules for scenarios, or those for episodes.
    pub policy: Policy,
    /// The target's timeouts and guarantees.
    pub limits: Limits,
    /// The seed of the random choices of nodes.
    pub seed: u64,
}

impl EngineSettings {
    /// Returns the topology, with the current state of the `shard` on which the steps act.
    pub(super) fn topology_of(&self, shard: Option<Shard>) -> Cow<'_, Topology> {
        match shard {
            None => Cow::Borrowed(&self.model.topology),
            Some(_) => Cow::Owned(self.model.topology.focused_on(shard)),
        }
    }
}

/// The ways in which scenarios and episodes execute the same steps differently. A scenario runs its
/// steps once, whereas an episode repeats them in many rounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// The operations that `ok`, `no ok` and `serves` count. The cluster applies this.
    pub successes: Successes,
    /// The rule for when a step is complete, which selects the engine's `WaitStrategy`.
    pub(super) waits: Waits,
    /// The rule for when the `Poller` requests new statuses.
    pub(super) freshness: Freshness,
    /// The steps that the `StepLog` reports for the verdict.
    pub(super) checked_steps: CheckedSteps,
}

impl Policy {
    /// The policy of a scenario, which must happen once and exactly as written.
    pub const SCENARIO: Self = Self {
        successes: Successes::Operations,
        waits: Waits::Verified,
        freshness: Freshness::Always,
        checked_steps: CheckedSteps::All,
    };
    /// The policy of episodes, which try one situation many times.
    pub const EPISODES: Self = Self {
        successes: Successes::FreshWrites,
        waits: Waits::Adaptive,
        freshness: Freshness::OnRequest,
        checked_steps: CheckedSteps::Expectations,
    };
}

/// The operations that count as successes for conditions such as `ok 5`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Successes {
    /// All that succeed.
    Operations,
    /// The writes that were sent after the faults last changed, and have changed the data.
    FreshWrites,
}

/// The rule for when a step is complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Waits {
    /// A step waits for evidence of its effect, and is missed if a generous timeout passes first.
    Verified,
    /// A step waits about as long as the system usually needs, and the next one then follows.
    Adaptive,
}

/// The rule for when the nodes are polled for new statuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    /// After each step and action, so that no step sees a status from before the previous one.
    Always,
    /// Only if a step requests it. Other steps use the latest statuses, and lose no time.
    OnRequest,
}

/// The steps whose outcomes affect the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CheckedSteps {
    /// Every step must have its intended effect.
    All,
    /// Only `expect` steps. The others are attempts to reach a situation.
    Expectations,
}

/// The target's timeouts and guarantees, from which the deadlines follow.
#[derive(Debug, Clone, Default)]
pub struct Limits {
    /// The longest time that an election may take.
    pub election_timeout: Duration,
    /// The timeout of a request, which sets the pace of a system that has no elections.
    pub request_timeout: Duration,
    /// The time within which the cluster has to answer a write if it *must serve*, which means that
    /// the active faults leave it enough connected nodes.
    pub recovery_bound: Duration,
    /// The partitions under which the cluster must serve.
    pub demand: Demand,
    /// Whether the target guarantees to serve under the faults that it tolerates. Exceeding
    /// `recovery_bound` is then a violation.
    pub is_service_promised: bool,
    /// Whether a node that a fault has taken out counts as available only once it serves again.
    pub do_nodes_rejoin: bool,
    /// The longest packet delay under which the cluster must serve.
    pub delay_max: Duration,
    /// The nodes to which clients send writes.
    pub nodes_with_clients: Vec<Node>,
}

impl Limits {
    /// Returns true if clients send writes to `node`.
    pub(super) fn has_clients(&self, node: Node) -> bool {
        self.nodes_with_clients.contains(&node)
    }
}

/// The kinds of partition under which a target must serve, provided that enough nodes remain
/// connected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Demand {
    /// Those that split the nodes into separate sides.
    #[default]
    CleanPartitions,
    /// Also those in which some nodes reach both sides, or packets flow one way.
    PartialPartitions,
}
