//! The requests of Maelstrom's workloads, in the form of the built-in workloads that check them.
//!
//! Keys and values stay below 2³¹ in all but very long runs, because nodes may rely on that.

use super::checks;
use super::settings::{MaelstromWorkload as Kind, Settings};
use ordeal_checker::history::Outcome;
use ordeal_workloads::check::{HistoryCheck, Monitor};
use ordeal_workloads::mix::RequestSettings;
use ordeal_workloads::workload::{Generator, Workload};
use ordeal_workloads::{Key, Request, WorkloadName, seed};
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The key of the only counter.
const COUNTER: Key = Key(0);
/// The key that the harness writes and reads to probe whether the nodes serve requests, in
/// workloads with several keys.
const PROBE_KEY: Key = Key(1_000_000);

/// Creates the workload of `settings` for `workers` clients.
pub(crate) fn load(
    settings: &Settings,
    workers: u32,
    request_settings: RequestSettings,
) -> Box<dyn Workload> {
    let base = Some(settings.workload.base()).filter(|name| *name != WorkloadName::CUSTOM);
    let count = u64::from(settings.key_count.get());
    let supply = Supply {
        values: 0,
        keys: (0..count).map(|key| (Key(key), 0)).collect(),
        unused_key: count,
        writes_max: settings.max_writes_per_key.get(),
    };
    Box::new(AdaptedWorkload {
        kind: settings.workload,
        steps_max: settings.max_txn_length.get(),
        base: base.map(|name| name.build_with(workers, request_settings)),
        supply: Arc::new(Mutex::new(supply)),
    })
}

/// The source of unique values and of keys, which all clients share.
struct Supply {
    /// The number of values that have been issued.
    values: u64,
    /// The current keys, each with its number of writes.
    keys: Vec<(Key, u16)>,
    /// The lowest key that has never been current.
    unused_key: u64,
    /// The number of writes after which a key is replaced.
    writes_max: u16,
}

impl Supply {
    /// Returns the next of the integers from 0.
    fn value(&mut self) -> u64 {
        self.values += 1;
        self.values - 1
    }

    /// Returns a random current key. If this access is its last write, an unused key replaces it.
    fn key(&mut self, rng: &mut ChaCha8Rng, is_write: bool) -> Key {
        // Taking the lower of two random positions favors the first keys, which creates contention.
        let [one, other] = [(); 2].map(|()| rng.random_range(0..self.keys.len()));
        let (current_key, writes) = &mut self.keys[one.min(other)];
        let key = *current_key;
        *writes += u16::from(is_write);
        if *writes == self.writes_max {
            *current_key = Key(self.unused_key);
            *writes = 0;
            self.unused_key += 1;
        }
        key
    }
}

/// One of Maelstrom's workloads, as a [`Workload`].
struct AdaptedWorkload {
    kind: Kind,
    /// The maximum number of steps in a transaction.
    steps_max: u16,
    /// The built-in workload whose checks apply. `echo` has none.
    base: Option<Box<dyn Workload>>,
    supply: Arc<Mutex<Supply>>,
}

/// Returns the request that writes `value` to `key`, and the one that reads `key`.
fn write_and_read(kind: Kind, key: Key, value: u64) -> [Request; 2] {
    let step = |name: &str, value: Value| Request::keyless("txn", json!([[name, key, value]]));
    let read = |key| Request::of("read", key, ());
    match kind {
        Kind::Echo => [(); 2].map(|()| Request::keyless("echo", format!("request {value}"))),
        Kind::UniqueIds => [(); 2].map(|()| Request::keyless("generate", ())),
        Kind::Broadcast | Kind::GSet => [
            Request::keyless("add", value),
            Request::keyless("read-set", ()),
        ],
        Kind::GCounter | Kind::PnCounter => [Request::of("add", COUNTER, 1), read(COUNTER)],
        Kind::LinKv => [Request::of("write", key, value), read(key)],
        Kind::TxnListAppend => [step("append", value.into()), step("r", Value::Null)],
        Kind::TxnRwRegister => [step("w", value.into()), step("r", Value::Null)],
        Kind::Kafka => [Request::of("send", key, value), Request::of("poll", key, 0)],
    }
}

impl AdaptedWorkload {
    fn read(&self, key: Key) -> Request {
        let [_, read] = write_and_read(self.kind, key, 0);
        read
    }
}

