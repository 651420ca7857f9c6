//! The lists of faults behind steps such as `inject random network` and `inject declared`.
//!
//! Such a step names a *pool* instead of a fault, and gets the pool's next fault when its episode
//! is planned. *Declared* faults are the target's own: custom faults, admin commands and
//! upgrades.

use std::{collections::BTreeSet, mem};

use rand::{rngs::ChaCha8Rng, seq::SliceRandom};

use crate::{
    fault::model::DataOperation,
    fault::{
        ActionSpec, ClusterModel, FaultKind, FaultSpec, Shape,
        generator::{ClusterView, Draw, Strength},
    },
    node::Node,
    planner::internal::declared_bursts,
    planner::{Nemesis, internal::within},
    topology::minority,
};

/// A list of faults from which a step takes the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pool {
    Network,
    Node,
    /// The target's own operations of one kind.
    Data(DataOperation),
    /// All of the target's own operations.
    Declared,
}

impl Pool {
    /// All pools. `declared move` must precede its prefix `declared`, because [`Self::split`] takes
    /// the first match.
    const ALL: [Self; 5] = [
        Self::Network,
        Self::Node,
        Self::Data(DataOperation::Move),
        Self::Data(DataOperation::Discard),
        Self::Declared,
    ];

    /// Returns the words that name the pool in a step.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Network => "random network",
            Self::Node => "random node",
            Self::Data(DataOperation::Move) => "declared move",
            Self::Data(DataOperation::Discard) => "declared discard",
            Self::Declared => "declared",
        }
    }

    /// Returns the pool with which the text of a fault begins, and the rest of the text.
    pub(super) fn split(text: &str) -> Option<(Self, &str)> {
        let mut pools = Self::ALL.into_iter();
        let found = pools.find_map(|pool| Some((pool, text.strip_prefix(pool.name())?)));
        found.filter(|(_, rest)| rest.is_empty() || rest.starts_with(' '))
    }

    pub(super) fn is_random(self) -> bool {
        matches!(self, Self::Network | Self::Node)
    }

    /// Returns the pool's faults for `group` in reverse order, so that the caller can pop them.
    /// `turn` varies the declared faults between episodes.
    pub(super) fn faults(
        self,
        model: &ClusterModel,
        group: &str,
        turn: u64,
        rng: &mut ChaCha8Rng,
    ) -> Vec<FaultSpec> {
        if self.is_random() {
            return random(model, group, self == Self::Network, rng);
        }

        let bursts = declared_bursts(model, turn).into_iter().rev();
        let mut faults = Vec::from_iter(
            bursts
                .flat_map(|burst| burst.faults)
                .map(|timed| timed.fault),
        );
        if let Self::Data(kind) = self {
            faults.retain(|fault| model.data_operation(fault) == Some(kind));
        }
        faults
    }
}

/// The properties by which faults count as different when a run tries to include each sort.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Variety {
    kind: FaultKind,
    /// The shape, if the fault is a partition.
    shape: Option<mem::Discriminant<Shape>>,
}

pub(super) fn variety(fault: &FaultSpec) -> Variety {
    let shape = match &fault.action {
        // Isolating a leader has the same shape as isolating any node. The node is arbitrary,
        // because only the variant is kept.
        ActionSpec::Partition(Shape::IsolateLeader | Shape::IsolateLeaders) => {
            Some(mem::discriminant(&Shape::Isolate(Node(1))))
        }
        ActionSpec::Partition(shape) => Some(mem::discriminant(shape)),
        _ => None,
    };
    Variety {
        kind: fault.class(),
        shape,
    }
}

/// Returns one random fault on `group` from each fault generator of the `swarm` nemesis, in random
/// order. `is_network` selects the partitions and packet faults, or else all others.
fn random(
    model: &ClusterModel,
    group: &str,
    is_network: bool,
    rng: &mut ChaCha8Rng,
) -> Vec<FaultSpec> {
    let view = healthy_view(model, group);
    let count = view.count;

    let mut generators = Nemesis::Swarm.generators();
    generators.retain(|generator| {
        matches!(generator.class, FaultKind::Partition | FaultKind::Packet) == is_network
            && (generator.nodes_min..=generator.nodes_max).contains(&count)
            && generator.is_possible(&view)
    });
    generators.shuffle(rng);

    let mut draw = Draw {
        view: &view,
        strength: Strength::Preset,
        rng,
    };
    let faults = generators
        .iter()
        .map(|generator| (generator.draw)(&mut draw).into());
    let faults = faults.filter_map(|fault| within(&fault, &model.topology, group));
    let has_leader = model.topology.has_leader;
    faults
        .filter(|fault| has_leader || !fault.needs_leader())
        .collect()
}

/// Returns `group` as the fault generators see it if no fault is active.
fn healthy_view(model: &ClusterModel, group: &str) -> ClusterView {
    let count = model.topology.size(group);
    // The first node of a group is the one that themes call `$expendable`.
    let expendable = if model.topology.replicas(Some(group)).len() > 2 {
        BTreeSet::from([Node(1)])
    } else {
        BTreeSet::new()
    };

    ClusterView {
        count,
        nodes: Node::first(count).collect(),
        budget: minority(count.into()).max(1),
        all_available: true,
        unsyncable: expendable.clone(),
        expendable,
        // This and `all_caught_up` are false to rule out membership changes and disk damage, which
        // must not overlap arbitrary faults.
        has_original_members: false,
        clocks_are_correct: true,
        all_caught_up: false,
        has_damaged_node: false,
    }
}
