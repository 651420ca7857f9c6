//! Describes the machine of each node, which a power loss reboots.

use crate::plan::Plan;
use crate::target::system::{SHARED_MEMORY, mentioned_in};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Machine;
use ordeal_nemesis::process::NodeCommand;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// Returns the machines of the nodes that `commands` start. Call it before any of them runs.
pub(super) fn machines(
    plan: &Plan,
    commands: &BTreeMap<Node, NodeCommand>,
) -> BTreeMap<Node, Machine> {
    let containers = BTreeSet::from_iter(plan.containers().into_iter().map(|(node, _)| node));
    let visible = needed_shared_memory(plan, commands);
    let machine = |(node, command): (&Node, &NodeCommand)| {
        let others = commands.iter().filter(|(other, _)| *other != node);
        let machine = Machine {
            shared_memory: (!containers.contains(node)).then(|| command.cwd.join(SHARED_MEMORY)),
            visible: visible.clone(),
            other_disks: others.map(|(_, other)| other.cwd.join("data")).collect(),
        };
        (*node, machine)
    };
    commands.iter().map(machine).collect()
}

/// Returns the entries of the machine's `/dev/shm` that the run needs, such as its own directory.
fn needed_shared_memory(plan: &Plan, commands: &BTreeMap<Node, NodeCommand>) -> Vec<PathBuf> {
    let mut texts = vec![plan.to_toml()];
    texts.extend(std::env::vars_os().map(|(_, value)| value.display().to_string()));
    for command in commands.values() {
        texts.extend(command.args.iter().map(|arg| arg.display().to_string()));
        let paths = [&command.program, &command.cwd];
        let resolved = paths
            .into_iter()
            .filter_map(|path| path.canonicalize().ok());
        texts.extend(resolved.map(|path| path.display().to_string()));
    }
    let mentioned = texts.iter().flat_map(|text| mentioned_in(text));
    // A plain file that the plan mentions is the node's own, left by an earlier run.
    let is_needed = |entry: &PathBuf| {
        let is_program = nix::unistd::access(entry, nix::unistd::AccessFlags::X_OK).is_ok();
        entry.starts_with("/dev/shm") && (entry.is_dir() || is_program)
    };
    Vec::from_iter(BTreeSet::from_iter(mentioned.filter(is_needed)))
}
