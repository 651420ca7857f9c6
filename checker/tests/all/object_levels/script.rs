//! Short histories as plain data, and random ones that need not be valid.

use ordeal_checker::budget::Budget;
use ordeal_checker::check::{CheckOptions, Checker, Level, ModelName};
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{EventKind, History, HistoryBuilder, Outcome, Reason, Time};
use ordeal_checker::model::{Keyed, RegisterOp, RegisterRet};
use serde_json::{Value, json};

use super::log::event;
use crate::support::{Random, Record};

/// A request and its result.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    Read(Option<i64>),
    Write(Option<i64>),
    /// The expected value, the new value, and whether it was swapped in.
    Cas(Option<i64>, i64, bool),
    /// An addition to a set or a counter.
    Add(i64),
    Remove(i64),
    Contains(i64, bool),
    Elements(Vec<i64>),
    Put(String),
    Append(String),
    Get(String),
}

#[derive(Clone, Debug)]
pub(super) struct Op {
    pub(super) process: u64,
    pub(super) key: u64,
    pub(super) action: Action,
    pub(super) outcome: EventKind,
    pub(super) is_final: bool,
}

impl Action {
    pub(super) fn writes(&self) -> bool {
        use Action::{Cas, Contains, Elements, Get, Read};
        !matches!(
            self,
            Read(_) | Cas(_, _, false) | Contains(..) | Elements(_) | Get(_)
        )
    }

    /// Returns the function, the argument and the result.
    fn parts(&self) -> (&'static str, Value, Value) {
        match self {
            Action::Read(value) => ("read", Value::Null, json!(value)),
            Action::Write(value) => ("write", json!(value), Value::Null),
            Action::Cas(expect, new, swapped) => ("cas", json!([expect, new]), json!(swapped)),
            Action::Add(element) => ("add", json!(element), Value::Null),
            Action::Remove(element) => ("remove", json!(element), Value::Null),
            Action::Contains(element, is) => ("contains", json!(element), json!(is)),
            Action::Elements(all) => ("read", Value::Null, json!(all)),
            Action::Put(text) => ("put", json!(text), Value::Null),
            Action::Append(text) => ("append", json!(text), Value::Null),
            Action::Get(text) => ("get", Value::Null, json!(text)),
        }
    }
}

pub(super) fn checker(model: ModelName, level: Option<Level>) -> Checker {
    let mut options = CheckOptions::default();
    options.level = level;
    Checker::new(model, &options).unwrap()
}

/// Checks `ops`, which do not overlap. The budget leaves nothing for the general search.
pub(super) fn check(ops: &[Op], model: ModelName, level: Level) -> Finding {
    let mut checker = checker(model, Some(level));
    for (at, op) in ops.iter().enumerate() {
        let (f, argument, result) = op.action.parts();
        let mut event = event(op.process, f, op.key, argument);
        event.phase = op.is_final.then(|| "final".to_owned());
        (event.index, event.time) = (2 * at as u64, Time(2 * at as u64));
        checker.record(2 * at + 1, &event).unwrap();
        (event.index, event.time) = (event.index + 1, Time(event.index + 1));
        (event.kind, event.value) = (op.outcome, result);
        checker.record(2 * at + 2, &event).unwrap();
    }
    let states = if level == Level::Eventual { 10_000 } else { 1 };
    checker.finish(&Budget::states(states)).finding
}

/// Converts `ops` on registers to a history in which they do not overlap.
pub(super) fn registers(ops: &[Op]) -> History<Keyed<u64, RegisterOp>, RegisterRet> {
    let mut builder = HistoryBuilder::new();
    for (at, one) in (0..).zip(ops) {
        let (op, ret) = match one.action {
            Action::Read(seen) => (RegisterOp::Read, RegisterRet::Value(seen)),
            Action::Write(new) => (RegisterOp::write(new), RegisterRet::Written),
            Action::Cas(expect, new, is) => {
                (RegisterOp::Cas { expect, new }, RegisterRet::Swapped(is))
            }
            _ => panic!("not an operation on a register: {one:?}"),
        };
        let outcome = match one.outcome {
            EventKind::Ok => Outcome::Ok(ret),
            EventKind::Fail => Outcome::Fail(Reason::default()),
            _ => Outcome::Info(Reason::default()),
        };
        builder.begin(one.process, 2 * at, Keyed::new(one.key, op));
        builder.end(one.process, 2 * at + 1, outcome);
    }
    builder.finish()
}

pub(super) fn pick<T: Clone>(items: &[T], random: &mut Random) -> T {
    items[random.index(items.len())].clone()
}

/// Chooses a client and an outcome for `action`. A client gets a new process after a timeout.
pub(super) fn issue(processes: &mut [u64], key: u64, action: Action, random: &mut Random) -> Op {
    let client = random.index(processes.len());
    let outcome = match random.below(16) {
        0 | 1 => EventKind::Info,
        2 => EventKind::Fail,
        _ => EventKind::Ok,
    };
    let process = processes[client];
    processes[client] += 10 * u64::from(outcome == EventKind::Info);
    // The request of an indeterminate compare-and-set may have succeeded.
    let action = match action {
        Action::Cas(expect, new, _) if outcome != EventKind::Ok => Action::Cas(expect, new, true),
        action => action,
    };
    Op {
        process,
        key,
        action,
        outcome,
        is_final: false,
    }
}

/// Returns a few operations on registers or sets, whose results are arbitrary among the values that
/// were written so far, and rarely the next one. Unless `is_unique`, values repeat and are deleted.
pub(super) fn random_ops(model: ModelName, is_unique: bool, random: &mut Random) -> Vec<Op> {
    let mut processes = Vec::from_iter(0..2 + random.below(2));
    let (keys, is_set) = (1 + random.below(2), model == ModelName::Set);
    let mut ops: Vec<Op> = Vec::new();
    for next in (1..).take(usize::try_from(4 + random.below(7)).unwrap()) {
        let key = random.below(keys);
        let written = ops.iter().filter(|op| op.key == key);
        let written = written.filter_map(|op| match op.action {
            Action::Write(Some(new)) | Action::Cas(_, new, true) | Action::Add(new) => Some(new),
            _ => None,
        });
        let mut values = Vec::from_iter(written.chain(random.chance(20).then_some(next + 1)));
        values.sort_unstable();
        values.dedup();
        let recent = Vec::from_iter(values.iter().rev().copied().map(Some).chain([None]).take(3));
        let seen = pick(&recent, random);
        let new = seen
            .filter(|_| !is_unique && random.chance(3))
            .unwrap_or(next);
        let action = match (is_set, random.below(10)) {
            (true, 0) if !is_unique => Action::Remove(seen.unwrap_or(next)),
            (true, 0..4) => Action::Add(new),
            (true, 4) => Action::Contains(seen.unwrap_or(next), seen.is_some() && random.chance(2)),
            (true, _) => {
                Action::Elements(values.into_iter().filter(|_| !random.chance(3)).collect())
            }
            (false, 0) if !is_unique => Action::Write(None),
            (false, 0..4) => Action::Write(Some(new)),
            (false, 4 | 5) => Action::Cas(seen, new, random.chance(2)),
            (false, _) => Action::Read(seen),
        };
        ops.push(issue(&mut processes, key, action, random));
    }
    ops
}
