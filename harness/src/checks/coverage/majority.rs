//! Finds the periods in which faults were active but left clients with a reachable majority, or
//! whatever else the topology needs.
//!
//! ```text
//!   kill n1      ├──────────────┤
//!   isolate n2          ├───────────────┤        of three nodes
//!   a majority   ├──────┤ none  ├───────┤
//! ```

use crate::evidence::Evidence;
use crate::plan::Pacing;
use ordeal_nemesis::internal::Step;
use ordeal_nemesis::internal::{Confirmation, FaultEffect, FaultKind, FaultReport, Topology};
use ordeal_nemesis::scenario::Condition;
use ordeal_nemesis::{Edge, Node};
use std::collections::BTreeSet;

/// A start and an end time, in nanoseconds on the run's clock.
pub(super) type IntervalNs = (u64, u64);

/// The shortest period of a schedule in which a cluster can have replaced its leader.
const WINDOW_MIN_NS: u64 = 1_000_000_000;

/// Returns the periods in which clients must get answers for the faults to count toward coverage.
///
/// Episodes record one period for each of their rounds. In a schedule, the periods are those in
/// which the faults left the cluster available. If there are none, the only period starts at the
/// first heal, and the second result is the time of that heal.
pub(super) fn periods(evidence: &Evidence) -> (Vec<IntervalNs>, Option<u64>) {
    let plan = &evidence.plan;
    let record = &evidence.record;
    if plan.faults.pacing() == Pacing::Rounds {
        let rounds = record.episodes.iter().flat_map(|episode| &episode.rounds);
        let rounds = rounds.filter(|round| !round.faults.is_empty());
        return (
            rounds.map(|round| (round.start_ns, round.end_ns)).collect(),
            None,
        );
    }

    // A scenario that expects no node to serve tests a system for which a majority is not enough.
    // Such a system needs no answers during its faults.
    let mut steps = plan.faults.steps().iter();
    let expects_outage = steps.any(|step| match step {
        Step::Expect { that, .. } => matches!(that, Condition::NoOk(nodes) if nodes.is_all()),
        _ => false,
    });

    let windows = windows(&record.faults, &plan.cluster.topology()).into_iter();
    let stopped = record.phases.stopped.0;
    let mut periods = Vec::from_iter(windows.map(|(from, to)| (from, to.min(stopped))));
    periods.retain(|(from, to)| to.saturating_sub(*from) >= WINDOW_MIN_NS && !expects_outage);

    let first_heal = confirmed(&record.faults).map(|(_, (_, to))| to).min();
    match first_heal {
        Some(healed) if periods.is_empty() => (vec![(healed, u64::MAX)], Some(healed)),
        _ => (periods, None),
    }
}

/// Returns, in order, the periods in which a confirmed fault was active and all active faults
/// together left a majority. Nodes that an unconfirmed fault may have stopped count as down.
fn windows(records: &[FaultReport], cluster: &Topology) -> Vec<IntervalNs> {
    let started = disruptive(records);
    let started = started.filter_map(|record| Some((record, record.window_ns?)));
    let started: Vec<(&FaultReport, IntervalNs)> = started.collect();
    let boundaries: BTreeSet<u64> = started
        .iter()
        .flat_map(|(_, (from, to))| [*from, *to])
        .collect();
    let boundaries: Vec<u64> = boundaries.into_iter().collect();

    // The set of active faults is constant between two adjacent boundaries.
    let mut windows: Vec<IntervalNs> = Vec::new();
    for pair in boundaries.windows(2) {
        let from = pair[0];
        let to = pair[1];
        let active = started
            .iter()
            .filter(|(_, (start, end))| *start <= from && to <= *end);
        let active: Vec<&FaultReport> = active.map(|(record, _)| *record).collect();
        let is_confirmed = active.iter().any(|record| record.effect.is_installed());
        if !is_confirmed || !leaves_majority(&active, cluster) {
            continue;
        }

        match windows.last_mut() {
            Some((_, end)) if *end == from => *end = to,
            _ => windows.push((from, to)),
        }
    }
    windows
}

/// Returns all faults except simulated network distance, which need not affect clients.
fn disruptive(records: &[FaultReport]) -> impl Iterator<Item = &FaultReport> {
    let records = records.iter();
    records.filter(|record| !record.planned.fault.is_background_latency())
}

