//! Tests that histories of correct banks, registers, queues and ID generators are never invalid.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use ordeal_checker::budget::Budget;
use ordeal_checker::check::{CheckOptions, Checker, ModelName};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{Event, EventKind};

use crate::support::{Random, seeds};

/// A correct sequential implementation of a model.
enum Object {
    Bank(BTreeMap<String, i64>),
    /// Whether each register has been written.
    Registers([bool; 6]),
    Queue(Vec<Value>),
    Ids(u64),
}

impl Object {
    fn new(model: ModelName) -> Object {
        match model {
            ModelName::Bank => {
                let accounts = ["1", "2", "3"].map(|name| (name.to_owned(), 10));
                Object::Bank(accounts.into())
            }
            ModelName::LongFork => Object::Registers([false; 6]),
            ModelName::TotalQueue => Object::Queue(Vec::new()),
            ModelName::UniqueIds => Object::Ids(0),
            other => panic!("{other} is not simulated here"),
        }
    }

    /// Returns the function and the argument of the operation with this `number`.
    fn request(&self, number: u64, random: &mut Random) -> (&'static str, Value) {
        match self {
            Object::Bank(_) if random.chance(2) => ("read", Value::Null),
            Object::Bank(_) => {
                let from = random.below(3);
                let to = (from + 1 + random.below(2)) % 3;
                let amount = 1 + random.below(5);
                let transfer = json!({"from": from + 1, "to": to + 1, "amount": amount});
                ("transfer", transfer)
            }
            Object::Registers(_) if number.is_multiple_of(4) => {
                ("txn", json!([["w", number / 4, 1]]))
            }
            Object::Registers(_) => {
                let group = 3 * random.below(2);
                let reads = (group..group + 3).map(|name| json!(["r", name, null]));
                ("txn", reads.collect())
            }
            Object::Queue(_) if random.chance(2) => ("enqueue", json!(number / 2)),
            Object::Queue(_) => ("dequeue", Value::Null),
            Object::Ids(_) => ("generate", Value::Null),
        }
    }

    /// Applies an operation and returns its result, or `None` if it fails.
    fn apply(&mut self, f: &str, value: &Value, random: &mut Random) -> Option<Value> {
        match self {
            Object::Bank(accounts) if f == "read" => Some(json!(accounts)),
            Object::Bank(accounts) => {
                let amount = value["amount"].as_i64()?;
                let from = accounts.get_mut(&value["from"].to_string())?;
                *from = (*from - amount >= 0).then(|| *from - amount)?;
                *accounts.get_mut(&value["to"].to_string())? += amount;
                Some(value.clone())
            }
            Object::Registers(written) => {
                let steps = value.as_array()?.iter().map(|step| {
                    let name = usize::try_from(step[1].as_u64()?).ok()?;
                    if step[0] == "w" {
                        written[name] = true;
                    }
                    Some(json!([step[0], name, written[name].then_some(1)]))
                });
                steps.collect()
            }
            Object::Queue(elements) if f == "enqueue" => {
                elements.push(value.clone());
                Some(value.clone())
            }
            Object::Queue(elements) if f == "drain" => Some(elements.drain(..).collect()),
            Object::Queue(elements) => {
                let count = elements.len() as u64;
                let at = count.checked_sub(1).map(|_| random.below(count))?;
                Some(elements.swap_remove(usize::try_from(at).ok()?))
            }
            Object::Ids(last) => {
                *last += 1;
                Some(json!(format!("id-{last}")))
            }
        }
    }
}

/// A client's operation in flight, if any: its function, its argument, and its outcome once
/// applied.
type Client = Option<(&'static str, Value, Option<Option<Value>>)>;

/// Generates a history of four concurrent clients.
fn events(model: ModelName, seed: u64) -> Vec<Event> {
    let mut random = Random(seed);
    let mut object = Object::new(model);
    let mut clients: Vec<(u64, Client)> = (0..4).map(|id| (id, None)).collect();
    let (mut events, mut invoked) = (Vec::new(), 0);
    let mut record = |process: u64, kind: EventKind, f: &str, value: Value| {
        let index = events.len() as u64;
        let event = json!({"index": index, "process": process, "type": kind, "f": f, "value": value,
                           "time": index});
        events.push(serde_json::from_value(event).unwrap());
    };
    while invoked < 24 || clients.iter().any(|(_, client)| client.is_some()) {
        let at = random.index(4);
        let (process, client) = &mut clients[at];
        match client.take() {
            None if invoked < 24 => {
                let (f, value) = object.request(invoked, &mut random);
                invoked += 1;
                record(*process, EventKind::Invoke, f, value.clone());
                *client = Some((f, value, None));
            }
            None => {}
            // The request or the response is lost.
            Some((f, value, _)) if random.chance(30) => {
                record(*process, EventKind::Info, f, value);
                *process += 4;
            }
            Some((f, value, None)) => {
                let apply = object.apply(f, &value, &mut random);
                *client = Some((f, value, Some(apply)));
            }
            Some((f, _, Some(Some(apply)))) => record(*process, EventKind::Ok, f, apply),
            Some((f, value, Some(None))) => record(*process, EventKind::Fail, f, value),
        }
    }
    if model == ModelName::TotalQueue {
        let left = object.apply("drain", &Value::Null, &mut random).unwrap();
        record(99, EventKind::Invoke, "drain", Value::Null);
        record(99, EventKind::Ok, "drain", left);
    }
    events
}

#[test]
fn correct_implementations_are_never_invalid() {
    let models = [
        ModelName::Bank,
        ModelName::LongFork,
        ModelName::TotalQueue,
        ModelName::UniqueIds,
    ];
    for model in models {
        let (mut valid, mut all) = (0, 0);
        for seed in seeds(0..500) {
            let mut checker = Checker::new(model, &CheckOptions::default()).unwrap();
            for (line, event) in (1..).zip(events(model, seed)) {
                checker.record(line, &event).unwrap();
            }
            let finding = checker.finish(&Budget::default()).finding;
            let is_wrong = finding.validity == Validity::Invalid;
            assert!(!is_wrong, "{model}, seed {seed}: {finding:#?}");
            valid += usize::from(finding.validity == Validity::Valid);
            all += 1;
        }
        assert!(
            2 * valid > all,
            "{model}: only {valid} of {all} histories were decided"
        );
    }
}