impl Workload for AdaptedWorkload {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        match &self.base {
            Some(base) if self.kind == Kind::LinKv => {
                Box::new(RegisterRequests(base.generator(seed, worker)))
            }
            _ => Box::new(Requests {
                kind: self.kind,
                steps_max: self.steps_max,
                rng: seed::derive(seed, self.kind.name(), worker.into()),
                supply: self.supply.clone(),
                positions: BTreeMap::new(),
                uncommitted: None,
            }),
        }
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        let read = |key| self.read(key);
        let keys = used.iter().copied().chain([PROBE_KEY]);
        match self.kind {
            Kind::LinKv => keys.map(read).collect(),
            Kind::Kafka => keys.map(|key| Request::of("read-log", key, ())).collect(),
            kind if kind.is_eventual() => vec![read(COUNTER)],
            _ => Vec::new(),
        }
    }

    fn probes(&self, _: u64) -> [Request; 2] {
        // The probes check that the nodes serve again. Here they only read: a write might make a
        // node send its state to the others, and so hide that it never retries a lost message.
        if self.kind.is_eventual() {
            return [(); 2].map(|()| self.read(PROBE_KEY));
        }
        write_and_read(self.kind, PROBE_KEY, self.supply.lock().value())
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        Vec::new()
    }

    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        match &self.base {
            Some(base) => base.apply(state, request),
            None => Some(request.value.clone()),
        }
    }

    fn monitor(&self) -> Option<Box<dyn Monitor>> {
        self.base.as_ref()?.monitor()
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        checks::of(self.kind, self.base.as_deref())
    }

    /// Applies `replace` to each check, and only then names it after the Maelstrom workload,
    /// because `replace` recognizes a check by the name of its built-in workload.
    fn checks_with(&self, replace: &dyn Fn(HistoryCheck) -> HistoryCheck) -> Vec<HistoryCheck> {
        let rename = |check: HistoryCheck| {
            HistoryCheck::new(self.kind.name(), check.axis(), move || check.start())
        };
        self.checks().into_iter().map(replace).map(rename).collect()
    }
}

/// The requests of the `register` workload for `lin-kv`. That protocol cannot express a `cas` that
/// expects an absent key, so such a request becomes a write.
struct RegisterRequests(Box<dyn Generator>);

impl Generator for RegisterRequests {
    fn next_request(&mut self) -> Request {
        let mut request = self.0.next_request();
        if request.f == "cas" && request.value[0].is_null() {
            request.f = "write";
            request.value = request.value[1].take();
        }
        request
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        self.0.learn(request, outcome);
    }
}

/// The requests of one client in the other workloads. About half of them write.
struct Requests {
    kind: Kind,
    steps_max: u16,
    rng: ChaCha8Rng,
    supply: Arc<Mutex<Supply>>,
    /// The highest offset that the client has polled in each log.
    positions: BTreeMap<Key, u64>,
    /// The log and the offset that the last poll advanced to.
    uncommitted: Option<(Key, u64)>,
}

impl Requests {
    /// Returns a write or a read of a current key.
    fn access(&mut self) -> Request {
        let is_write = self.kind == Kind::Echo || self.rng.random();
        let mut supply = self.supply.lock();
        let key = supply.key(&mut self.rng, is_write);
        let value = if is_write { supply.value() } else { 0 };
        let [write, read] = write_and_read(self.kind, key, value);
        if is_write { write } else { read }
    }

    /// Extends `first`, a transaction of one step, by a random number of further steps. Steps may
    /// share a key, so that a transaction has intermediate states.
    fn transaction(&mut self, mut first: Request) -> Request {
        let further_steps = self.rng.random_range(0..self.steps_max);
        let mut steps = vec![first.value[0].take()];
        for _ in 0..further_steps {
            let mut next = self.access();
            steps.push(next.value[0].take());
        }
        Request::keyless("txn", steps)
    }
}

impl Generator for Requests {
    fn next_request(&mut self) -> Request {
        // In the `kafka` workload, a poll that returned records is followed by a commit of its
        // offset.
        if let Some((key, offset)) = self.uncommitted.take() {
            return Request::of("commit", key, offset);
        }

        // Start from a plain write or read, and adjust it to the workload.
        let mut request = self.access();
        match (self.kind, request.f, request.key) {
            (Kind::GCounter, "add", _) => request.value = self.rng.random_range(0..5).into(),
            (Kind::PnCounter, "add", _) => request.value = self.rng.random_range(-5..5).into(),
            // One poll in eight is replaced by a read of the committed offset.
            (_, "poll", Some(key)) if self.rng.random_ratio(1, 8) => {
                return Request::of("committed", key, ());
            }
            (_, "poll", Some(key)) => {
                request.value = self.positions.get(&key).map_or(0, |last| last + 1).into();
            }
            (_, "txn", _) => return self.transaction(request),
            _ => {}
        }
        request
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        if let ("poll", Outcome::Ok(Value::Array(records))) = (request.f, outcome) {
            let last = records.last().and_then(|record| record[0].as_u64());
            self.uncommitted = request.key.zip(last);
            self.positions.extend(self.uncommitted);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::network::tests::settings;
    use super::*;

    #[test]
    fn flags_determine_the_shape_of_transactions() {
        let flags = "-w txn-rw-register --key-count 2 --max-txn-length 6 --max-writes-per-key 3";
        let mut generator = load(&settings(flags), 1, RequestSettings::default()).generator(1, 0);
        let mut lengths = BTreeSet::new();
        let mut writes = BTreeMap::new();
        for _ in 0..200 {
            let request = generator.next_request();
            let steps = request.value.as_array().unwrap();
            lengths.insert(steps.len());
            for step in steps {
                *writes.entry(step[1].as_u64()).or_insert(0) += u32::from(step[0] == "w");
            }
            assert!(writes.values().filter(|count| **count < 3).count() <= 2);
        }
        assert_eq!(lengths, (1..=6).collect());
        assert_eq!(writes.values().max(), Some(&3));
    }
}
