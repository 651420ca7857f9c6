//! What a generator draws with: the cluster as it is then, and the random generator.

use std::collections::BTreeSet;

use rand::{RngExt, rngs::ChaCha8Rng, seq::SliceRandom};

use super::strength::{Strength, StrengthPoint, StrengthStream};
use crate::{fault::Targets, node::Node};

/// One draw.
pub(crate) struct Draw<'a> {
    pub(crate) view: &'a ClusterView,
    pub(crate) strength: Strength,
    pub(crate) rng: &'a mut ChaCha8Rng,
}

impl Draw<'_> {
    /// One node or more of those that are free, within the budget.
    pub(crate) fn some(&mut self) -> Targets {
        self.some_of(self.view.nodes.clone())
    }

    /// The same of these, which are free.
    pub(crate) fn some_of(&mut self, mut nodes: Vec<Node>) -> Targets {
        nodes.shuffle(self.rng);
        let most = self.view.budget.min(nodes.len());
        nodes.truncate(self.rng.random_range(1..=most));
        Targets::Nodes(nodes.into_iter().collect())
    }

    /// One node, a minority, a majority, the leader, its followers or all, where any may be meant:
    /// somebody among them runs, whoever is down.
    pub(crate) fn anybody(&mut self) -> Targets {
        let count = self.view.count;
        let minority = usize::from((count.saturating_sub(1) / 2).max(1));
        let who = self.rng.random_range(0..6);
        let mut some = |size: usize| Targets::Nodes(self.split(size).0);
        let targets = match who {
            0 => some(1),
            1 => some(minority),
            2 => some(usize::from(count).min(minority + 1)),
            3 => Targets::Leader,
            4 if count > 1 => Targets::Followers,
            _ => Targets::All,
        };
        match &targets {
            Targets::Nodes(nodes) if !self.view.is_there(nodes) => {
                if self.view.nodes.is_empty() {
                    Targets::Leader
                } else {
                    Targets::one(self.one())
                }
            }
            _ => targets,
        }
    }

    /// One node; of those that are free, where any is.
    pub(crate) fn one(&mut self) -> Node {
        let view = self.view;
        if view.nodes.is_empty() {
            Node(self.rng.random_range(1..=view.count))
        } else {
            self.one_of(&view.nodes)
        }
    }

    /// One of these.
    pub(crate) fn one_of(&mut self, nodes: &[Node]) -> Node {
        nodes[self.rng.random_range(0..nodes.len())]
    }

    /// Two random sides, the first of `size` nodes.
    pub(crate) fn split(&mut self, size: usize) -> (BTreeSet<Node>, BTreeSet<Node>) {
        let nodes = Node::shuffled(self.view.count, self.rng);
        let (left, right) = nodes.split_at(size);
        (
            left.iter().copied().collect(),
            right.iter().copied().collect(),
        )
    }

    /// How hard it hits: one of these strengths, or what lies between them.
    pub(crate) fn strength(&mut self, stream: StrengthStream, strengths: &[u64]) -> u64 {
        self.point(stream, strengths.len()).of(strengths)
    }

    /// The place of that among so many strengths, for what has several numbers.
    pub(crate) fn point(&mut self, stream: StrengthStream, strengths: usize) -> StrengthPoint {
        self.strength.point(stream, strengths, self.rng)
    }
}

/// The processes that may be hit at one time.
pub(crate) struct ClusterView {
    /// The size of the cluster.
    pub(crate) count: u16,
    /// In no process fault now.
    pub(crate) nodes: Vec<Node>,
    /// How many more may be hit.
    pub(crate) budget: usize,
    /// Whether no process fault is in force at all.
    pub(crate) nobody_is_hit: bool,
    /// Whose disks may be damaged: see [`crate::planner::atlas`].
    pub(crate) expendable: BTreeSet<Node>,
    /// Whose fsyncs may fail: a power loss may take later what those were to write.
    pub(crate) unsyncable: BTreeSet<Node>,
    /// Whether the members are the first ones, and have been for a while.
    pub(crate) members_are_first: bool,
    /// Whether no fault has a clock.
    pub(crate) clocks_are_right: bool,
    /// Whether every node can have had what the others have for a while.
    pub(crate) all_caught_up: bool,
    /// Whether some node has forgotten what it had, and must not be left with others who never did.
    pub(crate) is_forgetting: bool,
}

impl ClusterView {
    /// Whether one of these is free: it runs, and nothing is about to end it.
    pub(crate) fn is_there(&self, some: &BTreeSet<Node>) -> bool {
        self.nodes.iter().any(|node| some.contains(node))
    }

    /// Those of these that are free.
    pub(crate) fn among(&self, some: &BTreeSet<Node>) -> Vec<Node> {
        let nodes = self.nodes.iter().copied();
        nodes.filter(|node| some.contains(node)).collect()
    }
}
