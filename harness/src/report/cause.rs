//! The circumstances of an anomaly: the fault that affected the node, and the change of leader.
//!
//! These are observations from outside the nodes. They suggest a cause but do not prove one.

use super::fault::TimeInterval;
use super::figure::at;
use super::{FaultStatus, FaultView, RunView};
use ordeal_checker::history::Time;
use ordeal_nemesis::Shape;
use ordeal_nemesis::internal::{FaultAction, majority};
use std::collections::BTreeMap;

/// The time for which an election or a restart counts as recent, in nanoseconds.
pub(super) const RECENT_NS: u64 = 3_000_000_000;

/// A leader, its term, and the time at which it was first observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Leader<'a> {
    pub(super) node: &'a str,
    pub(super) term: u64,
    pub(super) by: Time,
}

/// Returns the first observed leader of a term after `term`.
pub(super) fn next_leader<'a>(run: &RunView<'a>, term: Option<u64>) -> Option<Leader<'a>> {
    let leaders = run.observations.iter().filter(|seen| seen.role == "leader");
    let later = leaders.filter_map(|seen| {
        let leader = Leader {
            node: &seen.node,
            term: seen.term?,
            by: seen.time,
        };
        (leader.term > term?).then_some(leader)
    });
    later.min_by_key(|leader| (leader.term, leader.by))
}

/// Returns the node whose faults may explain the loss of a write that was sent to `node` in
/// `during`. If clients do not name the node that answered, that is the leader, because drivers
/// route writes there. Of several leaders, one under a fault is preferred.
pub(super) fn acknowledger<'a>(run: &RunView<'a>, node: &'a str, during: TimeInterval) -> &'a str {
    if run.verdict.knows_responders() {
        return node;
    }
    let known = run.observations.iter().filter(|seen| seen.time <= during.1);
    let latest: BTreeMap<_, _> = known.map(|seen| (seen.node.as_str(), seen)).collect();
    let leaders = latest.into_iter().filter(|(_, seen)| seen.role == "leader");
    let rank = |one: &&str| {
        (
            NodeFault::active(run, one, during) != NodeFault::None,
            *one == node,
        )
    };
    leaders.map(|(one, _)| one).max_by_key(rank).unwrap_or(node)
}

