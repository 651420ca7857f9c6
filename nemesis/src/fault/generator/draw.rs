//! The inputs of a fault generator: the planned cluster state and a random number generator.

use std::collections::BTreeSet;

use rand::{RngExt, rngs::ChaCha8Rng, seq::SliceRandom};

use super::strength::{Strength, StrengthPoint, StrengthStream};
use crate::{fault::Targets, node::Node, topology::minority};

/// The context for generating one fault.
pub(crate) struct Draw<'a> {
    pub(crate) view: &'a ClusterView,
    pub(crate) strength: Strength,
    pub(crate) rng: &'a mut ChaCha8Rng,
}

impl Draw<'_> {
    /// Picks one or more nodes that no process fault affects, at most [`ClusterView::budget`] of
    /// them.
    pub(crate) fn some(&mut self) -> Targets {
        self.some_of(self.view.nodes.clone())
    }

    /// Picks one or more of `nodes`, at most [`ClusterView::budget`] of them. No process fault may
    /// be affecting any of `nodes`.
    pub(crate) fn some_of(&mut self, mut nodes: Vec<Node>) -> Targets {
        nodes.shuffle(self.rng);
        let max = self.view.budget.min(nodes.len());
        nodes.truncate(self.rng.random_range(1..=max));
        Targets::Nodes(nodes.into_iter().collect())
    }

    /// Picks one node, a minority, a majority, the leader, the followers or all nodes. An explicit
    /// list always includes at least one available node.
    pub(crate) fn any_nodes(&mut self) -> Targets {
        let count = self.view.count;
        let minority = minority(count.into()).max(1);
        let choice = self.rng.random_range(0..6);
        let mut some = |size: usize| Targets::Nodes(self.split(size).0);
        let targets = match choice {
            0 => some(1),
            1 => some(minority),
            2 => some(usize::from(count).min(minority + 1)),
            3 => Targets::Leader,
            4 if count > 1 => Targets::Followers,
            _ => Targets::All,
        };
        match &targets {
            Targets::Nodes(nodes) if !self.view.has_available(nodes) => {
                if self.view.nodes.is_empty() {
                    Targets::Leader
                } else {
                    Targets::one(self.one())
                }
            }
            _ => targets,
        }
    }

    /// Picks one available node, or any node if none is available.
    pub(crate) fn one(&mut self) -> Node {
        let view = self.view;
        if view.nodes.is_empty() {
            Node(self.rng.random_range(1..=view.count))
        } else {
            self.one_of(&view.nodes)
        }
    }

    /// Picks one of `nodes`.
    pub(crate) fn one_of(&mut self, nodes: &[Node]) -> Node {
        nodes[self.rng.random_range(0..nodes.len())]
    }

    /// Splits the cluster randomly into two sides, the first with `size` nodes.
    pub(crate) fn split(&mut self, size: usize) -> (BTreeSet<Node>, BTreeSet<Node>) {
        let nodes = Node::shuffled(self.view.count, self.rng);
        let (left, right) = nodes.split_at(size);
        (
            left.iter().copied().collect(),
            right.iter().copied().collect(),
        )
    }

    /// Picks a fault intensity: one of `strengths` or, in a swarm, a value between two of them.
    pub(crate) fn strength(&mut self, stream: StrengthStream, strengths: &[u64]) -> u64 {
        self.point(stream, strengths.len()).of(strengths)
    }

    /// Picks a position on a scale with `preset_count` levels, for faults that derive several
    /// parameters from one intensity.
    pub(crate) fn point(&mut self, stream: StrengthStream, preset_count: usize) -> StrengthPoint {
        self.strength.point(stream, preset_count, self.rng)
    }
}

/// The state of the cluster at one point in the schedule being planned.
pub(crate) struct ClusterView {
    /// The number of nodes in the cluster.
    pub(crate) count: u16,
    /// The available nodes: those not affected by a process fault.
    pub(crate) nodes: Vec<Node>,
    /// How many more nodes may be taken down before the limit is reached. The limit is a minority
    /// of the cluster, but at least one node.
    pub(crate) budget: usize,
    /// Whether no node is affected by a process fault.
    pub(crate) all_available: bool,
    /// The nodes whose disks may be damaged. See [`crate::planner::atlas`].
    pub(crate) expendable: BTreeSet<Node>,
    /// The nodes whose fsyncs may be made to fail. If the run has power losses, these are only the
    /// `expendable` nodes, because a power loss drops the data of a failed fsync.
    pub(crate) unsyncable: BTreeSet<Node>,
    /// Whether the cluster has had its original members for long enough to settle.
    pub(crate) has_original_members: bool,
    /// Whether no clock fault is active.
    pub(crate) clocks_are_correct: bool,
    /// Whether every node has had time to catch up since the last disruptive fault.
    pub(crate) all_caught_up: bool,
    /// Whether a damaged node has not caught up yet. Until it has, it must not be able to form a
    /// majority with nodes that never had the lost data.
    pub(crate) has_damaged_node: bool,
}

impl ClusterView {
    /// Returns true if at least one of `candidates` is available.
    pub(crate) fn has_available(&self, candidates: &BTreeSet<Node>) -> bool {
        self.nodes.iter().any(|node| candidates.contains(node))
    }

    /// Returns the `candidates` that are available.
    pub(crate) fn among(&self, candidates: &BTreeSet<Node>) -> Vec<Node> {
        let nodes = self.nodes.iter().copied();
        nodes.filter(|node| candidates.contains(node)).collect()
    }
}
