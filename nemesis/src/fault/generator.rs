//! Generators: each makes faults of one kind, and says when one may come. Each family of faults has
//! its own in `fault/FAMILY/generators.rs`.

mod draw;
mod strength;

pub(crate) use self::{
    draw::{ClusterView, Draw},
    strength::{Strength, StrengthStream},
};
use crate::{
    fault::{Fault, FaultClass},
    node::{NODES_MAX, Node},
};

/// A kind of fault whose parameters are still to be drawn.
#[derive(Clone, Copy)]
pub(crate) struct Generator {
    pub(crate) class: FaultClass,
    /// The smallest cluster in which it changes something.
    pub(crate) nodes_min: u16,
    /// The largest cluster in which there is room for it.
    pub(crate) nodes_max: u16,
    pub(crate) blast_radius: BlastRadius,
    pub(crate) duration: DurationRule,
    /// Whether it may come close to damage: it leaves alone who has which copy, and who leads.
    pub(crate) suits_damage: bool,
    /// Draws the parameters.
    pub(crate) draw: fn(&mut Draw<'_>) -> Fault,
}

/// Whose processes it may end or stop: for these it waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlastRadius {
    /// Nobody's.
    Nobody,
    /// Those of some nodes that no other fault hits.
    Some,
    /// The same, of nodes whose disks may be damaged.
    Expendable,
    /// The same, of nodes whose fsyncs may fail.
    Unsyncable,
    /// Anybody's, so that it stands alone.
    Anybody,
}

/// How long it lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DurationRule {
    /// As long as is drawn.
    AsDrawn,
    /// Until who was killed can have come up, at least.
    UntilUpAgain,
    /// Until a successor was elected, at least, where that one is to be hit too.
    UntilSucceeded,
    /// From the beginning to the end: a lie is worth nothing once it is over.
    Throughout,
}

impl Generator {
    pub(crate) const fn new(
        class: FaultClass,
        blast_radius: BlastRadius,
        draw: fn(&mut Draw<'_>) -> Fault,
    ) -> Self {
        Self {
            class,
            nodes_min: 1,
            nodes_max: NODES_MAX,
            blast_radius,
            duration: DurationRule::AsDrawn,
            suits_damage: false,
            draw,
        }
    }

    /// The same in clusters of so many nodes or more.
    pub(crate) const fn at_least(self, nodes_min: u16) -> Self {
        Self { nodes_min, ..self }
    }

    /// Whether machines lose what was not fsynced.
    pub(crate) fn takes_power(&self) -> bool {
        self.class == FaultClass::PowerLoss
    }

    /// Whether it has to wait for nodes, or for the members to be the first ones again.
    pub(crate) fn hits_processes(&self) -> bool {
        self.blast_radius != BlastRadius::Nobody || self.class == FaultClass::Membership
    }

    /// Whether one may come now.
    pub(crate) fn is_possible(&self, view: &ClusterView) -> bool {
        let is_its_time = match self.class {
            _ if view.is_forgetting && !self.suits_damage => false,
            FaultClass::Clock => view.clocks_are_right,
            FaultClass::Membership => view.members_are_first,
            FaultClass::Damage => view.all_caught_up,
            _ => true,
        };
        let has_one = |among: &[Node]| view.budget > 0 && !among.is_empty();
        is_its_time
            && match self.blast_radius {
                BlastRadius::Nobody => true,
                BlastRadius::Some => has_one(&view.nodes),
                BlastRadius::Expendable => has_one(&view.among(&view.expendable)),
                BlastRadius::Unsyncable => has_one(&view.among(&view.unsyncable)),
                BlastRadius::Anybody => view.nobody_is_hit,
            }
    }
}
