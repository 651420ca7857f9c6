//! What the cluster went through: elections, two leaders at once, snapshots, changes of members.
//!
//! It rests on what nodes say of themselves, so it is told and never judged.

use crate::evidence::{Evidence, Observation};
use crate::verdict::new_finding;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{Event, Time};
use ordeal_checker::verdict::Validity;
use ordeal_workloads::Kind;
use ordeal_workloads::catalogue::kind_of;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Nodes are not looked at in the same instant, so an orderly handover may seem to have two leaders
/// until the next look. This is twice the usual time between looks.
const OVERLAP_MIN_NS: u64 = 100_000_000;

/// Statistics of the trace's finding that are told here: key, singular, plural.
const TRACED: [[&str; 3]; 5] = [
    ["snapshots", "snapshot", "snapshots"],
    [
        "snapshots_installed",
        "snapshot installed",
        "snapshots installed",
    ],
    [
        "starts_from_snapshot",
        "start from a snapshot",
        "starts from a snapshot",
    ],
    ["log_turns", "log turn", "log turns"],
    ["member_changes", "membership change", "membership changes"],
];

/// A time in which a node said at every look that it leads.
struct Leadership<'a> {
    node: &'a str,
    /// 0 where the target has none.
    term: u64,
    during: Range<Time>,
}

/// Counts while a history is read.
pub(super) struct Activity<'a> {
    trace: Option<&'a Finding>,
    elections: u64,
    /// By node, when it led beside a newer leader: in order, and apart from each other.
    overlaps: BTreeMap<&'a str, Vec<Range<Time>>>,
    reads_at_old_leader: u64,
}

impl<'a> Activity<'a> {
    pub(super) fn new(evidence: &'a Evidence) -> Self {
        let all = leaderships(&evidence.cluster, evidence.record.phases.recovered);
        Activity {
            trace: evidence.record.trace.as_ref(),
            elections: elections(&all),
            overlaps: overlaps(&all),
            reads_at_old_leader: 0,
        }
    }

    /// Takes note of an invocation, in whatever order they come.
    pub(super) fn see(&mut self, invocation: &Event) {
        let node = invocation.node.as_deref();
        let Some(overlaps) = node.and_then(|node| self.overlaps.get(node)) else {
            return;
        };
        let time = invocation.time;
        let next = overlaps.get(overlaps.partition_point(|overlap| overlap.end <= time));
        if next.is_some_and(|overlap| overlap.contains(&time))
            && kind_of(&invocation.f, &invocation.value) == Kind::Read
        {
            self.reads_at_old_leader += 1;
        }
    }

    /// None where no node ever said that it leads.
    pub(super) fn finding(&self) -> Option<Finding> {
        if self.elections == 0 {
            return None;
        }
        let overlaps = self.overlaps.values().flatten();
        let times = overlaps.clone().count() as u64;
        let mut statistics = vec![
            ("elections", self.elections),
            ("two_leaders", times),
            (
                "two_leaders_ms",
                overlaps.map(length_ns).sum::<u64>() / 1_000_000,
            ),
            ("reads_at_old_leader", self.reads_at_old_leader),
        ];
        let two_leaders = match times {
            0 => "never two leaders at once".to_owned(),
            _ => format!(
                "two leaders at once {} ({} at the older one)",
                counted(times, "time", "times"),
                counted(self.reads_at_old_leader, "read", "reads")
            ),
        };
        let mut words = vec![
            counted(self.elections, "election", "elections"),
            two_leaders,
        ];
        for [key, one, many] in TRACED {
            if let Some(count) = self
                .trace
                .and_then(|trace| trace.statistics.get(key)?.as_u64())
            {
                statistics.push((key, count));
                words.extend((count > 0).then(|| counted(count, one, many)));
            }
        }
        let statistics = statistics.iter().map(|(key, count)| (*key, json!(count)));
        let summary = format!("seen: {}", words.join(", "));
        Some(new_finding(
            "activity",
            Validity::Valid,
            summary,
            statistics,
        ))
    }
}

fn counted(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

fn length_ns(time: &Range<Time>) -> u64 {
    time.end.0.saturating_sub(time.start.0)
}

/// In the order in which they began; those that nothing ended last until `end`.
fn leaderships(cluster: &[Observation], end: Time) -> Vec<Leadership<'_>> {
    let mut next = BTreeMap::new();
    let mut all = Vec::new();
    for seen in cluster.iter().rev() {
        let until = next.insert(&seen.node, seen.time).unwrap_or(end);
        if seen.role == "leader" {
            all.push(Leadership {
                node: &seen.node,
                term: seen.term.unwrap_or_default(),
                during: seen.time..until,
            });
        }
    }
    all.sort_by_key(|leadership| leadership.during.start);
    all
}

