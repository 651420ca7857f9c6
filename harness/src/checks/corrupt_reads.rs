//! Finds the reads that returned a value that no client wrote.
//!
//! A target may be allowed to lose its latest writes in a failure. No loss explains such a read, so
//! it remains a violation even then.

use ordeal_checker::history::{Event, EventKind, Process};
use ordeal_workloads::Kind;
use ordeal_workloads::catalogue::kind_of;
use serde_json::Value;
use std::collections::BTreeSet;

/// The workloads whose reads return only values from earlier requests, and not sums or offsets.
const VERBATIM: [&str; 7] = [
    "register",
    "set",
    "append",
    "txn",
    "session",
    "watch",
    "long-fork",
];

/// The state of the search during one pass over a history.
#[derive(Default)]
pub(super) struct CorruptReads {
    /// Every integer that any invocation so far has had in its arguments.
    sent: BTreeSet<i64>,
    /// The processes whose pending operation is a read of a [`VERBATIM`] workload.
    reading: BTreeSet<Process>,
    /// The `Event::index` of the completion of each corrupt read.
    pub(super) completions: BTreeSet<u64>,
}

impl CorruptReads {
    /// Consumes the next event. For an invocation, `workload` is the name of its workload.
    pub(super) fn observe(&mut self, event: &Event, workload: &str) {
        if event.kind == EventKind::Invoke {
            self.sent.extend(integers(&event.value));
            if VERBATIM.contains(&workload) && kind_of(&event.f, &event.value) == Kind::Read {
                self.reading.insert(event.process);
            }
            return;
        }

        let completes_read = self.reading.remove(&event.process);
        let is_unsent = |integer: &i64| !self.sent.contains(integer);
        if completes_read && integers(&event.value).iter().any(is_unsent) {
            self.completions.insert(event.index);
        }
    }
}

/// Returns the integers in `value`, including those in nested arrays.
fn integers(value: &Value) -> Vec<i64> {
    match value {
        Value::Array(items) => items.iter().flat_map(integers).collect(),
        value => Vec::from_iter(value.as_i64()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_an_unwritten_value_of_a_verbatim_workload_is_corrupt() {
        let mut reads = CorruptReads::default();
        let operations = [
            ("register", "write", json!(5), Value::Null),
            ("register", "read", Value::Null, json!(5)),
            ("counter", "read", Value::Null, json!(9)),
            ("register", "read", Value::Null, json!(9)),
            (
                "append",
                "txn",
                json!([["r", 1, null]]),
                json!([["r", 1, [5, 8]]]),
            ),
        ];
        for (index, (workload, f, argument, result)) in (0..).zip(operations) {
            for (kind, value) in [("invoke", argument), ("ok", result)] {
                let event = json!({
                    "index": index, "time": 0, "process": 1, "type": kind, "f": f, "value": value,
                });
                reads.observe(&serde_json::from_value(event).unwrap(), workload);
            }
        }
        assert_eq!(reads.completions, [3, 4].into());
    }
}
