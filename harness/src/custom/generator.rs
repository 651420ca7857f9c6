//! The workload whose requests come from a generator program.
//!
//! Each request to the program has its own seed, so one process serves all workers, and the order
//! in which they call it does not matter. A worker fetches operations in batches, before it takes
//! the timestamp of the next one.

use super::CustomError;
use super::definition::Definition;
use super::kinds::OperationKinds;
use super::program::Program;
use ordeal_workloads::check::HistoryCheck;
use ordeal_workloads::set::WORKERS_MAX;
use ordeal_workloads::workload::{Generator, Workload};
use ordeal_workloads::{Key, Kind, Request, seed};
use parking_lot::Mutex;
use rand::Rng as _;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};

/// The number of operations that a worker fetches at a time.
const BATCH: u64 = 16;
/// The number of operations that are examined to find out whether there are reads and writes.
const SAMPLE: usize = 100;
/// The number of consecutive writes after which a read-only client stops waiting for a read.
const WRITES_MAX: usize = 10_000;
/// The maximum number of distinct operation names, and of bytes in one. Names are never freed.
const NAMES_MAX: usize = 256;
/// The names of the client protocol's own requests.
const RESERVED: [&str; 3] = ["setup", "status", "look"];

/// An operation as the program prints it.
#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "an object with `f`, `key` and `value`"
)]
struct Operation {
    f: String,
    key: Option<Key>,
    #[serde(default)]
    value: Value,
}

/// The state that a workload shares with the generators of its workers.
struct Shared {
    definition: Definition,
    kinds: OperationKinds,
    /// The generator program, which is started by the first call.
    program: Mutex<Option<Program>>,
    /// The operation names so far. Each is leaked once, because a [`Request`] needs a static name.
    names: Mutex<BTreeSet<&'static str>>,
    /// The first error, after which the program is not called again.
    error: OnceLock<CustomError>,
}

/// Creates the workload of `definition`. This starts no program.
pub(crate) fn load(definition: &Definition) -> Box<dyn Workload> {
    Box::new(CustomWorkload(Arc::new(Shared {
        definition: definition.clone(),
        kinds: OperationKinds::of(Some(definition)),
        program: Mutex::default(),
        names: Mutex::default(),
        error: OnceLock::new(),
    })))
}

/// Returns a dummy request, for methods that must return one although the program has failed. The
/// harness sees [`Workload::error`] first, and so never sends it.
fn placeholder() -> Request {
    Request::keyless("error", ())
}

/// Returns a positive number that no other pair of `worker` and `count` has.
fn unique(worker: u32, count: u64) -> u64 {
    count * (u64::from(WORKERS_MAX) + 1) + u64::from(worker)
}

impl Shared {
    /// Returns the converted responses to `requests`, or nothing once there is an error.
    fn call<R: DeserializeOwned, T>(
        &self,
        requests: impl IntoIterator<Item = Value>,
        convert: impl Fn(R) -> Result<T, String>,
    ) -> Vec<T> {
        let lines: String = requests
            .into_iter()
            .map(|request| format!("{request}\n"))
            .collect();
        // The call blocks, so let the async runtime move this thread's other tasks elsewhere.
        tokio::task::block_in_place(|| {
            let mut slot = self.program.lock();
            if self.error.get().is_some() {
                return Vec::new();
            }
            // The program is put back only after a success. Otherwise it is dropped, and so killed.
            let start = || Program::start(&self.definition, "generator");
            let called = slot.take().map_or_else(start, Ok).and_then(|mut program| {
                let responses = program.call(&lines, convert)?;
                *slot = Some(program);
                Ok(responses)
            });
            match called {
                Ok(responses) => responses,
                Err(error) => {
                    let _ = self.error.set(error);
                    Vec::new()
                }
            }
        })
    }

