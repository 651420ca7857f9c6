//! The `queue` workload: an unordered queue with at-least-once delivery. Every acknowledged element
//! must be dequeued or drained, and every dequeued element must have been enqueued.

use crate::check::{Axis, Checker, Delegated, HistoryCheck};
use crate::form::RequestForm;

use crate::large_value::MAX_PADDED;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::placeholder;
use crate::request::Request;
use crate::samples::{SampleOperation, acknowledged};
use crate::seed;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::window::{PADDING_DEFAULT, Windows};
use crate::worker::{PROBE_WORKER, unique, unique_values};
use crate::workload::{Generator, Workload};
use ordeal_checker::anomaly::Scope;
use ordeal_checker::check;

use rand::RngExt;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "queue",
    summary: "an unordered queue, checked for lost and unexpected elements",
    functions: "enqueue, dequeue, drain",
    requests: &[
        RequestForm::write("enqueue", "5", "`null`. There is a single queue"),
        RequestForm::write(
            "dequeue",
            "null",
            "An element, or `null` if the queue is empty. If your client reads an element before \
             removing it and the outcome of the removal is unknown, report the element in \
             `taken`: `{\"info\":\"timeout\",\"taken\":5}`",
        )
        .removes_unless(Value::is_null),
        RequestForm {
            is_full_read: true,
            ..RequestForm::write(
                "drain",
                "null",
                "A list of all remaining elements. For an `info` response, `taken` is a list too",
            )
            .removes_unless(|result| result.as_array().is_some_and(Vec::is_empty))
            .requires(
                |_, result| result.is_array(),
                "drain must return a list of the remaining elements",
            )
        },
    ],
    share: Share::Optional(1),
    detects: DetectionAxes {
        stale_response: None,
        stale_final_response: None,
        repeated_write: Some(Axis::Durability),
    },
    manual: Manual {
        clients: "enqueue and dequeue elements",
        guarantee: "at-least-once delivery",
        text: "There is a single queue. `enqueue` adds an element, `dequeue` removes one or \
             returns `null` if the queue is empty, and `drain` removes all remaining elements. \
             Every node is drained in the final phase. Each acknowledged element must be \
             delivered, in any order, and each delivered element must have been enqueued. \
             Duplicate deliveries are counted but are not violations.",
        valid: || sample(json!([6])),
        violation: "element 6 is lost.",
        invalid: || sample(json!([])),
    },
    checks: &[
        (Axis::Consistency, || {
            placeholder::explained(checker(Scope::Contents))
        }),
        (Axis::Durability, || checker(Scope::Durability)),
    ],
    build: |windows| Box::new(Queue(windows)),
};

/// Returns a history that enqueues 5 and 6, dequeues 5, and drains `left`.
fn sample(left: Value) -> Vec<SampleOperation<'static>> {
    let put = |element: i64| acknowledged(Request::keyless("enqueue", element));
    let take = |f| Request::keyless(f, Value::Null);
    vec![
        put(5),
        put(6),
        (2, take("dequeue"), Some(json!(5)), ""),
        (3, take("drain"), Some(left), "final"),
    ]
}

struct Queue(Windows);

