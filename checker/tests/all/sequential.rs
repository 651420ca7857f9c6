//! Sequential consistency against exhaustive search, on many small random histories; and as the
//! level of a file.

use std::collections::BTreeMap;

use crate::history_file::{check_at as answer_at, edn, render as said};
use crate::support::{Random, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::check::Level;
use ordeal_checker::history::{History, HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::model::{CasRegister, Keyed, Model, PerKey, RegisterOp, RegisterRet};
use ordeal_checker::sequential::{Decision, check};
use ordeal_checker::verdict::Validity;

type Op = Keyed<u8, RegisterOp>;
type Registers = History<Op, RegisterRet>;

/// What is asked of a register that held these values one after the other, and a likely answer.
fn asked(values: &mut Vec<Option<i64>>, random: &mut Random) -> (RegisterOp, RegisterRet) {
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

/// Some processes on two registers, one operation after another, of which reads lag behind.
fn history(seed: u64) -> Registers {
    let mut random = Random(seed);
    let mut builder = HistoryBuilder::new();
    let mut held = [vec![None], vec![None]];
    let mut processes: Vec<u64> = (0..2 + random.below(2)).collect();
    for at in 0..3 + random.below(5) {
        if processes.is_empty() {
            break;
        }
        let place = usize::try_from(random.below(processes.len() as u64)).unwrap();
        let (process, key) = (processes[place], u8::try_from(random.below(2)).unwrap());
        let (op, ret) = asked(&mut held[usize::from(key)], &mut random);
        let outcome = match random.below(10) {
            0 => Outcome::Info(Reason::default()),
            1 => Outcome::Fail(Reason::default()),
            _ => Outcome::Ok(ret),
        };
        if outcome.is_info() {
            processes.swap_remove(place);
        }
        let (process, op) = (Process(process), Keyed::new(key, op));
        builder.invoke(process, Time(2 * at), op).unwrap();
        builder
            .complete(process, Time(2 * at + 1), outcome)
            .unwrap();
    }
    builder.finish()
}

/// Tries every order that each process allows.
fn exhaustive(model: &PerKey<u8, CasRegister>, history: &Registers, done: &mut Vec<usize>) -> bool {
    let all = history.operations();
    let left: Vec<usize> = (0..all.len()).filter(|at| !done.contains(at)).collect();
    if left.iter().all(|at| all[*at].outcome().ok().is_none()) {
        return true;
    }
    left.iter().any(|at| {
        let next = &all[*at];
        let is_later = left.iter().any(|other| {
            let other = &all[*other];
            let may_be = !matches!(other.outcome(), Outcome::Fail(_));
            may_be && other.process() == next.process() && other.id() < next.id()
        });
        if is_later || matches!(next.outcome(), Outcome::Fail(_)) {
            return false;
        }
        done.push(*at);
        let is_right = fits(model, history, done) && exhaustive(model, history, done);
        done.pop();
        is_right
    })
}

/// True where those operations, in that order, give what they gave.
fn fits(model: &PerKey<u8, CasRegister>, history: &Registers, order: &[usize]) -> bool {
    let mut states = BTreeMap::new();
    order.iter().all(|at| {
        let operation = &history.operations()[*at];
        let key = model.key(operation.op());
        let state = states.remove(&key).unwrap_or_else(|| model.init());
        let next = model.step(&state, operation.op(), operation.outcome().ok());
        let is_right = next.is_some();
        states.extend(next.map(|next| (key, next)));
        is_right
    })
}

#[test]
fn sequential_consistency_is_that_of_exhaustive_search() {
    let model = PerKey::new(CasRegister);
    let mut counts = [0; 2];
    for seed in seeds(0..20_000) {
        let history = history(seed);
        let is_right = exhaustive(&model, &history, &mut Vec::new());
        counts[usize::from(is_right)] += 1;
        match check(&model, &history, &Budget::default()) {
            Decision::Valid { order } => {
                let order: Vec<usize> = order.iter().map(|id| id.0).collect();
                let is_shown = is_right && fits(&model, &history, &order);
                assert!(is_shown, "seed {seed}: {history:#?}");
            }
            Decision::Invalid { .. } => assert!(!is_right, "seed {seed}: {history:#?}"),
            Decision::Unknown => panic!("seed {seed}: a small one is decided: {history:#?}"),
        }
    }
    assert!(counts.iter().all(|count| *count > 100), "{counts:?}");
}

#[test]
fn a_late_reader_is_sequential_and_one_that_goes_back_is_not() {
    let judged = |first, second| {
        let (first, second) = (format!("1 ok read {first}"), format!("1 ok read {second}"));
        let events = [
            "0 invoke write 1",
            "0 ok write 1",
            "0 invoke write 2",
            "0 ok write 2",
            "1 invoke read nil",
            &first,
            "1 invoke read nil",
            &second,
        ];
        answer_at(edn(&events).as_bytes(), None, Level::Sequential)
    };
    let late = judged("1", "2");
    assert_eq!(late.finding.validity, Validity::Valid, "{}", said(&late));
    assert!(said(&late).contains("not linearizable"), "{}", said(&late));
    let back = judged("2", "1");
    assert_eq!(back.finding.validity, Validity::Invalid);
    assert!(
        said(&back).contains("p1's read → 1 (lines 7 to 8)"),
        "{}",
        said(&back)
    );
}

/// Each key is in order by itself, and both together are not (Herlihy and Wing 1990, section 3.3).
#[test]
fn keys_are_judged_together() {
    let events = [
        "0 invoke write [:x 1]",
        "0 ok write [:x 1]",
        "0 invoke read [:y nil]",
        "0 ok read [:y nil]",
        "1 invoke write [:y 1]",
        "1 ok write [:y 1]",
        "1 invoke read [:x nil]",
        "1 ok read [:x nil]",
    ];
    let answer = answer_at(edn(&events).as_bytes(), None, Level::Sequential);
    assert_eq!(answer.finding.validity, Validity::Invalid);
    assert_eq!(answer.finding.anomalies[0].key, None);
}

#[test]
fn a_first_value_that_would_explain_it_is_told() {
    let swap = [
        "0 invoke read nil",
        "0 ok read 0",
        "0 invoke cas [0 3]",
        "0 ok cas [0 3]",
    ];
    // Linearizable from then on, or only in the order of each client.
    let late = ["1 invoke read nil", "1 ok read 0"];
    for events in [swap.to_vec(), [&swap[..], &late].concat()] {
        let answer = answer_at(edn(&events).as_bytes(), None, Level::Sequential);
        assert_eq!(answer.finding.validity, Validity::Invalid);
        let words = "; a first value of 0 would explain it: --initial 0";
        assert!(said(&answer).contains(words), "{}", said(&answer));
    }
}
