//! How partitions are drawn.

use std::collections::BTreeSet;

use rand::RngExt;

use crate::{
    fault::{
        Fault, FaultClass, Shape,
        generator::{BlastRadius, Draw, DurationRule, Generator},
    },
    node::Node,
};

pub(crate) const HALVES: Generator =
    cut(|draw| halves(draw, usize::from(draw.view.count / 2))).at_least(2);

/// Halves of which one is at most a third.
pub(crate) const MINORITY_THIRD: Generator = cut(|draw| {
    let third = draw.rng.random_range(1..=usize::from(draw.view.count / 3));
    halves(draw, third)
})
.at_least(3);

pub(crate) const ISOLATE: Generator =
    cut(|draw| Fault::Partition(Shape::Isolate(draw.one()))).at_least(2);

pub(crate) const ISOLATE_LEADER: Generator = Generator {
    duration: DurationRule::UntilSucceeded,
    ..cut(|_| Fault::Partition(Shape::IsolateLeader)).at_least(2)
};

pub(crate) const ISOLATE_LEADERS: Generator =
    cut(|_| Fault::Partition(Shape::IsolateLeaders)).at_least(2);

pub(crate) const RING: Generator = cut(|draw| {
    let order = Node::shuffled(draw.view.count, draw.rng);
    Fault::Partition(Shape::MajoritiesRing(order))
})
.at_least(4);

pub(crate) const ONE_WAY: Generator = cut(|draw| {
    // Everybody is on one side or the other: so the leader is, and there is traffic.
    let senders = draw.rng.random_range(1..usize::from(draw.view.count));
    let (from, to) = draw.split(senders);
    // Who is not there sends nothing.
    Fault::Partition(if draw.view.is_there(&from) || !draw.view.is_there(&to) {
        Shape::OneWay { from, to }
    } else {
        Shape::OneWay { from: to, to: from }
    })
})
.at_least(2);

pub(crate) const BRIDGE: Generator = cut(|draw| {
    let (left, rest) = draw.split(usize::from((draw.view.count - 1) / 2));
    let middle = rest
        .iter()
        .copied()
        .nth(draw.rng.random_range(0..rest.len()));
    let middle: BTreeSet<Node> = middle.into_iter().collect();
    let right = &rest - &middle;
    Fault::Partition(Shape::Bridge {
        left,
        middle,
        right,
    })
})
.at_least(3);

pub(crate) const CLIENTS: Generator = Generator {
    suits_damage: true,
    ..cut(|draw| {
        // Some nodes stay reachable, where there are several.
        let most = usize::from(draw.view.count.saturating_sub(1).max(1));
        let size = draw.rng.random_range(1..=most);
        Fault::Partition(Shape::ClientCut(draw.split(size).0))
    })
};

const fn cut(draw: fn(&mut Draw<'_>) -> Fault) -> Generator {
    Generator::new(FaultClass::Partition, BlastRadius::Nobody, draw)
}

/// Two random sides, the first of `size` nodes.
fn halves(draw: &mut Draw<'_>, size: usize) -> Fault {
    let (left, right) = draw.split(size);
    Fault::Partition(Shape::Halves { left, right })
}
