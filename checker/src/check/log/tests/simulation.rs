//! Generates the histories of a correct Kafka-like system, and corrupts them.
//!
//! Transactions interleave their sends, offsets have gaps, and polls lag and stop at the first open
//! transaction. An operation that times out keeps running.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::history::{Event, EventKind, Process, Time};
use crate::support::Random;

pub(super) const KEYS: usize = 2;

/// The form of a history's operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Keyed,
    Assigned,
    Subscribed,
}

/// An offset and a message.
pub(super) type Pair = (u64, u64);

/// A part of an operation, with its result once it has run. The first field of most is a key.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Send(usize, u64, Option<u64>),
    /// A poll from an offset, or a complete read.
    Fetch(usize, Option<u64>, Vec<Pair>),
    /// A poll of all assigned keys from the consumer's positions.
    Consume(BTreeMap<usize, Vec<Pair>>),
    Assign(Vec<usize>),
    Commit(usize, u64),
    Committed(usize, Option<u64>),
}

#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) process: u64,
    pub(super) invoked: u64,
    pub(super) completed: u64,
    pub(super) outcome: EventKind,
    pub(super) is_final: bool,
    pub(super) steps: Vec<Step>,
}

/// An operation that is running.
struct Running {
    call: usize,
    steps: Vec<Step>,
    done: usize,
    positions: BTreeMap<usize, u64>,
}

#[derive(Default)]
struct Client {
    process: u64,
    positions: BTreeMap<usize, u64>,
    running: Option<Running>,
}

pub(super) struct Simulation {
    form: Form,
    random: Random,
    now: u64,
    messages: u64,
    /// The offset, message and sender of each entry in each log.
    logs: [Vec<(u64, u64, usize)>; KEYS],
    committed: [Option<u64>; KEYS],
    /// Whether each call committed, once that is decided.
    decisions: Vec<Option<bool>>,
    pub(super) calls: Vec<Call>,
}

impl Simulation {
    /// Runs `count` operations on three clients, and then reads every log.
    pub(super) fn run(form: Form, seed: u64, count: usize) -> Self {
        let mut system = Simulation {
            form,
            random: Random(seed),
            now: 0,
            messages: 0,
            logs: Default::default(),
            committed: [None; KEYS],
            decisions: Vec::new(),
            calls: Vec::new(),
        };
        let mut clients = [1, 2, 3].map(new_client);
        let mut timed_out: Vec<Running> = Vec::new();
        while system.calls.len() < count || clients.iter().any(|one| one.running.is_some()) {
            if system.random.chance(4) {
                timed_out.retain_mut(|running| !system.advance(running));
            }
            let client = &mut clients[system.random.index(3)];
            match client.running.take() {
                None if system.calls.len() < count => {
                    let steps = system.choose_steps(client);
                    client.running = Some(system.invoke(client, steps, false));
                }
                None => {}
                Some(running) if system.random.chance(15) => {
                    system.complete(&running, EventKind::Info);
                    timed_out.push(running);
                    *client = new_client(client.process + 3);
                }
                Some(running) => system.resume(client, running),
            }
        }
        for running in timed_out {
            system.decisions[running.call].get_or_insert(false);
        }
        system.read_all();
        system
    }

    fn choose_steps(&mut self, client: &mut Client) -> Vec<Step> {
        let (key, offset) = (
            self.random.index(KEYS),
            self.random.below(self.messages + 2),
        );
        let send = |system: &mut Self| {
            system.messages += 1;
            Step::Send(system.random.index(KEYS), system.messages, None)
        };
        if self.form == Form::Subscribed && self.random.chance(4) {
            client.positions.insert(key, offset);
        }
        match (self.form, self.random.below(8)) {
            (Form::Keyed, 0..=2) => vec![send(self)],
            (Form::Keyed, 3) => vec![Step::Fetch(key, Some(offset / 2), Vec::new())],
            (Form::Keyed, 4 | 5) => vec![Step::Commit(0, offset)],
            (Form::Keyed, _) => vec![Step::Committed(0, None)],
            (_, 0) => vec![Step::Assign(Vec::from_iter(key..KEYS))],
            _ => Vec::from_iter((0..=self.random.below(3)).map(|_| {
                let is_send = self.random.chance(2);
                if is_send {
                    send(self)
                } else {
                    Step::Consume(BTreeMap::new())
                }
            })),
        }
    }

