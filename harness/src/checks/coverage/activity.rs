//! Counts the events that a run caused: elections, overlapping leaders, snapshots and membership
//! changes.
//!
//! The counts depend on the nodes' own status reports, so they never affect the verdict.

use crate::custom::OperationKinds;
use crate::evidence::{Evidence, Observation};
use crate::finding::check::Check;
use crate::finding::facts::ClusterActivity;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, Time};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Topology;
use ordeal_workloads::Kind;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The shortest overlap of two leaders that is counted. Nodes are not polled at the same instant,
/// so a clean handover can look like an overlap until the next poll. This is twice the default poll
/// interval.
const OVERLAP_MIN_NS: u64 = 100_000_000;

/// The statistics that are copied from the trace finding.
const TRACE_STATISTICS: [&str; 5] = [
    "snapshots",
    "snapshots_installed",
    "starts_from_snapshot",
    "log_turns",
    "member_changes",
];

/// A period in which a node reported itself as leader at every status poll.
pub(super) struct Leadership<'a> {
    node: &'a str,
    /// The shard that it led, if its role has shards.
    pub(super) shard: Option<&'a str>,
    /// The leader's term, or 0 if the target has no terms.
    term: u64,
    pub(super) during: Range<Time>,
}

impl Leadership<'_> {
    /// Returns the leader, unless the record names no valid node.
    pub(super) fn node(&self) -> Option<Node> {
        self.node.parse().ok()
    }

    /// Returns true if the leader is one of `nodes`.
    pub(super) fn is_among(&self, nodes: &[Node]) -> bool {
        self.node().is_some_and(|node| nodes.contains(&node))
    }

    /// Returns the group of the leader's role.
    pub(super) fn group<'t>(&self, topology: &'t Topology) -> &'t str {
        &topology.role_of(self.node().unwrap_or(Node(1))).group
    }
}

/// The state of the `activity` check during one pass over the history.
pub(super) struct Activity<'a> {
    trace: Option<&'a Finding>,
    kinds: OperationKinds,
    elections: u64,
    /// For each node, the periods in which it claimed leadership although a newer leader existed.
    /// The periods are sorted and disjoint. A node has one entry for each of its shards.
    overlaps: Vec<(&'a str, Vec<Range<Time>>)>,
    reads_at_old_leader: u64,
}

impl<'a> Activity<'a> {
    pub(super) fn new(evidence: &'a Evidence) -> Self {
        let all = leaderships(evidence, evidence.record.phases.recovered);
        let topology = evidence.plan.cluster.topology();
        // Each group and each shard has its own leader, so only their own leaderships can overlap.
        let mut groups: BTreeMap<_, Vec<Leadership<'a>>> = BTreeMap::new();
        for leadership in all {
            let group = (leadership.group(&topology), leadership.shard);
            groups.entry(group).or_default().push(leadership);
        }

        Activity {
            trace: evidence.record.trace.as_ref(),
            kinds: evidence.plan.clients.kinds(),
            elections: groups.values().map(|all| elections(all)).sum(),
            overlaps: groups.values().flat_map(|all| overlaps(all)).collect(),
            reads_at_old_leader: 0,
        }
    }

    /// Counts `invocation` if it is a read sent to a superseded leader. Events may arrive in any
    /// order.
    pub(super) fn record(&mut self, invocation: &Event) {
        let node = invocation.node.as_deref();
        let time = invocation.time;
        let is_superseded = self.overlaps.iter().any(|(leader, overlaps)| {
            let next = overlaps.get(overlaps.partition_point(|overlap| overlap.end <= time));
            node == Some(leader) && next.is_some_and(|overlap| overlap.contains(&time))
        });
        if is_superseded && self.kinds.kind(&invocation.f, &invocation.value) == Kind::Read {
            self.reads_at_old_leader += 1;
        }
    }

