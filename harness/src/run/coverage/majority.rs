//! When faults were in force, and whether they left a majority that clients could work with.
//!
//! ```text
//!   kill n1      ├──────────────┤
//!   isolate n2          ├───────────────┤        of three nodes
//!   a majority   ├──────┤ none  ├───────┤
//! ```

use ordeal_nemesis::injector::FaultRecord;
use ordeal_nemesis::{Edge, Effect, Endpoint, FaultClass, Node, Proof};
use std::collections::BTreeSet;

/// From when to when, in nanoseconds on the run's clock.
pub(super) type IntervalNs = (u64, u64);

/// Who has to hear whom so that clients are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClusterShape {
    /// How many nodes there are.
    pub(super) nodes: u16,
    /// The one that has to be among the majority, where no other takes over from it.
    pub(super) primary: Option<Node>,
}

/// The times, one after the other, in which some proven fault was in force, and all of them
/// together left a majority. What an unproven one has taken down does not serve either.
pub(super) fn windows(records: &[FaultRecord], cluster: ClusterShape) -> Vec<IntervalNs> {
    let begun = disturbing(records);
    let begun = begun.filter_map(|record| Some((record, record.window_ns?)));
    let begun: Vec<(&FaultRecord, IntervalNs)> = begun.collect();
    let ends: BTreeSet<u64> = begun
        .iter()
        .flat_map(|(_, (from, to))| [*from, *to])
        .collect();
    let ends: Vec<u64> = ends.into_iter().collect();
    let mut windows: Vec<IntervalNs> = Vec::new();
    for pair in ends.windows(2) {
        let (from, to) = (pair[0], pair[1]);
        let in_force = begun.iter().filter(|(_, its)| its.0 <= from && to <= its.1);
        let in_force: Vec<&FaultRecord> = in_force.map(|(record, _)| *record).collect();
        let is_proven = in_force.iter().any(|record| record.effect.is_installed());
        if !is_proven || !leaves_majority(&in_force, cluster) {
            continue;
        }
        match windows.last_mut() {
            Some(last) if last.1 == from => last.1 = to,
            _ => windows.push((from, to)),
        }
    }
    windows
}

/// The records but of how far apart nodes are: no client has to notice that.
pub(super) fn disturbing(records: &[FaultRecord]) -> impl Iterator<Item = &FaultRecord> {
    let records = records.iter();
    records.filter(|record| !record.planned.fault.is_distance())
}

/// The proven faults that were in force at some time.
pub(super) fn proven(records: &[FaultRecord]) -> impl Iterator<Item = (&FaultRecord, IntervalNs)> {
    let proven = disturbing(records).filter(|record| record.effect.is_installed());
    proven.filter_map(|record| Some((record, record.window_ns?)))
}

/// Whether some node is up, hears a majority that is up, itself included, and clients reach one of
/// these; where only one node can serve, whether that does, and they reach it.
fn leaves_majority(in_force: &[&FaultRecord], cluster: ClusterShape) -> bool {
    let ClusterShape { nodes, primary } = cluster;
    let down: BTreeSet<Node> = in_force
        .iter()
        .flat_map(|record| takes_down(record))
        .copied()
        .collect();
    let cut: BTreeSet<Edge> = in_force.iter().flat_map(|record| cuts(record)).collect();
    let hear = |one: Endpoint, other: Endpoint| {
        let edge = Edge::new(one, other);
        one == other || !cut.contains(&edge) && !cut.contains(&edge.reversed())
    };
    let up: Vec<Endpoint> = Node::first(nodes)
        .filter(|node| !down.contains(node))
        .map(Endpoint::Node)
        .collect();
    let can_serve = |node: &Endpoint| primary.is_none_or(|primary| *node == primary.into());
    up.iter().filter(|hub| can_serve(hub)).any(|hub| {
        let heard: Vec<Endpoint> = up
            .iter()
            .copied()
            .filter(|peer| hear(*hub, *peer))
            .collect();
        let mut served = heard.iter().filter(|node| can_serve(node));
        let is_reached = served.any(|node| hear(Endpoint::Clients, *node));
        heard.len() > usize::from(nodes) / 2 && is_reached
    })
}

/// The nodes whose processes stand still or may be gone while it is in force.
fn takes_down(record: &FaultRecord) -> &[Node] {
    let fault = &record.planned.fault;
    if fault.hits_processes() && fault.class() != FaultClass::SlowCpu {
        &record.nodes
    } else {
        &[]
    }
}

/// The directions in which nothing passes.
fn cuts(record: &FaultRecord) -> impl Iterator<Item = Edge> {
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

    fn of(nodes: u16) -> ClusterShape {
        let primary = None;
        ClusterShape { nodes, primary }
    }

    #[test]
    fn a_time_counts_where_all_faults_together_leave_a_majority() {
        let kill = record("kill n1", (10, 30));
        let cut = record("isolate n2", (20, 40));
        let both = [kill, cut];
        assert_eq!(windows(&both, of(3)), [(10, 20), (30, 40)]);
        assert_eq!(windows(&both, of(5)), [(10, 40)]);
        assert_eq!(windows(&[record("kill all", (10, 30))], of(5)), []);
    }

    #[test]
    fn a_node_that_an_unproven_fault_took_down_is_none_of_the_majority() {
        let cut = record("halves n2 n3 | n1 n4 n5", (10, 40));
        let mut ill = record("disk n1: write-error", (20, 30));
        ill.effect = Effect::Indeterminate("n1 did not serve within 10 s".to_owned());
        assert_eq!(windows(&[ill.clone(), cut], of(5)), [(10, 20), (30, 40)]);
        assert_eq!(windows(&[ill], of(5)), []);
    }

    #[test]
    fn a_majority_is_one_that_hears_itself_and_is_reached() {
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
            let windows = windows(&[record(fault, (1, 2))], of(count));
            assert_eq!(!windows.is_empty(), leaves, "{fault} of {count}");
        }
    }
    #[test]
    fn where_nobody_takes_over_the_primary_is_among_the_majority_and_reached() {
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
