//! Compare-and-set registers under independent keys.
//!
//! A handful of keys is in use at a time; after a fixed number of operations a worker goes on to
//! the next handful. So every key has a history that is short enough to be searched, and long
//! enough to be interesting: with ten workers about a hundred operations.
//!
//! ```text
//!   keys 0–4          keys 5–9          keys 10–14
//!   ├─ 40 operations ─┼─ 40 operations ─┼─ …          of each worker
//! ```
//!
//! Every written value is unique, which makes a stale read visible at once and lets the checker
//! decide in near-linear time.

mod linearizable;
mod watch;

use crate::check::{Axis, HistoryCheck, Monitor};
use crate::durability::registers::register_durability;
use crate::form::RequestForm;
use crate::intent::{Generator as OpGenerator, Intent};
use crate::observable_write::{self, ObservableWrite};
use crate::operation::{Key, Op};
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::text::LARGE;
use crate::typed_workload::{Name, Workload as OpWorkload};
use crate::window::{FREE, LONGEST, PROBED, Windows};
use crate::worker::{PROBER, unique, unique_values};
use crate::workload::{Generator, Intents, Workload};
use rand::RngExt;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::iter::repeat_with;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "register",
    summary: "reads, unique writes and compare-and-set on independent keys; linearizable?",
    functions: "read, write and cas of a key",
    requests: &[
        RequestForm::read(
            "read",
            "null",
            "`17`, or `null` where nothing was ever written",
        )
        .of_key(),
        WRITE,
        RequestForm::write(
            "cas",
            "[17,18]",
            "`true`, or `false` where it held something else; `[null,18]` wants that nothing was \
             ever written",
        )
        .of_key(),
    ],
    share: Share::Always(6),
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "read, write and compare-and-set numbers",
        promise: "linearizable",
        text: "`read`, `write` and `cas`, which compares and sets, of a number under a key. There \
               is one order of all operations, in which what was over comes before what began \
               later, and each read has the last write. The last acknowledged write is there at \
               the end.",
        right: || vec![written(), (2, read(Key(1)), Some(json!(5)), "final")],
        fault: "The write was acknowledged, and is gone.",
        wrong: || vec![written(), (2, read(Key(1)), Some(Value::Null), "final")],
    },
    checks: &[
        (Axis::Consistency, linearizable::linearizable),
        (Axis::Durability, register_durability),
    ],
    build: |windows| Box::new(RegisterLoad(windows)),
};

pub(crate) const WRITE: RequestForm = RequestForm::write("write", "17", "`null`").of_key();

fn written() -> SampleOperation<'static> {
    (1, Request::of("write", Key(1), 5), Some(Value::Null), "")
}

fn read(key: Key) -> Request {
    Request::of("read", key, Value::Null)
}

/// The workload on whatever keys.
struct RegisterLoad(Windows);

