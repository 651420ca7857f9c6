//! Describes the machine of each node, which a power loss reboots.

use super::shared_memory::needed_entries;
use crate::plan::Plan;
use crate::target::system::SHARED_MEMORY;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Machine;
use ordeal_nemesis::process::NodeCommand;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Returns the machines of the nodes that `commands` start. Call it before any of them runs.
pub(super) fn machines(
    plan: &Plan,
    commands: &BTreeMap<Node, NodeCommand>,
) -> BTreeMap<Node, Machine> {
    let containers = BTreeSet::from_iter(plan.containers().into_iter().map(|(node, _)| node));
    let mut visible = needed_entries(plan, commands);
    visible.retain(|entry| survives_reboot(entry));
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

/// Returns true if `entry` of `/dev/shm` stays visible. A plain file may be the node's own.
fn survives_reboot(entry: &Path) -> bool {
    entry.is_dir() || nix::unistd::access(entry, nix::unistd::AccessFlags::X_OK).is_ok()
}