/// Returns the confirmed disruptive faults, each with the period in which it was active.
pub(super) fn confirmed(
    records: &[FaultReport],
) -> impl Iterator<Item = (&FaultReport, IntervalNs)> {
    let confirmed = disruptive(records).filter(|record| record.effect.is_installed());
    confirmed.filter_map(|record| Some((record, record.window_ns?)))
}

/// Returns true if the cluster should serve clients despite the `active` faults.
fn leaves_majority(active: &[&FaultReport], cluster: &Topology) -> bool {
    let prevents_service =
        |record: &&FaultReport| record.planned.fault.action.may_block_any_majority();
    if active.iter().any(prevents_service) {
        return false;
    }

    let down = active.iter().flat_map(|record| stopped_nodes(record));
    let cut = active.iter().flat_map(|record| blocked_edges(record));
    cluster.is_available(&down.copied().collect(), &cut.collect())
}

/// Returns the nodes whose processes are paused or may have exited while the fault is active.
pub(super) fn stopped_nodes(record: &FaultReport) -> &[Node] {
    let fault = &record.planned.fault;
    // A custom fault may do anything to its nodes.
    let is_custom = fault.class() == FaultKind::Custom;
    if is_custom || fault.hits_processes() && fault.class() != FaultKind::SlowCpu {
        &record.nodes
    } else {
        &[]
    }
}

/// Returns the directed edges on which the fault lets no message pass.
pub(super) fn blocked_edges(record: &FaultReport) -> impl Iterator<Item = Edge> {
    // The confirmation of a partition lists the edges on which it dropped packets.
    let dropped = match record.effect.proof() {
        Some(Confirmation::Cut(dropped) | Confirmation::AskedAlone { dropped, .. }) => {
            Some(dropped)
        }
        _ => None,
    };
    let packets = dropped
        .into_iter()
        .flat_map(|dropped| dropped.packets.keys());
    // That of a gate lists the edges on which it held messages back.
    let gated = match &record.effect {
        FaultEffect::Installed(Confirmation::Gated { edges, .. }) => edges.as_slice(),
        _ => &[],
    };
    packets.chain(gated).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::record;

    #[test]
    fn overlapping_faults_are_evaluated_together() {
        let windows = |faults: &[_], count| windows(faults, &Topology::uniform(count));
        let both = [record("kill n1", (10, 30)), record("isolate n2", (20, 40))];
        assert_eq!(windows(&both, 3), [(10, 20), (30, 40)]);
        assert_eq!(windows(&both, 5), [(10, 40)]);

        // An unconfirmed fault can remove the majority, but makes no window.
        let cut = record("halves n2 n3 | n1 n4 n5", (10, 40));
        let mut disk = record("disk n1: write-error", (20, 30));
        disk.effect = FaultEffect::Indeterminate("n1 did not serve within 10 s".to_owned());
        assert_eq!(windows(&[disk.clone(), cut], 5), [(10, 20), (30, 40)]);
        assert_eq!(windows(&[disk], 5), []);
    }

    #[test]
    fn majority_must_be_connected_and_reachable() {
        for (fault, count, leaves) in [
            ("halves n1 n2 | n3 n4 n5", 5, true),
            ("bridge n1 n2 | n3 | n4 n5", 5, true),
            ("ring n3 n1 n5 n2 n4", 5, true),
            ("isolate n1", 2, false),
            ("kill all", 5, false),
            ("chase 4", 5, false),
            ("clients n1 n2", 3, true),
            ("clients n1 n2 n3", 3, false),
            ("pause n1 n2", 3, false),
            ("disk all: slow-fsync 2000ms", 3, true),
            ("disk all: fsync-error", 3, false),
            ("slow-cpu all: 20%", 3, true),
            ("clock all: rate 1.05", 3, true),
        ] {
            let windows = windows(&[record(fault, (1, 2))], &Topology::uniform(count));
            assert_eq!(!windows.is_empty(), leaves, "{fault} of {count}");
        }
    }
    #[test]
    fn fixed_primary_must_be_in_the_majority() {
        let mut topology = Topology::uniform(5);
        topology.primary = Some(Node(1));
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
            let windows = windows(&[record(fault, (1, 2))], &topology);
            assert_eq!(!windows.is_empty(), leaves, "{fault}");
        }
    }
}
