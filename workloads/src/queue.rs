//! A queue, in whatever order: all that goes in comes out once it is drained, and nothing else.

use crate::check::{Axis, CheckResult, Checker, HistoryCheck, HistoryError};
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::pairing::Pairing;
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::seed;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::text::LARGE;
use crate::window::{LONGEST, Windows};
use crate::worker::{PROBER, unique, unique_values};
use crate::workload::{Generator, Workload};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{Event, EventKind};
use ordeal_checker::judge::ModelName;
use ordeal_checker::verdict::{Finding, Validity};
use rand::RngExt;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "queue",
    summary: "elements go into a queue and come out, in whatever order; is any lost, or invented?",
    functions: "enqueue, dequeue, and drain of all that is left",
    requests: &[
        RequestForm::write("enqueue", "5", "`null`; there is one queue"),
        RequestForm::write(
            "dequeue",
            "null",
            "an element, or `null` where it is empty. Who looks first, and knows what it was to \
             take, says so where nobody knows whether it did: `{\"info\":\"why\",\"taken\":5}`",
        )
        .takes_unless(Value::is_null),
        RequestForm {
            is_whole_read: true,
            ..RequestForm::write(
                "drain",
                "null",
                "a list of all that was left; `taken` is a list, too",
            )
            .takes_unless(|result| result.as_array().is_some_and(Vec::is_empty))
            .wants(
                |_, result| result.is_array(),
                "drain answers a list of all that was left",
            )
        },
    ],
    share: Share::WhereServed(1),
    detects: DetectionAxes {
        old_answer: None,
        old_last_answer: None,
        second_write: Some(Axis::Durability),
    },
    manual: Manual {
        clients: "put elements in and take them out",
        promise: "none is lost",
        text: "`enqueue` puts an element into the one queue there is, `dequeue` takes one, or \
               `null` where it is empty, and `drain` takes all that is left: each node is asked at \
               the end. All that was acknowledged comes out, in whatever order, and nothing else \
               does. What comes out twice is told, and no violation.",
        right: || put_and_taken(json!([6])),
        fault: "An element is lost.",
        wrong: || put_and_taken(json!([])),
    },
    checks: &[
        (Axis::Consistency, || checker(Axis::Consistency)),
        (Axis::Durability, || checker(Axis::Durability)),
    ],
    build: |windows| Box::new(QueueLoad(windows)),
};

/// Two elements go in, one comes out, and that is left.
fn put_and_taken(left: Value) -> Vec<SampleOperation<'static>> {
    let put = |element: i64| (1, Request::whole("enqueue", element), Some(Value::Null), "");
    let take = |f| Request::whole(f, Value::Null);
    vec![
        put(5),
        put(6),
        (2, take("dequeue"), Some(json!(5)), ""),
        (3, take("drain"), Some(left), "final"),
    ]
}

struct QueueLoad(Windows);

