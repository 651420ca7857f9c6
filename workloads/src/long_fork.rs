//! Registers that are written once each, and read in groups: do all see the writes in one order?

use crate::check::{Axis, HistoryCheck};
use crate::durability::transactions::txn_register_durability;
use crate::model_check::model_checker;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::request::{Request, read, transaction};
use crate::seed;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::steps::{self, last_reads, line};
use crate::txn;
use crate::window::{FREE, Windows};
use crate::workload::{Generator, Workload};
use ordeal_checker::judge::ModelName;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "long-fork",
    summary: "registers are written once and read in groups; do all see the same write first?",
    functions: "txn of one w, or of several r",
    requests: &[txn::FORM],
    share: Share::None,
    detects: DetectionAxes {
        old_answer: None,
        old_last_answer: Some(Axis::Durability),
        second_write: None,
    },
    manual: Manual {
        clients: "write registers, and read several at once",
        promise: "all see the writes in one order",
        text: "Transactions of one `w`, to a register that nobody else ever writes, or of several \
               `r`, of four registers of one group. All see the writes in one order, and each \
               acknowledged write is there at the end.",
        right: || {
            vec![
                line(1, json!([["w", 1, 1]]), ""),
                line(3, json!([["r", 1, 1], ["r", 2, null]]), ""),
                line(2, json!([["w", 2, 1]]), ""),
                line(3, json!([["r", 1, 1], ["r", 2, 1]]), "final"),
            ]
        },
        fault: "One saw the first write and not the second, another the second and not the first.",
        wrong: || {
            vec![
                line(1, json!([["w", 1, 1]]), ""),
                line(2, json!([["w", 2, 1]]), ""),
                line(3, json!([["r", 1, 1], ["r", 2, null]]), ""),
                line(4, json!([["r", 1, null], ["r", 2, 1]]), ""),
                line(3, json!([["r", 1, 1], ["r", 2, 1]]), "final"),
            ]
        },
    },
    checks: &[
        (Axis::Consistency, || {
            model_checker(ModelName::LongFork, None)
        }),
        (Axis::Durability, txn_register_durability),
    ],
    build: |windows| Box::new(LongForkLoad(windows)),
};

/// So many registers, of as many workers, are read together.
const GROUP: u64 = 4;
/// The registers of one round: more than there are workers.
const ROUND: u64 = 1_000;

struct LongForkLoad(Windows);

impl Workload for LongForkLoad {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        Box::new(Rounds::new(self, "long-fork", seed, worker))
    }

    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let mut rounds = Rounds::new(self, "long-fork reads", seed, worker);
        Some(Box::new(move || {
            rounds.done += 1;
            rounds.group()
        }))
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        last_reads(used)
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        let key = Key(FREE + count);
        [write(key), transaction([read(key)])]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let keys = [Key(FREE + ROUND), Key(FREE + ROUND + 1)];
        vec![
            (write(keys[0]), json!([["w", keys[0], 1]])),
            (
                transaction(keys.map(read)),
                json!([["r", keys[0], 1], ["r", keys[1], null]]),
            ),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let key = observable_write::key(count);
        let is_it = |_: &[Value], seen: &Value| Some(seen[0][2] == 1);
        let seen = transaction([read(key)]);
        vec![ObservableWrite::new([], write(key), seen, is_it)]
    }

    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        steps::apply(held, request)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

fn write(key: Key) -> Request {
    transaction([json!(["w", key, 1])])
}

/// In each round a worker writes its own register once, and reads some groups.
struct Rounds {
    rng: ChaCha8Rng,
    /// The first register of all.
    first: u64,
    workers: u64,
    worker: u64,
    done: u64,
}

/// Requests of a round: one write, and reads.
const LENGTH: u64 = 3;

impl Rounds {
    fn new(fork: &LongForkLoad, name: &str, seed: u64, worker: u32) -> Self {
        Rounds {
            rng: seed::derive(seed, name, u64::from(worker)),
            // Others than those who were counted write, too.
            workers: 2 * u64::from(fork.0.workers),
            first: fork.0.first,
            worker: u64::from(worker),
            done: 0,
        }
    }

    /// Some registers of this round, or of the one before.
    fn group(&mut self) -> Request {
        let round = (self.done / LENGTH).saturating_sub(self.rng.random_range(0..2));
        let group = self
            .rng
            .random_range(0..self.workers.div_ceil(GROUP).max(1));
        let first = self.first + round * ROUND + group * GROUP;
        transaction((first..first + GROUP).map(|key| read(Key(key))))
    }
}

impl Generator for Rounds {
    fn next_request(&mut self) -> Request {
        let (round, place) = (self.done / LENGTH, self.done % LENGTH);
        let request = match place {
            0 => write(Key(self.first + round * ROUND + self.worker)),
            _ => self.group(),
        };
        self.done += 1;
        request
    }
}
