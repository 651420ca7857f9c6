//! Random small histories of transactions against an exhaustive search for an execution, at every
//! isolation level.

use std::collections::BTreeMap;

use crate::support::levels::{keeps, keeps_from};
use crate::support::serial::{Transactions, asked};
use crate::support::{Random, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{Event, HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::judge::{self, Judge, ModelName, Question};
use ordeal_checker::transaction::{Elements, Kind, Level, Name, Step, isolation};
use ordeal_checker::verdict::Validity;
use serde_json::{Value, json};

type State = BTreeMap<Name, Vec<i64>>;

/// Some transactions, with what they read in a database that keeps as much as `care` says: all of
/// one state, the last one or an old one; each read of a state of its own, or of what somebody has
/// half done; or anything.
struct Database {
    kind: Kind,
    random: Random,
    states: Vec<State>,
    /// What was there while transactions wrote, also those that failed.
    half_done: Vec<State>,
    value: i64,
    /// What was in a list at first is appended again.
    is_again: bool,
    care: u64,
}

impl Database {
    fn new(kind: Kind, seed: u64) -> Self {
        let mut random = Random(seed);
        let mut first = State::new();
        if random.chance(3) {
            first.insert(Name::Number(0), vec![-1]);
        }
        let care = random.below(5);
        Database {
            kind,
            random,
            states: vec![first],
            half_done: Vec::new(),
            value: 0,
            is_again: false,
            care,
        }
    }

    /// Any state but those that are too old.
    fn state(&mut self) -> State {
        if self.care > 2 && !self.half_done.is_empty() && self.random.chance(2) {
            let at = self.random.below(self.half_done.len() as u64);
            return self.half_done[usize::try_from(at).unwrap()].clone();
        }
        let back = self.random.below(3.min(self.states.len() as u64));
        let last = self.states.len() - 1;
        self.states[last - usize::try_from(back).unwrap()].clone()
    }

    fn transaction(&mut self, is_left: bool) -> Vec<Step> {
        let mut snapshot = match self.care {
            0 => self.states.last().unwrap().clone(),
            _ => self.state(),
        };
        let mut next = self.states.last().unwrap().clone();
        let mut steps = Vec::new();
        for _ in 0..1 + self.random.below(3) {
            let name = Name::Number(i64::try_from(self.random.below(3)).unwrap());
            if self.random.chance(2) {
                if self.care > 1 {
                    snapshot = self.state();
                }
                let mut seen = snapshot.get(&name).cloned().unwrap_or_default();
                if self.care == 4 && self.random.chance(6) {
                    seen = vec![i64::try_from(self.random.below(6)).unwrap()];
                }
                steps.push(Step::Read(name, Some(Elements::from(&seen[..]))));
                continue;
            }
            // Now and then a value is written twice, or the first value again: to a list once.
            self.value += i64::from(!self.random.chance(80));
            let first = self.states[0].get(&name).map(|held| held[0]);
            let again = first.filter(|_| !self.is_again && self.random.chance(4));
            self.is_again |= again.is_some() && self.kind == Kind::ListAppend;
            let value = again.unwrap_or(self.value);
            let step = match self.kind {
                Kind::ListAppend => Step::Append(name.clone(), value),
                Kind::RwRegister => Step::Write(name.clone(), value),
            };
            for state in [&mut snapshot, &mut next] {
                let held = state.entry(name.clone()).or_default();
                if self.kind == Kind::RwRegister {
                    held.clear();
                }
                held.push(value);
            }
            steps.push(step);
            self.half_done.push(next.clone());
        }
        if is_left {
            self.states.push(next);
        }
        steps
    }
}

fn history(kind: Kind, seed: u64) -> Transactions {
    let mut database = Database::new(kind, seed);
    let mut builder = HistoryBuilder::new();
    let mut free: Vec<(u64, u64)> = (0..2 + database.random.below(3)).map(|p| (p, 0)).collect();
    let mut now = 0;
    for _ in 0..2 + database.random.below(5) {
        if free.is_empty() {
            break;
        }
        now += database.random.below(6);
        let at = usize::try_from(database.random.below(free.len() as u64)).unwrap();
        let (process, since) = free.swap_remove(at);
        let from = now.max(since);
        let to = from + 1 + database.random.below(12);
        let fate = database.random.below(12);
        let steps = database.transaction(fate > 1 || fate == 1 && seed.is_multiple_of(2));
        let (process, asked) = (Process(process), asked(&steps));
        let outcome = match fate {
            0 => Outcome::Fail(Reason::default()),
            1 => Outcome::Info(Reason::default()),
            _ => Outcome::Ok(steps),
        };
        builder.invoke(process, Time(from), asked).unwrap();
        builder.complete(process, Time(to), outcome).unwrap();
        if fate != 1 {
            free.push((process.0, to + 1));
        }
    }
    builder.finish()
}

/// How many histories had which verdict at a level.
#[derive(Debug, Default)]
struct Counts {
    valid: u64,
    invalid: u64,
    /// A value was written twice, or nothing is known to have happened.
    undecided: u64,
}

fn compare(kind: Kind) {
    let mut counts: BTreeMap<Level, Counts> = BTreeMap::new();
    for seed in seeds(0..3_000) {
        let history = history(kind, seed);
        let verdict = isolation(kind, &history, &Budget::default());
        for (_, level) in Level::ALL {
            let counts = counts.entry(level).or_default();
            let validity = verdict.validity(level);
            let finding = verdict.finding(level);
            assert_eq!(finding.validity, validity);
            assert_eq!(
                validity == Validity::Invalid,
                !finding.anomalies.is_empty(),
                "seed {seed}, {level}: what is told rules it out: {finding:#?}"
            );
            if validity == Validity::Unknown {
                let why = verdict.serializability().undecided.as_deref();
                let is_known = ["written to it twice", "known to have happened"];
                let is_known = is_known
                    .iter()
                    .any(|known| why.unwrap_or_default().contains(known));
                assert!(
                    is_known,
                    "seed {seed}, {level}: {verdict:#?} of {history:#?}"
                );
                counts.undecided += 1;
                continue;
            }
            let keeps = keeps(kind, &history, level);
            assert_eq!(
                validity == Validity::Valid,
                keeps,
                "seed {seed}, {level}: {verdict:#?} of {history:#?}"
            );
            if keeps {
                counts.valid += 1
            } else {
                counts.invalid += 1
            }
        }
    }
    for (level, counts) in &counts {
        println!("{kind:?}, {level}: {counts:?}");
        let all = counts.valid + counts.invalid + counts.undecided;
        assert!(
            counts.valid * 20 > all && counts.invalid * 50 > all,
            "{level}: {counts:?}"
        );
        assert!(counts.undecided * 10 < all, "{level}: {counts:?}");
    }
}

#[test]
fn of_lists_every_level_has_the_verdict_of_exhaustive_search() {
    compare(Kind::ListAppend);
}

#[test]
fn of_registers_every_level_has_the_verdict_of_exhaustive_search() {
    compare(Kind::RwRegister);
}

/// The same as a file has it, in the order of time.
fn events(kind: Kind, history: &Transactions) -> Vec<Event> {
    let step = |step: &Step| match (step, kind) {
        (Step::Append(name, value), _) => json!(["append", name.to_string(), value]),
        (Step::Write(name, value), _) => json!(["w", name.to_string(), value]),
        (Step::Read(name, None), _) => json!(["r", name.to_string(), null]),
        (Step::Read(name, Some(seen)), Kind::ListAppend) => {
            json!(["r", name.to_string(), seen.iter().collect::<Vec<i64>>()])
        }
        (Step::Read(name, Some(seen)), _) => json!(["r", name.to_string(), seen.iter().next()]),
    };
    let steps = |steps: &Vec<Step>| steps.iter().map(step).collect::<Value>();
    let mut events = Vec::new();
    for one in history.operations() {
        let (end, answer) = match one.outcome() {
            Outcome::Ok(did) => ("ok", steps(did)),
            Outcome::Fail(_) => ("fail", Value::Null),
            Outcome::Info(_) => ("info", Value::Null),
        };
        let mut event = |time: Time, kind: &str, value: Value| {
            let event = json!({"index": 0, "process": one.process(), "type": kind, "f": "txn",
                               "value": value, "time": time});
            events.push((time, serde_json::from_value(event).unwrap()));
        };
        event(one.invoked(), "invoke", steps(one.op()));
        event(one.completed().unwrap(), end, answer);
    }
    events.sort_by_key(|(time, _)| *time);
    events.into_iter().map(|(_, event)| event).collect()
}

/// What was there at first is said: rightly in half of the histories.
fn compare_from(kind: Kind) {
    let model = match kind {
        Kind::ListAppend => ModelName::ListAppend,
        Kind::RwRegister => ModelName::RwRegister,
    };
    let (mut valid, mut invalid) = (0, 0);
    for seed in seeds(0..2_000) {
        let history = history(kind, seed);
        let (start, initial) = match (seed % 2, kind) {
            (0, _) => (State::new(), "nil"),
            (_, Kind::ListAppend) => (first(), "{0 [-1], 1 nil, 2 []}"),
            (_, Kind::RwRegister) => (first(), "{0 -1, 1 nil, 2 nil}"),
        };
        let events = events(kind, &history);
        for (_, level) in Level::ALL {
            let mut question = Question::default();
            question.level = Some(judge::Level::Isolation(level));
            question.initial = initial.parse().unwrap();
            let mut judge = Judge::asked(model, &question).unwrap();
            events.iter().for_each(|event| judge.see(1, event).unwrap());
            let finding = judge.finish(&Budget::default()).finding;
            let keeps = match finding.validity {
                Validity::Unknown => continue,
                validity => validity == Validity::Valid,
            };
            let told = format!("seed {seed}, {level}, from {initial}: {finding:#?}, {events:#?}");
            assert_eq!(
                keeps,
                keeps_from(start.clone(), kind, &history, level),
                "{told}"
            );
            assert!(!finding.summary.contains("held at first"), "{told}");
            valid += u32::from(keeps);
            invalid += u32::from(!keeps);
        }
    }
    assert!(
        valid > 200 && invalid > 200,
        "{valid} valid, {invalid} invalid"
    );
}

fn first() -> State {
    State::from([(Name::Number(0), vec![-1])])
}

#[test]
fn from_first_values_that_are_said_every_level_has_the_verdict_of_exhaustive_search() {
    compare_from(Kind::ListAppend);
    compare_from(Kind::RwRegister);
}
