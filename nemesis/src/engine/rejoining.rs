//! Tracks the nodes that a fault has taken out and that have not served since.
//!
//! ```text
//!   isolate n1   ├───────┤
//!   n1                   ├ rejoining ┤ serves
//!   isolate n2                       ├───────┤
//! ```
//!
//! Some systems expel an unreachable member, which then needs time and a working quorum to return.
//! Until it has, it is as good as down, although its fault has been healed.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    cluster::{Cluster, FaultStatus},
    open_faults::OpenFaults,
    settings::EngineSettings,
};
use crate::{
    fault::{ActionSpec, FaultKind, FaultSpec},
    node::{Edge, Node},
    topology::{Topology, majority},
};

/// The nodes that have yet to rejoin. There are none unless the target declares that nodes do.
pub(super) struct Rejoining<'a> {
    settings: &'a EngineSettings,
    /// The nodes that each unfinished fault has taken out so far, by its id.
    taken_out: BTreeMap<u32, BTreeSet<Node>>,
    /// The faults whose end has been noticed.
    finished: BTreeSet<u32>,
    /// The nodes that are rejoining, each with the number of its successes when it was last out.
    nodes: BTreeMap<Node, u64>,
}

impl<'a> Rejoining<'a> {
    pub(super) fn new(settings: &'a EngineSettings) -> Self {
        Self {
            settings,
            taken_out: BTreeMap::new(),
            finished: BTreeSet::new(),
            nodes: BTreeMap::new(),
        }
    }

    /// Returns the nodes that were rejoining at the last [`Self::update`].
    pub(super) fn nodes(&self) -> BTreeSet<Node> {
        self.nodes.keys().copied().collect()
    }

    /// Returns those of [`Self::nodes`] that have a process, and that no fault keeps out.
    pub(super) fn unhindered_nodes(&self, cluster: &dyn Cluster) -> BTreeSet<Node> {
        let observed = cluster.observe_without_status();
        let mut nodes = self.nodes();
        nodes.retain(|node| observed.of(*node).is_some_and(|state| state.runs));
        nodes.retain(|node| !self.taken_out.values().any(|out| out.contains(node)));
        nodes
    }

    /// Adds the nodes of the `faults` that have finished, and removes those that serve again.
    pub(super) fn update(&mut self, cluster: &mut dyn Cluster, faults: &OpenFaults) {
        let limits = &self.settings.limits;
        if !limits.do_nodes_rejoin {
            return;
        }

        let released = self.take_released(cluster, faults);
        if !released.is_empty() {
            // After a brief fault, the latest statuses may still be from before it.
            cluster.poll_statuses();
        }

        let is_status_fresh = cluster.is_status_fresh();
        let observed = cluster.observe_with_status();
        for node in self.settings.model.topology.members(None) {
            let Some(state) = observed.of(node) else {
                continue;
            };
            // A node may also exit by itself, for example after a disk error.
            if released.contains(&node) || !state.runs {
                self.nodes.insert(node, state.ok);
            } else if let Some(&ok_before) = self.nodes.get(&node) {
                // Neither witness is enough. An expelled member may report its status, and the
                // client of a node that does not serve may turn to another.
                let has_served = state.ok > ok_before || !limits.has_clients(node);
                if has_served && is_status_fresh && state.answers {
                    self.nodes.remove(&node);
                }
            }
        }
    }

    /// Returns the nodes of the faults that have finished since the last call.
    fn take_released(&mut self, cluster: &dyn Cluster, faults: &OpenFaults) -> BTreeSet<Node> {
        let topology = &self.settings.model.topology;
        let mut released = BTreeSet::new();
        for open in faults.iter() {
            if !takes_nodes_out(&open.fault) || self.finished.contains(&open.id) {
                continue;
            }

            // A fault such as `chase` changes its nodes while it lasts.
            let status = cluster.fault(open.id);
            let out = self.taken_out.entry(open.id).or_default();
            out.extend(nodes_taken_out(&open.fault, &status, topology));

            if status.has_finished() {
                self.finished.insert(open.id);
                released.extend(self.taken_out.remove(&open.id).unwrap_or_default());
            }
        }
        released
    }
}

/// Returns true if `fault` cuts nodes off, pauses them or restarts them.
pub(super) fn takes_nodes_out(fault: &FaultSpec) -> bool {
    use FaultKind::{CrashLoop, Damage, Kill, Pause, PowerLoss, StartKill, Stop, Upgrade};
    let stops_processes = matches!(
        fault.class(),
        CrashLoop | Damage | Kill | Pause | PowerLoss | StartKill | Stop | Upgrade
    );
    stops_processes || cuts_links(fault)
}

fn cuts_links(fault: &FaultSpec) -> bool {
    fault.class() == FaultKind::Partition || matches!(fault.action, ActionSpec::Gate(_))
}

/// Returns the nodes that `fault` takes out, given its `status`.
fn nodes_taken_out(fault: &FaultSpec, status: &FaultStatus, topology: &Topology) -> Vec<Node> {
    if cuts_links(fault) {
        cut_off(&status.edges, topology)
    } else {
        status.nodes.clone()
    }
}

/// Returns the nodes that may be expelled if `edges` are cut. Those are all that lose a peer,
/// except for a separate side that has a majority and can serve alone.
fn cut_off(edges: &[Edge], topology: &Topology) -> Vec<Node> {
    let nodes = topology.members(None);
    let lost_peers = |node: Node| {
        let is_cut = |peer: &Node| {
            edges.contains(&Edge::new(node, *peer)) || edges.contains(&Edge::new(*peer, node))
        };
        BTreeSet::from_iter(nodes.iter().copied().filter(is_cut))
    };

    let stays_member = |node: Node| {
        let lost = lost_peers(node);
        let side = Vec::from_iter(nodes.iter().filter(|peer| !lost.contains(peer)));
        let is_separate = side.iter().all(|peer| lost_peers(**peer) == lost);
        let has_quorum =
            side.len() >= majority(nodes.len()) && topology.is_available(&lost, &BTreeSet::new());
        lost.is_empty() || (is_separate && has_quorum)
    };
    Vec::from_iter(nodes.iter().copied().filter(|node| !stays_member(*node)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_separate_majority_keeps_its_membership() {
        for (text, expected) in [
            ("isolate n2", &[2][..]),
            ("halves n1 n2 | n3 n4 n5", &[1, 2]),
            ("cut n1 | n2", &[1, 2]),
            ("bridge n1 n2 | n3 | n4 n5", &[1, 2, 4, 5]),
            ("one-way n1 -> n2 n3 n4 n5", &[1]),
            ("clients n1", &[]),
        ] {
            let fault: FaultSpec = text.parse().unwrap();
            let ActionSpec::Partition(shape) = &fault.action else {
                panic!("{text} is no partition");
            };
            let edges = Vec::from_iter(shape.grudge(5, &[]).unwrap().edges());
            let nodes = cut_off(&edges, &Topology::uniform(5));
            assert_eq!(
                Vec::from_iter(nodes.iter().map(|it| it.0)),
                expected,
                "{text}"
            );
        }
    }
}
