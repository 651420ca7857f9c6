//! The faults that a theme leaves to the packer: random ones, and those that the target declares.

use std::{collections::BTreeSet, mem};

use rand::{rngs::ChaCha8Rng, seq::SliceRandom};

use crate::{
    fault::{
        ActionSpec, ClusterModel, FaultKind, FaultSpec, Shape,
        generator::{ClusterView, Draw, Strength},
    },
    node::Node,
    planner::{Nemesis, internal::within},
    topology::minority,
};

/// What tells faults apart for coverage: the class, and the shape of a partition.
pub(super) type Variety = (FaultKind, Option<mem::Discriminant<Shape>>);

pub(super) fn variety(fault: &FaultSpec) -> Variety {
    let shape = match &fault.action {
        ActionSpec::Partition(Shape::IsolateLeader | Shape::IsolateLeaders) => {
            Some(mem::discriminant(&Shape::Isolate(Node(1))))
        }
        ActionSpec::Partition(shape) => Some(mem::discriminant(shape)),
        _ => None,
    };
    (fault.class(), shape)
}

/// Returns one fault on `group` from each generator of `swarm` that acts on the network, or from
/// each of the others, in random order. Damage and membership changes are left out, because they
/// must not overlap arbitrary faults.
pub(super) fn random(
    model: &ClusterModel,
    group: &str,
    is_network: bool,
    rng: &mut ChaCha8Rng,
) -> Vec<FaultSpec> {
    let count = model.topology.size(group);
    // The first node of a group is the one that themes call `$expendable`.
    let expendable = if count > 2 {
        BTreeSet::from([Node(1)])
    } else {
        BTreeSet::new()
    };
    let view = ClusterView {
        count,
        nodes: Node::first(count).collect(),
        budget: minority(count.into()).max(1),
        all_available: true,
        unsyncable: expendable.clone(),
        expendable,
        has_original_members: false,
        clocks_are_correct: true,
        all_caught_up: false,
        has_damaged_node: false,
    };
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
    faults.collect()
}