/// A leader that was silent for a while was not elected again. Without terms every change of the
/// leader counts.
fn elections(all: &[Leadership<'_>]) -> u64 {
    let mut leaders: Vec<_> = all.iter().map(|led| (led.term, led.node)).collect();
    leaders.dedup();
    let mut known = BTreeSet::new();
    leaders.retain(|&(term, node)| term == 0 || known.insert((term, node)));
    leaders.len() as u64
}

/// The older of two leaders has the lower term, or else began first.
fn overlaps<'a>(all: &[Leadership<'a>]) -> BTreeMap<&'a str, Vec<Range<Time>>> {
    let mut by_node: BTreeMap<_, Vec<Range<Time>>> = BTreeMap::new();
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::coverage::tests::evidence;

    const MS: u64 = 1_000_000;

    /// A run of 10 s in which this was seen: millisecond, node, role, term.
    fn observed(lines: &[(u64, &str, &str, u64)]) -> Evidence {
        let mut evidence = evidence();
        evidence.record.phases.recovered = Time(10_000 * MS);
        let lines = lines.iter().map(|&(ms, node, role, term)| Observation {
            time: Time(ms * MS),
            node: node.into(),
            role: role.into(),
            term: Some(term),
        });
        evidence.cluster = lines.collect();
        evidence
    }

    fn finding_of(evidence: &Evidence, invoked: &[(u64, &str, &str)]) -> Finding {
        let mut activity = Activity::new(evidence);
        for (ms, node, f) in invoked {
            let event = json!({
                "index": 0, "process": 0, "type": "invoke", "f": f, "value": null,
                "time": ms * MS, "node": node,
            });
            activity.see(&serde_json::from_str(&event.to_string()).unwrap());
        }
        activity.finding().unwrap()
    }

    #[test]
    fn only_reads_at_the_older_of_two_leaders_count() {
        let evidence = observed(&[
            (0, "n1", "leader", 1),
            (1000, "n2", "leader", 2),
            (2000, "n1", "follower", 2),
        ]);
        let invoked = [
            (999, "n1", "read"),
            (1000, "n1", "read"),
            (1500, "n1", "write"),
            (1500, "n2", "read"),
            (2000, "n1", "read"),
        ];
        let finding = finding_of(&evidence, &invoked);
        assert_eq!(finding.validity, Validity::Valid);
        assert_eq!(
            finding.details.to_string(),
            "seen: 2 elections, two leaders at once 1 time (1 read at the older one)"
        );
        assert_eq!(finding.statistics["two_leaders_ms"], 1000);
    }

    #[test]
    fn a_leader_that_wakes_up_is_the_older_one_and_was_not_elected_again() {
        let evidence = observed(&[
            (0, "n1", "leader", 1),
            (500, "n1", "silent", 0),
            (1000, "n2", "leader", 2),
            (3000, "n1", "leader", 1),
            (9000, "n3", "leader", 3),
        ]);
        let finding = finding_of(&evidence, &[(2000, "n1", "read"), (9500, "n1", "read")]);
        let expected = json!({
            "elections": 3, "two_leaders": 2, "two_leaders_ms": 8000, "reads_at_old_leader": 1,
        });
        assert_eq!(json!(finding.statistics), expected);
    }

    #[test]
    fn a_handover_has_one_leader_and_is_an_election_also_without_terms() {
        let evidence = observed(&[
            (0, "n1", "leader", 0),
            (1000, "n2", "leader", 0),
            (1040, "n1", "follower", 0),
            (2000, "n2", "silent", 0),
            (3000, "n1", "leader", 0),
        ]);
        let finding = finding_of(&evidence, &[(1020, "n1", "read")]);
        assert_eq!(
            finding.details.to_string(),
            "seen: 3 elections, never two leaders at once"
        );
        assert_eq!(
            Activity::new(&observed(&[(0, "n1", "up", 0)])).finding(),
            None
        );
    }

    #[test]
    fn what_the_trace_has_counted_is_told() {
        let mut evidence = observed(&[(0, "n1", "leader", 1)]);
        let counts = [("snapshots", 4), ("log_turns", 0), ("member_changes", 1)];
        let mut trace = finding_of(&evidence, &[]);
        trace.statistics = counts
            .map(|(key, count)| (key.to_owned(), json!(count)))
            .into();
        evidence.record.trace = Some(trace);
        let finding = finding_of(&evidence, &[]);
        assert_eq!(
            finding.details.to_string(),
            "seen: 1 election, never two leaders at once, 4 snapshots, 1 membership change"
        );
        assert_eq!(finding.statistics["log_turns"], 0);
        assert!(!finding.statistics.contains_key("snapshots_installed"));
    }
}
