//! What is exported and read again is judged the same, of every model and with values of all kinds,
//! in the same words; and it says what Jepsen's checkers know.

use std::collections::BTreeMap;
use std::io::Cursor;

use ordeal_checker::format::{EdnLines, Reading};
use ordeal_checker::history::Event;
use ordeal_checker::judge::{ModelName, Question, judge_file};
use ordeal_checker::verdict::Validity;
use serde_json::{Value, json};

use crate::support::{Random, seeds};

/// What each model is asked.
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
        ModelName::Mutex
        | ModelName::OwnerAwareMutex
        | ModelName::ReentrantLock
        | ModelName::FencedLock => &["acquire", "release"],
        // Transactions, also as some call them.
        _ => &["txn", "read", "write"],
    }
}

fn has_steps(model: ModelName) -> bool {
    operations(model)[0] == "txn"
}

/// One that does one thing at a time, in the words of files.
struct Object {
    model: ModelName,
    random: Random,
    state: State,
}

#[derive(Clone, Default)]
struct State {
    /// What is in it, or the one value of a register.
    held: Vec<Value>,
    /// The lists and registers of transactions.
    named: BTreeMap<String, Value>,
    text: String,
    count: i64,
    /// How often something was done by half.
    lost: i64,
}

impl Object {
    /// Another one each time, but for empty lists.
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

    /// Steps by their names, or by those that others give them.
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

    fn ask(&mut self, f: &str, number: u64) -> Value {
        match (f, self.model) {
            _ if has_steps(self.model) => self.steps(number),
            ("read", ModelName::VersionedRegister) => json!([null, null]),
            ("write", ModelName::VersionedRegister) => json!([null, number]),
            ("cas", _) if self.random.chance(3) => json!([self.value(number), 5]),
            ("cas", _) => json!([self.state.held.last(), self.value(number)]),
            ("add", ModelName::Counter) => json!(number),
            ("remove" | "contains", _) => self.state.held.last().cloned().unwrap_or(json!(0)),
            ("put" | "append", _) => json!(format!("{number} ")),
            ("transfer", _) => json!({"from": 0, "to": 1, "amount": 1}),
            ("write" | "add" | "enqueue" | "push", _) => self.value(number),
            _ => Value::Null,
        }
    }

    fn answer(&mut self, f: &str, asked: &Value) -> Value {
        let pushes = ["add", "enqueue", "push"].contains(&f) && self.model != ModelName::Counter;
        match (f, self.model) {
            _ if has_steps(self.model) => {
                let steps = asked.as_array().unwrap().iter();
                return steps.map(|step| self.step(step)).collect();
            }
            ("write", ModelName::VersionedRegister) => {
                (self.state.count, self.state.held) =
                    (self.state.count + 1, vec![asked[1].clone()]);
                return json!([self.state.count, asked[1]]);
            }
            ("read", ModelName::VersionedRegister) => {
                return json!([self.state.count, self.state.held.last()]);
            }
            ("write", _) => self.state.held = vec![asked.clone()],
            ("cas", _) => {
                let swaps = self.state.held.last().unwrap_or(&Value::Null) == &asked[0];
                if swaps {
                    self.state.held = vec![asked[1].clone()];
                }
                return json!(swaps);
            }
            _ if pushes => self.state.held.push(asked.clone()),
            ("remove", _) => self.state.held.retain(|one| one != asked),
            ("contains", _) => return json!(self.state.held.contains(asked)),
            ("add", _) => self.state.count += asked.as_i64().unwrap(),
            ("transfer" | "acquire" | "generate", _) => self.state.count += 1,
            ("put", _) => self.state.text = asked.as_str().unwrap().to_owned(),
            ("append", _) => self.state.text += asked.as_str().unwrap(),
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
            _ if self.random.chance(2) => asked.clone(),
            _ => Value::Null,
        }
    }

