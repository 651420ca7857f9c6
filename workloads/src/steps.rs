//! Transactions of a few steps, each on another object, of which about half change it.

use crate::check::HistoryCheck;
use crate::form::RequestForm;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::request::{Request, read, transaction};
use crate::samples::SampleOperation;
use crate::spec::WorkloadSpec;
use crate::window::Windows;
use crate::worker::{PROBER, unique, unique_values};
use crate::workload::{Generator, Workload};
use rand::RngExt;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// So many steps at the most.
const STEPS_MAX: usize = 4;
/// So many objects are read at once in the end.
const READ_AT_ONCE: usize = 10;

/// A workload of such transactions: `append` and `txn` differ only in this.
pub(crate) struct TransactionLoad {
    pub(crate) windows: Windows,
    /// The step that changes an object: `append` or `w`.
    pub(crate) write: &'static str,
    /// The object with which the harness looks whether a node serves.
    pub(crate) probed: Key,
    /// Whether the result of a read shows a written value; nothing where it does not tell.
    pub(crate) shows: fn(&Value, i64) -> Option<bool>,
    pub(crate) examples: fn() -> Vec<(Request, Value)>,
    pub(crate) spec: &'static WorkloadSpec,
}

impl TransactionLoad {
    /// A transaction that writes the value, and one that reads its object.
    fn write_and_read(&self, key: Key, value: i64) -> [Request; 2] {
        [json!([self.write, key, value]), read(key)].map(|step| transaction([step]))
    }
}

impl Workload for TransactionLoad {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let (write, mut values) = (self.write, unique_values(worker));
        let mut window = self.windows.begin(seed, write, worker);
        Box::new(move || {
            let count = window.advance().rng.random_range(1..=STEPS_MAX);
            let keys: BTreeSet<Key> = (0..count).map(|_| window.key()).collect();
            let step = |key| {
                if window.rng.random_ratio(1, 2) {
                    read(key)
                } else {
                    json!([write, key, values()])
                }
            };
            transaction(keys.into_iter().map(step))
        })
    }

    /// Transactions that only read, also what was left long ago.
    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let mut window = self.windows.begin(seed, "transactions that read", worker);
        Some(Box::new(move || {
            let count = window.advance().rng.random_range(1..STEPS_MAX);
            let keys: BTreeSet<Key> = (0..count).map(|_| window.any_key()).collect();
            transaction(keys.into_iter().map(read))
        }))
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        last_reads(used)
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        self.write_and_read(self.probed, unique(PROBER, count))
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        (self.examples)()
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let (value, shows) = (observable_write::value(count), self.shows);
        let [write, read] = self.write_and_read(observable_write::key(count), value);
        let is_there = move |_: &[Value], steps: &Value| shows(&steps[0][2], value);
        vec![ObservableWrite::new([], write, read, is_there)]
    }

    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        apply(held, request)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        self.spec.checks()
    }
}

/// What transactions do to the objects that a system holds: all of their steps at once.
pub(crate) fn apply(held: &mut Value, request: &Request) -> Option<Value> {
    let steps = request.value.as_array()?.iter();
    let done = steps.map(|step| {
        let (key, value) = (step[1].to_string(), &step[2]);
        match (step[0].as_str(), &held[&key]) {
            (Some("r"), there) => return json!(["r", step[1], there]),
            (Some("append"), Value::Array(_)) => {
                let list = held[key].as_array_mut();
                list.into_iter().for_each(|list| list.push(value.clone()));
            }
            (Some("append"), _) => held[key] = json!([value]),
            _ => held[key] = value.clone(),
        }
        step.clone()
    });
    Some(done.collect())
}

/// What answers a transaction.
pub(crate) const fn form(argument: &'static str, answer: &'static str) -> RequestForm {
    let form = RequestForm::write("txn", argument, answer);
    form.wants(
        Request::has_steps_of,
        "txn answers its steps in their order, each read with what it has seen",
    )
}

/// A transaction of a history, whose reads have seen that.
pub(crate) fn line(process: u64, done: Value, phase: &'static str) -> SampleOperation<'static> {
    let steps = done.as_array().into_iter().flatten();
    let asked = transaction(steps.map(|step| {
        if step[0] == "r" {
            json!(["r", step[1], null])
        } else {
            step.clone()
        }
    }));
    (process, asked, Some(done), phase)
}

/// Reads of all these, a few at once.
pub(crate) fn last_reads(used: &BTreeSet<Key>) -> Vec<Request> {
    let used: Vec<Key> = used.iter().copied().collect();
    let groups = used.chunks(READ_AT_ONCE);
    groups
        .map(|keys| transaction(keys.iter().copied().map(read)))
        .collect()
}