/// The fault that is most relevant to an operation on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeFault<'a> {
    /// The fault was active on the node during the operation.
    During(&'a FaultView),
    /// The fault began after the operation, but before another leader was observed.
    Afterwards(&'a FaultView),
    /// The fault had just restarted the node.
    Before(&'a FaultView),
    /// No such fault affected the node.
    None,
}

impl<'a> NodeFault<'a> {
    /// Returns the fault that was active on `node` in `during`. Of several, it prefers the one that
    /// isolates the node most, and then the latest.
    pub(super) fn active(run: &RunView<'a>, node: &str, (from, to): TimeInterval) -> Self {
        let active = faults_on(run, node).filter(|(_, (start, end))| *start <= to && *end >= from);
        let best = active.max_by_key(|(fault, (start, _))| (isolation(fault), *start));
        best.map_or(NodeFault::None, |(fault, _)| NodeFault::During(fault))
    }

    /// Returns the fault that may have made `node` crash at `time`: one that had just restarted it,
    /// or else an active one.
    pub(super) fn of_crash(run: &RunView<'a>, node: &str, time: Time) -> Self {
        let recent = faults_on(run, node).filter(|(fault, (start, end))| {
            (start.0..=end.0.saturating_add(RECENT_NS)).contains(&time.0)
                && fault.restarted.iter().any(|one| one == node)
        });
        match recent.max_by_key(|(_, (start, _))| *start) {
            Some((fault, _)) => NodeFault::Before(fault),
            None => NodeFault::active(run, node, (time, time)),
        }
    }

    /// Returns the fault that may have cost `node` a write that it acknowledged in `during` and in
    /// `term`: an active fault, or else the first one before the next leader and before the loss
    /// was `noticed`.
    pub(super) fn of(
        run: &RunView<'a>,
        node: &str,
        during: TimeInterval,
        term: Option<u64>,
        noticed: Time,
    ) -> Self {
        let active = NodeFault::active(run, node, during);
        if active != NodeFault::None {
            return active;
        }
        let until = next_leader(run, term).map_or(noticed, |next| next.by.min(noticed));
        let later = faults_on(run, node).filter(|(_, (from, _))| (during.1..=until).contains(from));
        let first = later.min_by_key(|(_, (from, _))| *from);
        first.map_or(NodeFault::None, |(fault, _)| NodeFault::Afterwards(fault))
    }

    /// Describes the effect on `node`: `n1 was paused (pause n1, 3.000 s – 5.000 s)`.
    pub(super) fn describe(self, run: &RunView<'_>, node: &str) -> String {
        let (fault, prefix) = match self {
            NodeFault::During(fault) => (fault, ""),
            NodeFault::Afterwards(fault) => (fault, "Later, "),
            NodeFault::Before(fault) => (fault, "Just before, "),
            NodeFault::None => return format!("No fault targeted {node} at the time"),
        };
        let window = fault.window(run.clients.end);
        let window = window.map_or(String::new(), |(from, to)| {
            format!(", {} – {}", at(from), at(to))
        });
        // With roles, a side of a partition need not be a majority of anything.
        let is_uniform = run.nodes.iter().all(|node| node.role.is_none());
        let group_size = is_uniform.then_some(run.nodes.len());
        let effect = effect(&fault.what.action, group_size);
        format!("{prefix}{node} {effect} ({}{window})", fault.notation)
    }

    /// Returns [`describe`](Self::describe) as a sentence. If no fault was active on any node in
    /// `during`, it names the last one on `node` instead.
    pub(super) fn sentence(self, run: &RunView<'_>, node: &str, during: TimeInterval) -> String {
        let is_active = |(_, (start, end))| start <= during.1 && end >= during.0;
        if self != NodeFault::None || windows(run).any(is_active) {
            return format!("{}.", self.describe(run, node));
        }
        let healed = faults_on(run, node).filter(|(_, (_, end))| *end < during.0);
        match healed.max_by_key(|(_, (_, end))| *end) {
            Some((fault, (_, end))) => format!(
                "No fault was active at the time; the last one on {node} ({}) ended at {}.",
                fault.notation,
                at(end)
            ),
            None => "No fault was active at the time.".to_owned(),
        }
    }
}

/// Returns each fault that may have had an effect, with the interval in which it was active.
pub(super) fn windows<'a>(
    run: &RunView<'a>,
) -> impl Iterator<Item = (&'a FaultView, TimeInterval)> + use<'a> {
    let end = run.clients.end;
    let faults = run
        .faults
        .iter()
        .filter(|fault| fault.status != FaultStatus::NoEffect);
    faults.filter_map(move |fault| Some((fault, fault.window(end)?)))
}

fn faults_on<'a>(
    run: &RunView<'a>,
    node: &str,
) -> impl Iterator<Item = (&'a FaultView, TimeInterval)> {
    windows(run).filter(move |(fault, _)| fault.nodes.iter().any(|one| one == node))
}

/// Ranks how completely `fault` keeps a node from learning about other nodes' writes.
fn isolation(fault: &FaultView) -> u8 {
    match &fault.what.action {
        FaultAction::Partition(_) => 2,
        FaultAction::Packets(_) | FaultAction::Pause(_) => 1,
        _ => 0,
    }
}

/// Describes the effect of `fault` on an affected node, in a cluster of `nodes` nodes.
fn effect(fault: &FaultAction, nodes: Option<usize>) -> &'static str {
    match fault {
        FaultAction::Partition(shape)
            if nodes.is_some_and(|nodes| leaves_majority(shape, nodes)) =>
        {
            "was partitioned from the majority"
        }
        FaultAction::Partition(Shape::ClientCut(_)) => "was partitioned from the clients",
        FaultAction::Partition(Shape::OneWay { .. }) => "was in a one-way partition",
        FaultAction::Partition(Shape::MajoritiesRing(_)) => "could reach only its neighbors",
        FaultAction::Partition(Shape::Bridge { .. }) => "was in a partial partition",
        FaultAction::Partition(_) => "was affected by a partition",
        FaultAction::Packets(_) => "had a packet fault",
        FaultAction::Pause(_) => "was paused",
        FaultAction::Kill(_) | FaultAction::StartKill(_) | FaultAction::CrashLoop(_) => {
            "was killed"
        }
        FaultAction::Stop(_) | FaultAction::Restart(_) => "was stopped",
        FaultAction::PowerLoss(_) => "lost power",
        FaultAction::Disk(_) => "had a disk fault",
        FaultAction::Damage(_) => "had corrupted files",
        FaultAction::Clock(_) => "had a skewed clock",
        FaultAction::Version(_) => "was restarted in another version",
        FaultAction::Chase(_) => "was one of several leaders that were isolated in turn",
        FaultAction::Hold(_) => "had connections that were delivered late",
        _ => "was affected by a fault",
    }
}

