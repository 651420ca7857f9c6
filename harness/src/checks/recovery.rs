//! The `recovery` check: after the last heal, every node must serve a write and a read.
//!
//! The *bound* is the time limit for that. The evidence comes from the workers, which run the
//! workload, and from the *probe*: a write and a read that the harness retries on each node at the
//! end of the run.
//!
//! ```text
//!   last heal          bound expires      main phase ends
//!   ──┼──────────────────────┼──────────────────────┼──────────────────
//!      workers: ok                                    probe: ok      in time
//!      workers: fail … … … … … … … … … ok             probe: ok      late
//!      no requests (workload held, or no worker)      probe: ok      untested, not a violation
//!      workers: ok                                    probe: fail    relapsed
//! ```

mod diagnosis;
mod tracker;

use super::excuses::{Ground, crashes};
use super::ruling::Ruling;
use super::symptom::Symptom;
use crate::finding::check::Check;
use crate::finding::facts::{
    NoRecovery, NodeDiagnosis, Overload, Promptness, RecoveryOutcome, RecoverySummary, Unhealed,
};
use crate::time::clock::millis;
use crate::timeline::{Interval, Run, operation};
use diagnosis::Diagnosis;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_workloads::Request;
use ordeal_workloads::pairing::Operation;
use serde_json::json;
use std::time::Duration;
use tracker::{ProbedKind, RecoveryTracker};

/// The threshold of a quick recovery: a node is quick if it recovers within the recovery bound
/// divided by this value.
const QUICK_DIVISOR: u32 = 5;

/// The recovery of all nodes after the last heal.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recovery {
    /// One entry per node, starting with n1.
    pub(crate) nodes: Vec<NodeRecovery>,
    /// The time after the last heal within which every node must recover.
    pub(crate) bound: Duration,
    /// The longest time for which connections stayed idle after a partition was healed, because TCP
    /// had backed off its retransmissions. It is `None` if that was not measured.
    pub(crate) backoff_ms: Option<u64>,
    /// The faults that were still active. If there are any, no node was probed.
    pub(crate) unhealed: Option<Unhealed>,
    /// What is known about each node's failure to serve, starting with n1.
    pub(crate) diagnoses: Vec<NodeDiagnosis>,
    /// The nodes whose processes had exited by the end of the probe.
    pub(crate) down: Vec<Node>,
}

/// The recovery of one node. Times are measured from the last heal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeRecovery {
    /// The time of the first request of a kind that the probe uses.
    pub(crate) requested_after: Option<Duration>,
    /// The time at which the node had served both a write and a read.
    pub(crate) served_after: Option<Duration>,
    /// Whether the node served in time, late or not at all.
    pub(crate) promptness: Promptness,
}

/// The state of the `recovery` check during one pass over a run's history.
pub(super) struct RecoveryObserver<'a> {
    run: Run<'a>,
    recovery: RecoveryTracker<'a>,
    diagnosis: Diagnosis<'a>,
}

impl<'a> RecoveryObserver<'a> {
    /// Starts a pass. `probe` holds the write and the read that a node must serve.
    pub(super) fn new(run: Run<'a>, probe: &'a [Request; 2]) -> Self {
        let Run { plan, timeline } = run;
        let kinds = probe
            .each_ref()
            .map(|request| ProbedKind::of(request, plan));
        let (last_heal, bound) = (timeline.phases.last_heal, timeline.recovery.bound);
        RecoveryObserver {
            run,
            recovery: RecoveryTracker::after(last_heal, kinds, plan.clients.kinds(), bound),
            diagnosis: Diagnosis::new(timeline),
        }
    }

    pub(super) fn record(&mut self, operation: &Operation) {
        self.recovery.record(operation);
        let node = operation::node(&operation.invocation);
        let has_served = node.is_some_and(|node| self.recovery.has_served(node));
        self.diagnosis.record(operation, has_served);
    }