    /// Validates the name of a printed operation, and converts the operation to a request.
    fn request(&self, Operation { f, key, value }: Operation) -> Result<Request, String> {
        let mut names = self.names.lock();
        if !names.contains(&*f) {
            if RESERVED.contains(&&*f) {
                return Err(format!("the client protocol reserves the name `{f}`"));
            }
            if !(1..=NAMES_MAX).contains(&f.len()) || names.len() == NAMES_MAX {
                return Err(format!(
                    "`f` must be one of at most {NAMES_MAX} names of 1 to {NAMES_MAX} bytes"
                ));
            }
            names.insert(f.clone().leak());
        }
        let f = names.get(&*f).expect("the name was inserted");
        Ok(Request {
            key,
            ..Request::keyless(f, value)
        })
    }

    fn requests(&self, operations: Vec<Operation>) -> Result<Vec<Request>, String> {
        operations
            .into_iter()
            .map(|response| self.request(response))
            .collect()
    }
}

struct CustomWorkload(Arc<Shared>);

impl Workload for CustomWorkload {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let mut seeds = seed::derive(seed, "custom", worker.into());
        let shared = self.0.clone();
        let mut count = 0;
        let mut fetched = VecDeque::new();
        Box::new(move || {
            if fetched.is_empty() {
                let requests = (count + 1..=count + BATCH).map(|count| {
                    let seed = seeds.next_u32();
                    let unique = unique(worker, count);
                    json!({"type": "next", "seed": seed, "worker": worker, "count": count,
                           "unique": unique})
                });
                fetched = shared
                    .call(requests, |response| shared.request(response))
                    .into();
                count += BATCH;
            }
            fetched.pop_front().unwrap_or_else(placeholder)
        })
    }

    /// Returns the generator of a read-only client, which skips all operations but the `reads`.
    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let shared = self.0.clone();
        let mut all = self.generator(seed, worker);
        let reads = move || {
            let Definition { name, reads, .. } = &shared.definition;
            let requests = std::iter::repeat_with(|| all.next_request()).take(WRITES_MAX);
            let mut requests = requests.take_while(|_| shared.error.get().is_none());
            requests
                .find(|request| reads.contains(request.f))
                .unwrap_or_else(|| {
                    drop(shared.error.set(CustomError::Program(format!(
                        "the generator of workload {name} emitted none of the `reads` {reads:?} in \
                     {WRITES_MAX} operations; list them under `full_reads`, or pass --readers 0"
                    ))));
                    placeholder()
                })
        };
        (!self.0.definition.reads.is_empty()).then(|| Box::new(reads) as Box<dyn Generator>)
    }

    fn kinds(&self) -> BTreeSet<Kind> {
        // Any seed and any worker will do for a sample.
        let mut generator = self.generator(0, 0);
        let requests = std::iter::repeat_with(|| generator.next_request()).take(SAMPLE);
        requests
            .map(|request| self.0.kinds.kind(request.f, &request.value))
            .collect()
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        let request = json!({"type": "final", "keys": used});
        self.0.call([request], |all| self.0.requests(all)).concat()
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        // A probe is a write and a read that show whether a node serves. No worker has the number
        // `WORKERS_MAX`, so its unique value differs from all of theirs.
        let request = json!({"type": "probe", "unique": unique(WORKERS_MAX, count)});
        let pair = |all| {
            let pair = self.0.requests(all)?.try_into();
            pair.map_err(|_| "a probe must be a list of one write and one read".to_owned())
        };
        let probe = self.0.call([request], pair).pop();
        probe.unwrap_or_else(|| [placeholder(), placeholder()])
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        Vec::new()
    }

    fn apply(&self, _: &mut Value, _: &Request) -> Option<Value> {
        None
    }

    /// Returns nothing. [`Checks`](super::Checks) runs the checks instead, because a
    /// [`HistoryCheck`] cannot report that a program failed.
    fn checks(&self) -> Vec<HistoryCheck> {
        Vec::new()
    }

    fn error(&self) -> Option<String> {
        self.0.error.get().map(ToString::to_string)
    }
}
