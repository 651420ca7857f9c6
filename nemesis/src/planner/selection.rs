//! Selects the generators of one nemesis or of a list of them.

use super::{Nemesis, PlanError, PlanSpec, atlas};
use crate::{
    fault::generator::{BlastRadius, Generator},
    node::NODES_MAX,
};

/// The smallest cluster that can afford to lose a disk.
const EXPENDABLE_NODES_MIN: u16 = 3;

/// Returns, for each of `members`, its generators that apply to the cluster of `spec`.
///
/// # Errors
///
/// Fails if a member has generators, but none for a cluster of this size.
pub(super) fn generators(
    spec: &PlanSpec,
    members: &[Nemesis],
) -> Result<Vec<Vec<Generator>>, PlanError> {
    let nodes = spec.nodes;
    let supported = |nemesis: Nemesis| {
        let mut generators = nemesis.generators();
        generators.retain(|generator| (generator.nodes_min..=generator.nodes_max).contains(&nodes));
        if nemesis.is_combined() {
            generators.retain(|generator| !spec.excludes(generator.class));
        }
        generators
    };

    let mut all = members.iter().flat_map(|nemesis| supported(*nemesis));
    // This cluster cannot afford to lose a disk, as a failed fsync and a later power loss could do.
    let is_fragile =
        atlas::max_expendable(nodes) == 0 && all.any(|generator| generator.takes_power());
    let is_safe =
        |generator: &Generator| !is_fragile || generator.blast_radius != BlastRadius::Unsyncable;

    let select = |&nemesis: &Nemesis| {
        let all = nemesis.generators();
        let mut generators = supported(nemesis);
        generators.retain(is_safe);
        let is_unsupported = generators.is_empty() && !all.is_empty();
        if (1..=NODES_MAX).contains(&nodes) && !is_unsupported {
            return Ok(generators);
        }

        let least = all.iter().map(|generator| {
            if is_safe(generator) {
                generator.nodes_min
            } else {
                EXPENDABLE_NODES_MIN
            }
        });
        let most = all.iter().map(|generator| generator.nodes_max).max();
        Err(PlanError::Nodes {
            nemesis,
            least: least.min().unwrap_or(1),
            most: most.unwrap_or(NODES_MAX),
            nodes,
        })
    };
    members.iter().map(select).collect()
}
