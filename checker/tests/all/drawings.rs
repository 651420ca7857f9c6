//! Tests the diagrams in `tests/corpus`: each has the result that its name says, and each violation
//! has a minimal explanation.
//!
//! `name.ok.txt` and `name.bad.txt` are a valid history and a similar invalid one.
//! `name.expected.txt` is the expected explanation of the invalid one; `INSTA_UPDATE=always`
//! regenerates it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::support::{
    Reader, TestModel, assert_golden, assert_minimal, exhaustive, parse_diagram_with, replays,
    value,
};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Time;
use ordeal_checker::linearizability::{Decision, OperationSummary, check};
use ordeal_checker::model::{
    AnyOf, AppendOp, AppendRet, AppendString, CasRegister, Counter, CounterOp, CounterRet,
    FencedLock, FifoQueue, LockOp, LockRet, Mutex, Registers, RegistersOp, SequenceOp, SequenceRet,
    Set, SetOp, SetRet, Stack,
};

/// The number of pairs of histories in each directory.
const PAIRS: [(&str, usize); 11] = [
    ("cas-register", 4),
    ("counter", 2),
    ("fenced-lock", 3),
    ("kv", 4),
    ("mutex", 2),
    ("queue", 5),
    ("register", 8),
    ("registers", 3),
    ("set", 3),
    ("stack", 2),
    ("stutter", 2),
];

fn corpus() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/corpus")
}

/// Locates an operation by its columns in the diagram.
fn columns(operation: &OperationSummary) -> String {
    match operation.returned {
        Some(Time(returned)) => format!("{} to {returned}", operation.invoked.0),
        None => format!("from {}", operation.invoked.0),
    }
}

fn check_corpus<M: TestModel>(directory: &str, model: &M, read: Reader<M::Op, M::Ret>) {
    let mut stems = [BTreeSet::new(), BTreeSet::new()];
    for entry in fs::read_dir(corpus().join(directory)).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let (stem, is_ok) = match (name.strip_suffix(".ok.txt"), name.strip_suffix(".bad.txt")) {
            (Some(stem), _) => (stem, true),
            (_, Some(stem)) => (stem, false),
            _ => continue,
        };
        stems[usize::from(is_ok)].insert(stem.to_owned());
        let name = format!("{directory}/{name}");
        let history = parse_diagram_with(&fs::read_to_string(&path).unwrap(), read);
        let verdict = check(model, &history, &Budget::default());
        assert_eq!(
            exhaustive(model, &history),
            is_ok,
            "{name}: exhaustive search"
        );
        match &verdict.keys[0].decision {
            Decision::Valid { order } if is_ok => {
                assert!(replays(model, &history, order), "{name}: {order:?}");
            }
            Decision::Invalid(contradiction) if !is_ok => {
                assert_minimal(model, &history, contradiction, &name);
                assert_golden(&path, &verdict.explain_by(&columns).unwrap());
            }
            decision => panic!("{name}: {decision:?}"),
        }
    }
    assert_eq!(
        stems[0], stems[1],
        "{directory}: every valid history must have an invalid counterpart"
    );
    let expected = PAIRS.iter().find(|(name, _)| *name == directory).unwrap().1;
    assert_eq!(stems[0].len(), expected, "{directory}");
}

#[test]
fn register_corpus() {
    check_corpus("register", &CasRegister, crate::support::register);
    check_corpus("cas-register", &CasRegister, crate::support::register);
}

#[test]
fn string_corpus() {
    check_corpus("kv", &AppendString, |label, _| {
        match label.split(' ').collect::<Vec<_>>()[..] {
            ["get", "→", "nil"] => (AppendOp::Get, AppendRet::Value(String::new())),
            ["get", "→", seen] => (AppendOp::Get, AppendRet::Value(seen.into())),
            ["put", new] => (AppendOp::Put(new.into()), AppendRet::Done),
            ["append", end] => (AppendOp::Append(end.into()), AppendRet::Done),
            _ => panic!("not an operation: {label}"),
        }
    });
}

#[test]
fn set_corpus() {
    check_corpus("set", &Set, |label, _| {
        let label = label.replace(['{', '}'], " ");
        match label.split_whitespace().collect::<Vec<_>>()[..] {
            ["add", element] => (SetOp::Add(element.parse().unwrap()), SetRet::Done),
            ["remove", element] => (SetOp::Remove(element.parse().unwrap()), SetRet::Done),
            ["contains", element, "→", is] => {
                let op = SetOp::Contains(element.parse().unwrap());
                (op, SetRet::Is(is == "yes"))
            }
            ["read", "→", ref seen @ ..] => {
                let seen = seen.iter().map(|element| element.parse().unwrap());
                (SetOp::Read, SetRet::Elements(seen.collect()))
            }
            _ => panic!("not an operation: {label}"),
        }
    });
}

