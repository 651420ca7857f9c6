//! Counts the failovers of each shard, and the moves of data that a fault interrupted.

use super::data_failover::successors;
use super::majority::{blocked_edges, confirmed, stopped_nodes};
use crate::evidence::Evidence;
use crate::finding::check::Check;
use crate::finding::facts::ShardCoverage;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::{DataOperation, FaultReport};
use std::collections::BTreeMap;

/// Returns the counts, if the nodes reported any shard. The finding is unknown if a shard is
/// `unproven`: it answered no write after the last heal, and the harness did not probe it.
pub(in crate::checks) fn finding(evidence: &Evidence) -> Option<Finding> {
    let names = evidence.shards.iter().filter_map(|seen| seen.group.clone());
    let mut failovers = BTreeMap::from_iter(names.map(|name| (name, 0)));
    if failovers.is_empty() {
        return None;
    }

    for shard in successors(evidence)
        .iter()
        .filter_map(|leader| leader.shard)
    {
        *failovers.entry(shard.to_owned()).or_default() += 1;
    }
    let facts = ShardCoverage {
        failovers,
        interrupted_moves: interrupted_moves(evidence),
        unproven: evidence.record.unproven_groups.clone(),
    };
    let validity = if facts.unproven.is_empty() {
        Validity::Valid
    } else {
        Validity::Unknown
    };
    Some(Check::ReportedGroups.finding(validity, &facts))
}

/// Counts the confirmed moves of data during which a confirmed fault began to stop or cut off a
/// node. The nemesis requests those moves, so they are recorded among the faults.
fn interrupted_moves(evidence: &Evidence) -> usize {
    let model = evidence.plan.cluster.model();
    let faults = || confirmed(&evidence.record.faults);
    let operation = |fault: &FaultReport| model.data_operation(&fault.planned.fault);
    let disrupts = |fault: &FaultReport| {
        !stopped_nodes(fault).is_empty() || blocked_edges(fault).next().is_some()
    };

    let disruptions = faults().filter(|(fault, _)| operation(fault).is_none() && disrupts(fault));
    let starts = Vec::from_iter(disruptions.map(|(_, (start, _))| start));
    let moves = faults().filter(|(fault, _)| operation(fault) == Some(DataOperation::Move));
    moves
        .filter(|(_, (from, to))| starts.iter().any(|start| (from..to).contains(&start)))
        .count()
}
