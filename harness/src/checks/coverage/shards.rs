//! Counts the failovers of each shard, and the moves of data that a fault interrupted.
//!
//! Example: shard `a` failed over twice and shard `b` never, so the run says less about `b`.

use super::data_failover::successors;
use crate::finding::check::Check;
use crate::finding::facts::ShardCoverage;
use crate::timeline::Run;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::DataOperation;
use std::collections::BTreeMap;

/// Returns the counts, if the nodes reported any shard. The finding is unknown if a shard is
/// `unproven`: it answered no write after the last heal, and the harness did not probe it.
pub(in crate::checks) fn finding(run: Run<'_>) -> Option<Finding> {
    let timeline = run.timeline;
    let names = timeline.statuses.shards().into_iter();
    let mut failovers = BTreeMap::from_iter(names.map(|name| (name.to_owned(), 0)));
    if failovers.is_empty() {
        return None;
    }

    for leadership in successors(timeline) {
        if let Some(shard) = &leadership.shard {
            *failovers.entry(shard.clone()).or_default() += 1;
        }
    }
    let facts = ShardCoverage {
        failovers,
        interrupted_moves: interrupted_moves(run),
        unproven: timeline.recovery.unproven_shards.clone(),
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
fn interrupted_moves(Run { plan, timeline }: Run<'_>) -> usize {
    let model = plan.cluster.model();
    let mut moves = Vec::new();
    let mut interruptions = Vec::new();
    for (fault, held) in timeline.disruptions() {
        let removes_nodes = !fault.stopped.is_empty() || !fault.blocked.is_empty();
        match model.data_operation(&fault.spec) {
            Some(DataOperation::Move) => moves.push(held),
            None if removes_nodes => interruptions.push(held.start),
            _ => {}
        }
    }

    moves.retain(|held| interruptions.iter().any(|start| held.contains(*start)));
    moves.len()
}