    /// What one step of a transaction did.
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

/// Clients one after the other, some with names, and now and then something is lost: a file.
fn history(model: ModelName, seed: u64) -> String {
    let mut object = Object {
        model,
        random: Random(seed),
        state: State::default(),
    };
    let mut clients = [json!("reader"), json!(3), json!("a \"b\""), json!(4)];
    let (mut events, care) = (Vec::new(), 5 + object.random.below(20));
    for number in 1..12 {
        let all = operations(model);
        // What is taken was given, and who has a lock gives it back.
        let is_lock = all[0] == "acquire";
        let place = if is_lock {
            number - 1
        } else {
            object.random.below(all.len() as u64)
        };
        let f = all[usize::try_from(place).unwrap() % all.len()];
        let client = if is_lock {
            (number - 1) / 2 % 4
        } else {
            object.random.below(4)
        };
        let client = &mut clients[usize::try_from(client).unwrap()];
        let asked = object.ask(f, number);
        let mut note = |kind: &str, value: Value| {
            let index = events.len();
            let event = json!({"index": index, "time": 1_000 * index, "process": client,
                               "type": kind, "f": f, "value": value});
            events.push(event.to_string() + "\n");
        };
        note("invoke", asked.clone());
        let (before, answer) = (object.state.clone(), object.answer(f, &asked));
        if !object.random.chance(care) {
            note("ok", answer);
            continue;
        }
        let end = ["fail", "info", "ok"][usize::try_from(object.random.below(3)).unwrap()];
        note(end, if end == "ok" { answer } else { Value::Null });
        object.state = before;
        object.state.lost += 1;
        if let Some(retired) = client.as_u64().filter(|_| end == "info") {
            *client = json!(retired + 10);
        }
    }
    events.concat()
}

/// As `ordeal export` writes it.
fn exported(text: &str) -> String {
    let input = Cursor::new(text.to_owned());
    let mut reading = Reading::open(input, None).unwrap().unwrap();
    let events: Vec<Event> = reading.by_ref().map(|line| line.unwrap().1).collect();
    let mut lines = EdnLines::ahead_of(&events);
    let line = |event| lines.line_by(event, reading.client(event.process)) + "\n";
    events.iter().map(line).collect()
}

#[test]
fn what_is_exported_is_judged_the_same_in_the_same_words() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history");
    for (name, model) in ModelName::ALL {
        let (mut valid, mut invalid) = (0, 0);
        for seed in seeds(0..500) {
            let text = history(*model, seed);
            let again = exported(&text);
            assert_eq!(exported(&again), again, "{name}, seed {seed}");
            assert!(!again.contains("[[\""), "steps have keywords: {again}");
            for model in [Some(*model), None] {
                let mut question = Question::default();
                question.model = model;
                let [before, after] = [&text, &again].map(|text| {
                    std::fs::write(&path, text).unwrap();
                    let answer = judge_file(&path, &question).map_err(|error| error.to_string());
                    answer.map(|one| (one.model, one.finding, one.explanation, one.notes))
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
fn answers_alone_are_judged_the_same_once_they_are_exported() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history");
    // Of one client they are in order, and of nobody in particular they are not.
    for (client, validity) in [
        ("", Validity::Valid),
        (":process 1, ", Validity::Invalid),
        (":process :alice, ", Validity::Invalid),
    ] {
        let event = |steps: &str| format!("{{{client}:type :ok, :value [{steps}]}}\n");
        let text = event("[:r :x []]") + &event("[:r :x [7]]") + &event("[:append :x 7]");
        let [before, after] = [text.clone(), exported(&text)].map(|text| {
            std::fs::write(&path, &text).unwrap();
            let answer = judge_file(&path, &Question::default());
            let answer = answer.unwrap_or_else(|error| panic!("{error}: {text}"));
            (answer.finding, answer.notes)
        });
        assert_eq!(before.0.validity, validity, "{text}");
        assert_eq!(after, before, "{text}");
    }
}