    fn invoke(&mut self, client: &Client, steps: Vec<Step>, is_final: bool) -> Running {
        self.now += 1;
        self.calls.push(Call {
            process: client.process,
            invoked: self.now,
            completed: 0,
            outcome: EventKind::Info,
            is_final,
            steps: steps.clone(),
        });
        self.decisions.push(None);
        Running {
            call: self.calls.len() - 1,
            steps,
            done: 0,
            positions: client.positions.clone(),
        }
    }

    /// Advances the client's operation, or completes it if it has been decided.
    fn resume(&mut self, client: &mut Client, mut running: Running) {
        match self.decisions[running.call] {
            None => {
                self.advance(&mut running);
                client.running = Some(running);
            }
            Some(false) => self.complete(&running, EventKind::Fail),
            Some(true) => {
                self.complete(&running, EventKind::Ok);
                client.positions = running.positions;
            }
        }
    }

    fn complete(&mut self, running: &Running, outcome: EventKind) {
        self.now += 1;
        let call = &mut self.calls[running.call];
        (call.completed, call.outcome) = (self.now, outcome);
        if outcome == EventKind::Ok || self.form != Form::Keyed {
            call.steps.clone_from(&running.steps);
        }
    }

    /// Runs the next step, or commits or aborts. Returns true if the operation is decided.
    fn advance(&mut self, running: &mut Running) -> bool {
        let is_final = self.calls[running.call].is_final;
        if self.decisions[running.call].is_some() {
            return true;
        }
        let Some(step) = running.steps.get_mut(running.done) else {
            let is_committed = is_final || !self.random.chance(8);
            self.decisions[running.call] = Some(is_committed);
            if let (true, [Step::Commit(key, offset)]) = (is_committed, &running.steps[..]) {
                self.committed[*key] = self.committed[*key].max(Some(*offset));
            }
            return true;
        };
        running.done += 1;
        match step {
            Step::Send(key, message, receipt) => {
                let next = self.logs[*key].last().map_or(0, |(offset, ..)| offset + 1);
                let offset = next + u64::from(self.random.chance(4));
                self.logs[*key].push((offset, *message, running.call));
                *receipt = Some(offset).filter(|_| !self.random.chance(6));
            }
            Step::Fetch(key, start, pairs) => {
                *pairs = self.fetch(*key, start.unwrap_or(0), is_final);
            }
            Step::Consume(batches) => {
                for (key, position) in &mut running.positions {
                    let pairs = self.fetch(*key, *position, is_final);
                    *position = pairs.last().map_or(*position, |(offset, _)| offset + 1);
                    batches.insert(*key, pairs);
                }
            }
            Step::Assign(keys) => {
                let position = |key: &usize| running.positions.get(key).copied().unwrap_or(0);
                running.positions = keys.iter().map(|key| (*key, position(key))).collect();
            }
            Step::Commit(..) => {}
            Step::Committed(key, offset) => *offset = self.committed[*key],
        }
        false
    }

    fn fetch(&mut self, key: usize, start: u64, is_complete: bool) -> Vec<Pair> {
        let limit = if is_complete {
            usize::MAX
        } else {
            self.random.index(4)
        };
        let log = self.logs[key].iter();
        let stable = log.take_while(|(.., call)| self.decisions[*call].is_some());
        let visible = stable.filter(|(.., call)| self.decisions[*call] == Some(true));
        let pairs = visible.map(|(offset, message, _)| (*offset, *message));
        pairs
            .filter(|(offset, _)| *offset >= start)
            .take(limit)
            .collect()
    }

    fn read_all(&mut self) {
        let mut steps = vec![Step::Consume(BTreeMap::new())];
        match self.form {
            Form::Keyed => {
                let logs = (0..2 * KEYS).map(|at| Step::Fetch(at % KEYS, None, Vec::new()));
                steps = logs.chain([Step::Committed(0, None)]).collect();
            }
            _ => steps.insert(0, Step::Assign(Vec::from_iter(0..KEYS))),
        }
        let mut client = new_client(0);
        for step in steps {
            client.running = Some(self.invoke(&client, vec![step], true));
            while let Some(running) = client.running.take() {
                self.resume(&mut client, running);
            }
        }
    }

