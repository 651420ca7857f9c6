//! Fault generators, from which the planner builds a random schedule before a run. Each produces
//! faults of one kind, such as kills of the leader, and defines when they may be scheduled.
//!
//! A *process fault* is one that may kill or stop a node's process. The generators of each family
//! of faults are in `fault/FAMILY/generators.rs`.

mod draw;
mod strength;

pub(crate) use self::{
    draw::{ClusterView, Draw},
    strength::{Strength, StrengthStream},
};
use crate::{
    fault::{ActionSpec, FaultKind},
    node::{NODES_MAX, Node},
};

/// A source of random faults of one kind, with its scheduling constraints.
#[derive(Clone, Copy)]
pub(crate) struct Generator {
    pub(crate) class: FaultKind,
    /// The smallest cluster in which the fault has an effect.
    pub(crate) nodes_min: u16,
    /// The largest cluster that supports the fault.
    pub(crate) nodes_max: u16,
    pub(crate) blast_radius: BlastRadius,
    pub(crate) duration: DurationRule,
    /// Whether the fault may be scheduled close to disk damage, because it affects neither
    /// replication nor leadership.
    pub(crate) is_damage_safe: bool,
    /// The function that generates a fault with random parameters.
    pub(crate) draw: fn(&mut Draw<'_>) -> ActionSpec,
}

/// The nodes whose processes a fault may kill or stop. The fault is scheduled only when such nodes
/// are available.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlastRadius {
    /// No process is affected.
    NoNodes,
    /// Some of the nodes that no other process fault affects.
    Some,
    /// Some of the nodes whose disks may be damaged and that no other process fault affects.
    Expendable,
    /// Some of the nodes whose fsyncs may be made to fail and that no other process fault affects.
    /// A node may exit when its fsync fails.
    Unsyncable,
    /// Any node, so the fault must not overlap another process fault.
    AnyNode,
}

/// The rule that determines a generated fault's duration. Every duration is cut short if the main
/// phase would end first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DurationRule {
    /// A random duration.
    Random,
    /// A random duration, raised to the time that a killed node needs to start serving again, but
    /// never beyond the plan's maximum fault duration.
    UntilServing,
    /// A random duration. If the planner follows this fault with one on the next leader, the
    /// duration is raised to leave time for that leader's election.
    UntilNewLeader,
    /// The whole run. A lying fsync matters only if it is active when the power is lost.
    Throughout,
}

impl Generator {
    /// Returns a generator for clusters of any size, whose faults have a random duration.
    pub(crate) const fn new(
        class: FaultKind,
        blast_radius: BlastRadius,
        draw: fn(&mut Draw<'_>) -> ActionSpec,
    ) -> Self {
        Self {
            class,
            nodes_min: 1,
            nodes_max: NODES_MAX,
            blast_radius,
            duration: DurationRule::Random,
            is_damage_safe: false,
            draw,
        }
    }

    /// Restricts the generator to clusters of at least `nodes_min` nodes.
    pub(crate) const fn at_least(self, nodes_min: u16) -> Self {
        Self { nodes_min, ..self }
    }

    /// Returns true if the generator produces power losses.
    pub(crate) fn takes_power(&self) -> bool {
        self.class == FaultKind::PowerLoss
    }

    /// Returns true if the planner treats this generator's faults as process faults: they may kill
    /// or stop a process, or they change the membership. Such faults may have to wait for earlier
    /// ones.
    pub(crate) fn hits_processes(&self) -> bool {
        self.blast_radius != BlastRadius::NoNodes || self.class == FaultKind::Membership
    }

    /// Returns true if a fault of this kind may be scheduled in the cluster state `view`.
    pub(crate) fn is_possible(&self, view: &ClusterView) -> bool {
        // A damaged node must be able to get its lost data back from its peers.
        if view.has_damaged_node && !self.is_damage_safe {
            return false;
        }
        self.is_class_allowed(view) && self.has_nodes_to_hit(view)
    }

    /// Returns false if the fault would overlap an earlier clock fault or membership change, or
    /// would damage a disk while other nodes may still lack its data.
    fn is_class_allowed(&self, view: &ClusterView) -> bool {
        match self.class {
            FaultKind::Clock => view.clocks_are_correct,
            FaultKind::Membership => view.has_original_members,
            FaultKind::Damage => view.all_caught_up,
            _ => true,
        }
    }

    /// Returns true if the nodes that the blast radius calls for may be taken down now.
    fn has_nodes_to_hit(&self, view: &ClusterView) -> bool {
        // The budget is the number of further nodes that may be down at the same time.
        let has_candidate = |nodes: &[Node]| view.budget > 0 && !nodes.is_empty();
        match self.blast_radius {
            BlastRadius::NoNodes => true,
            BlastRadius::Some => has_candidate(&view.nodes),
            BlastRadius::Expendable => has_candidate(&view.among(&view.expendable)),
            BlastRadius::Unsyncable => has_candidate(&view.among(&view.unsyncable)),
            BlastRadius::AnyNode => view.all_available,
        }
    }
}
