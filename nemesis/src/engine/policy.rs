//! The settings that give steps their counts and their deadlines.

use std::time::Duration;

use super::demand::Demand;
use crate::node::Node;

/// The two points in which the steps of stored scenarios and episodes differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// The operations that `ok`, `no ok` and `serves` count.
    pub successes: Successes,
    /// How long a step waits for its effect, and what a timeout means.
    pub tempo: Tempo,
}

impl Policy {
    /// The policy of a scenario, which must happen once and exactly as written.
    pub const SCENARIO: Self = Self {
        successes: Successes::Operations,
        tempo: Tempo::Verified,
    };
    /// The policy of episodes, which try one situation many times.
    pub const EPISODES: Self = Self {
        successes: Successes::FreshWrites,
        tempo: Tempo::Adaptive,
    };
}

/// The operations that conditions count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Successes {
    /// All that succeed.
    Operations,
    /// The answered writes that were sent after the faults last changed.
    FreshWrites,
}

/// The rule for when a step is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tempo {
    /// A step waits for evidence of its effect, and is missed if a generous timeout passes first.
    Verified,
    /// A step waits about as long as the system usually needs, and the next one then follows.
    Adaptive,
}

/// The target's promises, from which the deadlines follow.
#[derive(Debug, Clone, Default)]
pub struct Limits {
    /// The election timeout.
    pub election: Duration,
    /// The timeout of a request, which sets the pace of a system that has no elections.
    pub request: Duration,
    /// The time within which a cluster that should serve must answer a client.
    pub bound: Duration,
    /// The faults under which it should serve.
    pub demand: Demand,
    /// Whether the target promises that, so that an outage counts against it.
    pub is_service_promised: bool,
    /// The longest packet delay under which it should serve.
    pub delay_max: Duration,
    /// The nodes to which clients send writes.
    pub served: Vec<Node>,
}