    /// Returns the finding, or `None` if no node ever reported itself as leader.
    pub(super) fn finding(&self) -> Option<Finding> {
        if self.elections == 0 {
            return None;
        }

        let overlaps = self.overlaps.iter().flat_map(|(_, periods)| periods);
        let traced = TRACE_STATISTICS.into_iter().filter_map(|key| {
            let count = self.trace?.statistics.get(key)?.as_u64()?;
            Some((key, count))
        });
        let facts = ClusterActivity {
            elections: self.elections,
            two_leaders: overlaps.clone().count() as u64,
            two_leaders_ms: overlaps.map(length_ns).sum::<u64>() / 1_000_000,
            reads_at_old_leader: self.reads_at_old_leader,
            traced: traced.collect(),
        };

        let mut finding = Check::Activity.finding(Validity::Valid, &facts);
        finding.statistics = finding.details.get().expect("the facts are a JSON object");
        Some(finding)
    }
}

fn length_ns(time: &Range<Time>) -> u64 {
    time.end.0.saturating_sub(time.start.0)
}

/// Returns all leaderships, sorted by start time. Those that were never seen to end last until
/// `end`.
pub(super) fn leaderships(evidence: &Evidence, end: Time) -> Vec<Leadership<'_>> {
    let topology = evidence.plan.cluster.topology();
    let has_shards = |seen: &Observation| {
        seen.node
            .parse()
            .is_ok_and(|node| topology.has_shards(node))
    };
    // A node with shards leads each one separately, which `evidence.shards` records.
    let of_whole_nodes = evidence.cluster.iter().filter(|seen| !has_shards(seen));

    // A status lasts until the next one of the same node and shard, so iterate backward.
    let mut next_observed_at = BTreeMap::new();
    let mut all = Vec::new();
    for observation in of_whole_nodes.chain(&evidence.shards).rev() {
        let subject = (&observation.node, &observation.group);
        let until = next_observed_at.get(&subject).copied().unwrap_or(end);
        next_observed_at.insert(subject, observation.time);

        if observation.role == "leader" {
            all.push(Leadership {
                node: &observation.node,
                shard: observation.group.as_deref(),
                term: observation.term.unwrap_or_default(),
                during: observation.time..until,
            });
        }
    }

    all.sort_by_key(|leadership| leadership.during.start);
    all
}

/// Counts distinct pairs of term and leader, so a leader that was briefly unresponsive counts once.
/// If the target has no terms, every change of leader counts.
fn elections(all: &[Leadership<'_>]) -> u64 {
    let mut leaders: Vec<_> = all
        .iter()
        .map(|leadership| (leadership.term, leadership.node))
        .collect();
    leaders.dedup();

    let (without_term, with_term): (Vec<_>, Vec<_>) =
        leaders.into_iter().partition(|(term, _)| *term == 0);
    (without_term.len() + BTreeSet::from_iter(with_term).len()) as u64
}

/// Returns the periods in which each node was the older of two leaders. The older leader has the
/// lower term or, if the terms are equal, started first.
fn overlaps<'a>(all: &[Leadership<'a>]) -> BTreeMap<&'a str, Vec<Range<Time>>> {
    let mut by_node: BTreeMap<_, Vec<Range<Time>>> = BTreeMap::new();
    // Sweep through `all` in order of start. `leading` holds those that have not ended yet.
    let mut leading: Vec<&Leadership<'a>> = Vec::new();
    for later in all {
        let start = later.during.start;
        leading.retain(|earlier| earlier.during.end > start);
        for &earlier in &leading {
            let older = if later.term < earlier.term {
                later
            } else {
                earlier
            };
            let end = earlier.during.end.min(later.during.end);
            let overlaps = by_node.entry(older.node).or_default();
            match overlaps.last_mut() {
                Some(last) if last.end >= start => last.end = last.end.max(end),
                _ => overlaps.push(start..end),
            }
        }
        leading.push(later);
    }

    for overlaps in by_node.values_mut() {
        overlaps.retain(|overlap| length_ns(overlap) >= OVERLAP_MIN_NS);
    }
    by_node
}