impl Workload for RegisterLoad {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        Intents::of(intents(self.0, seed, worker), self.0.longest)
    }

    /// Reads of the keys that the others are at; of four, one is of a key that they left long ago,
    /// which must still hold what it held then.
    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let mut window = self.0.begin(seed, "register reads", worker);
        Some(Box::new(move || read(window.advance().any_key())))
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        used.iter().map(|key| read(*key)).collect()
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        probe(count).each_ref().map(Request::from)
    }

    /// None of them relies on a compare-and-set, which not every target has.
    fn examples(&self) -> Vec<(Request, Value)> {
        let [one, other, large] = [FREE, FREE + 1, FREE + 2].map(Key);
        let in_text = |f, value: Value| Request {
            longest: LONGEST,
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
            (in_text("write", json!(LARGE)), Value::Null),
            (read(large), json!(LARGE)),
            (in_text("cas", json!([LARGE, 1])), json!(true)),
        ]
    }

    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        let (key, value) = (request.key?.0.to_string(), &request.value);
        let there = held[&key].clone();
        Some(match request.f {
            "write" => {
                held[key] = value.clone();
                Value::Null
            }
            "cas" if there == value[0] => {
                held[key] = value[1].clone();
                json!(true)
            }
            "cas" => json!(false),
            _ => there,
        })
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let key = observable_write::key(count);
        let [old, new] = [2 * count, 2 * count + 1].map(observable_write::value);
        let is_new = move |_: &[Value], there: &Value| Some(*there == new);
        let write = |value| Request::of("write", key, value);
        let cas = Request::of("cas", key, json!([old, new]));
        vec![
            ObservableWrite::new([], write(new), read(key), is_new),
            ObservableWrite::new([write(old)], cas, read(key), is_new),
        ]
    }

    fn monitor(&self) -> Option<Box<dyn Monitor>> {
        Some(Box::new(watch::LinearizabilityWatch::new()))
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

fn probe(count: u64) -> [Op; 2] {
    let (key, value) = (PROBED, unique(PROBER, count));
    [Op::Write { key, value }, Op::Read { key }]
}

/// Reads, unique writes and compare-and-set on independent keys.
#[derive(Clone, Copy, Debug)]
pub struct Register {
    /// How many keys are in use at a time.
    pub keys: u64,
    /// How many operations a worker does before it goes on to the next keys.
    pub operations_per_window: u64,
}

impl Register {
    /// As many keys as keep their histories short: two workers share one, and five are in use at
    /// the least.
    pub fn for_workers(workers: u32) -> Self {
        let windows = Windows::for_workers(workers);
        Register {
            keys: windows.keys,
            operations_per_window: windows.length,
        }
    }

    /// All keys are used alike.
    fn windows(&self) -> Windows {
        Windows {
            workers: 0,
            first: 0,
            keys: self.keys,
            length: self.operations_per_window,
            skew: Some(0),
            longest: 0,
        }
    }
}

#[allow(deprecated)]
impl OpWorkload for Register {
    fn name(&self) -> Name {
        Name::Register
    }

    fn generator(&self, seed: u64, worker: u32) -> Box<dyn OpGenerator> {
        intents(self.windows(), seed, worker)
    }

    /// Every key that was used, so that the end of each history is looked at too.
    fn final_reads(&self, used: &BTreeSet<Key>) -> Vec<Op> {
        used.iter().map(|key| Op::Read { key: *key }).collect()
    }

    fn probe(&self, count: u64) -> [Op; 2] {
        probe(count)
    }

    fn watch(&self) -> Option<Box<dyn crate::Watch>> {
        crate::WorkloadName::REGISTER.load(1).watch()
    }

    fn checks(&self) -> Vec<Box<dyn crate::Check>> {
        crate::WorkloadName::REGISTER.load(1).checks()
    }
}

/// Four reads to three writes and three compare-and-sets.
fn intents(windows: Windows, seed: u64, worker: u32) -> Box<dyn OpGenerator> {
    let mut window = windows.begin(seed, "register", worker);
    let mut values = unique_values(worker);
    Box::new(repeat_with(move || {
        let key = window.advance().key();
        match window.rng.random_range(0..10) {
            0..4 => Intent::Op(Op::Read { key }),
            4..7 => Intent::Op(Op::Write {
                key,
                value: values(),
            }),
            _ => Intent::CasSeen { key, new: values() },
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream(seed: u64, worker: u32, count: usize) -> Vec<Intent> {
        let mut generator = Register::for_workers(10).generator(seed, worker);
        (0..count).map(|_| generator.next_intent()).collect()
    }

    #[test]
    fn the_same_seed_gives_the_same_stream_byte_for_byte() {
        let bytes = |seed| serde_json::to_vec(&stream(seed, 3, 1_000)).unwrap();
        assert_eq!(bytes(42), bytes(42));
        assert_ne!(bytes(42), bytes(43));
    }

    /// A change of these lines changes every recorded seed: say so in the commit.
    #[test]
    fn the_first_operations_of_seed_one_are_these() {
        let text: Vec<_> = stream(1, 2, 8).iter().map(ToString::to_string).collect();
        assert_eq!(
            text,
            [
                "read k3",
                "read k2",
                "read k4",
                "cas k0 last-seen → 1002",
                "read k1",
                "write k0 = 2002",
                "write k0 = 3002",
                "read k1",
            ]
        );
    }

    #[test]
    fn a_reader_reads_what_others_are_at_and_what_they_have_left() {
        let load = RegisterLoad(Register::for_workers(10).windows());
        let mut reader = load.read_generator(1, 12).unwrap();
        let mut old = 0;
        for place in 0..400_u64 {
            let Some(Op::Read { key }) = reader.next_request().op() else {
                panic!("a reader only reads")
            };
            let first = place / 40 * 5;
            assert!(key.0 < first + 5, "nobody is there yet");
            old += u32::from(key.0 < first);
        }
        assert!((60..120).contains(&old), "{old} of 400");
    }

    #[test]
    fn workers_move_through_the_keys_together() {
        for worker in 0..4 {
            for (place, intent) in stream(7, worker, 400).iter().enumerate() {
                let key = match intent {
                    Intent::Op(op) => op.key().unwrap(),
                    Intent::CasSeen { key, .. } => *key,
                };
                let window = place as u64 / 40;
                assert!((window * 5..window * 5 + 5).contains(&key.0));
            }
        }
    }
}
