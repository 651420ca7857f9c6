//! The `register` workload: compare-and-set registers under independent keys.
//!
//! Workers use a small window of keys and move to the next window after a fixed number of
//! operations. The history of each key is thus short enough to search but long enough to have
//! contention: about 100 operations with ten workers.
//!
//! ```text
//!   keys 0–4          keys 5–9          keys 10–14
//!   ├─ 40 operations ─┼─ 40 operations ─┼─ …          of each worker
//! ```
//!
//! Every written value is unique, so a read identifies its write and the checker can decide
//! linearizability in near-linear time.

mod linearizable;
mod monitor;

pub(crate) use linearizable::consistency;

use crate::check::{Axis, HistoryCheck, Monitor};
use crate::durability::registers::register_durability;
use crate::form::RequestForm;

use crate::large_value::MAX_PADDED;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};

use crate::window::{PADDING_DEFAULT, PROBE_KEY, RESERVED_KEYS, Windows};
use crate::worker::{PROBE_WORKER, unique, unique_values};
use crate::workload::{Generator, Workload};
use ordeal_checker::history::Outcome;
use ordeal_checker::model::{RegisterOp, RegisterRet};
use rand::RngExt;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::workload::Register;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "register",
    summary: "registers with compare-and-set, checked for linearizability and lost writes",
    functions: "read, write and cas, with a key",
    requests: &[
        RequestForm::read(
            "read",
            "null",
            "The value, such as `17`, or `null` if the key was never written",
        )
        .keyed(),
        WRITE,
        RequestForm::write(
            "cas",
            "[17,18]",
            "`true`, or `false` if the register holds a different value. `[null,18]` expects a \
             key that was never written",
        )
        .keyed(),
    ],
    share: Share::Always(6),
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "read, write and compare-and-set integers",
        guarantee: "linearizability",
        text: "`read`, `write` and `cas` (compare-and-set) operate on integers under independent \
             keys. Each register must be linearizable: its operations must have a total order \
             that respects real time, in which every read returns the most recent write. The \
             final reads must reflect the last acknowledged write.",
        valid: || vec![sample_write(), (2, read(Key(1)), Some(json!(5)), "final")],
        violation: "the acknowledged write is lost.",
        invalid: || {
            vec![
                sample_write(),
                (2, read(Key(1)), Some(Value::Null), "final"),
            ]
        },
    },
    checks: &[
        (Axis::Consistency, linearizable::linearizable),
        (Axis::Durability, register_durability),
    ],
    build: |windows| Box::new(RegisterWorkload(windows)),
};

pub(crate) const WRITE: RequestForm = RequestForm::write("write", "17", "`null`").keyed();

fn sample_write() -> SampleOperation<'static> {
    (1, Request::of("write", Key(1), 5), Some(Value::Null), "")
}

fn read(key: Key) -> Request {
    Request::of("read", key, Value::Null)
}

struct RegisterWorkload(Windows);

