//! Finds the periods in which clients must get answers, so that the faults count as tested.
//!
//! Example, with three nodes: answers are required at first and at last, but not in between.
//!
//! ```text
//!   kill n1      ├──────────────┤
//!   isolate n2          ├───────────────┤
//!   a majority   ├──────┤ none  ├───────┤
//! ```
//!
//! "A majority" stands for whatever the topology needs in order to serve.

use crate::plan::{Pacing, Plan};
use crate::timeline::{Fault, Interval, IntervalSet, Run};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{Step, Topology};
use ordeal_nemesis::scenario::Condition;
use std::collections::BTreeSet;
use std::time::Duration;

/// The shortest period of a schedule in which a cluster can have replaced its leader.
const PERIOD_MIN: Duration = Duration::from_secs(1);

/// The time in which a run needs answers.
pub(super) enum AnswersRequired {
    /// In these periods with faults, which are in order of time. A run without faults has none.
    During(Vec<Interval>),
    /// After the first heal, at this time, because the faults never let the cluster serve.
    After(Time),
}

impl AnswersRequired {
    pub(super) fn of(Run { plan, timeline }: Run<'_>) -> Self {
        // Each round of an episode waits for answers itself, whatever its faults are.
        if plan.faults.pacing() == Pacing::Rounds {
            let with_faults = timeline.rounds().filter(|round| !round.faults.is_empty());
            return Self::During(with_faults.map(|round| round.during).collect());
        }

        let mut periods = Vec::new();
        if !expects_outage(plan) {
            for period in with_majority(&timeline.faults, &plan.cluster.topology()).iter() {
                // A heal can outlast the workers, and no request is sent after they have stopped.
                let end = period.last().min(timeline.phases.stopped);
                let with_clients = Interval::new(period.start, end);
                if with_clients.length() >= PERIOD_MIN {
                    periods.push(with_clients);
                }
            }
        }

        let first_heal = timeline.disruptions().map(|(_, held)| held.last()).min();
        match first_heal {
            // For example, every fault killed all nodes. Then their return is what was tested.
            Some(time) if periods.is_empty() => Self::After(time),
            _ => Self::During(periods),
        }
    }

    pub(super) fn periods(&self) -> Vec<Interval> {
        match self {
            Self::During(periods) => periods.clone(),
            Self::After(heal) => vec![Interval::since(*heal)],
        }
    }
}

/// Returns true for a scenario that expects no node to serve. It tests a system for which a
/// majority is not enough, and which therefore need not answer during its faults.
fn expects_outage(plan: &Plan) -> bool {
    plan.faults.steps().iter().any(|step| match step {
        Step::Expect { that, .. } => matches!(that, Condition::NoOk(nodes) if nodes.is_all()),
        _ => false,
    })
}

/// Returns the time in which a confirmed fault was held, and all faults together left a majority.
fn with_majority(faults: &[Fault], topology: &Topology) -> IntervalSet {
    // Latency that only simulates the distance between the nodes need not affect clients.
    let disruptive = faults.iter().filter(|it| !it.spec.is_background_latency());
    let held = Vec::from_iter(disruptive.filter_map(|fault| Some((fault, fault.held?))));

    // Between two changes, the same faults are held throughout.
    let changes = held.iter().flat_map(|(_, held)| [held.start, held.last()]);
    let changes = Vec::from_iter(BTreeSet::from_iter(changes));

    let mut periods = Vec::new();
    for pair in changes.windows(2) {
        let period = Interval::new(pair[0], pair[1]);
        let current = held.iter().filter(|(_, held)| held.covers(period));
        let current = Vec::from_iter(current.map(|(fault, _)| *fault));

        // An unconfirmed fault tests nothing, but it may still have stopped its nodes.
        let is_tested = current.iter().any(|fault| fault.is_confirmed());
        if is_tested && leave_majority(&current, topology) {
            periods.push(period);
        }
    }
    IntervalSet::from_iter(periods)
}

/// Returns true if the cluster should serve clients while all of `faults` are held.
fn leave_majority(faults: &[&Fault], topology: &Topology) -> bool {
    let mut down = BTreeSet::new();
    let mut blocked = BTreeSet::new();
    for fault in faults {
        // For example, a fault that kills each new leader leaves a majority that cannot serve.
        if fault.spec.action.may_block_any_majority() {
            return false;
        }
        down.extend(&fault.stopped);
        blocked.extend(&fault.blocked);
    }
    topology.is_available(&down, &blocked)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::record;
    use ordeal_nemesis::Node;
    use ordeal_nemesis::internal::{FaultEffect, FaultReport};

    fn windows(reports: &[FaultReport], topology: &Topology) -> Vec<(u64, u64)> {
        let periods = with_majority(&Fault::all(reports), topology);
        Vec::from_iter(periods.iter().map(|it| (it.start.0, it.last().0)))
    }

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
