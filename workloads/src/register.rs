//! The `register` workload: compare-and-set registers under independent keys.
//!
//! Workers use a few keys at a time. The history of each key is thus short enough to search but
//! long enough to have contention: 70 to 80 operations on average.
//!
//! Every written value is unique, so a read identifies its write and the checker can decide
//! linearizability in near-linear time. A delete writes nil, which is not unique, and can explain
//! an empty register that has in fact lost its writes. Only odd keys are therefore deleted.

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
use crate::samples::{SampleOperation, acknowledged, final_read};
use crate::seed;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};

use crate::window::{
    KeyWindow, Keys, PADDING_DEFAULT, PROBE_KEY, RESERVED_KEYS, Windows, spread_probe_key,
};
use crate::worker::{PROBE_WORKER, unique, unique_values};
use crate::workload::{Generator, Workload};
use ordeal_checker::history::Outcome;
use ordeal_checker::model::{RegisterOp, RegisterRet};
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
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
            "The value, such as `17`, or `null` if the key is absent",
        )
        .keyed(),
        WRITE,
        RequestForm::write(
            "cas",
            "[17,18]",
            "`true`, or `false` if the register holds a different value. `[null,18]` expects an \
             absent key",
        )
        .keyed()
        .conditional(|result| *result == true),
        RequestForm::write(
            "delete",
            "null",
            "`null`, even if the key is absent. Sent only with `client.deletes`",
        )
        .keyed()
        .conditional(|_| false),
    ],
    share: Share::Always(6),
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "read, write and compare-and-set integers",
        guarantee: "linearizability",
        text: "`read`, `write` and `cas` (compare-and-set) operate on integers under independent \
             keys. Each register must be linearizable: its operations must have a total order \
             that respects real time, in which every read returns the most recent write. The \
             final reads must reflect the last acknowledged write. If the client declares \
             `deletes`, `delete` empties registers with odd keys. A value that is back in a \
             final read after an acknowledged delete is reported as resurrected.",
        valid: || sample(json!(5)),
        violation: "the acknowledged write is lost.",
        invalid: || sample(Value::Null),
    },
    checks: &[
        (Axis::Consistency, linearizable::linearizable),
        (Axis::Durability, register_durability),
    ],
    build: |windows| Box::new(RegisterWorkload(windows.with_lifetimes(WRITES_MAX))),
};

/// The maximum number of writes to a register with a random lifetime. The mean is 42.
const WRITES_MAX: u32 = 256;

pub(crate) const WRITE: RequestForm = RequestForm::write("write", "17", "`null`").keyed();

/// Returns a history that writes 5, and then reads `last`.
fn sample(last: Value) -> Vec<SampleOperation<'static>> {
    let write = Request::of("write", Key(1), 5);
    vec![acknowledged(write), final_read(read(Key(1)), last)]
}

fn read(key: Key) -> Request {
    Request::of("read", key, Value::Null)
}

fn delete(key: Key) -> Request {
    Request::of("delete", key, Value::Null)
}

struct RegisterWorkload(Keys);

impl RegisterWorkload {
    fn has_deletes(&self) -> bool {
        self.0.windows.settings.deletes
    }
}

impl Workload for RegisterWorkload {
    fn renew_keys(&self) {
        self.0.renew();
    }

    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        Box::new(RegisterGenerator {
            next_step: steps_in(self.0.begin(seed, SPEC.name, worker), worker),
            deletes: self
                .has_deletes()
                .then(|| seed::derive(seed, "register deletes", worker.into())),
            last_seen: BTreeMap::new(),
            longest: self.0.windows.longest,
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

    fn spread_probes(&self, count: u64, variant: u32) -> [Request; 2] {
        let key = spread_probe_key(variant);
        [
            Request::of("write", key, unique(PROBE_WORKER, count)),
            read(key),
        ]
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
        let mut examples = vec![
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
        ];
        if self.has_deletes() {
            examples.extend([
                (delete(one), Value::Null),
                (read(one), Value::Null),
                (delete(one), Value::Null),
                (cas(one, json!(6), 7), json!(false)),
                (cas(one, Value::Null, 8), json!(true)),
                (delete(one), Value::Null),
                (Request::of("write", one, 9), Value::Null),
                (read(one), json!(9)),
            ]);
        }
        examples
    }

    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        let (key, value) = (request.key?.0.to_string(), &request.value);
        let current = state[&key].clone();
        Some(match request.f {
            "write" | "delete" => {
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
        let mut writes = vec![
            ObservableWrite::new([], write(new), read(key), is_new),
            ObservableWrite::new([write(old)], cas, read(key), is_new),
        ];
        let is_empty = |_: &[Value], current: &Value| Some(current.is_null());
        let delete = || ObservableWrite::new([write(old)], delete(key), read(key), is_empty);
        writes.extend(self.has_deletes().then(delete));
        writes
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

/// Returns a closure that yields the steps of `worker` in its own sequence of `windows`.
pub(crate) fn steps(windows: Windows, seed: u64, worker: u32) -> impl FnMut() -> (Key, Step) {
    steps_in(windows.begin(seed, SPEC.name, worker), worker)
}

/// Returns a closure that yields the steps of `worker`: 40% reads, 30% writes and 30% `cas`.
fn steps_in(mut window: KeyWindow, worker: u32) -> impl FnMut() -> (Key, Step) {
    let mut values = unique_values(worker);
    move || {
        let key = window.advance().key();
        let step = match window.rng.random_range(0..10) {
            0..4 => Step::Read,
            4..7 => Step::Write(values()),
            _ => Step::CasLastSeen(values()),
        };
        if !matches!(step, Step::Read) {
            window.count_write(key);
        }
        (key, step)
    }
}

/// The number of registers whose last value a worker keeps. Keys are used in increasing order, so
/// only the highest ones matter.
pub(crate) const REMEMBERED_KEYS_MAX: usize = 64;

struct RegisterGenerator<F> {
    next_step: F,
    /// The source of the choice between a write and a delete, if there are deletes.
    deletes: Option<ChaCha8Rng>,
    /// The value that this worker last read from or wrote to each register.
    last_seen: BTreeMap<Key, Option<i64>>,
    longest: u32,
}

impl<F> RegisterGenerator<F> {
    /// Returns true for a third of the writes to odd keys. About as many of those keys stay deleted
    /// until the final reads.
    fn deletes(&mut self, key: Key) -> bool {
        let rng = self.deletes.as_mut();
        key.0 % 2 == 1 && rng.is_some_and(|rng| rng.random_ratio(1, 3))
    }

    fn request(&mut self, key: Key, step: &Step) -> Request {
        let request = match *step {
            Step::Read => read(key),
            Step::Write(_) if self.deletes(key) => delete(key),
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
            Some((RegisterOp::WriteNil, _)) => None,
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
        let windows = Windows {
            skew: Some(0),
            ..Windows::for_workers(10)
        };
        RegisterWorkload(windows.with_lifetimes(WRITES_MAX))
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