fn sequence(label: &str, _: u64) -> (SequenceOp, SequenceRet) {
    match label.split(' ').collect::<Vec<_>>()[..] {
        ["enqueue" | "push", new] => (SequenceOp::Put(value(new).unwrap()), SequenceRet::Done),
        ["dequeue" | "pop", "→", taken] => (SequenceOp::Take, SequenceRet::Taken(value(taken))),
        ["dequeue" | "pop"] => (SequenceOp::Take, SequenceRet::Taken(None)),
        _ => panic!("not an operation: {label}"),
    }
}

#[test]
fn queue_and_stack_corpus() {
    check_corpus("queue", &FifoQueue, sequence);
    check_corpus("stack", &Stack, sequence);
}

fn counter(label: &str, _: u64) -> (CounterOp, CounterRet) {
    match label.split(' ').collect::<Vec<_>>()[..] {
        ["add", by] => (CounterOp::Add(by.parse().unwrap()), CounterRet::Added),
        ["read", "→", seen] => (CounterOp::Read, CounterRet::Value(seen.parse().unwrap())),
        _ => panic!("not an operation: {label}"),
    }
}

#[test]
fn counter_corpus() {
    check_corpus("counter", &Counter, counter);
    check_corpus("stutter", &AnyOf(crate::support::Stutter), counter);
}

fn lock(label: &str, client: u64) -> (LockOp, LockRet) {
    match label.split(' ').collect::<Vec<_>>()[..] {
        ["acquire"] => (LockOp::Acquire(client), LockRet::Done(None)),
        ["acquire", "→", token] => (
            LockOp::Acquire(client),
            LockRet::Done(Some(token.parse().unwrap())),
        ),
        ["release"] => (LockOp::Release(client), LockRet::Done(None)),
        _ => panic!("not an operation: {label}"),
    }
}

#[test]
fn lock_corpus() {
    check_corpus("mutex", &Mutex, lock);
    check_corpus("fenced-lock", &FencedLock, lock);
}

#[test]
fn register_transaction_corpus() {
    check_corpus("registers", &Registers, |label, _| {
        let (mut steps, mut seen) = (Vec::new(), Vec::new());
        let name = |name: &str| i64::from(name == "y");
        for step in label.split(' ') {
            if let Some((register, new)) = step.split_once('=') {
                steps.push(RegistersOp::Write(name(register), new.parse().unwrap()));
            } else {
                let (register, read) = step.split_once('→').expect("x→1 or x=1");
                steps.push(RegistersOp::Read(name(register)));
                seen.push(value(read));
            }
        }
        (steps, seen)
    });
}

#[test]
fn anomaly_identifies_processes_and_times() {
    let history =
        crate::support::parse_diagram(include_str!("../corpus/register/stale-read.bad.txt"));
    let finding = check(&CasRegister, &history, &Budget::default()).to_finding();
    assert_eq!(finding.validity, Validity::Invalid);
    let details = &finding.anomalies[0].details;
    let (read, write) = (&details["blocked"][0], &details["last_write"]);
    assert_eq!(
        [&read["process"], &read["invoked"], &read["completed"]],
        [3, 34, 49]
    );
    assert_eq!(
        [&write["process"], &write["invoked"], &write["completed"]],
        [2, 17, 31]
    );
    assert_eq!(details["state"], "2");
    assert_eq!(finding.anomalies[0].events, [2, 1, 0]);
}

#[test]
fn exhausted_budget_is_unknown() {
    // Writing one value twice disables the zone algorithm, which needs no budget.
    let history = crate::support::parse_diagram(
        "p1 ├── write 1 ──────────────┤
p2  ├── write 2 ─────────────┤
p3   ├── write 1 ────────────┤
p4     ├── read → 2 ──┤ ├── read → 1 ──┤",
    );
    let verdict = check(&CasRegister, &history, &Budget::states(1));
    assert_eq!(verdict.validity(), Validity::Unknown);
    assert!(matches!(verdict.keys[0].decision, Decision::Unknown(_)));
    assert_eq!(
        check(&CasRegister, &history, &Budget::default()).validity(),
        Validity::Valid
    );
}
