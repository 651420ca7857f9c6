//! The checker decides realistic histories within its budget, and stops when the budget is
//! exhausted.

use std::time::Duration;

use crate::cells::Load;
use crate::support::generator::{HistoryGenerator, each_generator, object, simulate};
use crate::support::{Random, Record, TestModel, size};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{History, HistoryBuilder, Outcome};
use ordeal_checker::linearizability::check;
use ordeal_checker::model::{
    AppendOp, CasRegister, Keyed, PerKey, RegisterOp, RegisterRet, SequenceOp,
};
use ordeal_checker::verdict::Validity;

#[test]
fn key_with_indeterminate_writes_is_decided() {
    let (model, budget) = (PerKey::new(CasRegister), Budget::states(500_000));
    for values in [Some(5), Some(1_000_000)] {
        for (is_violated, expected) in [(false, Validity::Valid), (true, Validity::Invalid)] {
            let load = Load {
                operations: 200,
                clients: 10,
                crash_per_1000: 150,
                keys: 1,
                values,
                is_violated,
            };
            for seed in 0..size(5, 20) {
                let finding = check(&model, &load.history(seed), &budget).to_finding();
                assert_eq!(finding.validity, expected, "seed {seed}: {finding:?}");
            }
        }
    }
}

/// Returns a history with an easy key and a hard one. On the hard key, twelve completed writes of
/// three values and one indeterminate write overlap with six sequential reads.
fn one_easy_key_and_a_tangled_one() -> History<Keyed<u8, RegisterOp>, RegisterRet> {
    let mut builder = HistoryBuilder::new();
    let write = |value| Keyed::new(2, RegisterOp::Write(value));
    let easy = Keyed::new(1, RegisterOp::Write(7));
    builder.begin(100, 0, easy);
    let written = Outcome::Ok(RegisterRet::Written);
    builder.end(100, 1, written);
    for process in 0..12 {
        let value = i64::try_from(process % 3).unwrap();
        builder.begin(process, 2, write(value));
    }
    builder.begin(50, 2, write(1));
    for (at, value) in (3..).zip([2, 0, 1, 2, 1, 0]) {
        let read = Keyed::new(2, RegisterOp::Read);
        let second = at * 1_000_000_000;
        builder.begin(20 + at, second, read);
        let seen = Outcome::Ok(RegisterRet::Value(Some(value)));
        builder.end(20 + at, second + 1_000, seen);
    }
    for process in 0..12 {
        let written = Outcome::Ok(RegisterRet::Written);
        builder.end(process, 20_000_000_000, written);
    }
    builder.finish()
}

#[test]
fn exhausted_budget_reports_partial_progress() {
    let model = PerKey::<u8, CasRegister>::default();
    let history = one_easy_key_and_a_tangled_one();
    let whole = check(&model, &history, &Budget::default());
    assert_eq!(whole.validity(), Validity::Valid);
    let finding = check(&model, &history, &Budget::states(1)).to_finding();
    assert_eq!(finding.validity, Validity::Unknown);
    assert_eq!(finding.statistics["keys_valid"], 1);
    assert_eq!(finding.statistics["keys_unknown"], 1);
    insta::assert_snapshot!(finding.details);
}

/// Calls `test` with generators that together exercise every algorithm: zones, queue, set and the
/// searches.
macro_rules! each_algorithm {
    ($test:ident) => {
        each_generator!($test: registers_of_distinct_values, registers_with_cas,
            queues_of_distinct_values, sets_of_distinct_elements, stacks, transactions_on_registers)
    };
}

fn no_time() -> Budget {
    Budget {
        wall_max: Some(Duration::ZERO),
        ..Budget::default()
    }
}

#[test]
fn state_budget_is_deterministic_and_respected() {
    fn test<M: TestModel>(name: &str, generator: &HistoryGenerator<M>) {
        let mut is_ever_decided = false;
        for seed in 0..size(4, 12) {
            let history = simulate(&mut generator.system(u64::MAX), Random(seed), [60, 8]);
            let within = |budget| check(&generator.model, &history, &budget);
            for states_max in [1, 10, 100, 1_000, 10_000] {
                let [verdict, again] = [Budget::states(states_max); 2].map(within);
                assert_eq!(verdict, again, "{name}, seed {seed}, {states_max} states");
                for key in &verdict.keys {
                    assert!(key.states <= states_max, "{} states", key.states);
                }
                is_ever_decided |= verdict.validity() != Validity::Unknown;
            }
            let (verdict, few_states) = (within(no_time()), 60 * 64 + 10_000);
            assert!(verdict.keys.iter().all(|key| key.states < few_states));
        }
        assert!(is_ever_decided, "{name}: nothing was ever decided");
    }
    each_algorithm!(test);
}

#[test]
#[ignore = "takes 15 s"]
fn every_algorithm_stops_without_time_or_bytes() {
    fn test<M: TestModel>(name: &str, generator: &HistoryGenerator<M>) {
        let history = simulate(&mut generator.system(u64::MAX), Random(3), [10_000, 6]);
        let no_bytes = Budget {
            bytes_max: 10_000,
            ..Budget::default()
        };
        let validity = |budget| check(&generator.model, &history, &budget).validity();
        let all = [no_time(), no_bytes].map(validity);
        // A violation may be found immediately, but proving validity needs time and memory.
        assert!(!all.contains(&Validity::Valid), "{name}: {all:?}");
        assert!(all.contains(&Validity::Unknown), "{name}: {all:?}");
    }
    each_algorithm!(test);
}

/// Asserts that `histories` histories (one unless `ORDEAL_SEEDS=all`) of ten clients are each found
/// valid within `states` configurations. One in `lost_in` responses to an operation is lost.
fn assert_decided<M: TestModel>(
    generator: &HistoryGenerator<M>,
    lost_in: fn(u64, &M::Op) -> u64,
    [histories, operations, states]: [u64; 3],
) {
    for seed in 0..size(1, histories) {
        let mut system = generator.system(u64::MAX);
        system.lost_in = lost_in;
        let history = simulate(&mut system, Random(seed), [operations, 10]);
        let verdict = check(&generator.model, &history, &Budget::states(states + 1));
        let took = verdict.keys[0].states;
        assert_eq!(verdict.validity(), Validity::Valid, "seed {seed}");
        assert!(took <= states, "seed {seed}: {took} configurations");
    }
}

/// Each history has about nine indeterminate writes.
#[test]
fn indeterminate_appends_need_few_configurations() {
    let mut strings = object::append_strings();
    strings.request = |random, _| {
        let letter = ["a", "b", "c", "d", "e"][random.index(5)];
        match random.below(8) {
            0 => AppendOp::Put(letter.to_owned()),
            1..4 => AppendOp::Append(letter.to_owned()),
            _ => AppendOp::Get,
        }
    };
    let lost_in = |number: u64, op: &AppendOp| match (number % 8, op) {
        (3, AppendOp::Put(_) | AppendOp::Append(_)) => 1,
        _ => u64::MAX,
    };
    assert_decided(&strings, lost_in, [6, 140, 200_000]);
}

#[test]
fn indeterminate_dequeue_needs_no_search() {
    let mut queue = object::queues();
    queue.request = |random, number| match number {
        100 => SequenceOp::Take,
        _ => (object::queues_of_distinct_values().request)(random, number),
    };
    let lost_in = |number, _: &_| if number == 100 { 1 } else { u64::MAX };
    assert_decided(&queue, lost_in, [20, 300, 0]);
}
