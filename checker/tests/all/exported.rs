//! Tests that an EDN export has the same finding as the original history, for every model and for
//! values of every type.

use std::collections::BTreeMap;
use std::io::Cursor;

use ordeal_checker::check::{CheckOptions, ModelName, check_file};
use ordeal_checker::finding::Validity;
use ordeal_checker::format::{EdnLines, EventReader};
use ordeal_checker::history::Event;
use serde_json::{Value, json};

use crate::history_file::check_text;
use crate::support::{Random, seeds};

/// Returns the functions that `model` supports.
fn operations(model: ModelName) -> &'static [&'static str] {
    match model {
        ModelName::Register => &["read", "write", "cas"],
        ModelName::VersionedRegister => &["read", "write"],
        ModelName::Kv => &["get", "put", "append"],
        ModelName::Set => &["read", "add", "remove", "contains"],
        ModelName::Counter => &["read", "add"],
        ModelName::Queue => &["dequeue", "enqueue"],
        ModelName::TotalQueue => &["dequeue", "enqueue", "drain"],
        ModelName::Stack => &["pop", "push"],
        ModelName::Bank | ModelName::OverdraftBank => &["read", "transfer"],
        ModelName::UniqueIds => &["generate"],
        ModelName::Log => &["send", "poll", "read-log"],
        ModelName::Mutex
        | ModelName::OwnerAwareMutex
        | ModelName::ReentrantLock
        | ModelName::FencedLock => &["acquire", "release"],
        // Transactions may also use the functions `read` and `write`.
        _ => &["txn", "read", "write"],
    }
}

fn has_steps(model: ModelName) -> bool {
    operations(model)[0] == "txn"
}

/// A sequential implementation of `model` that works on JSON values.
struct Object {
    model: ModelName,
    random: Random,
    state: State,
}

#[derive(Clone, Default)]
struct State {
    /// The elements of a collection, or the single value of a register.
    held: Vec<Value>,
    /// The lists or registers of transactions, by key.
    named: BTreeMap<String, Value>,
    text: String,
    count: i64,
    /// The number of operations whose effect was discarded. The bank loses one unit for each.
    lost: i64,
}

impl Object {
    /// Returns a value of a random type. It is unique to `number`, unless it is an empty list.
    fn value(&mut self, number: u64) -> Value {
        match self.random.below(if has_steps(self.model) { 6 } else { 7 }) {
            0 => json!(number),
            1 => json!(format!("v \"{number}\"")),
            2 => json!([number]),
            3 => json!([number, "b"]),
            4 => json!({"0": number, "a b": null}),
            5 => json!([number, [], 2.5]),
            _ => json!([]),
        }
    }

    /// Returns random steps, using either the short or the long function names.
    fn steps(&mut self, number: u64) -> Value {
        let names = [["r", "w"], ["read", "write"]];
        let [read, write] = names[usize::from(self.random.chance(2))];
        let is_fork = self.model == ModelName::LongFork;
        if is_fork && number.is_multiple_of(2) {
            return json!([[write, number / 2 % 4, 1]]);
        }
        let count = if is_fork { 4 } else { 1 + self.random.below(3) };
        let steps = (0..count).map(|at| {
            let is_read = is_fork || self.random.chance(2);
            match (is_read, self.model) {
                (true, _) => json!([read, at, null]),
                (_, ModelName::ListAppend) => json!(["append", at, self.value(number)]),
                _ => json!([write, at, self.value(number)]),
            }
        });
        steps.collect()
    }

    fn argument(&mut self, f: &str, number: u64) -> Value {
        match (f, self.model) {
            _ if has_steps(self.model) => self.steps(number),
            ("read", ModelName::VersionedRegister) => json!([null, null]),
            ("write", ModelName::VersionedRegister) => json!([null, number]),
            ("cas", _) if self.random.chance(3) => json!([self.value(number), 5]),
            ("cas", _) => json!([self.state.held.last(), self.value(number)]),
            ("add", ModelName::Counter) | ("send", _) => json!(number),
            ("poll", _) => json!(0),
            ("remove" | "contains", _) => self.state.held.last().cloned().unwrap_or(json!(0)),
            ("put" | "append", _) => json!(format!("{number} ")),
            ("transfer", _) => json!({"from": 0, "to": 1, "amount": 1}),
            ("write" | "add" | "enqueue" | "push", _) => self.value(number),
            _ => Value::Null,
        }
    }

