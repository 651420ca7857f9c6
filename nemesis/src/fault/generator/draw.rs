//! The random choices from which a generator builds a fault: which nodes, and how severe.
//!
//! The planner generates a whole schedule before the run, one fault at a time. For each fault it
//! passes a [`Draw`] to a generator. A node is *available* if the schedule so far has no process
//! fault, such as a kill or a pause, that affects the node or from which it is still recovering.

use std::collections::BTreeSet;

use rand::{RngExt, rngs::ChaCha8Rng, seq::SliceRandom};

use super::strength::{Strength, StrengthPoint, StrengthStream};
use crate::{fault::Targets, node::Node, topology::minority};

/// The inputs for generating one fault.
pub(crate) struct Draw<'a> {
    /// The planned state of the cluster at the time when the fault starts.
    pub(crate) view: &'a ClusterView,
    /// The run's rule for choosing a fault's strength, such as the length of a delay.
    pub(crate) strength: Strength,
    pub(crate) rng: &'a mut ChaCha8Rng,
}

impl Draw<'_> {
    /// Picks one or more available nodes, at most [`ClusterView::budget`] of them.
    pub(crate) fn some(&mut self) -> Targets {
        self.some_of(self.view.nodes.clone())
    }

    /// Picks one or more of `nodes`, at most [`ClusterView::budget`] of them. All of `nodes` must
    /// be available.
    pub(crate) fn some_of(&mut self, mut nodes: Vec<Node>) -> Targets {
        nodes.shuffle(self.rng);
        let max = self.view.budget.min(nodes.len());
        nodes.truncate(self.rng.random_range(1..=max));
        Targets::Nodes(nodes.into_iter().collect())
    }

    /// Picks the targets of a fault that takes no node down, and so may affect any number of them.
    /// If the result lists its nodes, at least one of them is available.
    pub(crate) fn any_nodes(&mut self) -> Targets {
        let targets = self.targets_of_any_size();

        // A fault such as a slow disk has no effect if all of its nodes are down.
        match &targets {
            Targets::Nodes(nodes) if !self.view.has_available(nodes) => self.running_target(),
            _ => targets,
        }
    }

    /// Picks one node, a minority, one node more than a minority, the leader, the followers or all
    /// nodes, each with equal probability. A single node has no followers, so that choice then
    /// gives all nodes.
    fn targets_of_any_size(&mut self) -> Targets {
        let count = self.view.count;
        let minority_size = minority(count.into()).max(1);
        match self.rng.random_range(0..6) {
            0 => self.random_nodes(1),
            1 => self.random_nodes(minority_size),
            2 => self.random_nodes(usize::from(count).min(minority_size + 1)),
            3 => Targets::Leader,
            4 if count > 1 => Targets::Followers,
            _ => Targets::All,
        }
    }

    /// Picks `size` nodes, whether or not they are available.
    fn random_nodes(&mut self, size: usize) -> Targets {
        let (chosen, _rest) = self.split(size);
        Targets::Nodes(chosen)
    }

    /// Picks one available node. If there is none, targets the leader, which is looked up among
    /// the running nodes when the fault starts.
    fn running_target(&mut self) -> Targets {
        if self.view.nodes.is_empty() {
            Targets::Leader
        } else {
            Targets::one(self.one())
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

    /// Picks a value for a parameter such as a delay, given its preset values in `strengths`.
    ///
    /// Most runs pick one of the presets. A run of the `swarm` nemesis instead picks any value from
    /// a part of their range. `stream` identifies the kind of fault, because each kind gets its own
    /// part.
    pub(crate) fn strength(&mut self, stream: StrengthStream, strengths: &[u64]) -> u64 {
        self.point(stream, strengths.len()).of(strengths)
    }

    /// Picks a position on a scale with `preset_count` presets. A fault with several parameters,
    /// such as a delay and its jitter, reads them all at that position, so that they fit together.
    pub(crate) fn point(&mut self, stream: StrengthStream, preset_count: usize) -> StrengthPoint {
        self.strength.point(stream, preset_count, self.rng)
    }
}

/// The state of the cluster at one point in the schedule being planned.
pub(crate) struct ClusterView {
    /// The number of nodes in the cluster.
    pub(crate) count: u16,
    /// The available nodes.
    pub(crate) nodes: Vec<Node>,
    /// How many more nodes may be taken down before the limit is reached. The limit is a minority
    /// of the cluster, but at least one node.
    pub(crate) budget: usize,
    /// Whether every node is available.
    pub(crate) all_available: bool,
    /// The nodes whose disks may be damaged. They are one minority for the whole run, so that every
    /// acknowledged write survives on some other node. See [`crate::planner::atlas`].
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
    /// Whether a node whose disk was damaged may still be catching up. Faults that hinder
    /// replication must wait until it has, or it could form a majority with lagging nodes that also
    /// lack the data that it lost.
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
