//! Gives a plan its number of nodes.

use crate::plan::draft::Draft;
use crate::plan::error::{PlanError, within};
use crate::plan::themes;
use crate::plan::variation::{LARGE, TOLERANT, size, undeclared_size};
use crate::target::Target;
use crate::target::system::Description;

const NODES_MAX: u32 = ordeal_nemesis::network::NODES_MAX as u32;

/// Returns the cluster size: the user's, or else that of an external cluster, or else one that
/// `seed` selects, or else the target's default.
pub(super) fn count(draft: &Draft, target: &dyn Target, seed: u64) -> Result<u16, PlanError> {
    let system = draft.system.as_ref();
    let external_count = system
        .map(Description::external_nodes)
        .filter(|count| *count > 0);
    if let Some((external_count, nodes)) = external_count.zip(draft.nodes)
        && external_count != nodes
    {
        return Err(PlanError::Invalid(format!(
            "the external cluster has {external_count} nodes, but `nodes` is {nodes}; remove it"
        )));
    }

    let literal = system.filter(|system| system.has_literal_commands());
    if let Some((count, nodes)) = literal.map(Description::default_nodes).zip(draft.nodes)
        && count != nodes
    {
        return Err(PlanError::Invalid(format!(
            "the target's `commands` start {count} nodes, but `nodes` is {nodes}; remove it"
        )));
    }

    let options = draft.options.clone().unwrap_or_default();
    let min = system.map_or(1, |system| system.min_nodes(&options));
    let max = target.sizes().map_or(NODES_MAX, |sizes| *sizes.end());
    let fixed_size = system.map_or(LARGE, Description::default_nodes).min(max);
    let default = external_count.unwrap_or_else(|| {
        let selected = size_for_seed(draft, target, min, seed);
        min.max(selected.unwrap_or(fixed_size))
    });

    let nodes = within("nodes", draft.nodes.unwrap_or(default), min..=NODES_MAX)?;
    Ok(u16::try_from(nodes).expect("the node count is at most NODES_MAX"))
}

/// Returns the size that `seed` selects, or `None` if the size is fixed. The target needs `min`
/// nodes.
fn size_for_seed(draft: &Draft, target: &dyn Target, min: u32, seed: u64) -> Option<u32> {
    // The user's own flags, binary or faults may rely on the fixed default.
    if draft.node_flags.is_some() || draft.node_binary.is_some() || draft.lists_faults() {
        return None;
    }

    let selected = match target.sizes() {
        Some(sizes) => {
            let largest = min.max(*sizes.end());
            let mut smallest = min.max(*sizes.start());
            if !draft.has_default_faults() {
                // If the user named themes, it is an error if one does not apply. Most themes need
                // a failover, so the cluster must be large enough to tolerate the loss of a node.
                smallest = smallest.max(TOLERANT).min(largest);
            }
            size(&(smallest..=largest), seed)
        }
        None if draft.system.as_ref().is_some_and(Description::has_roles) => return None,
        None => min.max(undeclared_size(seed)),
    };

    // The size varies only for episodes, and only if the user's own themes are valid at that size.
    // They may name nodes that a small cluster lacks.
    let model = draft.model(u16::try_from(selected).ok()?);
    let mut own_themes = draft.theme.iter().flatten();
    let fits = own_themes.all(|theme| themes::check(theme, &model).is_ok());
    (fits && draft.has_episodes(&model)).then_some(selected)
}

#[cfg(test)]
mod tests {
    use crate::tests::plan;

    #[test]
    fn episodes_usually_get_three_nodes() {
        for (text, expected) in [
            ("seed = 1; target = 'nats'", 3),
            ("seed = 2; target = 'nats'", 5),
            ("seed = 6; target = 'nats'", 3),
            ("seed = 1; nemesis = 'leader-churn'", 3),
            ("seed = 1; nemesis = 'leader-churn'; nodes = 4", 4),
            ("seed = 12; nemesis = 'leader-churn'", 3),
            ("seed = 1; nemesis = 'kill'", 5),
        ] {
            assert_eq!(plan(text).unwrap().cluster.nodes, expected, "{text}");
        }
    }
}