impl Workload for RegisterWorkload {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        Box::new(RegisterGenerator {
            next_step: steps(self.0, seed, worker),
            last_seen: BTreeMap::new(),
            longest: self.0.longest,
        })
    }

    /// Reads the current window. One read in four goes to an earlier window, whose keys must have
    /// kept their values.
    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let mut window = self.0.begin(seed, "register reads", worker);
        Some(Box::new(move || read(window.advance().any_key())))
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        used.iter().map(|key| read(*key)).collect()
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        let value = unique(PROBE_WORKER, count);
        [Request::of("write", PROBE_KEY, value), read(PROBE_KEY)]
    }

    /// No read or write depends on a preceding `cas`, because some targets do not support it.
    fn examples(&self) -> Vec<(Request, Value)> {
        let [one, other, large] = [RESERVED_KEYS, RESERVED_KEYS + 1, RESERVED_KEYS + 2].map(Key);
        let with_large_value = |f, value: Value| Request {
            longest: PADDING_DEFAULT,
            ..Request::of(f, large, value)
        };
        let cas = |key, expect: Value, new: i64| Request::of("cas", key, json!([expect, new]));
        vec![
            (read(one), Value::Null),
            (Request::of("write", one, 3), Value::Null),
            (read(one), json!(3)),
            (cas(one, json!(3), 4), json!(true)),
            (cas(one, json!(3), 5), json!(false)),
            (cas(one, json!(4), 6), json!(true)),
            (cas(other, Value::Null, 1), json!(true)),
            (cas(other, Value::Null, 2), json!(false)),
            (with_large_value("write", json!(MAX_PADDED)), Value::Null),
            (read(large), json!(MAX_PADDED)),
            (with_large_value("cas", json!([MAX_PADDED, 1])), json!(true)),
        ]
    }

    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        let (key, value) = (request.key?.0.to_string(), &request.value);
        let current = state[&key].clone();
        Some(match request.f {
            "write" => {
                state[key] = value.clone();
                Value::Null
            }
            "cas" if current == value[0] => {
                state[key] = value[1].clone();
                json!(true)
            }
            "cas" => json!(false),
            _ => current,
        })
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let key = observable_write::key(count);
        let [old, new] = [2 * count, 2 * count + 1].map(observable_write::value);
        let is_new = move |_: &[Value], current: &Value| Some(*current == new);
        let write = |value| Request::of("write", key, value);
        let cas = Request::of("cas", key, json!([old, new]));
        vec![
            ObservableWrite::new([], write(new), read(key), is_new),
            ObservableWrite::new([write(old)], cas, read(key), is_new),
        ]
    }

    fn monitor(&self) -> Option<Box<dyn Monitor>> {
        Some(Box::new(monitor::LinearizabilityMonitor::new()))
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

/// A register operation whose expected value, if it has one, is not yet known.
///
/// A compare-and-set with a random expected value would almost never succeed, so the worker expects
/// the value that it saw last. Only that value depends on the target's responses; the sequence of
/// steps is determined by the seed.
pub(crate) enum Step {
    Read,
    Write(i64),
    CasLastSeen(i64),
}

/// Returns a closure that yields the steps of `worker`: 40% reads, 30% writes and 30% `cas`.
pub(crate) fn steps(windows: Windows, seed: u64, worker: u32) -> impl FnMut() -> (Key, Step) {
    let mut window = windows.begin(seed, "register", worker);
    let mut values = unique_values(worker);
    move || {
        let key = window.advance().key();
        let step = match window.rng.random_range(0..10) {
            0..4 => Step::Read,
            4..7 => Step::Write(values()),
            _ => Step::CasLastSeen(values()),
        };
        (key, step)
    }
}

/// The number of registers whose last value a worker keeps. Keys are used in increasing order, so
/// only the highest ones matter.
pub(crate) const REMEMBERED_KEYS_MAX: usize = 64;

struct RegisterGenerator<F> {
    next_step: F,
    /// The value that this worker last read from or wrote to each register.
    last_seen: BTreeMap<Key, Option<i64>>,
    longest: u32,
}

impl<F> RegisterGenerator<F> {
    fn request(&self, key: Key, step: &Step) -> Request {
        let request = match *step {
            Step::Read => read(key),
            Step::Write(value) => Request::of("write", key, value),
            Step::CasLastSeen(new) => {
                let expect = self.last_seen.get(&key).copied().flatten();
                Request::of("cas", key, json!([expect, new]))
            }
        };
        Request {
            longest: self.longest,
            ..request
        }
    }
}

impl<F: FnMut() -> (Key, Step) + Send> Generator for RegisterGenerator<F> {
    fn next_request(&mut self) -> Request {
        let (key, step) = (self.next_step)();
        self.request(key, &step)
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        let result = outcome
            .ok()
            .and_then(|value| request.register_result(value));
        let value = match request.register_op().zip(result) {
            Some((_, RegisterRet::Value(value))) => value,
            Some((RegisterOp::Write(value), _)) => Some(value),
            Some((RegisterOp::Cas { new, .. }, RegisterRet::Swapped(true))) => Some(new),
            _ => return,
        };
        self.last_seen.extend(request.key.map(|key| (key, value)));
        if self.last_seen.len() > REMEMBERED_KEYS_MAX {
            self.last_seen.pop_first();
        }
    }

    fn describe_next(&mut self) -> String {
        match (self.next_step)() {
            (key, Step::CasLastSeen(new)) => format!("cas {key} last-seen → {new}"),
            (key, step) => self.request(key, &step).to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uniform() -> RegisterWorkload {
        RegisterWorkload(Windows {
            skew: Some(0),
            ..Windows::for_workers(10)
        })
    }

    fn stream(seed: u64, worker: u32, count: usize) -> Vec<Request> {
        let mut generator = uniform().generator(seed, worker);
        (0..count).map(|_| generator.next_request()).collect()
    }

    #[test]
    fn stream_is_determined_by_the_seed() {
        assert_eq!(stream(42, 3, 1_000), stream(42, 3, 1_000));
        assert_ne!(stream(42, 3, 1_000), stream(43, 3, 1_000));
    }

    /// If this test fails, recorded seeds no longer reproduce their runs.
    #[test]
    fn stream_of_seed_one_is_stable() {
        let request = |f, key, value: Value| Request {
            longest: PADDING_DEFAULT,
            ..Request::of(f, Key(key), value)
        };
        let read = |key| request("read", key, Value::Null);
        let write = |value: i64| request("write", 0, json!(value));
        let cas = request("cas", 0, json!([null, 1002]));
        let expected = [
            read(3),
            read(2),
            read(4),
            cas,
            read(1),
            write(2002),
            write(3002),
            read(1),
        ];
        assert_eq!(stream(1, 2, 8), expected);
        let mut generator = uniform().generator(1, 2);
        let descriptions = [(); 8].map(|()| generator.describe_next());
        insta::assert_snapshot!(descriptions.join("\n"));
    }

    #[test]
    fn reader_covers_current_and_earlier_windows() {
        let mut reader = uniform().read_generator(1, 12).unwrap();
        let mut earlier = 0;
        for count in 0..400_u64 {
            let request = reader.next_request();
            assert!(request.is_read());
            let (key, first) = (request.key.unwrap(), count / 40 * 5);
            assert!(key.0 < first + 5, "{key} belongs to a future window");
            earlier += u32::from(key.0 < first);
        }
        assert!((60..120).contains(&earlier), "{earlier} of 400");
    }

    #[test]
    fn workers_move_through_the_keys_together() {
        for worker in 0..4 {
            for (count, request) in (0..).zip(stream(7, worker, 400)) {
                let first = count / 40 * 5;
                assert!((first..first + 5).contains(&request.key.unwrap().0));
            }
        }
    }
}
