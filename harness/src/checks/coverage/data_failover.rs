//! Checks that a default run included a failover of the nodes that hold the data.
//!
//! Example: all faults of a run hit the configuration servers, or each wait for a new primary gives
//! up. The other coverage checks then pass, although no data node ever took over from another.

use super::cut_short::cutoff;
use crate::finding::check::Check;
use crate::finding::facts::{Cutoff, NoDataFailover};
use crate::time::clock::millis;
use crate::timeline::{Fault, Leadership, Run, Timeline};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::{Edge, Node};
use std::collections::BTreeMap;

/// Returns an unknown finding if no group of data nodes failed over.
///
/// No failover is required of a run that was interrupted, or that the user's `--time` or `--limit`
/// cut short. Its verdict already says that it is incomplete.
pub(in crate::checks) fn finding(run: Run<'_>) -> Option<Finding> {
    let Run { plan, timeline } = run;
    let is_short = match cutoff(run) {
        Some(Cutoff::Limit) => true,
        Some(Cutoff::Time) => plan.faults.fills_time(),
        Some(Cutoff::Failure) | None => false,
    };
    if is_short || timeline.is_interrupted() {
        return None;
    }

    let mut groups = plan.cluster.data_groups_with_failover();
    let successors = successors(timeline);
    if groups.is_empty() || successors.iter().any(|it| groups.contains(&it.group)) {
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
pub(super) fn successors(timeline: &Timeline) -> Vec<&Leadership> {
    let mut last_leaders = BTreeMap::new();
    let mut successors = Vec::new();
    for leadership in &timeline.leaderships {
        let Some(predecessor) = last_leaders.insert(leadership.office(), leadership.node) else {
            continue; // It is the first leader.
        };
        let is_failover = timeline.disruptions().any(|(fault, held)| {
            held.contains(leadership.during.start) && separates(fault, predecessor, leadership.node)
        });
        if is_failover {
            successors.push(leadership);
        }
    }
    successors
}

/// Returns true if `fault` leaves the node `new` running, but keeps it from hearing `old`.
fn separates(fault: &Fault, old: Node, new: Node) -> bool {
    if fault.stopped.contains(&new) {
        return false;
    }
    fault.stopped.contains(&old) || fault.blocked.contains(&Edge::new(old, new))
}
