//! Generators of random partitions, for the planner's schedules.
//!
//! Each builds a fault from `draw`, which makes the random choices and has a `view` of the planned
//! cluster state. `at_least` gives the smallest cluster in which the partition blocks anything.

use std::collections::BTreeSet;

use rand::RngExt;

use crate::{
    fault::{
        ActionSpec, FaultKind, Shape,
        generator::{BlastRadius, Draw, DurationRule, Generator},
    },
    node::Node,
    topology::minority,
};

/// Splits the cluster into two sides whose sizes differ by at most one.
pub(crate) const HALVES: Generator =
    partition(|draw| halves(draw, usize::from(draw.view.count / 2))).at_least(2);

/// Splits the cluster so that the smaller side has at most a third of the nodes.
pub(crate) const MINORITY_THIRD: Generator = partition(|draw| {
    let third = draw.rng.random_range(1..=usize::from(draw.view.count / 3));
    halves(draw, third)
})
.at_least(3);

pub(crate) const ISOLATE: Generator =
    partition(|draw| ActionSpec::Partition(Shape::Isolate(draw.one()))).at_least(2);

pub(crate) const ISOLATE_LEADER: Generator = Generator {
    duration: DurationRule::UntilNewLeader,
    ..partition(|_| ActionSpec::Partition(Shape::IsolateLeader)).at_least(2)
};

pub(crate) const ISOLATE_LEADERS: Generator =
    partition(|_| ActionSpec::Partition(Shape::IsolateLeaders)).at_least(2);

/// Arranges the nodes in a random ring, in which each reaches only its neighbors.
pub(crate) const RING: Generator = partition(|draw| {
    let order = Node::shuffled(draw.view.count, draw.rng);
    ActionSpec::Partition(Shape::MajoritiesRing(order))
})
.at_least(4);

/// Blocks the packets from one side to the other, but not the reverse.
pub(crate) const ONE_WAY: Generator = partition(|draw| {
    // Every node, including the leader, is on one of the sides, so traffic crosses the partition.
    let senders = draw.rng.random_range(1..usize::from(draw.view.count));
    let (from, to) = draw.split(senders);
    // A node that is down sends nothing, so swap the sides if no sender is available.
    ActionSpec::Partition(
        if draw.view.has_available(&from) || !draw.view.has_available(&to) {
            Shape::OneWay { from, to }
        } else {
            Shape::OneWay { from: to, to: from }
        },
    )
})
.at_least(2);

/// Splits the cluster into two sides, and one node that stays connected to both.
pub(crate) const BRIDGE: Generator = partition(|draw| {
    let (left, rest) = draw.split(minority(draw.view.count.into()));
    let middle_index = draw.rng.random_range(0..rest.len());
    let middle_node = rest.iter().copied().nth(middle_index);
    let middle: BTreeSet<Node> = middle_node.into_iter().collect();
    let right = &rest - &middle;
    ActionSpec::Partition(Shape::Bridge {
        left,
        middle,
        right,
    })
})
.at_least(3);

/// Cuts the clients off from some nodes. Replication continues, so this may overlap disk damage.
pub(crate) const CLIENTS: Generator = Generator {
    is_damage_safe: true,
    ..partition(|draw| {
        // Leave at least one node reachable, unless the cluster has only one.
        let max = usize::from(draw.view.count.saturating_sub(1).max(1));
        let size = draw.rng.random_range(1..=max);
        ActionSpec::Partition(Shape::ClientCut(draw.split(size).0))
    })
};

const fn partition(draw: fn(&mut Draw<'_>) -> ActionSpec) -> Generator {
    Generator::new(FaultKind::Partition, BlastRadius::NoNodes, draw)
}

/// Splits the cluster randomly into two sides, the first with `size` nodes.
fn halves(draw: &mut Draw<'_>, size: usize) -> ActionSpec {
    let (left, right) = draw.split(size);
    ActionSpec::Partition(Shape::Halves { left, right })
}