    /// Changes one outcome or one result at random. The history may remain correct.
    pub(super) fn corrupt(&mut self) {
        let (at, number) = (self.random.index(self.calls.len()), self.random.below(6));
        let (choice, step) = (self.random.below(7), self.random.index(3));
        let call = &mut self.calls[at];
        let step = step % call.steps.len();
        let pairs = match (&mut call.steps[step], choice) {
            (Step::Send(..) | Step::Commit(..), 0..=2) if call.outcome != EventKind::Info => {
                call.outcome = if call.outcome == EventKind::Ok {
                    EventKind::Fail
                } else {
                    EventKind::Ok
                };
                return;
            }
            (Step::Send(.., offset) | Step::Committed(_, offset), _) => {
                *offset = number.checked_sub(1);
                return;
            }
            (Step::Commit(_, offset), _) => return *offset = number,
            (Step::Assign(_), _) => return,
            (Step::Fetch(.., pairs), _) => pairs,
            (Step::Consume(batches), _) => batches.entry(at % KEYS).or_default(),
        };
        let index = at % pairs.len().max(1);
        match choice {
            0 | 1 if !pairs.is_empty() => drop(pairs.remove(index)),
            2 if !pairs.is_empty() => pairs[index].0 = number,
            3 if !pairs.is_empty() => pairs[index].1 = number,
            4 => pairs.reverse(),
            _ => {
                // Any entry of a log, even an aborted or a future one.
                let mut entries = self.logs.iter().flatten().cycle();
                let entry = entries.nth(usize::try_from(number).unwrap());
                pairs.extend(entry.map(|(offset, message, _)| (*offset, *message)));
            }
        }
    }

    /// Removes the results of the reads in operations that did not succeed.
    pub(super) fn drop_uncommitted_reads(&mut self) {
        let calls = self
            .calls
            .iter_mut()
            .filter(|call| call.outcome != EventKind::Ok);
        for step in calls.flat_map(|call| &mut call.steps) {
            match step {
                Step::Fetch(.., pairs) => pairs.clear(),
                Step::Consume(batches) => batches.clear(),
                Step::Send(.., offset) if self.form == Form::Keyed => *offset = None,
                _ => {}
            }
        }
    }

    /// Returns the invocations and completions in the order of time.
    pub(super) fn events(&self) -> Vec<Event> {
        let both = self
            .calls
            .iter()
            .flat_map(|call| [(call, false), (call, true)]);
        let mut events = Vec::from_iter(both.map(|(call, is_end)| event(self.form, call, is_end)));
        events.sort_by_key(|event| event.time);
        events
    }
}

fn new_client(process: u64) -> Client {
    Client {
        process,
        positions: (0..KEYS).map(|key| (key, 0)).collect(),
        running: None,
    }
}

fn event(form: Form, call: &Call, is_end: bool) -> Event {
    let either = |argument: Value, result: Value| if is_end { result } else { argument };
    let step = |step: &Step| match step {
        Step::Send(key, message, Some(offset)) if is_end => json!(["send", key, [offset, message]]),
        Step::Send(key, message, _) => json!(["send", key, message]),
        Step::Consume(batches) if is_end => json!(["poll", batches]),
        _ => json!(["poll"]),
    };
    let null = Value::Null;
    let (f, key, value) = match (form, &call.steps[0]) {
        (Form::Subscribed, Step::Assign(keys)) => ("subscribe", None, json!(keys)),
        (_, Step::Assign(keys)) => ("assign", None, json!(keys)),
        (Form::Keyed, Step::Send(key, message, offset)) => {
            ("send", Some(key), either(json!(message), json!(offset)))
        }
        (_, Step::Fetch(key, None, pairs)) => ("read-log", Some(key), either(null, json!(pairs))),
        (_, Step::Fetch(key, at, pairs)) => ("poll", Some(key), either(json!(at), json!(pairs))),
        (_, Step::Commit(key, offset)) => ("commit", Some(key), json!(offset)),
        (_, Step::Committed(key, at)) => ("committed", Some(key), either(null, json!(at))),
        _ => ("txn", None, call.steps.iter().map(step).collect()),
    };
    let time = if is_end { call.completed } else { call.invoked };
    Event {
        index: time,
        process: Process(call.process),
        kind: if is_end {
            call.outcome
        } else {
            EventKind::Invoke
        },
        f: f.to_owned(),
        key: key.map(|key| json!(key)),
        value,
        time: Time(time * 1_000),
        phase: call.is_final.then(|| "final".to_owned()),
        ..Event::blank()
    }
}
