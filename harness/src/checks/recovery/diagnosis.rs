//! Collects evidence about a node that did not recover: its last failed operation, its replication
//! lag and its log.
//!
//! The *probe* is a write and a read that the harness sends to each node after the last heal.

use crate::finding::facts::{
    FailedOperation, NodeDiagnosis, NodeOutput, NodeReport, ReplicationLag,
};
use crate::timeline::{FinalStatus, Timeline, operation};
use ordeal_checker::history::Event;
use ordeal_nemesis::Node;
use ordeal_workloads::pairing::Operation;
use std::collections::BTreeMap;

/// The evidence collected during one pass over the history.
pub(crate) struct Diagnosis<'a> {
    timeline: &'a Timeline,
    /// The completion of the last unsuccessful operation on each node.
    failures: BTreeMap<Node, Event>,
}

impl<'a> Diagnosis<'a> {
    pub(crate) fn new(timeline: &'a Timeline) -> Self {
        Diagnosis {
            timeline,
            failures: BTreeMap::new(),
        }
    }

    /// Keeps `operation` if it is the latest failure of its node between the last heal and the end
    /// of the probe. `has_served` says whether the node has served a write and a read since that
    /// heal.
    pub(crate) fn record(&mut self, operation: &Operation, has_served: bool) {
        let invocation = &operation.invocation;
        let phases = &self.timeline.phases;
        let is_during_recovery = (phases.last_heal..phases.recovered).contains(&invocation.time)
            && !operation.is_final();
        if !is_during_recovery || operation.success().is_some() {
            return;
        }
        let (Some(node), Some(completion)) = (operation::node(invocation), &operation.completion)
        else {
            return;
        };
        // A failure after the node has recovered for good does not explain why it was late.
        if has_served && self.timeline.recovery.has_served(node) {
            return;
        }

        let previous = self.failures.get(&node);
        if previous.is_none_or(|last| last.time <= completion.time) {
            self.failures.insert(node, completion.clone());
        }
    }

    /// Returns the evidence about `node`. Its status and log are from the end of the probe, so they
    /// are omitted if it had recovered by then.
    pub(crate) fn diagnose(&self, node: Node) -> NodeDiagnosis {
        let recovery = &self.timeline.recovery;
        let status = if recovery.has_served(node) {
            None
        } else {
            recovery.statuses.get(&node)
        };
        let last_failure = self.failures.get(&node).map(|end| FailedOperation {
            f: end.f.clone(),
            key: end.key.clone(),
            time: end.time,
            error: end.error.clone(),
        });
        NodeDiagnosis {
            last_failure,
            status: status.map(|status| report(status, &recovery.statuses)),
            output: status.and_then(output),
        }
    }
}

/// Returns the node's panic message if it has one, because the last lines of its log are then only
/// part of a stack trace.
fn output(status: &FinalStatus) -> Option<NodeOutput> {
    if let Some(message) = status.panic.clone() {
        return Some(NodeOutput::Panic { message });
    }
    let lines = status.last_lines.clone();
    (!lines.is_empty()).then_some(NodeOutput::Tail { lines })
}

fn report(status: &FinalStatus, all: &BTreeMap<Node, FinalStatus>) -> NodeReport {
    NodeReport {
        role: status.role.clone(),
        term: status.term,
        applied: status.applied,
        last: status.last,
        behind: lag(status, all),
    }
}

/// Compares `status` with the node in `all` that has applied the most entries.
fn lag(status: &FinalStatus, all: &BTreeMap<Node, FinalStatus>) -> Option<ReplicationLag> {
    let positions = all
        .iter()
        .filter_map(|(node, other)| Some((other.applied?, other.last?, node)));
    let (applied, last, node) = positions.max()?;

    let entries = applied.saturating_sub(status.applied?);
    (entries > 0).then(|| ReplicationLag {
        entries,
        node: node.to_string(),
        applied,
        last,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::RunRecord;
    use crate::tests::parse;
    use ordeal_checker::history::Time;
    use serde_json::json;

    fn operation(node: &str, time: u64, end: &str, phase: &str) -> Operation {
        let event = |kind: &str| -> Event {
            parse(json!({
                "index": 0, "process": 0, "type": kind, "f": "write", "key": time, "time": time,
                "node": node, "phase": phase, "error": { "code": "NO_LEADER", "message": "" },
            }))
        };
        Operation {
            invocation: event("invoke"),
            completion: Some(event(end)),
        }
    }

    fn timeline_of(record: RunRecord) -> Timeline {
        let mut evidence = crate::tests::evidence();
        evidence.record = record;
        Timeline::of(&evidence)
    }

    #[test]
    fn evidence_is_from_the_outage_of_its_node() {
        let statuses = json!([{ "node": "n3", "log_tail": "serving" }]);
        let mut record = RunRecord {
            served: vec![None, None, Some(Time(44))],
            statuses: serde_json::from_value(statuses).unwrap(),
            ..RunRecord::new()
        };
        record.phases.last_heal = Time(10);
        record.phases.recovered = Time(45);
        let timeline = timeline_of(record);
        let mut diagnosis = Diagnosis::new(&timeline);
        for (node, time, end, phase, has_served) in [
            ("n1", 9, "fail", "warm-up", false),
            ("n2", 30, "info", "recovery", true),
            ("n2", 20, "fail", "recovery", false),
            ("n2", 40, "ok", "recovery", true),
            ("n2", 46, "fail", "recovery", false),
            ("n2", 50, "fail", "final", false),
            ("n3", 30, "fail", "main", false),
            ("n3", 40, "fail", "main", true),
        ] {
            diagnosis.record(&operation(node, time, end, phase), has_served);
        }
        assert_eq!(diagnosis.diagnose(Node(1)), NodeDiagnosis::default());
        assert_eq!(diagnosis.diagnose(Node(3)).output, None);
        for node in [Node(2), Node(3)] {
            let failure = diagnosis.diagnose(node).last_failure.unwrap();
            assert_eq!((failure.time, failure.key), (Time(30), Some(json!(30))));
            assert_eq!(failure.error.unwrap().code, "NO_LEADER");
        }
    }

    #[test]
    fn reports_lag_and_output_from_statuses() {
        let statuses = json!([
            { "node": "n1", "role": "leader", "term": 2, "applied": 90, "last": 91 },
            { "node": "n2", "role": "candidate", "term": 7, "applied": 40, "last": 42 },
            { "node": "n3", "log_tail": "one\ntwo" },
            { "node": "n4", "role": "up", "log_tail": "\tmain.go:8", "panic": "panic: corrupt" },
        ]);
        let record = RunRecord {
            statuses: serde_json::from_value(statuses).unwrap(),
            ..RunRecord::new()
        };
        let timeline = timeline_of(record);
        let diagnose =
            |node: &str| json!(Diagnosis::new(&timeline).diagnose(node.parse().unwrap()));
        assert!(diagnose("n1")["status"]["behind"].is_null());
        let behind = json!({ "entries": 50, "node": "n1", "applied": 90, "last": 91 });
        let status =
            json!({ "role": "candidate", "term": 7, "applied": 40, "last": 42, "behind": behind });
        assert_eq!(diagnose("n2"), json!({ "status": status }));
        assert!(diagnose("n3")["status"]["role"].is_null());
        assert_eq!(diagnose("n3")["output"]["lines"], json!(["one", "two"]));
        let panic = json!({ "type": "panic", "message": "panic: corrupt" });
        assert_eq!(diagnose("n4")["output"], panic);
    }
}
