//! Describes the directories that matter when a node reboots.
//!
//! All nodes run on one host, but a simulated power loss must look like the reboot of a machine of
//! the node's own. In particular, the node must find its `/dev/shm` empty afterward. The nemesis
//! performs the reboot, and a [`Machine`] gives it the paths that it needs for one node.

use super::shared_memory::needed_entries;
use crate::plan::Plan;
use crate::target::system::SHARED_MEMORY;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Machine;
use ordeal_nemesis::process::NodeCommand;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Returns the machine of each node that `commands` start. Call this before any node runs, because
/// it examines the entries of `/dev/shm`, to which a running node could add.
pub(super) fn machines(
    plan: &Plan,
    commands: &BTreeMap<Node, NodeCommand>,
) -> BTreeMap<Node, Machine> {
    let container_nodes = BTreeSet::from_iter(plan.containers().into_iter().map(|(node, _)| node));

    // The run itself may need entries of the host's `/dev/shm`, for example if the run directory is
    // there. A node must still see those after a reboot.
    let mut visible = needed_entries(plan, commands);
    visible.retain(|entry| survives_reboot(entry));

    let mut machines = BTreeMap::new();
    for (node, command) in commands {
        // A container brings its own `/dev/shm`. Any other node gets one in its directory.
        let is_container = container_nodes.contains(node);
        let shared_memory = (!is_container).then(|| command.cwd.join(SHARED_MEMORY));

        // The node unmounts the disks of the others in its own mount namespace. Its copy of such a
        // mount would otherwise keep that disk alive through a power loss.
        let other_nodes = commands.iter().filter(|(other, _)| *other != node);
        let other_disks = other_nodes.map(|(_, other)| other.cwd.join("data"));

        let machine = Machine {
            shared_memory,
            visible: visible.clone(),
            other_disks: other_disks.collect(),
        };
        machines.insert(*node, machine);
    }
    machines
}

/// Returns true if `entry` of the host's `/dev/shm` stays visible to a node after a reboot.
///
/// Directories and executables stay, because the node may need them to start. Any other file may be
/// shared memory that the node itself uses, which a real reboot would erase.
fn survives_reboot(entry: &Path) -> bool {
    entry.is_dir() || nix::unistd::access(entry, nix::unistd::AccessFlags::X_OK).is_ok()
}
