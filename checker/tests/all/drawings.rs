//! Tests the diagrams in `tests/corpus`: each has the result that its name says, and each violation
//! has a minimal explanation.
//!
//! `name.ok.txt` and `name.bad.txt` are a valid history and a similar invalid one.
//! `name.expected.txt` is the expected explanation of the invalid one; `INSTA_UPDATE=always`
//! regenerates it.

use std::fs;

use crate::support::{
    Reader, TestModel, assert_golden, assert_minimal, diagrams, exhaustive, parse_diagram_with,
    replays, value,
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

/// Locates an operation by its columns in the diagram.
fn columns(operation: &OperationSummary) -> String {
    match operation.returned {
        Some(Time(returned)) => format!("{} to {returned}", operation.invoked.0),
        None => format!("from {}", operation.invoked.0),
    }
}

/// Checks the diagrams in `directory`, which has `pairs` pairs of them.
fn check_corpus<M: TestModel>(
    directory: &str,
    pairs: usize,
    model: &M,
    read: Reader<M::Op, M::Ret>,
) {
    for (_, path, is_ok) in diagrams(directory, pairs) {
        let name = path.display().to_string();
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
}

#[test]
fn register_corpus() {
    check_corpus("register", 8, &CasRegister, crate::support::register);
    check_corpus("cas-register", 4, &CasRegister, crate::support::register);
}

#[test]
fn string_corpus() {
    check_corpus("kv", 4, &AppendString, |label, _| {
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
    check_corpus("set", 3, &Set, |label, _| {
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
    check_corpus("queue", 5, &FifoQueue, sequence);
    check_corpus("stack", 2, &Stack, sequence);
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
    check_corpus("counter", 2, &Counter, counter);
    check_corpus("stutter", 2, &AnyOf(crate::support::Stutter), counter);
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
    check_corpus("mutex", 2, &Mutex, lock);
    check_corpus("fenced-lock", 3, &FencedLock, lock);
}

#[test]
fn register_transaction_corpus() {
    check_corpus("registers", 3, &Registers, |label, _| {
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
