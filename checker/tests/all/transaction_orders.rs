//! Compares the check for strict serializability with an exhaustive search, on small random
//! histories.
//!
//! The results must agree, unless the checker reports a reason for being undecided.

use std::collections::BTreeMap;

use crate::support::levels::{apply, contents};
use crate::support::serial::{Transactions, invocation_of, is_strictly_serializable};
use crate::support::{Random, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::transaction::{Elements, Kind, Name, Step, check_strict};

/// A transaction that runs from `from` to `to` and takes effect at `point`. An `outcome` of 0 is a
/// failure, 1 is indeterminate, and any other value is a success.
struct PlannedTransaction {
    process: u64,
    from: u64,
    to: u64,
    point: u64,
    steps: Vec<Step>,
    outcome: u64,
}

fn planned(kind: Kind, random: &mut Random) -> Vec<PlannedTransaction> {
    let mut all = Vec::new();
    let mut value = 0;
    for process in 0..1 + random.below(4) {
        let mut at = random.below(40);
        for _ in 0..1 + random.below(2) {
            let (from, to) = (at, at + 5 + random.below(60));
            at = to + 1 + random.below(20);
            let steps = (0..1 + random.below(4)).map(|_| {
                let name = Name::Number(i64::try_from(random.below(2)).unwrap());
                if random.below(2) == 0 {
                    return Step::Read(name, None);
                }
                // Occasionally write a value twice.
                value += i64::from(!random.chance(60));
                match kind {
                    Kind::ListAppend => Step::Append(name, value),
                    Kind::RwRegister => Step::Write(name, value),
                }
            });
            let steps = steps.collect();
            let outcome = random.below(10);
            let point = from + random.below(to - from);
            all.push(PlannedTransaction {
                process,
                from,
                to,
                point,
                steps,
                outcome,
            });
            if outcome == 1 {
                break; // An indeterminate transaction retires its process.
            }
        }
    }
    all
}

/// Executes the transactions serially, and records the results of their reads.
fn perform(all: &mut [PlannedTransaction], random: &mut Random) {
    let mut state: BTreeMap<Name, Vec<i64>> = BTreeMap::new();
    let mut order: Vec<usize> = (0..all.len()).collect();
    order.sort_by_key(|at| all[*at].point);
    for at in order {
        let transaction = &mut all[at];
        let happens = match transaction.outcome {
            0 => false,
            1 => random.chance(2),
            _ => true,
        };
        let mut next = state.clone();
        for step in &mut transaction.steps {
            apply(&mut next, step);
            if let Step::Read(name, seen) = step {
                *seen = Some(contents(&next, name).into_iter().collect());
            }
        }
        if happens {
            state = next;
        }
    }
}

/// Corrupts the result of one random read.
fn corrupt_read(kind: Kind, all: &mut [PlannedTransaction], random: &mut Random) {
    let steps = all
        .iter_mut()
        .flat_map(|transaction| &mut transaction.steps);
    let mut reads: Vec<&mut Elements> = steps
        .filter_map(|step| match step {
            Step::Read(_, seen) => seen.as_mut(),
            _ => None,
        })
        .collect();
    if reads.is_empty() {
        return;
    }
    let at = usize::try_from(random.below(reads.len() as u64)).unwrap();
    let mut values: Vec<i64> = reads[at].iter().collect();
    let other = i64::try_from(random.below(9)).unwrap();
    let position = usize::try_from(random.below(values.len() as u64 + 1)).unwrap();
    match (kind, random.below(4)) {
        (Kind::RwRegister, 0) => values.clear(),
        (Kind::RwRegister, _) => values = vec![other],
        (_, 0) => values.truncate(position),
        (_, 1) => values.insert(position, other),
        (_, 2) if position < values.len() => {
            values.remove(position);
        }
        _ if position > 1 => values.swap(0, position - 1),
        _ => values.push(other),
    }
    *reads[at] = values.into_iter().collect();
}

fn history(kind: Kind, seed: u64) -> Transactions {
    let mut random = Random(seed);
    let mut all = planned(kind, &mut random);
    perform(&mut all, &mut random);
    for _ in 0..random.below(3) {
        corrupt_read(kind, &mut all, &mut random);
    }
    let mut builder = HistoryBuilder::new();
    for one in all {
        let (process, from, to) = (Process(one.process), Time(one.from), Time(one.to));
        let outcome = match one.outcome {
            0 => Outcome::Fail(Reason::default()),
            1 => Outcome::Info(Reason::default()),
            _ => Outcome::Ok(one.steps.clone()),
        };
        builder
            .invoke(process, from, invocation_of(&one.steps))
            .unwrap();
        builder.complete(process, to, outcome).unwrap();
    }
    builder.finish()
}

/// The numbers of histories that the exhaustive search accepts and rejects, and that the checker
/// leaves undecided.
#[derive(Debug, Default)]
struct Counts {
    good: u64,
    bad: u64,
    undecided: u64,
}

fn compare(kind: Kind) {
    let mut counts = Counts::default();
    for seed in seeds(0..30_000) {
        let history = history(kind, seed);
        let is_good = is_strictly_serializable(kind, &history);
        let finding = check_strict(kind, &history, &Budget::default());
        for anomaly in &finding.anomalies {
            let mut edges = anomaly.details["edges"].as_array().into_iter().flatten();
            let is_explained = edges.all(|edge| edge["reason"] != "unexplained");
            assert!(is_explained, "seed {seed}: {anomaly:#?} of {history:#?}");
        }
        counts.good += u64::from(is_good);
        counts.bad += u64::from(!is_good);
        match finding.validity {
            Validity::Invalid => {
                assert!(!is_good, "seed {seed}: {finding:#?} of {history:#?}");
            }
            Validity::Unknown => {
                assert!(
                    finding.details["undecided"][0].is_object(),
                    "seed {seed}: {finding:#?}"
                );
                counts.undecided += 1;
            }
            Validity::Valid => {
                assert!(is_good, "seed {seed}: missed a violation in {history:#?}");
            }
        }
    }
    println!("{kind:?}: {counts:?}");
    assert!(
        counts.good > 0 && counts.bad > 0 && counts.undecided > 0,
        "{counts:?}"
    );
}

#[test]
fn list_verdicts_match_exhaustive_search() {
    compare(Kind::ListAppend);
}

#[test]
fn register_verdicts_match_exhaustive_search() {
    compare(Kind::RwRegister);
}
