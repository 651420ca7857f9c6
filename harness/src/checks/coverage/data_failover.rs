//! Checks that a default run included a failover of the nodes that hold the data.
//!
//! The other coverage checks can pass without one, because a wait for a new leader may give up, and
//! because faults may hit only nodes that coordinate, such as configuration servers.

use super::activity::{Leadership, leaderships};
use super::cut_short::cutoff;
use super::majority::{blocked_edges, confirmed, stopped_nodes};
use crate::evidence::Evidence;
use crate::finding::check::Check;
use crate::finding::facts::{Cutoff, NoDataFailover};
use crate::time::clock::millis;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::FaultReport;
use ordeal_nemesis::{Edge, Node};
use std::collections::BTreeMap;

/// Returns an unknown finding if no group of data nodes failed over.
///
/// No failover is required of a run that was interrupted, or that the user's `--time` or `--limit`
/// cut short. Its verdict already says that it is incomplete.
pub(in crate::checks) fn finding(evidence: &Evidence) -> Option<Finding> {
    let plan = &evidence.plan;
    let is_short = match cutoff(evidence) {
        Some(Cutoff::Limit) => true,
        Some(Cutoff::Time) => plan.faults.fills_time(),
        Some(Cutoff::Failure) | None => false,
    };
    if is_short || evidence.record.interrupted.is_some() {
        return None;
    }

    let mut groups = plan.cluster.data_groups_with_failover();
    let topology = plan.cluster.topology();
    let successors = successors(evidence);
    let has_failed_over = |group: &String| successors.iter().any(|it| it.group(&topology) == group);
    if groups.is_empty() || groups.iter().any(has_failed_over) {
        return None;
    }

    // If the cluster has only one group, the user may never have named it, so omit its name.
    if plan.cluster.topology().groups().len() == 1 {
        groups.clear();
    }
    let facts = NoDataFailover {
        groups,
        timeout_ms: millis(plan.cluster.election_timeout()),
    };
    Some(Check::Failover.finding(Validity::Unknown, &facts))
}

/// Returns the leaderships that began while a confirmed fault had taken out the predecessor. A
/// transfer of the leadership, or an election after all nodes restart, is no failover.
pub(super) fn successors(evidence: &Evidence) -> Vec<Leadership<'_>> {
    let topology = evidence.plan.cluster.topology();
    let mut last_leaders = BTreeMap::new();
    let mut successors = Vec::new();

    for leader in leaderships(evidence, Time(u64::MAX)) {
        let Some(new) = leader.node() else { continue };
        let predecessor = last_leaders.insert((leader.group(&topology), leader.shard), new);
        let Some(old) = predecessor else {
            continue;
        };
        let is_failover = confirmed(&evidence.record.faults).any(|(fault, (from, to))| {
            (from..=to).contains(&leader.during.start.0) && separates(fault, old, new)
        });
        if is_failover {
            successors.push(leader);
        }
    }
    successors
}

/// Returns true if `fault` leaves the node `new` running, but keeps it from hearing `old`.
fn separates(fault: &FaultReport, old: Node, new: Node) -> bool {
    let stopped = stopped_nodes(fault);
    let is_cut = blocked_edges(fault).any(|edge| edge == Edge::new(old, new));
    (is_cut || stopped.contains(&old)) && !stopped.contains(&new)
}
