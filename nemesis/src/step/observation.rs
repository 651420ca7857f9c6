//! A snapshot of the state of the cluster and of the injected faults.

use std::collections::BTreeMap;

use crate::node::Node;

/// The state on which the conditions of steps are evaluated.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Observation {
    /// The time since the scenario began, in milliseconds.
    pub now_ms: u64,
    /// The nodes that claim leadership, highest term first. A partition can leave several.
    pub leaders: Vec<Node>,
    /// The state of each node, starting with n1.
    pub nodes: Vec<NodeObservation>,
    /// The number of client operations in flight.
    pub under_way: u64,
    /// The state of each fault injected so far, by id.
    pub faults: BTreeMap<u32, FaultState>,
}

/// The observed state of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeObservation {
    /// Whether the node has a process.
    pub runs: bool,
    /// Whether the node responds to status polls, which bypass network faults.
    pub answers: bool,
    /// The term that the node reports.
    pub term: u64,
    /// The highest log index that the node has applied, if it reports one.
    pub applied: Option<u64>,
    /// The number of snapshots that the node has installed from other nodes since it started, if it
    /// reports this.
    pub installed: Option<u64>,
    /// The total number of client operations that have succeeded on the node.
    pub ok: u64,
}

/// The current state of an injected fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultState {
    /// The fault is being injected, or is active but not confirmed yet.
    Begun,
    /// The fault is confirmed to be active.
    Installed,
    /// The fault has finished.
    Over {
        /// Whether the fault was confirmed to have taken effect.
        proven: bool,
        /// Whether the fault was verified to be healed.
        healed: bool,
        /// A human-readable description of the outcome.
        words: String,
    },
}

impl Observation {
    /// Returns the leader with the highest term, if there is one.
    pub fn leader(&self) -> Option<Node> {
        self.leaders.first().copied()
    }

    /// Returns the state of `node`, or `None` if it was not observed.
    pub(crate) fn of(&self, node: Node) -> Option<&NodeObservation> {
        self.nodes.get(usize::from(node.0).checked_sub(1)?)
    }

    /// Returns a copy in which only `members` keep their state and their claims to leadership.
    pub(super) fn within(&self, members: &[Node]) -> Self {
        let mut within = self.clone();
        within.leaders.retain(|node| members.contains(node));
        for (node, state) in (1..).map(Node).zip(&mut within.nodes) {
            if !members.contains(&node) {
                *state = NodeObservation::default();
            }
        }
        within
    }

    /// Returns the total number of operations that have succeeded on `nodes`.
    pub(crate) fn ok_at(&self, nodes: &[Node]) -> u64 {
        let state = nodes.iter().filter_map(|node| self.of(*node));
        state.map(|state| state.ok).sum()
    }
}