impl Workload for QueueLoad {
    /// As many elements are taken as are put in, and a few more.
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let mut rng = seed::derive(seed, "queue", u64::from(worker));
        let (mut values, longest) = (unique_values(worker), self.0.longest);
        Box::new(move || {
            if rng.random_ratio(6, 11) {
                Request::whole("dequeue", Value::Null)
            } else {
                Request {
                    longest,
                    ..Request::whole("enqueue", values())
                }
            }
        })
    }

    fn final_requests(&self, _: &BTreeSet<Key>) -> Vec<Request> {
        vec![Request::whole("drain", Value::Null)]
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        let put = Request::whole("enqueue", unique(PROBER, count));
        [put, Request::whole("dequeue", Value::Null)]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let large = Request {
            longest: LONGEST,
            ..Request::whole("enqueue", LARGE)
        };
        vec![
            (Request::whole("enqueue", 6), Value::Null),
            (Request::whole("enqueue", 7), Value::Null),
            (Request::whole("dequeue", Value::Null), json!("*")),
            (large, Value::Null),
            (Request::whole("drain", Value::Null), json!([LARGE])),
            (Request::whole("dequeue", Value::Null), Value::Null),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let element = observable_write::value(count);
        let enqueue = || Request::whole("enqueue", element);
        let [dequeue, drain] = ["dequeue", "drain"].map(|f| Request::whole(f, Value::Null));
        let is_in = move |left: &Value| observable_write::has(left, element);
        let takes = |request: &Request, taken: Value| {
            // It is the only element, whatever was there.
            let before = [drain.clone(), enqueue()];
            let is_gone = move |_: &[Value], left: &Value| is_in(left).map(|is_in| !is_in);
            let write = ObservableWrite::new(before, request.clone(), drain.clone(), is_gone);
            write.taking(taken)
        };
        vec![
            ObservableWrite::new([], enqueue(), drain.clone(), move |_, left| is_in(left)),
            takes(&dequeue, json!(element)),
            takes(&drain, json!([element])),
        ]
    }

    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        let left = elements(&mut held["left"])?;
        let (answer, out) = match request.f {
            "enqueue" => {
                left.push(request.value.clone());
                return Some(Value::Null);
            }
            "drain" => (json!(left), std::mem::take(left)),
            _ if left.is_empty() => return Some(Value::Null),
            _ => (left[0].clone(), vec![left.remove(0)]),
        };
        elements(&mut held["taken"])?.extend(out);
        Some(answer)
    }

    /// In whatever order, and again what somebody has taken before.
    fn allows(&self, held: &mut Value, request: &Request, answer: &Value) -> bool {
        let [mut left, mut taken] = ["left", "taken"].map(|name| {
            let all = held[name].as_array().into_iter().flatten();
            all.map(|element| (element.to_string(), element.clone()))
                .collect::<BTreeMap<_, _>>()
        });
        let out = match (request.f, answer) {
            ("enqueue", _) => {
                left.insert(request.value.to_string(), request.value.clone());
                Vec::new()
            }
            ("drain", Value::Array(all)) => all.clone(),
            (_, Value::Null) => Vec::new(),
            (_, one) => vec![one.clone()],
        };
        let mut is_right = true;
        for element in out {
            let name = element.to_string();
            is_right &= left.remove(&name).is_some() || taken.contains_key(&name);
            taken.insert(name, element);
        }
        is_right &= request.f != "drain" || left.is_empty();
        let [left, taken] = [left, taken].map(|all| all.into_values().collect::<Value>());
        *held = json!({ "left": left, "taken": taken });
        is_right
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

/// A list that may not be there yet.
fn elements(held: &mut Value) -> Option<&mut Vec<Value>> {
    if held.is_null() {
        *held = json!([]);
    }
    held.as_array_mut()
}

const LOST: &str = "lost-element";

/// What is lost is a matter of durability; what nobody had put in, of consistency.
fn checker(axis: Axis) -> Box<dyn Checker> {
    Box::new(QueueJudge {
        axis,
        model: model_checker(ModelName::TotalQueue, None),
        dequeues: 0,
        pairing: Pairing::default(),
        enqueues: BTreeMap::new(),
    })
}

struct QueueJudge {
    axis: Axis,
    model: Box<dyn Checker>,
    /// How often something came out.
    dequeues: usize,
    pairing: Pairing,
    /// By the event that completed them.
    enqueues: BTreeMap<u64, AcknowledgedEnqueue>,
}

/// An element whose client heard that it is in.
struct AcknowledgedEnqueue {
    /// The index of that event.
    invocation: u64,
    words: String,
}

impl AcknowledgedEnqueue {
    fn new(invocation: &Event, completion: &Event) -> Self {
        let (process, element, at) = (invocation.process, &invocation.value, completion.time);
        let node = completion.node.as_deref().unwrap_or("a node");
        let term = completion.term.map(|term| format!(" in term {term}"));
        let term = term.unwrap_or_default();
        AcknowledgedEnqueue {
            invocation: invocation.index,
            words: format!("{process} put {element} in, which {node} acknowledged at {at}{term}"),
        }
    }
}

impl Checker for QueueJudge {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        let is_out = event.kind == EventKind::Ok && matches!(event.f.as_str(), "dequeue" | "drain");
        self.dequeues += usize::from(is_out && !event.value.is_null());
        if self.axis == Axis::Durability
            && let Some(operation) = self.pairing.see(event.clone())
            && let Some(completion) = operation.success().filter(|event| event.f == "enqueue")
        {
            let enqueue = AcknowledgedEnqueue::new(&operation.invocation, completion);
            self.enqueues.insert(completion.index, enqueue);
        }
        self.model.observe(line, event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let finding = self.model.finish(budget).finding.into();
        let finding = match self.axis {
            Axis::Consistency => invented(finding, self.dequeues),
            Axis::Durability => lost(finding, &self.enqueues),
        };
        ordeal_checker::finding::Finding::from(finding).into()
    }
}

/// How many violations there are of that kind, or of all others; not all of them are told.
fn count(finding: &Finding, is_lost: bool) -> u64 {
    let violations = finding.statistics.get("violations");
    let kinds = violations.and_then(Value::as_object).into_iter().flatten();
    let of_it = kinds.filter(|(kind, _)| (*kind == LOST) == is_lost);
    of_it.filter_map(|(_, count)| count.as_u64()).sum()
}

fn invented(mut finding: Finding, dequeues: usize) -> Finding {
    finding.anomalies.retain(|anomaly| anomaly.kind != LOST);
    (finding.validity, finding.summary) = match (count(&finding, false), dequeues) {
        (0, 0) => (Validity::Unknown, "nothing came out".to_owned()),
        (0, _) => (
            Validity::Valid,
            format!("nothing of what came out {dequeues} times was never put in"),
        ),
        (count, _) => (
            Validity::Invalid,
            format!("{count} elements came out that nobody had put in"),
        ),
    };
    finding
}

fn lost(mut finding: Finding, enqueues: &BTreeMap<u64, AcknowledgedEnqueue>) -> Finding {
    finding.anomalies.retain(|anomaly| anomaly.kind == LOST);
    for anomaly in &mut finding.anomalies {
        let enqueue = anomaly.events.first().and_then(|event| enqueues.get(event));
        let Some(AcknowledgedEnqueue { invocation, words }) = enqueue else {
            continue;
        };
        // As every workload calls it.
        anomaly.kind = "lost_write".to_owned();
        anomaly.message = format!("{words}; it never came out, not by the last drain either");
        anomaly.events = vec![*invocation];
    }
    match (count(&finding, true), count(&finding, false)) {
        (0, 0) => {}
        (0, _) => {
            let why = "what came out was not what went in: whether any is lost is not told";
            (finding.validity, finding.summary) = (Validity::Unknown, why.to_owned());
        }
        (lost, _) => finding.summary = format!("{lost} acknowledged elements never came out"),
    }
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::history;

    #[test]
    fn every_loss_is_counted_also_where_much_was_invented() {
        let dequeue = || Request::whole("dequeue", Value::Null);
        let mut done: Vec<(u64, Request, Option<Value>, &str)> = Vec::new();
        for element in 0..30 {
            let put = Request::whole("enqueue", element);
            done.push((1, put, Some(Value::Null), ""));
            done.push((1, dequeue(), Some(json!(element + 100)), ""));
        }
        let drain = Request::whole("drain", Value::Null);
        done.push((1, drain, Some(json!([])), "final"));
        let history = history(&done);
        let [invented, lost] = [Axis::Consistency, Axis::Durability].map(|axis| {
            let judged = check(axis).run(&history, &DEFAULT_BUDGET);
            judged.unwrap().finding
        });
        let anomaly = &lost.anomalies[0];
        assert_eq!(
            (anomaly.kind.as_str(), &anomaly.events[..]),
            ("lost_write", &[0][..])
        );
        assert!(
            anomaly.message.contains("which n1 acknowledged at"),
            "{}",
            anomaly.message
        );
        let [invented, lost] = [invented.summary, lost.summary];
        assert_eq!(invented, "30 elements came out that nobody had put in");
        assert_eq!(lost, "30 acknowledged elements never came out");
    }
}
