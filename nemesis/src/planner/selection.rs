//! Selects the fault generators of one nemesis, or of a list of them, that suit a cluster.

use super::{Nemesis, PlanError, PlanSpec, atlas};
use crate::{
    fault::generator::{BlastRadius, Generator},
    node::NODES_MAX,
};

/// The smallest cluster that can afford to lose a disk.
const EXPENDABLE_NODES_MIN: u16 = 3;

/// Returns, for each nemesis in `members`, its generators that apply to the cluster of `spec`.
///
/// # Errors
///
/// Fails if a nemesis has generators, but none for a cluster of this size.
pub(super) fn generators(
    spec: &PlanSpec,
    members: &[Nemesis],
) -> Result<Vec<Vec<Generator>>, PlanError> {
    let nodes = spec.nodes;

    // A failed fsync and a later power loss together destroy a disk. A cluster without a minority
    // cannot afford that, so if it gets power losses, it gets no fsync errors.
    let mut all = members.iter().flat_map(|nemesis| supported(spec, *nemesis));
    let forbids_fsync_errors =
        atlas::max_expendable(nodes) == 0 && all.any(|generator| generator.takes_power());

    let mut selected = Vec::new();
    for &nemesis in members {
        let mut generators = supported(spec, nemesis);
        if forbids_fsync_errors {
            generators.retain(|generator| !fails_fsyncs(generator));
        }

        // The nemesis `none` has no generators to begin with, which is not an error.
        let is_unsupported = generators.is_empty() && !nemesis.generators().is_empty();
        if is_unsupported || !(1..=NODES_MAX).contains(&nodes) {
            return Err(size_error(nemesis, nodes, forbids_fsync_errors));
        }
        selected.push(generators);
    }
    Ok(selected)
}

/// Returns the generators of `nemesis` that work at the cluster's size. A combined nemesis, such as
/// `mixed`, also omits the classes of faults that `spec` excludes.
fn supported(spec: &PlanSpec, nemesis: Nemesis) -> Vec<Generator> {
    let nodes = spec.nodes;
    let mut generators = nemesis.generators();
    generators.retain(|generator| (generator.nodes_min..=generator.nodes_max).contains(&nodes));
    if nemesis.is_combined() {
        generators.retain(|generator| !spec.excludes(generator.class));
    }
    generators
}

fn fails_fsyncs(generator: &Generator) -> bool {
    generator.blast_radius == BlastRadius::Unsyncable
}

/// Returns the error for a cluster of `nodes` nodes, with the sizes that `nemesis` supports.
fn size_error(nemesis: Nemesis, nodes: u16, forbids_fsync_errors: bool) -> PlanError {
    let all = nemesis.generators();
    let smallest_sizes = all.iter().map(|generator| {
        if forbids_fsync_errors && fails_fsyncs(generator) {
            EXPENDABLE_NODES_MIN
        } else {
            generator.nodes_min
        }
    });
    let largest_sizes = all.iter().map(|generator| generator.nodes_max);
    PlanError::Nodes {
        nemesis,
        least: smallest_sizes.min().unwrap_or(1),
        most: largest_sizes.max().unwrap_or(NODES_MAX),
        nodes,
    }
}
