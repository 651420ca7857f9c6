//! Counts what a run provoked: elections, two leaders at once, snapshots and membership changes.
//!
//! Example: n1 is isolated and still claims to lead, while n2 wins the next term. That is two
//! elections, and one period with two leaders. A read that is sent to n1 in that period is counted
//! too, because it is the read that may be stale.
//!
//! ```text
//!   n1, term 1   ├──────────────────────┤
//!   n2, term 2                ├──────────────────
//!   n1 is superseded          ├─────────┤
//! ```
//!
//! The counts depend on what the nodes say about themselves, so they never affect the verdict.

use crate::custom::OperationKinds;
use crate::finding::check::Check;
use crate::finding::facts::ClusterActivity;
use crate::time::clock::millis;
use crate::timeline::{Audit, Interval, IntervalSet, Leadership, Run, operation};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, Time};
use ordeal_nemesis::Node;
use ordeal_workloads::Kind;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The shortest period with two leaders that is counted. Nodes are not polled at the same instant,
/// so a clean handover can look like one until the next poll. This is twice the default poll
/// interval.
const OVERLAP_MIN: Duration = Duration::from_millis(100);

/// The counts that are taken from the nodes' protocol events.
const AUDIT_COUNTS: [&str; 5] = [
    "snapshots",
    "snapshots_installed",
    "starts_from_snapshot",
    "log_turns",
    "member_changes",
];

/// The state of the `activity` check during one pass over the history.
pub(super) struct Activity<'a> {
    audit: &'a Audit,
    kinds: OperationKinds,
    elections: u64,
    /// The periods in which a node claimed to lead although a newer leader existed. A node has one
    /// entry for each of its shards.
    superseded: Vec<(Node, IntervalSet)>,
    reads_at_old_leader: u64,
}

impl<'a> Activity<'a> {
    pub(super) fn new(Run { plan, timeline }: Run<'a>) -> Self {
        // Each group and each shard elects its own leader, so two of different ones are no rivals.
        let mut by_office: BTreeMap<_, Vec<&Leadership>> = BTreeMap::new();
        for leadership in &timeline.leaderships {
            let rivals = by_office.entry(leadership.office()).or_default();
            rivals.push(leadership);
        }

        let mut activity = Activity {
            audit: &timeline.audit,
            kinds: plan.clients.kinds(),
            elections: 0,
            superseded: Vec::new(),
            reads_at_old_leader: 0,
        };
        for leaderships in by_office.values() {
            activity.elections += elections(leaderships);
            let superseded = superseded(leaderships, timeline.phases.recovered);
            activity.superseded.extend(superseded);
        }
        activity
    }

    /// Counts `invocation` if it is a read that was sent to a superseded leader.
    pub(super) fn record(&mut self, invocation: &Event) {
        let recipient = operation::node(invocation);
        // At the end of a period, the node has already reported that it no longer leads.
        let is_within = |it: Interval| it.start <= invocation.time && invocation.time < it.last();
        let is_superseded = (self.superseded.iter())
            .any(|(node, periods)| Some(*node) == recipient && periods.iter().any(is_within));
        if is_superseded && self.kinds.kind(&invocation.f, &invocation.value) == Kind::Read {
            self.reads_at_old_leader += 1;
        }
    }

    /// Returns the finding, or `None` if no node ever claimed to lead.
    pub(super) fn finding(&self) -> Option<Finding> {
        if self.elections == 0 {
            return None;
        }

        let periods = Vec::from_iter(self.superseded.iter().flat_map(|(_, it)| it.iter()));
        let audited = AUDIT_COUNTS.map(|name| Some((name, self.audit.count(name)?)));
        let facts = ClusterActivity {
            elections: self.elections,
            two_leaders: periods.len() as u64,
            two_leaders_ms: millis(periods.iter().map(|period| period.length()).sum()),
            reads_at_old_leader: self.reads_at_old_leader,
            traced: audited.into_iter().flatten().collect(),
        };

        let mut finding = Check::Activity.finding(Validity::Valid, &facts);
        finding.statistics = finding.details.get().expect("the facts are a JSON object");
        Some(finding)
    }
}

/// Counts the elections that led to `leaderships`, which are in order of their start.
fn elections(leaderships: &[&Leadership]) -> u64 {
    let mut count = 0;
    let mut counted_terms = BTreeSet::new();
    let mut previous = None;
    for leadership in leaderships {
        let current = (leadership.node, leadership.term);
        let is_new = match leadership.term {
            // A leader that has missed some polls returns in the same term, without an election.
            Some(_) => counted_terms.insert(current),
            // Without terms, only a change of the leader shows an election.
            None => previous != Some(current),
        };
        if is_new {
            count += 1;
        }
        previous = Some(current);
    }
    count
}

/// Returns the periods in which each node was the older of two leaders. `leaderships` are in order
/// of their start, and those without an end count until `end`.
fn superseded(leaderships: &[&Leadership], end: Time) -> Vec<(Node, IntervalSet)> {
    let mut by_node: BTreeMap<Node, Vec<Interval>> = BTreeMap::new();
    for (index, first) in leaderships.iter().enumerate() {
        let first_during = first.during.or_until(end);
        for second in &leaderships[index + 1..] {
            if second.during.start >= first_during.last() {
                break; // This and all later leaders began after the first had ended.
            }
            // A paused leader can be seen again after its successor, so the term decides.
            let older = if second.term < first.term {
                second
            } else {
                first
            };
            let both = first_during.intersection(second.during.or_until(end));
            by_node.entry(older.node).or_default().extend(both);
        }
    }

    let mut superseded = Vec::new();
    for (node, periods) in by_node {
        let merged = IntervalSet::from_iter(periods);
        let long = merged.iter().filter(|it| it.length() >= OVERLAP_MIN);
        superseded.push((node, long.collect()));
    }
    superseded
}