impl Workload for Queue {
    /// Generates six dequeues for every five enqueues, on average.
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let mut rng = seed::derive(seed, "queue", u64::from(worker));
        let (mut values, longest) = (unique_values(worker), self.0.longest);
        Box::new(move || {
            if rng.random_ratio(6, 11) {
                Request::keyless("dequeue", Value::Null)
            } else {
                Request {
                    longest,
                    ..Request::keyless("enqueue", values())
                }
            }
        })
    }

    fn final_requests(&self, _: &BTreeSet<Key>) -> Vec<Request> {
        vec![Request::keyless("drain", Value::Null)]
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        let put = Request::keyless("enqueue", unique(PROBE_WORKER, count));
        [put, Request::keyless("dequeue", Value::Null)]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let large = Request {
            longest: PADDING_DEFAULT,
            ..Request::keyless("enqueue", MAX_PADDED)
        };
        vec![
            (Request::keyless("enqueue", 6), Value::Null),
            (Request::keyless("enqueue", 7), Value::Null),
            (Request::keyless("dequeue", Value::Null), json!("*")),
            (large, Value::Null),
            (Request::keyless("drain", Value::Null), json!([MAX_PADDED])),
            (Request::keyless("dequeue", Value::Null), Value::Null),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let element = observable_write::value(count);
        let enqueue = || Request::keyless("enqueue", element);
        let [dequeue, drain] = ["dequeue", "drain"].map(|f| Request::keyless(f, Value::Null));
        let is_present = move |left: &Value| observable_write::has(left, element);
        let takes = |request: &Request, taken: Value| {
            // Drain first, so that the new element is the only one in the queue.
            let before = [drain.clone(), enqueue()];
            let is_removed =
                move |_: &[Value], left: &Value| is_present(left).map(|is_present| !is_present);
            let write = ObservableWrite::new(before, request.clone(), drain.clone(), is_removed);
            write.taking(taken)
        };
        vec![
            ObservableWrite::new([], enqueue(), drain.clone(), move |_, left| {
                is_present(left)
            }),
            takes(&dequeue, json!(element)),
            takes(&drain, json!([element])),
        ]
    }

    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        let left = elements(&mut state["left"])?;
        let (result, delivered) = match request.f {
            "enqueue" => {
                left.push(request.value.clone());
                return Some(Value::Null);
            }
            "drain" => (json!(left), std::mem::take(left)),
            _ if left.is_empty() => return Some(Value::Null),
            _ => (left[0].clone(), vec![left.remove(0)]),
        };
        elements(&mut state["taken"])?.extend(delivered);
        Some(result)
    }

    /// Accepts elements in any order, and accepts repeated deliveries.
    fn allows(&self, state: &mut Value, request: &Request, result: &Value) -> bool {
        let [mut left, mut taken] = ["left", "taken"].map(|name| {
            let all = state[name].as_array().into_iter().flatten();
            all.map(|element| (element.to_string(), element.clone()))
                .collect::<BTreeMap<_, _>>()
        });
        let delivered = match (request.f, result) {
            ("enqueue", _) => {
                left.insert(request.value.to_string(), request.value.clone());
                Vec::new()
            }
            ("drain", Value::Array(all)) => all.clone(),
            (_, Value::Null) => Vec::new(),
            (_, one) => vec![one.clone()],
        };
        let mut is_allowed = true;
        for element in delivered {
            let name = element.to_string();
            is_allowed &= left.remove(&name).is_some() || taken.contains_key(&name);
            taken.insert(name, element);
        }
        is_allowed &= request.f != "drain" || left.is_empty();
        let [left, taken] = [left, taken].map(|all| all.into_values().collect::<Value>());
        *state = json!({ "left": left, "taken": taken });
        is_allowed
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

/// Returns `state` as a list, first replacing null with an empty list.
fn elements(state: &mut Value) -> Option<&mut Vec<Value>> {
    if state.is_null() {
        *state = json!([]);
    }
    state.as_array_mut()
}

/// Creates a checker that reports the lost elements or the unexpected ones, depending on `scope`.
fn checker(scope: Scope) -> Box<dyn Checker> {
    Box::new(Delegated(check::Checker::total_queue(scope)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::finding_of;

    #[test]
    fn lost_and_unexpected_elements_are_counted_separately() {
        let pairs = (0..30).map(|it| format!("1 enqueue {it}; 1 dequeue → {};", it + 100));
        let text = String::from_iter(pairs) + "1 drain final → []";
        let [contents, durability] =
            [Scope::Contents, Scope::Durability].map(|scope| finding_of(checker(scope), &text));
        let anomaly = &durability.anomalies[0];
        assert_eq!(anomaly.kind, "lost_write");
        assert_eq!(anomaly.events, [0]);
        assert!(anomaly.details.to_string().contains("n1"), "{anomaly:?}");
        assert_eq!(contents.counts.unexpected, Some(30));
        assert_eq!(durability.counts.lost, Some(30));
    }
}
