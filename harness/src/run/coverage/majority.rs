//! Finds the periods in which faults were active but left clients with a reachable majority.
//!
//! ```text
//!   kill n1      ├──────────────┤
//!   isolate n2          ├───────────────┤        of three nodes
//!   a majority   ├──────┤ none  ├───────┤
//! ```

use ordeal_nemesis::injector::FaultRecord;
use ordeal_nemesis::{Edge, Effect, Endpoint, FaultClass, Node, Proof};
use std::collections::BTreeSet;

/// A start and an end time, in nanoseconds on the run's clock.
pub(super) type IntervalNs = (u64, u64);

/// The properties of a cluster that determine when it can serve clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClusterShape {
    pub(super) nodes: u16,
    /// The node that must be part of the majority, if the target has no failover.
    pub(super) primary: Option<Node>,
}

/// Returns, in order, the periods in which a confirmed fault was active and all active faults
/// together left a majority. Nodes that an unconfirmed fault may have stopped count as down.
pub(super) fn windows(records: &[FaultRecord], cluster: ClusterShape) -> Vec<IntervalNs> {
    let started = disruptive(records);
    let started = started.filter_map(|record| Some((record, record.window_ns?)));
    let started: Vec<(&FaultRecord, IntervalNs)> = started.collect();
    let boundaries: BTreeSet<u64> = started
        .iter()
        .flat_map(|(_, (from, to))| [*from, *to])
        .collect();
    let boundaries: Vec<u64> = boundaries.into_iter().collect();
    let mut windows: Vec<IntervalNs> = Vec::new();
    for pair in boundaries.windows(2) {
        let (from, to) = (pair[0], pair[1]);
        let active = started
            .iter()
            .filter(|(_, window)| window.0 <= from && to <= window.1);
        let active: Vec<&FaultRecord> = active.map(|(record, _)| *record).collect();
        let is_confirmed = active.iter().any(|record| record.effect.is_installed());
        if !is_confirmed || !leaves_majority(&active, cluster) {
            continue;
        }
        match windows.last_mut() {
            Some(last) if last.1 == from => last.1 = to,
            _ => windows.push((from, to)),
        }
    }
    windows
}

/// Returns all faults except simulated network distance, which need not affect clients.
pub(super) fn disruptive(records: &[FaultRecord]) -> impl Iterator<Item = &FaultRecord> {
    let records = records.iter();
    records.filter(|record| !record.planned.fault.is_background_latency())
}

/// Returns the confirmed disruptive faults, each with the period in which it was active.
pub(super) fn confirmed(
    records: &[FaultRecord],
) -> impl Iterator<Item = (&FaultRecord, IntervalNs)> {
    let confirmed = disruptive(records).filter(|record| record.effect.is_installed());
    confirmed.filter_map(|record| Some((record, record.window_ns?)))
}

/// Returns true if some running node can exchange messages with a majority of nodes, counting
/// itself, and clients can reach a node of that majority. If the cluster has a fixed primary, that
/// node must have the majority and be reachable.
fn leaves_majority(active: &[&FaultRecord], cluster: ClusterShape) -> bool {
    let ClusterShape { nodes, primary } = cluster;
    let down: BTreeSet<Node> = active
        .iter()
        .flat_map(|record| stopped_nodes(record))
        .copied()
        .collect();
    let cut: BTreeSet<Edge> = active
        .iter()
        .flat_map(|record| blocked_edges(record))
        .collect();
    let connected = |one: Endpoint, other: Endpoint| {
        let edge = Edge::new(one, other);
        one == other || !cut.contains(&edge) && !cut.contains(&edge.reversed())
    };
    let up: Vec<Endpoint> = Node::first(nodes)
        .filter(|node| !down.contains(node))
        .map(Endpoint::Node)
        .collect();
    let can_serve = |node: &Endpoint| primary.is_none_or(|primary| *node == primary.into());
    up.iter().filter(|hub| can_serve(hub)).any(|hub| {
        let peers: Vec<Endpoint> = up
            .iter()
            .copied()
            .filter(|peer| connected(*hub, *peer))
            .collect();
        let mut served = peers.iter().filter(|node| can_serve(node));
        let is_reached = served.any(|node| connected(Endpoint::Clients, *node));
        peers.len() > usize::from(nodes) / 2 && is_reached
    })
}

