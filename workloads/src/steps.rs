//! The shared implementation of the transactional workloads. A transaction accesses a few distinct
//! keys, and writes about half of them.

use crate::check::HistoryCheck;
use crate::form::RequestForm;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::request::{Request, read, transaction};
use crate::samples::SampleOperation;
use crate::spec::WorkloadSpec;
use crate::window::{KeyWindow, Keys, spread_probe_key};
use crate::worker::{PROBE_WORKER, unique, unique_values};
use crate::workload::{Generator, Workload};
use rand::RngExt;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The maximum number of keys in a transaction.
const KEYS_MAX: usize = 4;
/// The number of keys that one final transaction reads.
const KEYS_PER_FINAL_READ: usize = 10;
/// The maximum number of writes to a key with a random lifetime. The mean is 13, which gives one
/// final transaction for about 100 others.
pub(crate) const WRITES_MAX: u32 = 64;

/// A transactional workload. Its fields are the only differences between `append` and `txn`.
pub(crate) struct TransactionWorkload {
    pub(crate) keys: Keys,
    /// The name of the write step: `append` or `w`.
    pub(crate) write: &'static str,
    /// Whether half of the writes follow a read of their key. Only such a read reveals which value
    /// of a register a write replaced, and thus a lost update. A list reveals that by itself.
    pub(crate) reads_before_writes: bool,
    /// The key that probes use.
    pub(crate) probe_key: Key,
    /// Returns whether the result of a read step shows a written value, or `None` if it is
    /// malformed.
    pub(crate) shows: fn(&Value, i64) -> Option<bool>,
    pub(crate) examples: fn() -> Vec<(Request, Value)>,
    pub(crate) spec: &'static WorkloadSpec,
}

impl TransactionWorkload {
    /// Returns a transaction that writes `value` to `key`, and one that reads `key`.
    fn write_and_read(&self, key: Key, value: i64) -> [Request; 2] {
        [json!([self.write, key, value]), read(key)].map(|step| transaction([step]))
    }
}

impl Workload for TransactionWorkload {
    fn renew_keys(&self) {
        self.keys.renew();
    }

    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let (write, mut values) = (self.write, unique_values(worker));
        let mut window = self.keys.begin(seed, write, worker);
        // Fixed key lifetimes keep the request streams of the first releases.
        let reads_before_writes = self.reads_before_writes && window.is_pooled();
        Box::new(move || {
            let count = window.advance().rng.random_range(1..=KEYS_MAX);
            let mut steps = Vec::new();
            for key in distinct_keys(&mut window, count, KeyWindow::key) {
                let is_write = !window.rng.random_ratio(1, 2);
                if !is_write || (reads_before_writes && window.rng.random_ratio(1, 2)) {
                    steps.push(read(key));
                }
                if is_write {
                    window.count_write(key);
                    steps.push(json!([write, key, values()]));
                }
            }
            transaction(steps)
        })
    }

    /// Generates read-only transactions, some of which read keys from earlier windows.
    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let mut window = self.keys.begin(seed, "transactions that read", worker);
        Some(Box::new(move || {
            let count = window.advance().rng.random_range(1..KEYS_MAX);
            let keys = distinct_keys(&mut window, count, KeyWindow::any_key);
            transaction(keys.into_iter().map(read))
        }))
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        final_reads(used)
    }

    fn spread_probes(&self, count: u64, variant: u32) -> [Request; 2] {
        self.write_and_read(spread_probe_key(variant), unique(PROBE_WORKER, count))
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        self.write_and_read(self.probe_key, unique(PROBE_WORKER, count))
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        (self.examples)()
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let (value, shows) = (observable_write::value(count), self.shows);
        let [write, read] = self.write_and_read(observable_write::key(count), value);
        let is_visible = move |_: &[Value], steps: &Value| shows(&steps[0][2], value);
        vec![ObservableWrite::new([], write, read, is_visible)]
    }

    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        apply(state, request)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        self.spec.checks()
    }
}

/// Returns the distinct keys among `count` results of `draw`. Keys with random lifetimes stay in
/// random order, so that two transactions can access them in opposite orders.
fn distinct_keys(
    window: &mut KeyWindow,
    count: usize,
    draw: fn(&mut KeyWindow) -> Key,
) -> Vec<Key> {
    let mut keys = Vec::new();
    for _ in 0..count {
        let key = draw(window);
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    if !window.is_pooled() {
        keys.sort();
    }
    keys
}

/// Applies all steps of the transaction `request` to `state` atomically, and returns its result.
pub(crate) fn apply(state: &mut Value, request: &Request) -> Option<Value> {
    let steps = request.value.as_array()?.iter();
    let done = steps.map(|step| {
        let (key, value) = (step[1].to_string(), &step[2]);
        match (step[0].as_str(), &state[&key]) {
            (Some("r"), current) => return json!(["r", step[1], current]),
            (Some("append"), Value::Array(_)) => {
                let list = state[key].as_array_mut();
                list.into_iter().for_each(|list| list.push(value.clone()));
            }
            (Some("append"), _) => state[key] = json!([value]),
            _ => state[key] = value.clone(),
        }
        step.clone()
    });
    Some(done.collect())
}

/// Returns the form of a `txn` request with the given example argument and result description.
pub(crate) const fn form(argument: &'static str, result: &'static str) -> RequestForm {
    let form = RequestForm::write("txn", argument, result);
    form.requires(
        Request::has_steps_of,
        "txn must return its steps in order, with the value of each read filled in",
    )
}

/// Returns a successful sample transaction whose result is `done`.
pub(crate) fn line(process: u64, done: Value, phase: &'static str) -> SampleOperation<'static> {
    let steps = done.as_array().into_iter().flatten();
    let request = transaction(steps.map(|step| {
        if step[0] == "r" {
            json!(["r", step[1], null])
        } else {
            step.clone()
        }
    }));
    (process, request, Some(done), phase)
}

/// Returns read-only transactions that together read every key in `used`.
pub(crate) fn final_reads(used: &BTreeSet<Key>) -> Vec<Request> {
    let used: Vec<Key> = used.iter().copied().collect();
    let groups = used.chunks(KEYS_PER_FINAL_READ);
    groups
        .map(|keys| transaction(keys.iter().copied().map(read)))
        .collect()
}
