//! Generators of random membership changes and other admin commands, for the planner's schedules.
//!
//! Each generator has a function that builds a fault from `draw`, the source of random choices,
//! and a [`BlastRadius`]: the nodes that the fault may take out of service. A *spare* is a node
//! that is numbered above the cluster size, and is not a member until a fault adds it.

use std::collections::BTreeSet;

use rand::{RngExt, seq::SliceRandom};

use crate::{
    fault::{
        ActionSpec, AdminFault, CommandTarget, FaultKind, Follower, MemberChange, MemberFault,
        Targets,
        generator::{BlastRadius, Draw, Generator},
    },
    node::{NODES_MAX, Node},
};

/// Adds one or two spares. The cluster must be below the size limit, so that a spare exists.
pub(crate) const GROW: Generator = Generator {
    nodes_max: NODES_MAX - 1,
    ..membership_generator(BlastRadius::NoNodes, |draw| {
        let spares = spares(draw);
        let count = spares.len().min(draw.rng.random_range(1..=SPARES));
        let new = spares.into_iter().take(count).collect();
        change(MemberChange::Grow(new), CommandTarget::Leader)
    })
};

/// Removes up to a minority of the members.
pub(crate) const SHRINK: Generator = membership_generator(BlastRadius::Some, |draw| {
    change(MemberChange::Shrink(draw.some()), CommandTarget::Leader)
})
.at_least(2);

pub(crate) const SHRINK_LEADER: Generator = membership_generator(BlastRadius::AnyNode, |_| {
    change(MemberChange::Shrink(Targets::Leader), CommandTarget::Leader)
})
.at_least(2);

/// Sends a member removal to a leader that is partitioned from the other nodes.
pub(crate) const SHRINK_ISOLATED: Generator = membership_generator(BlastRadius::NoNodes, |draw| {
    // Remove up to all nodes but one, so that the leader alone could be a majority of the new
    // configuration. Pick at least two: the leader never removes itself here, so picking only the
    // leader would change nothing.
    let leaving = match usize::from(draw.view.count) {
        2 => Targets::Followers,
        all => {
            let size = draw.rng.random_range(2..all);
            Targets::Nodes(draw.split(size).0)
        }
    };
    change(MemberChange::Shrink(leaving), CommandTarget::Isolated)
})
.at_least(2);

/// Replaces one random member with a spare.
pub(crate) const REPLACE: Generator = Generator {
    nodes_max: NODES_MAX - 1,
    ..membership_generator(BlastRadius::Some, |draw| {
        let old = Targets::one(draw.one_of(&draw.view.nodes));
        replace(draw, old)
    })
};

pub(crate) const REPLACE_LEADER: Generator = Generator {
    nodes_max: NODES_MAX - 1,
    ..membership_generator(BlastRadius::AnyNode, |draw| replace(draw, Targets::Leader))
};

pub(crate) const TRANSFER: Generator =
    command_generator(|_| transfer(CommandTarget::Leader)).at_least(2);
pub(crate) const TRANSFER_ISOLATED: Generator =
    command_generator(|_| transfer(CommandTarget::Isolated)).at_least(2);
pub(crate) const CAMPAIGN: Generator =
    command_generator(|_| ActionSpec::Admin(AdminFault::Campaign(Follower::Any))).at_least(2);
pub(crate) const STEP_DOWN: Generator =
    command_generator(|_| ActionSpec::Admin(AdminFault::StepDown));
pub(crate) const SNAPSHOT: Generator = Generator {
    is_damage_safe: true,
    ..command_generator(|draw| ActionSpec::Admin(AdminFault::Snapshot(pick_running(draw))))
};
pub(crate) const COMPACT: Generator = Generator {
    is_damage_safe: true,
    ..command_generator(|draw| ActionSpec::Admin(AdminFault::Compact(pick_running(draw))))
};

/// The maximum number of spare nodes that a generated fault adds.
const SPARES: usize = 2;

const fn membership_generator(
    blast_radius: BlastRadius,
    draw: fn(&mut Draw<'_>) -> ActionSpec,
) -> Generator {
    Generator::new(FaultKind::Membership, blast_radius, draw)
}

const fn command_generator(draw: fn(&mut Draw<'_>) -> ActionSpec) -> Generator {
    Generator::new(FaultKind::Admin, BlastRadius::NoNodes, draw)
}

/// Returns the first [`SPARES`] nodes above the cluster size, as far as the size limit allows.
fn spares(draw: &Draw<'_>) -> BTreeSet<Node> {
    let all = Node::first(NODES_MAX).skip(usize::from(draw.view.count));
    all.take(SPARES).collect()
}

fn change(change: MemberChange, asked: CommandTarget) -> ActionSpec {
    ActionSpec::Member(MemberFault { change, asked })
}

/// Returns a fault that replaces the `old` members with the first spare node.
fn replace(draw: &Draw<'_>, old: Targets) -> ActionSpec {
    let new = spares(draw).into_iter().take(1).collect();
    change(MemberChange::Replace { old, new }, CommandTarget::Leader)
}

fn transfer(asked: CommandTarget) -> ActionSpec {
    let to = Follower::Any;
    ActionSpec::Admin(AdminFault::Transfer { to, asked })
}

/// Picks a random nonempty subset of the available nodes, or the leader if none is available. A
/// node that is down cannot receive a command.
fn pick_running(draw: &mut Draw<'_>) -> Targets {
    let mut nodes = draw.view.nodes.clone();
    let size = draw.rng.random_range(1..=nodes.len().max(1));
    nodes.shuffle(draw.rng);
    if nodes.is_empty() {
        Targets::Leader
    } else {
        Targets::Nodes(nodes.into_iter().take(size).collect())
    }
}
