//! The `counter` workload: additions to counters, checked for linearizability and lost additions.

use crate::adapter::normalized;
use crate::check::{Axis, Checker, HistoryCheck};
use crate::durability::sums::SumDurability;
use crate::facts::{Object, SumName};
use crate::form::RequestForm;
use crate::model_check::model_checker_at;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::window::{KeyWindow, Keys, RESERVED_KEYS, spread_probe_key};
use crate::workload::{Generator, Workload};
use ordeal_checker::check::{Level, ModelName};
use ordeal_checker::history::{Event, EventKind, Outcome};
use rand::RngExt;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::BTreeSet;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "counter",
    summary: "additions to counters, checked for linearizability and lost additions",
    functions: "add and read, with a key",
    requests: &[
        RequestForm::write("add", "5", "`null`").keyed(),
        RequestForm::read(
            "read",
            "null",
            "The sum, or `0` or `null` if nothing was added",
        )
        .keyed(),
    ],
    share: Share::None,
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "add to counters and read them",
        guarantee: "linearizability",
        text: "`add` and `read` operate on counters under independent keys. A counter that was \
             never added to reads as 0 or `null`. Each counter must be linearizable, and its \
             final value must include every acknowledged addition.",
        valid: || sample(7),
        violation: "the second addition is lost.",
        invalid: || sample(5),
    },
    checks: &[
        (Axis::Consistency, || consistency(None)),
        (Axis::Durability, || SUMS.checker()),
    ],
    build: |windows| Box::new(Counter(windows.with_lifetimes(ADDITIONS_MAX))),
};

/// Creates the consistency checker for `level`, or else for linearizability.
pub(crate) fn consistency(level: Option<Level>) -> Box<dyn Checker> {
    normalized(model_checker_at(ModelName::Counter, None, level), normalize)
}

/// Returns a history that adds 5 and 2, then reads `sum`.
fn sample(sum: i64) -> Vec<SampleOperation<'static>> {
    let key = Key(1);
    let add = |delta: i64| (1, Request::of("add", key, delta), Some(Value::Null), "");
    vec![add(5), add(2), (2, read(key), Some(json!(sum)), "final")]
}

/// The largest addend. The range is wide so that a sum usually identifies the additions in it.
const DELTA_MAX: i64 = 1_000_000;

/// The maximum number of additions to a counter with a random lifetime.
const ADDITIONS_MAX: u32 = 128;

/// The number of indeterminate additions after which workers leave a counter. Each one doubles the
/// sums that the checker must consider, and those that are still pending may follow.
const INDETERMINATE_MAX: u32 = 8;

/// Two additions for each read, on average.
struct CounterRequests(KeyWindow);

impl Generator for CounterRequests {
    fn next_request(&mut self) -> Request {
        let window = &mut self.0;
        let key = window.advance().key();
        if window.rng.random_ratio(1, 3) {
            read(key)
        } else {
            window.count_write(key);
            Request::of("add", key, window.rng.random_range(1..=DELTA_MAX))
        }
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        if let ("add", Some(key), Outcome::Info(_)) = (request.f, request.key, outcome) {
            self.0.count_indeterminate(key, INDETERMINATE_MAX);
        }
    }
}

struct Counter(Keys);

impl Workload for Counter {
    fn renew_keys(&self) {
        self.0.renew();
    }

    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        Box::new(CounterRequests(self.0.begin(seed, "counter", worker)))
    }

    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let mut window = self.0.begin(seed, "counter reads", worker);
        Some(Box::new(move || read(window.advance().any_key())))
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        used.iter().map(|key| read(*key)).collect()
    }

    fn spread_probes(&self, _: u64, variant: u32) -> [Request; 2] {
        let key = spread_probe_key(variant);
        [Request::of("add", key, 1), read(key)]
    }

    fn probes(&self, _: u64) -> [Request; 2] {
        let key = Key(RESERVED_KEYS + 30);
        [Request::of("add", key, 1), read(key)]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let key = Key(RESERVED_KEYS + 31);
        vec![
            (Request::of("add", key, 3), Value::Null),
            (Request::of("add", key, 4), Value::Null),
            (read(key), json!(7)),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let key = observable_write::key(count);
        // A counter that was never added to may read as null.
        let has_grown = |_: &[Value], sum: &Value| Some(sum.as_i64().unwrap_or(0) != 0);
        let add = Request::of("add", key, 1);
        vec![ObservableWrite::new([], add, read(key), has_grown)]
    }

    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        let key = request.key?.0.to_string();
        let sum = state[&key].as_i64().unwrap_or(0);
        if request.f == "read" {
            return Some(json!(sum));
        }
        state[key] = json!(sum + request.value.as_i64()?);
        Some(Value::Null)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

const SUMS: SumDurability = SumDurability {
    object: Object::Counter,
    initial: 0,
    adds: |event| match (event.f.as_str(), event.value.as_i64()) {
        ("add", Some(delta)) => vec![(key_of(event), delta)],
        _ => Vec::new(),
    },
    reads: |event, seen| vec![(key_of(event), seen.as_i64().unwrap_or(0))],
};

fn read(key: Key) -> Request {
    Request::of("read", key, Value::Null)
}

fn key_of(event: &Event) -> SumName {
    SumName::Counter(event.key.as_ref().unwrap_or(&Value::Null).to_string())
}

/// Rewrites a null read as 0 and discards the result of an addition, as the counter model expects.
fn normalize(event: &Event) -> Cow<'_, Event> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::window::{KeyLifetimes, Windows};
    use ordeal_checker::history::Reason;
    use std::collections::BTreeMap;

    /// Returns the most additions that any counter gets if every request has `outcome`.
    fn most_additions(outcome: &Outcome<Value>) -> u32 {
        let mut windows = Windows::for_workers(1);
        windows.settings.key_lifetimes = KeyLifetimes::Zipf;
        let mut requests = (SPEC.build)(windows).generator(1, 0);
        let mut additions = BTreeMap::new();
        for _ in 0..1000 {
            let request = requests.next_request();
            requests.learn(&request, outcome);
            *additions.entry(request.key).or_insert(0) += u32::from(!request.is_read());
        }
        additions.into_values().max().unwrap()
    }

    #[test]
    fn indeterminate_additions_end_the_lifetime_of_a_counter() {
        let timeout = Outcome::Info(Reason::default());
        assert_eq!(most_additions(&timeout), INDETERMINATE_MAX);
        assert!(most_additions(&Outcome::Ok(Value::Null)) > INDETERMINATE_MAX);
    }
}