    fn result(&mut self, f: &str, argument: &Value) -> Value {
        let pushes = ["add", "enqueue", "push"].contains(&f) && self.model != ModelName::Counter;
        match (f, self.model) {
            _ if has_steps(self.model) => {
                let steps = argument.as_array().unwrap().iter();
                return steps.map(|step| self.step(step)).collect();
            }
            ("write", ModelName::VersionedRegister) => {
                (self.state.count, self.state.held) =
                    (self.state.count + 1, vec![argument[1].clone()]);
                return json!([self.state.count, argument[1]]);
            }
            ("read", ModelName::VersionedRegister) => {
                return json!([self.state.count, self.state.held.last()]);
            }
            ("write", _) => self.state.held = vec![argument.clone()],
            ("cas", _) => {
                let swaps = self.state.held.last().unwrap_or(&Value::Null) == &argument[0];
                if swaps {
                    self.state.held = vec![argument[1].clone()];
                }
                return json!(swaps);
            }
            _ if pushes => self.state.held.push(argument.clone()),
            ("remove", _) => self.state.held.retain(|one| one != argument),
            ("contains", _) => return json!(self.state.held.contains(argument)),
            ("add", _) => self.state.count += argument.as_i64().unwrap(),
            ("transfer" | "acquire" | "generate", _) => self.state.count += 1,
            ("put", _) => self.state.text = argument.as_str().unwrap().to_owned(),
            ("append", _) => self.state.text += argument.as_str().unwrap(),
            ("send", _) => {
                let offset = self.state.held.len();
                self.state.held.push(json!([offset, argument]));
                return json!(offset);
            }
            ("poll" | "read-log", _) => return json!(self.state.held),
            ("get", _) => return json!(self.state.text),
            ("pop", _) => return json!(self.state.held.pop()),
            ("dequeue", _) if self.state.held.is_empty() => return Value::Null,
            ("dequeue", _) => return self.state.held.remove(0),
            ("drain", _) => return self.state.held.drain(..).collect(),
            ("read", ModelName::Set) => return json!(self.state.held),
            ("read", ModelName::Counter) => return json!(self.state.count),
            ("read", ModelName::Bank | ModelName::OverdraftBank) => {
                let (count, lost) = (self.state.count, self.state.lost);
                return json!({"0": 50 - count - lost, "1": count});
            }
            ("read", _) => return json!(self.state.held.last()),
            _ => {}
        }
        match (f, self.model) {
            ("acquire", ModelName::FencedLock) | ("generate", _) => json!(self.state.count),
            _ if self.random.chance(2) => argument.clone(),
            _ => Value::Null,
        }
    }

    /// Applies one step of a transaction, and returns it with its result.
    fn step(&mut self, step: &Value) -> Value {
        let (f, name, new) = (&step[0], step[1].to_string(), &step[2]);
        let held = self.state.named.entry(name).or_default();
        match f.as_str().unwrap() {
            "append" => match held {
                Value::Array(items) => items.push(new.clone()),
                _ => *held = json!([new]),
            },
            "r" | "read" => return json!([f, step[1], held]),
            _ => *held = new.clone(),
        }
        step.clone()
    }
}

