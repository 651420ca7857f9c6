//! Compares the sequential consistency checker with an exhaustive search, and tests that level on
//! files.

use std::collections::BTreeMap;

use crate::history_file::{check_at, edn, script};
use crate::support::{Random, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::check::Level;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{History, HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::model::{CasRegister, Keyed, Model, PerKey, RegisterOp, RegisterRet};
use ordeal_checker::sequential::{Decision, check};

type Op = Keyed<u8, RegisterOp>;
type Registers = History<Op, RegisterRet>;

/// Returns a random operation and a plausible result for a register that has held `values`, and
/// appends any value that the operation writes.
fn random_operation(
    values: &mut Vec<Option<i64>>,
    random: &mut Random,
) -> (RegisterOp, RegisterRet) {
    let last = values.last().copied().flatten();
    let new = i64::try_from(random.below(3)).unwrap();
    match random.below(5) {
        0 | 1 => {
            values.push(Some(new));
            (RegisterOp::Write(new), RegisterRet::Written)
        }
        2 => {
            let swaps = last == Some(new);
            if swaps {
                values.push(Some(new + 1));
            }
            let op = RegisterOp::Cas {
                expect: Some(new),
                new: new + 1,
            };
            (op, RegisterRet::Swapped(swaps))
        }
        _ => {
            let back = random.below(values.len().min(3) as u64);
            let back = usize::try_from(back).unwrap();
            let seen = values[values.len() - 1 - back];
            (RegisterOp::Read, RegisterRet::Value(seen))
        }
    }
}

/// Generates non-overlapping operations on two registers, with reads that may be stale.
fn history(seed: u64) -> Registers {
    let mut random = Random(seed);
    let mut builder = HistoryBuilder::new();
    let mut held = [vec![None], vec![None]];
    let mut processes: Vec<u64> = (0..2 + random.below(2)).collect();
    for at in 0..3 + random.below(5) {
        if processes.is_empty() {
            break;
        }
        let index = usize::try_from(random.below(processes.len() as u64)).unwrap();
        let (process, key) = (processes[index], u8::try_from(random.below(2)).unwrap());
        let (op, ret) = random_operation(&mut held[usize::from(key)], &mut random);
        let outcome = match random.below(10) {
            0 => Outcome::Info(Reason::default()),
            1 => Outcome::Fail(Reason::default()),
            _ => Outcome::Ok(ret),
        };
        if outcome.is_info() {
            processes.swap_remove(index);
        }
        let (process, op) = (Process(process), Keyed::new(key, op));
        builder.invoke(process, Time(2 * at), op).unwrap();
        builder
            .complete(process, Time(2 * at + 1), outcome)
            .unwrap();
    }
    builder.finish()
}

/// Returns true if some order that preserves each process's order is valid and starts with `done`.
fn exhaustive(model: &PerKey<u8, CasRegister>, history: &Registers, done: &mut Vec<usize>) -> bool {
    let all = history.operations();
    let remaining: Vec<usize> = (0..all.len()).filter(|at| !done.contains(at)).collect();
    if remaining.iter().all(|at| all[*at].outcome().ok().is_none()) {
        return true;
    }
    remaining.iter().any(|at| {
        let next = &all[*at];
        let is_later = remaining.iter().any(|other| {
            let other = &all[*other];
            let may_apply = !matches!(other.outcome(), Outcome::Fail(_));
            may_apply && other.process() == next.process() && other.id() < next.id()
        });
        if is_later || matches!(next.outcome(), Outcome::Fail(_)) {
            return false;
        }
        done.push(*at);
        let is_valid = replays(model, history, done) && exhaustive(model, history, done);
        done.pop();
        is_valid
    })
}

/// Returns true if executing the operations in `order` produces their recorded results.
fn replays(model: &PerKey<u8, CasRegister>, history: &Registers, order: &[usize]) -> bool {
    let mut states = BTreeMap::new();
    order.iter().all(|at| {
        let operation = &history.operations()[*at];
        let key = model.key(operation.op());
        let state = states.remove(&key).unwrap_or_else(|| model.init());
        let next = model.step(&state, operation.op(), operation.outcome().ok());
        let is_valid = next.is_some();
        states.extend(next.map(|next| (key, next)));
        is_valid
    })
}

#[test]
fn sequential_check_matches_exhaustive_search() {
    let model = PerKey::new(CasRegister);
    let mut counts = [0; 2];
    for seed in seeds(0..40_000) {
        let history = history(seed);
        let is_valid = exhaustive(&model, &history, &mut Vec::new());
        counts[usize::from(is_valid)] += 1;
        match check(&model, &history, &Budget::default()) {
            Decision::Valid { order } => {
                let order: Vec<usize> = order.iter().map(|id| id.0).collect();
                let is_verified = is_valid && replays(&model, &history, &order);
                assert!(is_verified, "seed {seed}: {history:#?}");
            }
            Decision::Invalid { .. } => assert!(!is_valid, "seed {seed}: {history:#?}"),
            Decision::Unknown => panic!("seed {seed}: ran out of budget: {history:#?}"),
        }
    }
    assert!(counts.iter().all(|count| *count > 100), "{counts:?}");
}

#[test]
fn stale_reads_are_allowed_only_in_order() {
    let check_reads = |first, second| {
        let reads = format!("1 read nil → {first}; 1 read nil → {second}");
        let text = script(&format!("0 write 1 → 1; 0 write 2 → 2; {reads}"));
        check_at(text.as_bytes(), None, Level::Sequential)
    };
    let late = check_reads("1", "2");
    assert_eq!(late.finding.validity, Validity::Valid, "{:?}", late.finding);
    // A history that is also linearizable has the type `linearizable`.
    assert_eq!(late.finding.details["type"], "consistent");
    let back = check_reads("2", "1");
    assert_eq!(back.finding.validity, Validity::Invalid);
    assert_eq!(back.finding.anomalies[0].lines, [7]);
}

/// Each key is sequentially consistent, but the history is not (Herlihy and Wing 1990, section
/// 3.3).
#[test]
fn keys_are_checked_together() {
    let events = [
        "0 write [:x 1] → [:x 1]",
        "0 read [:y nil] → [:y nil]",
        "1 write [:y 1] → [:y 1]",
        "1 read [:x nil] → [:x nil]",
    ];
    let result = check_at(edn(&events).as_bytes(), None, Level::Sequential);
    assert_eq!(result.finding.validity, Validity::Invalid);
    assert_eq!(result.finding.anomalies[0].key, None);
}

#[test]
fn suggests_initial_value_that_explains_violation() {
    let swap = ["0 read nil → 0", "0 cas [0 3] → [0 3]"];
    // With the initial value 0, the first history is linearizable and the second only sequential.
    let late = ["1 read nil → 0"];
    for events in [swap.to_vec(), [&swap[..], &late].concat()] {
        let result = check_at(edn(&events).as_bytes(), None, Level::Sequential);
        assert_eq!(result.finding.validity, Validity::Invalid);
        assert_eq!(result.finding.details["initial_hint"]["value"], 0);
    }
}