    pub(super) fn finish(self) -> Recovery {
        let timeline = self.run.timeline;
        let served = &timeline.recovery.served;
        let probe = Interval::new(timeline.phases.last_heal, timeline.phases.recovered);
        let backoffs = timeline.faults.iter().filter_map(|it| it.tcp_backoff);

        let statuses = timeline.recovery.statuses.iter();
        let down = statuses.filter(|(_, status)| status.has_exited);

        let from_history = self.recovery.finish(served).probed_for(probe.length());
        let mut recovery = Recovery {
            diagnoses: Vec::from_iter(served.keys().map(|node| self.diagnosis.diagnose(*node))),
            down: down.map(|(node, _)| *node).collect(),
            backoff_ms: backoffs.max().map(millis),
            unhealed: timeline.recovery.unhealed.clone(),
            ..from_history
        };

        // If so many nodes crashed that the rest could not serve, the run ended without waiting for
        // a recovery. The surviving nodes thus had no chance to serve, and must not be blamed.
        if timeline.recovery.has_died_out {
            recovery.mark_survivors_untested(self.run);
        }
        recovery
    }
}

impl Recovery {
    /// Marks the recovery of each node that did not crash as untested.
    fn mark_survivors_untested(&mut self, run: Run<'_>) {
        let crashes = crashes(run);
        for (node, recovery) in (1..).map(Node).zip(&mut self.nodes) {
            if crashes.iter().all(|exit| exit.process.node != node) {
                recovery.promptness = Promptness::Untested;
            }
        }
    }

    /// Returns the time that the slowest node took to recover, or `None` if a node did not serve
    /// the final probe or recovery was not checked.
    pub(crate) fn all_after(&self) -> Option<Duration> {
        if self.unhealed.is_some() {
            return None;
        }
        let served = |node: &NodeRecovery| {
            if node.promptness.is_unavailable() {
                None
            } else {
                node.served_after
            }
        };
        let mut nodes = self.nodes.iter();
        nodes.try_fold(Duration::ZERO, |slowest, node| {
            Some(slowest.max(served(node)?))
        })
    }

    /// Returns the failure, if the nodes were probed after `last_heal` and missed the bound.
    pub(super) fn symptom(&self, last_heal: Time) -> Option<Symptom<'static>> {
        let is_in_time =
            self.all_after().is_some() && self.nodes_with(Promptness::is_violation).is_empty();
        if is_in_time || self.unhealed.is_some() {
            return None;
        }

