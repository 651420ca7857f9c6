//! Defines a deterministic and a nondeterministic model: `cargo run --example custom_model`

use ordeal_checker::budget::Budget;
use ordeal_checker::history::{History, HistoryBuilder, MalformedHistory, Outcome, Process, Time};
use ordeal_checker::linearizability::{Linearizability, check};
use ordeal_checker::model::{AnyOf, Model, Nondeterministic};

/// A deterministic model that issues 0, 1, 2, … for each sequence name, each number exactly once.
struct Sequencer;

impl Model for Sequencer {
    type Op = &'static str; // the name of the sequence
    type Ret = u64;
    type State = u64; // the next number
    type Key = &'static str;

    fn init(&self) -> u64 {
        0
    }
    fn step(&self, next: &u64, _: &&'static str, issued: Option<&u64>) -> Option<u64> {
        issued
            .is_none_or(|issued| issued == next)
            .then_some(next + 1)
    }
    fn key(&self, name: &&'static str) -> &'static str {
        name // sequences are independent, so each is checked separately
    }
}

/// A nondeterministic model: a counter whose client retries after a timeout, so that an addition
/// may be applied twice.
struct AtLeastOnce;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Request {
    Add(i64),
    Read,
}

impl Nondeterministic for AtLeastOnce {
    type Op = Request;
    type Ret = Option<i64>; // the value of a read
    type State = i64;
    type Key = ();

    fn init(&self) -> Vec<i64> {
        vec![0]
    }
    fn step(&self, sum: &i64, request: &Request, ret: Option<&Option<i64>>) -> Vec<i64> {
        match (request, ret) {
            (Request::Add(by), _) => vec![sum + by, sum + 2 * by],
            (Request::Read, Some(Some(seen))) if seen != sum => vec![],
            (Request::Read, _) => vec![*sum],
        }
    }
    fn key(&self, _: &Request) {}
}

/// Builds a history in which `operations` run one after another.
fn sequential_history<O, R>(
    operations: impl IntoIterator<Item = (O, R)>,
) -> Result<History<O, R>, MalformedHistory> {
    let mut history = HistoryBuilder::new();
    for (index, (op, ret)) in (1..).zip(operations) {
        let at = index * 1_000_000;
        history.invoke(Process(index), Time(at), op)?;
        history.complete(Process(index), Time(at + 500_000), Outcome::Ok(ret))?;
    }
    Ok(history.finish())
}

fn check_sequencer(numbers: [(&'static str, u64); 3]) -> Result<Linearizability, MalformedHistory> {
    Ok(check(
        &Sequencer,
        &sequential_history(numbers)?,
        &Budget::default(),
    ))
}

fn check_counter(sums: [i64; 2]) -> Result<Linearizability, MalformedHistory> {
    let reads = sums.map(|sum| (Request::Read, Some(sum)));
    let history = sequential_history([(Request::Add(1), None)].into_iter().chain(reads))?;
    Ok(check(&AnyOf(AtLeastOnce), &history, &Budget::default()))
}

fn main() -> Result<(), MalformedHistory> {
    let verdicts = [
        check_sequencer([("a", 0), ("b", 0), ("a", 1)])?,
        check_sequencer([("a", 0), ("b", 0), ("a", 0)])?,
        check_counter([2, 2])?,
        check_counter([2, 1])?,
    ];
    for verdict in verdicts {
        println!("{}", verdict.to_finding().details);
        println!("{}", verdict.explain().unwrap_or_default());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_checker::finding::Validity;
    use ordeal_checker::linearizability::KeyVerdict;

    #[test]
    fn each_sequence_issues_a_number_once() {
        let valid = check_sequencer([("a", 0), ("b", 0), ("a", 1)]).unwrap();
        assert_eq!(valid.validity(), Validity::Valid);
        let twice = check_sequencer([("a", 0), ("b", 0), ("a", 0)]).unwrap();
        let verdicts: Vec<_> = twice.keys.iter().map(KeyVerdict::validity).collect();
        assert_eq!(verdicts, [Validity::Invalid, Validity::Valid]);
    }

    #[test]
    fn retried_addition_applies_once_or_twice() {
        assert_eq!(check_counter([2, 2]).unwrap().validity(), Validity::Valid);
        assert_eq!(check_counter([1, 1]).unwrap().validity(), Validity::Valid);
        assert_eq!(check_counter([2, 1]).unwrap().validity(), Validity::Invalid);
        assert_eq!(check_counter([3, 3]).unwrap().validity(), Validity::Invalid);
    }
}
