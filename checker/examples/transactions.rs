//! Checks list-append transactions for strict serializability, and finds a read skew.
//!
//! Run it with `cargo run --example transactions`.

use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{HistoryBuilder, MalformedHistory, Outcome, Process, Time};
use ordeal_checker::transaction::{Elements, Kind, Name, Step, check_strict};

fn append(list: &str, value: i64) -> Step {
    Step::Append(Name::Word(list.into()), value)
}

fn read(list: &str, seen: &[i64]) -> Step {
    Step::Read(Name::Word(list.into()), Some(Elements::from(seen)))
}

/// Returns `step` as it appears in an invocation, before the result of a read is known.
fn without_result(step: &Step) -> Step {
    match step {
        Step::Read(list, _) => Step::Read(list.clone(), None),
        write => write.clone(),
    }
}

/// Checks a history in which one transaction appends to `x` and `y`, a concurrent one reads
/// `seen_in_x` and `seen_in_y`, and a third reads both lists afterward.
fn check_reads(seen_in_x: &[i64], seen_in_y: &[i64]) -> Result<Finding, MalformedHistory> {
    let transactions = [
        (1, 9, vec![append("x", 1), append("y", 1)]),
        (1, 9, vec![read("x", seen_in_x), read("y", seen_in_y)]),
        (10, 11, vec![read("x", &[1]), read("y", &[1])]),
    ];
    let mut history = HistoryBuilder::new();
    for (process, (from, to, steps)) in (1..).zip(transactions) {
        let invocation = steps.iter().map(without_result).collect();
        history.invoke(Process(process), Time(from), invocation)?;
        history.complete(Process(process), Time(to), Outcome::Ok(steps))?;
    }
    Ok(check_strict(
        Kind::ListAppend,
        &history.finish(),
        &Budget::default(),
    ))
}

fn main() -> Result<(), MalformedHistory> {
    for (x, y) in [(&[1][..], &[1][..]), (&[], &[]), (&[1], &[])] {
        let finding = check_reads(x, y)?;
        println!("x {x:?}, y {y:?}: {}", finding.details);
        for anomaly in &finding.anomalies {
            println!("{}", anomaly.details);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(seen_in_x: &[i64], seen_in_y: &[i64]) -> Vec<String> {
        let anomalies = check_reads(seen_in_x, seen_in_y).unwrap().anomalies;
        anomalies.into_iter().map(|anomaly| anomaly.kind).collect()
    }

    #[test]
    fn seeing_both_appends_or_neither_is_valid() {
        assert!(kinds(&[1], &[1]).is_empty());
        assert!(kinds(&[], &[]).is_empty());
    }

    #[test]
    fn seeing_one_append_is_read_skew() {
        assert_eq!(kinds(&[1], &[]), ["G-single"]);
        assert_eq!(kinds(&[], &[1]), ["G-single"]);
    }
}