/// Returns true if `shape` separates its smaller side from a majority of all `nodes`.
fn leaves_majority(shape: &Shape, nodes: usize) -> bool {
    let other_side = match shape {
        Shape::Isolate(_) | Shape::IsolateLeader => nodes.saturating_sub(1),
        Shape::Halves { left, right } => left.len().max(right.len()),
        _ => 0,
    };
    other_side >= majority(nodes).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::Sample;

    #[test]
    fn only_full_partitions_leave_a_majority() {
        for (notation, nodes, expected) in [
            ("isolate n1", 3, true),
            ("isolate n1", 2, false),
            ("halves n1 n2 | n3 n4 n5", 5, true),
            ("halves n1 n2 | n3 n4", 4, false),
            ("ring n1 n2 n3 n4", 4, false),
            ("bridge n1 | n2 | n3", 3, false),
            ("one-way n1 -> n3", 3, false),
        ] {
            let Ok(FaultAction::Partition(shape)) = notation.parse() else {
                panic!("{notation} is not a partition");
            };
            assert_eq!(leaves_majority(&shape, nodes), expected, "{notation}");
        }
    }

    #[test]
    fn routed_write_is_attributed_to_the_leader() {
        let during = (Time(1_000_000_000), Time(1_000_000_001));
        for (responders_known, expected) in [(true, "n3"), (false, "n1")] {
            let mut sample = Sample::small();
            sample.verdict.responders_known = Some(responders_known);
            sample.render(|report| assert_eq!(acknowledger(&report.run, "n3", during), expected));
        }
    }

    #[test]
    fn crash_is_attributed_to_a_recent_restart() {
        // n1 is restarted at 2 s.
        let sample = Sample::small();
        sample.render(|report| {
            let at = |ms: u64| NodeFault::of_crash(&report.run, "n1", Time(ms * 1_000_000));
            assert_eq!(at(2_300), NodeFault::Before(&sample.faults[0]));
            assert_eq!([at(1_000), at(5_500)], [NodeFault::None; 2]);
        });
    }

    #[test]
    fn lost_write_is_attributed_to_a_later_fault() {
        let sample = Sample::small();
        let (kill, before) = (&sample.faults[0], (Time(0), Time(1)));
        sample.render(|report| {
            let (run, end) = (&report.run, report.run.clients.end);
            assert_eq!(NodeFault::active(run, "n1", before), NodeFault::None);
            assert_eq!(
                NodeFault::of(run, "n1", before, Some(1), end),
                NodeFault::Afterwards(kill)
            );
            // The write was already missing when n1 was killed.
            assert_eq!(
                NodeFault::of(run, "n1", before, None, Time(2)),
                NodeFault::None
            );
            // The fault on n3 begins only after the next leader was elected.
            assert_eq!(
                NodeFault::of(run, "n3", before, Some(1), end),
                NodeFault::None
            );
        });
    }
}
