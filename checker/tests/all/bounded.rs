//! Violations in long histories get short explanations within a bounded budget.

use std::collections::{BTreeSet, VecDeque};

use ordeal_checker::budget::Budget;
use ordeal_checker::history::{History, HistoryBuilder, Outcome, Reason};
use ordeal_checker::linearizability::{Contradiction, Decision, check};
use ordeal_checker::model::{FifoQueue, Model, SequenceOp, SequenceRet, Set, SetOp, SetRet};

use crate::support::{Record, sequential};

fn contradiction<M: Model>(model: &M, history: &History<M::Op, M::Ret>) -> (Contradiction, String) {
    let verdict = check(model, history, &Budget::default());
    let explanation = verdict.explain().expect("a violation has an explanation");
    let again = check(model, history, &Budget::default());
    assert_eq!(verdict, again, "the explanation must be deterministic");
    match verdict.keys.into_iter().next().unwrap().decision {
        Decision::Invalid(contradiction) => (contradiction, explanation),
        other => panic!("{other:?}"),
    }
}

/// Enqueues and dequeues `count` values, then dequeues the first value again.
fn twice(count: i64) -> History<SequenceOp, SequenceRet> {
    let mut operations: Vec<_> = (0..count)
        .map(|value| (SequenceOp::Put(value), SequenceRet::Done))
        .collect();
    operations.extend((0..count).map(|value| (SequenceOp::Take, SequenceRet::Taken(Some(value)))));
    operations.push((SequenceOp::Take, SequenceRet::Taken(Some(0))));
    sequential(&operations)
}

#[test]
fn duplicate_dequeue_is_isolated_in_long_history() {
    for count in [100, 10_000] {
        let (contradiction, explanation) = contradiction(&FifoQueue, &twice(count));
        let ids: Vec<usize> = contradiction
            .minimal
            .iter()
            .map(|op| op.operation.0)
            .collect();
        let count = usize::try_from(count).unwrap();
        assert!(
            ids.iter().all(|id| [0, count, 2 * count].contains(id)),
            "{explanation}"
        );
        assert!((2..=3).contains(&ids.len()), "{explanation}");
        assert!(
            contradiction.is_minimal && contradiction.is_whole,
            "{explanation}"
        );
    }
}

/// Returns a sequential queue history in which the operations `unknown` are indeterminate, and the
/// last dequeue returns the second value instead of the first.
fn wrong_at_last(values: i64, unknown: &[u64]) -> History<SequenceOp, SequenceRet> {
    let (mut builder, mut held, mut next) = (HistoryBuilder::new(), VecDeque::new(), 0);
    for at in 0..538 {
        let (op, ret) = match at {
            537 => (SequenceOp::Take, SequenceRet::Taken(Some(held[1]))),
            at if at < 8 || at % 2 == 0 => {
                held.push_back(next % values);
                next += 1;
                (SequenceOp::Put((next - 1) % values), SequenceRet::Done)
            }
            _ => (SequenceOp::Take, SequenceRet::Taken(held.pop_front())),
        };
        builder.begin(at, 2 * at, op);
        let outcome = if unknown.contains(&at) {
            Outcome::Info(Reason::default())
        } else {
            Outcome::Ok(ret)
        };
        builder.end(at, 2 * at + 1, outcome);
    }
    builder.finish()
}

#[test]
#[ignore = "takes 20 s"]
fn unminimized_violation_names_the_blocked_operation() {
    for (values, unknown) in [(7, &[][..]), (1_000, &[101, 201, 301])] {
        let history = wrong_at_last(values, unknown);
        let (contradiction, explanation) = contradiction(&FifoQueue, &history);
        let stuck = contradiction.prefix.stuck.iter();
        let stuck: Vec<usize> = stuck.map(|stuck| stuck.telling.operation.0).collect();
        assert_eq!(stuck, [537], "{explanation}");
        insta::assert_snapshot!(format!("unminimized_queue_of_{values}_values"), explanation);
        assert!(explanation.lines().count() < 12, "{explanation}");
    }
}

/// Alternates adds and reads. Element 17 is missing from every read.
fn lost(count: i64) -> History<SetOp, SetRet> {
    let (mut operations, mut there) = (Vec::new(), BTreeSet::new());
    for element in 0..count {
        operations.push((SetOp::Add(element), SetRet::Done));
        if element != 17 {
            there.insert(element);
        }
        operations.push((SetOp::Read, SetRet::Elements(there.clone())));
    }
    sequential(&operations)
}

#[test]
fn lost_element_of_large_set_is_named() {
    for count in [20, 300] {
        let (contradiction, explanation) = contradiction(&Set, &lost(count));
        assert_eq!(contradiction.minimal.len(), 2, "{explanation}");
        assert_eq!(
            contradiction.minimal[0].operation.0,
            2 * 17,
            "{explanation}"
        );
        assert!(
            contradiction.is_minimal && contradiction.is_whole,
            "{explanation}"
        );
        insta::assert_snapshot!(format!("lost_element_of_{count}"), explanation);
    }
}

#[test]
fn incomparable_reads_are_projected_onto_two_elements() {
    let mut builder = HistoryBuilder::new();
    for element in 0..40_i64 {
        builder.begin(element.cast_unsigned(), 1, SetOp::Add(element));
    }
    for (process, missing) in [(100, 3), (101, 5)] {
        builder.begin(process, 2, SetOp::Read);
        let seen = (0..40).filter(|element| *element != missing).collect();
        let seen = Outcome::Ok(SetRet::Elements(seen));
        builder.end(process, 3, seen);
    }
    for process in 0..40 {
        builder.end(process, 4, Outcome::Ok(SetRet::Done));
    }
    let (contradiction, explanation) = contradiction(&Set, &builder.finish());
    assert_eq!(contradiction.minimal.len(), 2, "{explanation}");
    insta::assert_snapshot!(explanation);
}

#[test]
fn queue_conflict_set_needs_no_search_budget() {
    let budget = Budget::states(1);
    let verdict = check(&FifoQueue, &twice(200), &budget);
    let Decision::Invalid(contradiction) = &verdict.keys[0].decision else {
        panic!("the queue algorithm needs no search budget");
    };
    let explanation = verdict.explain().unwrap();
    assert!(
        contradiction.minimal.len() <= 3,
        "expected the queue algorithm's conflict set: {explanation}"
    );
}
