//! What is known of a node that did not recover: what failed there, its lag, and its log.

use crate::evidence::{NodeStatus, RunRecord};
use ordeal_checker::history::Event;
use ordeal_workloads::pairing::Operation;
use std::collections::BTreeMap;

/// Gathers it while a history is read.
pub(crate) struct Diagnosis<'a> {
    record: &'a RunRecord,
    /// By node, the completion of the last operation that did not succeed.
    failures: BTreeMap<String, Event>,
}

impl<'a> Diagnosis<'a> {
    pub(crate) fn new(record: &'a RunRecord) -> Self {
        Diagnosis {
            record,
            failures: BTreeMap::new(),
        }
    }

    /// Takes note of an operation, in whatever order they come. Those count that recovery is judged
    /// by: from the last heal on, and before the final reads.
    pub(crate) fn see(&mut self, operation: &Operation) {
        let invoked = &operation.invocation;
        if invoked.time >= self.record.phases.last_heal
            && !operation.is_final()
            && operation.success().is_none()
            && let (Some(node), Some(end)) = (&invoked.node, &operation.completion)
            && self
                .failures
                .get(node)
                .is_none_or(|last| last.time <= end.time)
        {
            self.failures.insert(node.clone(), end.clone());
        }
    }

    /// Of that node, a line for each thing that is known.
    pub(crate) fn lines(&self, node: &str) -> Vec<String> {
        let mut lines = Vec::from_iter(self.failures.get(node).map(failure));
        let all = &self.record.statuses;
        if let Some(status) = all.iter().find(|status| status.node == node) {
            lines.push(standing(status, all));
            if !status.log_tail.is_empty() {
                lines.push("its log ended with:".to_owned());
                lines.extend(status.log_tail.lines().map(|line| format!("  {line}")));
            }
        }
        lines
    }
}

fn failure(end: &Event) -> String {
    let key = end.key.as_ref();
    let key = key.map(|key| format!(" of key {key}")).unwrap_or_default();
    let error = match &end.error {
        Some(error) if error.message.is_empty() => format!(": {}", error.code),
        Some(error) => format!(": {} ({})", error.code, error.message),
        None => String::new(),
    };
    format!(
        "last failed operation: {}{key} at {}{error}",
        end.f, end.time
    )
}

/// What it said of itself, against the node that has applied most.
fn standing(status: &NodeStatus, all: &[NodeStatus]) -> String {
    let Some(role) = &status.role else {
        return "at the end it did not answer its observer".to_owned();
    };
    let term = status.term.map(|term| format!(" in term {term}"));
    let said = format!("at the end it was {role}{}", term.unwrap_or_default());
    let indexes = |status: &NodeStatus| status.applied.zip(status.last);
    let Some((applied, last)) = indexes(status) else {
        return said;
    };
    let others = all
        .iter()
        .filter_map(|other| Some((indexes(other)?, &other.node)));
    let lag = match others.max() {
        Some(((most, its_last), node)) if most > applied => format!(
            "{} behind {node} (applied index {most}, last index {its_last})",
            most - applied
        ),
        _ => "no node that answered had applied more".to_owned(),
    };
    format!("{said}, applied index {applied}, last index {last}: {lag}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_checker::history::Time;
    use serde_json::json;

    fn operation(node: &str, time: u64, end: &str, phase: &str) -> Operation {
        let event = |kind: &str| -> Event {
            let event = json!({
                "index": 0, "process": 0, "type": kind, "f": "write", "key": time, "value": null,
                "time": time, "node": node, "phase": phase,
                "error": { "code": "NO_LEADER", "message": "nobody leads" },
            });
            serde_json::from_str(&event.to_string()).unwrap()
        };
        Operation {
            invocation: event("invoke"),
            completion: Some(event(end)),
        }
    }

    #[test]
    fn the_last_failure_after_the_heal_is_told_also_of_a_run_without_statuses() {
        let mut record = RunRecord::begun();
        record.phases.last_heal = Time(10);
        let mut diagnosis = Diagnosis::new(&record);
        diagnosis.see(&operation("n1", 9, "fail", "warm-up"));
        diagnosis.see(&operation("n2", 30, "info", "recovery"));
        diagnosis.see(&operation("n2", 20, "fail", "recovery"));
        diagnosis.see(&operation("n2", 40, "ok", "recovery"));
        diagnosis.see(&operation("n2", 50, "fail", "final"));
        assert!(diagnosis.lines("n1").is_empty());
        let at = Time(30);
        assert_eq!(
            diagnosis.lines("n2"),
            [format!(
                "last failed operation: write of key 30 at {at}: NO_LEADER (nobody leads)"
            )]
        );
    }

    #[test]
    fn a_node_is_held_against_the_furthest_as_far_as_it_tells() {
        let statuses = json!([
            { "node": "n1", "role": "leader", "term": 2, "applied": 90, "last": 91 },
            { "node": "n2", "role": "candidate", "term": 7, "applied": 40, "last": 42 },
            { "node": "n3", "log_tail": "one\ntwo" },
            { "node": "n4", "role": "up" },
        ]);
        let record = RunRecord {
            statuses: serde_json::from_value(statuses).unwrap(),
            ..RunRecord::begun()
        };
        let told = |node| Diagnosis::new(&record).lines(node).join("\n");
        assert!(told("n1").ends_with("no node that answered had applied more"));
        assert_eq!(
            told("n2"),
            "at the end it was candidate in term 7, applied index 40, last index 42: 50 behind n1 \
             (applied index 90, last index 91)"
        );
        assert_eq!(
            told("n3"),
            "at the end it did not answer its observer\nits log ended with:\n  one\n  two"
        );
        assert_eq!(told("n4"), "at the end it was up");
    }
}
