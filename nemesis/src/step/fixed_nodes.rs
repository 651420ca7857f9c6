//! Replaces the placeholders whose nodes are known before a run.
//!
//! `$spare` and `$spares` are one or two nodes outside the cluster, which a membership change can
//! add. `$expendable` is the one node of a group whose disk may be destroyed.

use super::Step;
use crate::{node::Node, text::spaced, topology::Topology};

/// The names of these placeholders, without the `$`.
pub(crate) const FIXED_NAMES: [&str; 3] = ["spare", "spares", "expendable"];

/// Returns the nodes of the placeholder `name` in `group`, or `None` if it has no fixed nodes.
pub(crate) fn fixed_nodes(
    name: &str,
    topology: &Topology,
    group: &str,
) -> Result<Option<String>, String> {
    let spare = topology.count() + 1;
    let nodes = match name {
        "spare" => vec![Node(spare)],
        "spares" => vec![Node(spare), Node(spare + 1)],
        // With fewer than three replicas, a majority would depend on the destroyed disk.
        "expendable" if topology.replicas(Some(group)).len() > 2 => {
            vec![topology.members(Some(group))[0]]
        }
        "expendable" => return Err("the cluster cannot afford to lose a disk".to_owned()),
        _ => return Ok(None),
    };
    Ok(Some(spaced(nodes)))
}

/// Returns `step` with the placeholders for fixed nodes replaced, except for the names to which
/// `is_defined` gives another meaning.
pub(crate) fn with_fixed_nodes(
    step: &Step,
    topology: &Topology,
    is_defined: impl Fn(&str) -> bool,
) -> Result<Step, String> {
    let line = step.to_string();
    let mut words = Vec::new();
    for word in line.split(' ') {
        let placeholder = word.trim_end_matches([':', ',']);
        let punctuation = &word[placeholder.len()..];
        let nodes = match placeholder.strip_prefix('$') {
            Some(name) if !is_defined(name) => fixed_nodes(name, topology, topology.group(None))?,
            _ => None,
        };
        words.push(match nodes {
            Some(nodes) => nodes + punctuation,
            None => word.to_owned(),
        });
    }

    let fixed = spaced(words);
    if fixed == line {
        return Ok(step.clone());
    }
    fixed.parse()
}