/// Returns the nodes whose processes are paused or may have exited while the fault is active.
fn stopped_nodes(record: &FaultRecord) -> &[Node] {
    let fault = &record.planned.fault;
    if fault.hits_processes() && fault.class() != FaultClass::SlowCpu {
        &record.nodes
    } else {
        &[]
    }
}

/// Returns the directed edges on which the fault drops all packets.
fn blocked_edges(record: &FaultRecord) -> impl Iterator<Item = Edge> {
    let dropped = match &record.effect {
        Effect::Installed(Proof::Cut(dropped) | Proof::AskedAlone { dropped, .. }) => Some(dropped),
        _ => None,
    };
    let packets = dropped
        .into_iter()
        .flat_map(|dropped| dropped.packets.keys());
    packets.copied()
}

#[cfg(test)]
mod tests {
    use super::super::tests::record;
    use super::*;

    fn shape(nodes: u16) -> ClusterShape {
        let primary = None;
        ClusterShape { nodes, primary }
    }

    #[test]
    fn overlapping_faults_are_evaluated_together() {
        let kill = record("kill n1", (10, 30));
        let cut = record("isolate n2", (20, 40));
        let both = [kill, cut];
        assert_eq!(windows(&both, shape(3)), [(10, 20), (30, 40)]);
        assert_eq!(windows(&both, shape(5)), [(10, 40)]);
        assert_eq!(windows(&[record("kill all", (10, 30))], shape(5)), []);
    }

    #[test]
    fn unconfirmed_fault_can_remove_the_majority() {
        let cut = record("halves n2 n3 | n1 n4 n5", (10, 40));
        let mut disk = record("disk n1: write-error", (20, 30));
        disk.effect = Effect::Indeterminate("n1 did not serve within 10 s".to_owned());
        assert_eq!(
            windows(&[disk.clone(), cut], shape(5)),
            [(10, 20), (30, 40)]
        );
        assert_eq!(windows(&[disk], shape(5)), []);
    }

    #[test]
    fn majority_must_be_connected_and_reachable() {
        for (fault, count, leaves) in [
            ("halves n1 n2 | n3 n4 n5", 5, true),
            ("bridge n1 n2 | n3 | n4 n5", 5, true),
            ("ring n3 n1 n5 n2 n4", 5, true),
            ("isolate n1", 2, false),
            ("clients n1 n2", 3, true),
            ("clients n1 n2 n3", 3, false),
            ("pause n1 n2", 3, false),
            ("disk all: slow-fsync 2000ms", 3, true),
            ("disk all: fsync-error", 3, false),
            ("slow-cpu all: 20%", 3, true),
            ("clock all: rate 1.05", 3, true),
        ] {
            let windows = windows(&[record(fault, (1, 2))], shape(count));
            assert_eq!(!windows.is_empty(), leaves, "{fault} of {count}");
        }
    }
    #[test]
    fn fixed_primary_must_be_in_the_majority() {
        let primary = Some(Node(1));
        for (fault, leaves) in [
            ("kill n1", false),
            ("kill n2 n3", true),
            ("isolate n1", false),
            ("halves n1 n2 n3 | n4 n5", true),
            ("halves n1 n2 | n3 n4 n5", false),
            ("ring n3 n1 n5 n2 n4", true),
            ("clients n1", false),
            ("clients n2 n3 n4 n5", true),
        ] {
            let windows = windows(&[record(fault, (1, 2))], ClusterShape { nodes: 5, primary });
            assert_eq!(!windows.is_empty(), leaves, "{fault}");
        }
    }
}