        // If one node did not serve the probe while another recovered quickly, a busy machine is no
        // excuse. It can still excuse a late node, because a restarted process has more work to do
        // than its peers.
        let has_unavailable_node = !self.nodes_with(Promptness::is_unavailable).is_empty();
        Some(Symptom::NoRecovery {
            since: last_heal,
            has_quick_peer: has_unavailable_node && self.has_quick_node(),
        })
    }

    /// Takes into account that the probe ended `time` after the last heal.
    ///
    /// The probe gives up on a node before the bound only if its process has exited. So if `time`
    /// is less than the bound, the nodes that did not serve are marked as exited.
    pub(crate) fn probed_for(mut self, time: Duration) -> Self {
        if time < self.bound {
            let unavailable = self
                .nodes
                .iter_mut()
                .filter(|node| node.promptness.is_unavailable());
            unavailable.for_each(|node| node.promptness = Promptness::Exited);
        }
        self
    }

    fn has_quick_node(&self) -> bool {
        let is_quick = |after: Duration| after * QUICK_DIVISOR <= self.bound;
        let in_time = |node: &&NodeRecovery| node.promptness == Promptness::InTime;
        let mut nodes = self.nodes.iter().filter(in_time);
        nodes.any(|node| node.served_after.is_some_and(is_quick))
    }

    /// Returns the finding of a recovery that has no [`Self::symptom`].
    pub(super) fn finding_without_failure(&self) -> Finding {
        if let Some(unhealed) = self.unhealed.clone() {
            let skipped = RecoveryOutcome::Skipped { unhealed };
            return self.finding(Validity::Unknown, skipped, None);
        }

        let within_ms = millis(self.all_after().unwrap_or_default());
        let recovered = RecoveryOutcome::Recovered { within_ms };
        self.finding(Validity::Valid, recovered, None)
    }

    /// Returns the finding of a missed recovery. `ruling` says which excuse applies to it, if any.
    pub(super) fn finding_of_failure(&self, ruling: &Ruling<'_>) -> Finding {
        let failed = self.nodes_with(Promptness::is_violation);
        let exited = self.nodes_with(|promptness| promptness == Promptness::Exited);
        let outcome = match ruling.ground() {
            Some(Ground::Members(members)) => {
                let members = members.clone();
                RecoveryOutcome::MembersInDoubt { failed, members }
            }
            _ if exited.is_empty() => RecoveryOutcome::NotRecovered { failed },
            _ => RecoveryOutcome::ProcessExited { failed },
        };
        self.finding(ruling.validity(), outcome, ruling.overload())
    }

    fn finding(
        &self,
        validity: Validity,
        outcome: RecoveryOutcome,
        overload: Option<Overload>,
    ) -> Finding {
        let facts = RecoverySummary {
            nodes: self.nodes.len(),
            bound_ms: millis(self.bound),
            outcome,
            untested: self.nodes_with(|promptness| promptness == Promptness::Untested),
            tcp_backoff_ms: self.backoff_ms,
            overload,
        };
        let mut finding = Check::Recovery.finding(validity, &facts);
        let mut failed = self.nodes_with(Promptness::is_violation);
        // A node that is down may just have been removed, so one that runs explains more.
        if matches!(facts.outcome, RecoveryOutcome::MembersInDoubt { .. }) {
            failed.sort_by_key(|node| self.down.contains(node));
        }
        finding.anomalies = failed.iter().map(|node| self.anomaly(*node)).collect();

        let per_node = |time: fn(&NodeRecovery) -> Option<Duration>| {
            let times = self.nodes.iter().map(|node| json!(time(node).map(millis)));
            times.collect()
        };
        finding.statistics.extend([
            ("bound_ms".into(), json!(facts.bound_ms)),
            (
                "asked_after_ms".into(),
                per_node(|node| node.requested_after),
            ),
            ("served_after_ms".into(), per_node(|node| node.served_after)),
        ]);
        finding
    }

    fn nodes_with(&self, predicate: fn(Promptness) -> bool) -> Vec<Node> {
        let nodes = (1..).map(Node).zip(&self.nodes);
        let matching = nodes.filter(|(_, recovery)| predicate(recovery.promptness));
        matching.map(|(node, _)| node).collect()
    }

    fn anomaly(&self, node: Node) -> Anomaly {
        let index = usize::from(node.0) - 1;
        let facts = NoRecovery {
            node,
            promptness: self.nodes[index].promptness,
            bound_ms: millis(self.bound),
            served_after_ms: self.nodes[index].served_after.map(millis),
            diagnosis: self.diagnoses.get(index).cloned().unwrap_or_default(),
        };
        let mut anomaly = Anomaly::new("no_recovery", &facts);
        anomaly.nodes = vec![node.to_string()];
        anomaly
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::facts::MemberDoubt;

    const BOUND: Duration = Duration::from_secs(15);

    /// Returns the recovery of nodes that served after the given number of milliseconds.
    fn recovery(nodes: &[(u64, Promptness)]) -> Recovery {
        let nodes = nodes.iter().map(|&(ms, promptness)| NodeRecovery {
            requested_after: Some(Duration::ZERO),
            served_after: Some(Duration::from_millis(ms)),
            promptness,
        });
        Recovery {
            nodes: nodes.collect(),
            bound: BOUND,
            ..Recovery::default()
        }
    }

    /// Returns the finding of `recovery`, in a run without any excuse.
    fn finding_of(recovery: &Recovery) -> Finding {
        let Some(symptom) = recovery.symptom(Time(0)) else {
            return recovery.finding_without_failure();
        };
        let run = Run {
            plan: &crate::tests::evidence().plan,
            timeline: &Default::default(),
        };
        recovery.finding_of_failure(&Ruling::on(symptom, run))
    }

    #[test]
    fn reports_the_slowest_node_and_tcp_backoff() {
        let mut recovery = recovery(&[(9, Promptness::InTime), (3, Promptness::InTime)]);
        recovery.backoff_ms = Some(700);
        let finding = finding_of(&recovery);
        assert_eq!(finding.validity, Validity::Valid);
        let facts = json!({
            "type": "recovered", "nodes": 2, "within_ms": 9, "bound_ms": 15_000,
            "tcp_backoff_ms": 700,
        });
        assert_eq!(finding.details.fields(), &facts);
        assert_eq!(finding.statistics["served_after_ms"], json!([9, 3]));
    }

    #[test]
    fn one_unrecovered_node_is_a_violation() {
        for (ms, promptness, tag) in [
            (20_000, Promptness::Late, "late"),
            (20, Promptness::Relapsed, "relapsed"),
            (0, Promptness::Never, "never"),
        ] {
            let finding = finding_of(&recovery(&[(9, Promptness::InTime), (ms, promptness)]));
            assert_eq!(finding.validity, Validity::Invalid);
            assert_eq!(finding.details["type"], "not_recovered");
            assert_eq!(finding.details["failed"], json!(["n2"]));
            let anomaly = &finding.anomalies[0];
            assert_eq!(anomaly.nodes, ["n2"]);
            assert_eq!(anomaly.details["type"], tag);
            assert_eq!(anomaly.details["served_after_ms"], ms);
        }
    }

    #[test]
    fn node_that_may_have_been_removed_is_listed_last() {
        let mut recovery = recovery(&[(0, Promptness::Never); 2]);
        recovery.down = vec![Node(1)];
        assert_eq!(finding_of(&recovery).anomalies[0].nodes, ["n1"]);

        let in_doubt = RecoveryOutcome::MembersInDoubt {
            failed: vec![Node(1), Node(2)],
            members: MemberDoubt::Unreadable,
        };
        let finding = recovery.finding(Validity::Unknown, in_doubt, None);
        assert_eq!(finding.anomalies[0].nodes, ["n2"]);
    }

    #[test]
    fn untested_node_is_named_but_valid() {
        let nodes = [(9, Promptness::InTime), (20_000, Promptness::Untested)];
        let finding = finding_of(&recovery(&nodes));
        assert_eq!(finding.validity, Validity::Valid);
        assert_eq!(finding.details["within_ms"], 20_000);
        assert_eq!(finding.details["untested"], json!(["n2"]));
    }

    #[test]
    fn quick_peer_counts_only_next_to_a_node_that_is_unavailable() {
        use Promptness::{InTime, Late, Never, Relapsed};
        for (nodes, expected) in [
            ([(3000, InTime), (0, Never)], true),
            ([(3001, InTime), (0, Never)], false),
            ([(9, Relapsed), (0, Never)], false),
            // A JVM was restarted on a busy machine, and another kept running.
            ([(1753, InTime), (33_191, Late)], false),
        ] {
            let symptom = recovery(&nodes).symptom(Time(0));
            let Some(Symptom::NoRecovery { has_quick_peer, .. }) = symptom else {
                panic!("{nodes:?} has the symptom {symptom:?}");
            };
            assert_eq!(has_quick_peer, expected, "{nodes:?}");
        }
    }

    #[test]
    fn probing_that_ends_early_implies_an_exit() {
        let recovery = recovery(&[(9, Promptness::InTime), (9, Promptness::Never)]);
        assert_eq!(recovery.clone().probed_for(BOUND).nodes, recovery.nodes);
        let finding = finding_of(&recovery.probed_for(BOUND / 2));
        assert_eq!(finding.validity, Validity::Invalid);
        assert_eq!(finding.details["type"], "process_exited");
        assert_eq!(finding.anomalies[0].details["type"], "exited");
    }
}
