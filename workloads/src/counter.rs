//! Counters that are added to: every read is the sum of some order, and in the end all of it.

use crate::adapter::normalized;
use crate::check::{Axis, HistoryCheck};
use crate::durability::sums::SumDurability;
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::window::{FREE, Windows};
use crate::workload::{Generator, Workload};
use ordeal_checker::history::{Event, EventKind};
use ordeal_checker::judge::ModelName;
use rand::RngExt;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::BTreeSet;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "counter",
    summary: "numbers are added to counters and read; linearizable, is any addition lost?",
    functions: "add to a key, and read of it",
    requests: &[
        RequestForm::write("add", "5", "`null`").of_key(),
        RequestForm::read(
            "read",
            "null",
            "the sum; `0` or `null` where nothing was added",
        )
        .of_key(),
    ],
    share: Share::None,
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "add to numbers",
        promise: "every read is a sum of the additions before it",
        text: "`add` to numbers under independent keys, and `read` of them; a counter that nobody \
               added to is 0, or `null`. Every read is the sum of the additions before it in some \
               order, as for registers, and at the end of all of them.",
        right: || added_and_read(7),
        fault: "An addition is lost.",
        wrong: || added_and_read(5),
    },
    checks: &[
        (Axis::Consistency, || {
            normalized(model_checker(ModelName::Counter, None), in_order)
        }),
        (Axis::Durability, || SUMS.checker()),
    ],
    build: |windows| Box::new(CounterLoad(windows)),
};

/// 5 and 2 are added, and that is read.
fn added_and_read(sum: i64) -> Vec<SampleOperation<'static>> {
    let key = Key(1);
    let add = |delta: i64| (1, Request::of("add", key, delta), Some(Value::Null), "");
    vec![add(5), add(2), (2, read(key), Some(json!(sum)), "final")]
}

/// The most that is added at once: so much that a sum tells which additions are in it.
const DELTA_MAX: i64 = 1_000_000;

struct CounterLoad(Windows);

impl Workload for CounterLoad {
    /// Two additions to one read.
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let mut window = self.0.begin(seed, "counter", worker);
        Box::new(move || {
            let key = window.advance().key();
            if window.rng.random_ratio(1, 3) {
                read(key)
            } else {
                Request::of("add", key, window.rng.random_range(1..=DELTA_MAX))
            }
        })
    }

    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let mut window = self.0.begin(seed, "counter reads", worker);
        Some(Box::new(move || read(window.advance().any_key())))
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        used.iter().map(|key| read(*key)).collect()
    }

    fn probes(&self, _: u64) -> [Request; 2] {
        let key = Key(FREE + 30);
        [Request::of("add", key, 1), read(key)]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let key = Key(FREE + 31);
        vec![
            (Request::of("add", key, 3), Value::Null),
            (Request::of("add", key, 4), Value::Null),
            (read(key), json!(7)),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let key = observable_write::key(count);
        // Where nothing was added there may be nothing.
        let has_grown = |_: &[Value], sum: &Value| Some(sum.as_i64().unwrap_or(0) != 0);
        let add = Request::of("add", key, 1);
        vec![ObservableWrite::new([], add, read(key), has_grown)]
    }

    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        let key = request.key?.0.to_string();
        let there = held[&key].as_i64().unwrap_or(0);
        if request.f == "read" {
            return Some(json!(there));
        }
        held[key] = json!(there + request.value.as_i64()?);
        Some(Value::Null)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

const SUMS: SumDurability = SumDurability {
    noun: "counter",
    first: 0,
    adds: |event| match (event.f.as_str(), event.value.as_i64()) {
        ("add", Some(delta)) => vec![(key_of(event), delta)],
        _ => Vec::new(),
    },
    reads: |event, seen| vec![(key_of(event), seen.as_i64().unwrap_or(0))],
};

fn read(key: Key) -> Request {
    Request::of("read", key, Value::Null)
}

fn key_of(event: &Event) -> String {
    format!("k{}", event.key.as_ref().unwrap_or(&Value::Null))
}

/// Where nothing was added yet there may be nothing, which is zero; and what an addition answers
/// says nothing.
fn in_order(event: &Event) -> Cow<'_, Event> {
    let value = match (event.f.as_str(), &event.value) {
        _ if event.kind != EventKind::Ok => return Cow::Borrowed(event),
        ("read", Value::Null) => json!(0),
        ("add", _) => Value::Null,
        _ => return Cow::Borrowed(event),
    };
    Cow::Owned(Event {
        value,
        ..event.clone()
    })
}
