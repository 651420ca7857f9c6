//! Simulates ordeal's register, set and counter workloads on a store with one log and lagging
//! replicas, like ZooKeeper with local reads. Its histories are sequentially consistent.

use std::collections::BTreeMap;

use ordeal_checker::check::ModelName;
use ordeal_checker::history::{Event, EventKind, Process, Time};
use serde_json::{Value, json};

use crate::support::Random;

#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) operations: u64,
    pub(crate) clients: u64,
    /// The number of operations after which the clients move to five new keys.
    pub(crate) window: u64,
    /// One in this many operations times out. Its client continues as a new process.
    pub(crate) timeouts: u64,
    /// A replica catches up once in this many steps of the simulation.
    pub(crate) lag: u64,
    pub(crate) has_deletes: bool,
    /// A register, a set or a counter.
    pub(crate) model: ModelName,
    /// If this is set, clients read from any replica, regardless of what they have seen.
    pub(crate) is_roaming: bool,
}

struct Client {
    process: u64,
    /// The length of the prefix of the log that the process has seen.
    seen: usize,
    last_read: BTreeMap<u64, Value>,
    /// The operation in flight, and its result once it has been executed.
    pending: Option<(Event, Option<Value>)>,
}

struct Store {
    load: Load,
    random: Random,
    length: usize,
    /// The values that were written to each key, with their positions in the log.
    keys: BTreeMap<u64, Vec<(usize, Value)>>,
    replicas: [usize; 3],
}

pub(crate) fn event(process: u64, f: &str, key: u64, value: Value) -> Event {
    Event {
        index: 0,
        process: Process(process),
        kind: EventKind::Invoke,
        f: f.to_owned(),
        key: Some(key.into()),
        value,
        time: Time(0),
        node: None,
        term: None,
        log_index: None,
        error: None,
        phase: None,
    }
}

impl Store {
    fn request(&mut self, client: &Client, number: u64) -> Event {
        let first = number / self.load.window * 5;
        let key = first + self.random.below(5);
        let (f, key, value) = match self.random.below(20) {
            0 => ("read", self.random.below(first + 5), Value::Null),
            1..8 => ("read", key, Value::Null),
            _ if self.load.model == ModelName::Set => ("add", key, json!(number)),
            _ if self.load.model == ModelName::Counter => {
                ("add", key, json!(1 + self.random.below(1_000_000)))
            }
            8 | 9 if self.load.has_deletes => ("write", key, Value::Null),
            8..14 => ("write", key, json!(number)),
            _ => ("cas", key, json!([client.last_read.get(&key), number])),
        };
        event(client.process, f, key, value)
    }

    /// Executes `request`. A read sees the first `prefix` entries of the log.
    fn execute(&mut self, request: &Event, prefix: usize) -> Value {
        let key = request.key.as_ref().and_then(Value::as_u64).unwrap();
        let writes = self.keys.entry(key).or_default();
        let value = |writes: &[(usize, Value)]| writes.last().map_or(Value::Null, |w| w.1.clone());
        let visible = &writes[..writes.partition_point(|(at, _)| *at < prefix)];
        let (written, result) = match request.f.as_str() {
            "read" if self.load.model == ModelName::Set => {
                return visible.iter().map(|w| w.1.clone()).collect();
            }
            "read" if self.load.model == ModelName::Counter => {
                return json!(visible.iter().filter_map(|w| w.1.as_u64()).sum::<u64>());
            }
            "read" => return value(visible),
            "cas" if value(writes) != request.value[0] => return json!(false),
            "cas" => (request.value[1].clone(), json!(true)),
            _ => (request.value.clone(), request.value.clone()),
        };
        writes.push((self.length, written));
        self.length += 1;
        result
    }

    /// Executes or completes the operation of `client`. Returns the completion, if there is one.
    fn advance(&mut self, client: &mut Client, delayed: &mut Vec<Event>) -> Option<Event> {
        let (mut request, result) = client.pending.take()?;
        if self.random.chance(2 * self.load.timeouts) {
            if result.is_none() && self.random.chance(2) {
                delayed.push(request.clone());
            }
            (client.process, client.seen) = (client.process + self.load.clients, 0);
            request.kind = EventKind::Info;
            return Some(request);
        }
        let Some(result) = result else {
            let home = client.process % 3;
            let any = self.random.below(3);
            let at = |replica: u64| self.replicas[usize::try_from(replica).unwrap()];
            client.seen = if self.load.is_roaming {
                at(any)
            } else {
                client.seen.max(at(home))
            };
            let result = self.execute(&request, client.seen);
            if request.f != "read" {
                client.seen = self.length;
            }
            client.pending = Some((request, Some(result)));
            return None;
        };
        let key = request.key.as_ref().and_then(Value::as_u64).unwrap();
        match &result {
            Value::Bool(false) | Value::Array(_) => None,
            Value::Bool(true) => client.last_read.insert(key, request.value[1].clone()),
            value => client.last_read.insert(key, value.clone()),
        };
        if client.last_read.len() > 64 {
            client.last_read.pop_first();
        }
        (request.kind, request.value) = (EventKind::Ok, result);
        Some(request)
    }
}

/// Passes the events of one simulated run to `emit`. The run ends with a final read of every key.
pub(crate) fn simulate(load: Load, seed: u64, emit: &mut dyn FnMut(&Event)) {
    let mut store = Store {
        load,
        random: Random(seed),
        length: 0,
        keys: BTreeMap::new(),
        replicas: [0; 3],
    };
    let mut clients = Vec::from_iter((0..load.clients).map(|process| Client {
        process,
        seen: 0,
        last_read: BTreeMap::new(),
        pending: None,
    }));
    let (mut index, mut invoked, mut delayed) = (0, 0, Vec::new());
    let mut emit = |mut event: Event| {
        (event.index, event.time) = (index, Time(1_000 * (index + 1)));
        index += 1;
        emit(&event);
    };
    while invoked < load.operations || clients.iter().any(|client| client.pending.is_some()) {
        for (replica, lag) in store
            .replicas
            .iter_mut()
            .zip([1, 1 + load.lag / 10, load.lag])
        {
            if store.random.chance(lag) {
                *replica = store.length;
            }
        }
        if let Some(request) = delayed.pop_if(|_| store.random.chance(20 * load.clients)) {
            store.execute(&request, 0);
        }
        let client = &mut clients[usize::try_from(store.random.below(load.clients)).unwrap()];
        if client.pending.is_some() {
            store.advance(client, &mut delayed).map(&mut emit);
        } else if invoked < load.operations {
            let request = store.request(client, invoked);
            invoked += 1;
            client.pending = Some((request.clone(), None));
            emit(request);
        }
    }
    for key in Vec::from_iter(store.keys.keys().copied()) {
        let mut read = event(u64::from(u32::MAX / 4), "read", key, Value::Null);
        read.phase = Some("final".to_owned());
        emit(read.clone());
        (read.kind, read.value) = (EventKind::Ok, store.execute(&read, usize::MAX));
        emit(read);
    }
}
