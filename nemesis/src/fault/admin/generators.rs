//! How changes of the members, and what an administrator orders besides, are drawn.

use std::collections::BTreeSet;

use rand::{RngExt, seq::SliceRandom};

use crate::{
    fault::{
        Addressee, AdminFault, Fault, FaultClass, Follower, MemberChange, MemberFault, Targets,
        generator::{BlastRadius, Draw, Generator},
    },
    node::{NODES_MAX, Node},
};

pub(crate) const GROW: Generator = Generator {
    nodes_max: NODES_MAX - 1,
    ..members(BlastRadius::Nobody, |draw| {
        let spares = spares(draw);
        let new = spares.len().min(draw.rng.random_range(1..=SPARES));
        let new = spares.into_iter().take(new).collect();
        change(MemberChange::Grow(new), Addressee::Leader)
    })
};

pub(crate) const SHRINK: Generator = members(BlastRadius::Some, |draw| {
    change(MemberChange::Shrink(draw.some()), Addressee::Leader)
})
.at_least(2);

pub(crate) const SHRINK_LEADER: Generator = members(BlastRadius::Anybody, |_| {
    change(MemberChange::Shrink(Targets::Leader), Addressee::Leader)
})
.at_least(2);

/// The leader is asked when nobody hears it.
pub(crate) const SHRINK_ISOLATED: Generator = members(BlastRadius::Nobody, |draw| {
    // All others at most: a majority of what is left could be the leader alone. Two at least:
    // whoever leads is asked, and stays.
    let leaving = match usize::from(draw.view.count) {
        2 => Targets::Followers,
        all => {
            let size = draw.rng.random_range(2..all);
            Targets::Nodes(draw.split(size).0)
        }
    };
    change(MemberChange::Shrink(leaving), Addressee::Isolated)
})
.at_least(2);

pub(crate) const REPLACE: Generator = Generator {
    nodes_max: NODES_MAX - 1,
    ..members(BlastRadius::Some, |draw| {
        let old = Targets::one(draw.one_of(&draw.view.nodes));
        replace(draw, old)
    })
};

pub(crate) const REPLACE_LEADER: Generator = Generator {
    nodes_max: NODES_MAX - 1,
    ..members(BlastRadius::Anybody, |draw| replace(draw, Targets::Leader))
};

pub(crate) const TRANSFER: Generator = order(|_| transfer(Addressee::Leader)).at_least(2);
pub(crate) const TRANSFER_ISOLATED: Generator =
    order(|_| transfer(Addressee::Isolated)).at_least(2);
pub(crate) const CAMPAIGN: Generator =
    order(|_| Fault::Admin(AdminFault::Campaign(Follower::Any))).at_least(2);
pub(crate) const STEP_DOWN: Generator = order(|_| Fault::Admin(AdminFault::StepDown));
pub(crate) const SNAPSHOT: Generator = Generator {
    suits_damage: true,
    ..order(|draw| Fault::Admin(AdminFault::Snapshot(running(draw))))
};
pub(crate) const COMPACT: Generator = Generator {
    suits_damage: true,
    ..order(|draw| Fault::Admin(AdminFault::Compact(running(draw))))
};

/// How many nodes run besides the cluster's, where it may grow.
const SPARES: usize = 2;

const fn members(blast_radius: BlastRadius, draw: fn(&mut Draw<'_>) -> Fault) -> Generator {
    Generator::new(FaultClass::Membership, blast_radius, draw)
}

const fn order(draw: fn(&mut Draw<'_>) -> Fault) -> Generator {
    Generator::new(FaultClass::Admin, BlastRadius::Nobody, draw)
}

fn spares(draw: &Draw<'_>) -> BTreeSet<Node> {
    let all = Node::first(NODES_MAX).skip(usize::from(draw.view.count));
    all.take(SPARES).collect()
}

fn change(change: MemberChange, asked: Addressee) -> Fault {
    Fault::Member(MemberFault { change, asked })
}

/// The first spare takes their place.
fn replace(draw: &Draw<'_>, old: Targets) -> Fault {
    let new = spares(draw).into_iter().take(1).collect();
    change(MemberChange::Replace { old, new }, Addressee::Leader)
}

fn transfer(asked: Addressee) -> Fault {
    let to = Follower::Any;
    Fault::Admin(AdminFault::Transfer { to, asked })
}

/// Some of those that run: who is down takes no order.
fn running(draw: &mut Draw<'_>) -> Targets {
    let mut nodes = draw.view.nodes.clone();
    let size = draw.rng.random_range(1..=nodes.len().max(1));
    nodes.shuffle(draw.rng);
    if nodes.is_empty() {
        Targets::Leader
    } else {
        Targets::Nodes(nodes.into_iter().take(size).collect())
    }
}