/// Generates a sequential history as JSON Lines. Some clients have names, and some operations have
/// no effect.
fn history(model: ModelName, seed: u64) -> String {
    let mut object = Object {
        model,
        random: Random(seed),
        state: State::default(),
    };
    let mut clients = [json!("reader"), json!(3), json!("a \"b\""), json!(4)];
    let (mut events, loss_interval) = (Vec::new(), 5 + object.random.below(20));
    for number in 1..12 {
        let all = operations(model);
        // Each client acquires and then releases a lock, so lock operations are not random.
        let is_lock = all[0] == "acquire";
        let index = if is_lock {
            number - 1
        } else {
            object.random.below(all.len() as u64)
        };
        let f = all[usize::try_from(index).unwrap() % all.len()];
        let client = if is_lock {
            (number - 1) / 2 % 4
        } else {
            object.random.below(4)
        };
        let client = &mut clients[usize::try_from(client).unwrap()];
        let argument = object.argument(f, number);
        let mut record = |kind: &str, value: Value| {
            let index = events.len();
            let event = json!({"index": index, "time": 1_000 * index, "process": client,
                               "type": kind, "f": f, "value": value});
            events.push(event.to_string() + "\n");
        };
        record("invoke", argument.clone());
        let (before, result) = (object.state.clone(), object.result(f, &argument));
        if !object.random.chance(loss_interval) {
            record("ok", result);
            continue;
        }
        let end = ["fail", "info", "ok"][object.random.index(3)];
        record(end, if end == "ok" { result } else { Value::Null });
        object.state = before;
        object.state.lost += 1;
        if let Some(retired) = client.as_u64().filter(|_| end == "info") {
            *client = json!(retired + 10);
        }
    }
    events.concat()
}

/// Converts a history to EDN, as `ordeal export` does.
pub(crate) fn exported(text: &str) -> String {
    let input = Cursor::new(text.to_owned());
    let mut reading = EventReader::open(input, None).unwrap().unwrap();
    let events: Vec<Event> = reading.by_ref().map(|line| line.unwrap().1).collect();
    let mut lines = EdnLines::with_lookahead(&events);
    let line = |event| lines.line_with_client(event, reading.client(event.process)) + "\n";
    events.iter().map(line).collect()
}

#[test]
#[ignore = "takes 25 s"]
fn export_preserves_the_finding() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("history");
    for (name, model) in ModelName::ALL {
        let (mut valid, mut invalid) = (0, 0);
        for seed in seeds(0..500) {
            let text = history(*model, seed);
            let again = exported(&text);
            assert_eq!(exported(&again), again, "{name}, seed {seed}");
            assert!(
                !again.contains("[[\""),
                "step functions must be keywords: {again}"
            );
            for model in [Some(*model), None] {
                let mut options = CheckOptions::default();
                options.model = model;
                let [before, after] = [&text, &again].map(|text| {
                    std::fs::write(&path, text).unwrap();
                    let result = check_file(&path, &options).map_err(|error| error.to_string());
                    result.map(|mut one| {
                        // An export normalizes function names and repeats arguments in completions.
                        let anomalies = one.finding.anomalies.iter_mut();
                        anomalies.for_each(|anomaly| anomaly.operations.clear());
                        (one.model, one.finding, one.explanation, one.notes)
                    })
                });
                assert_eq!(after, before, "{name}, seed {seed}:\n{text}{again}");
                let validity = after.map(|(_, finding, ..)| finding.validity);
                valid += u32::from(validity == Ok(Validity::Valid));
                invalid += u32::from(validity == Ok(Validity::Invalid));
            }
        }
        println!("{name}: {valid} valid, {invalid} invalid");
        assert!(
            valid > 0 && invalid > 0,
            "{name}: {valid} valid, {invalid} invalid"
        );
    }
}

#[test]
fn export_preserves_completions_without_invocations() {
    // The completions of one client are ordered, but anonymous completions are not.
    for (client, validity) in [
        ("", Validity::Valid),
        (":process 1, ", Validity::Invalid),
        (":process :alice, ", Validity::Invalid),
    ] {
        let event = |steps: &str| format!("{{{client}:type :ok, :value [{steps}]}}\n");
        let text = event("[:r :x []]") + &event("[:r :x [7]]") + &event("[:append :x 7]");
        let [before, after] = [text.clone(), exported(&text)].map(|text| {
            let result = check_text(&text);
            (result.finding, result.notes)
        });
        assert_eq!(before.0.validity, validity, "{text}");
        assert_eq!(after, before, "{text}");
    }
}
