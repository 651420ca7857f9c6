//! The checker decides realistic histories within its budget, and stops when the budget is
//! exhausted.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::support::generator::{HistoryGenerator, Visit, long_history, visit};
use crate::support::{Random, Record, RegisterHistory, TestModel, size};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{History, HistoryBuilder, Outcome, Reason};
use ordeal_checker::linearizability::check;
use ordeal_checker::model::{
    AppendOp, AppendRet, AppendString, CasRegister, FifoQueue, Keyed, Model, PerKey, RegisterOp,
    RegisterRet, SequenceOp, SequenceRet,
};
use ordeal_checker::verdict::Validity;

/// Closed-loop clients on one register. A random in-flight operation advances at each step.
struct RegisterLoad {
    operations: u64,
    clients: usize,
    crash_per_1000: u64,
    values: u64,
    /// Whether one read in the last tenth of the history returns an unwritten value.
    has_bad_read: bool,
}

impl RegisterLoad {
    fn history(&self, seed: u64) -> RegisterHistory {
        let mut random = Random(seed);
        let mut builder = HistoryBuilder::new();
        let mut flight: BTreeMap<u64, (RegisterOp, Option<RegisterRet>)> = BTreeMap::new();
        let (mut state, mut invoked, mut now) = (None, 0, 0);
        let mut has_bad_read = self.has_bad_read;
        while invoked < self.operations || !flight.is_empty() {
            now += 1;
            if invoked < self.operations && flight.len() < self.clients {
                let op = self.operation(&mut random);
                builder.begin(invoked, now, op);
                flight.insert(invoked, (op, None));
                invoked += 1;
                continue;
            }
            let index = usize::try_from(random.below(flight.len() as u64)).unwrap();
            let process = *flight.keys().nth(index).unwrap();
            let (op, ret) = flight.get_mut(&process).unwrap();
            if ret.is_none() {
                *ret = Some(take_effect(&mut state, *op));
                continue;
            }
            let (op, ret) = flight.remove(&process).unwrap();
            let mut outcome = Outcome::Ok(ret.unwrap());
            if op != RegisterOp::Read && random.below(1000) < self.crash_per_1000 {
                outcome = Outcome::Info(Reason::default());
            } else if op == RegisterOp::Read && has_bad_read && invoked * 10 > self.operations * 9 {
                outcome = Outcome::Ok(RegisterRet::Value(Some(-1)));
                has_bad_read = false;
            }
            builder.end(process, now, outcome);
        }
        builder.finish()
    }

    fn operation(&self, random: &mut Random) -> RegisterOp {
        let mut value = || i64::try_from(random.below(self.values)).unwrap();
        let (expect, new) = (Some(value()), value());
        match random.below(3) {
            0 => RegisterOp::Read,
            1 => RegisterOp::Write(new),
            _ => RegisterOp::Cas { expect, new },
        }
    }
}

fn take_effect(state: &mut Option<i64>, op: RegisterOp) -> RegisterRet {
    match op {
        RegisterOp::Read => RegisterRet::Value(*state),
        RegisterOp::Write(new) => {
            *state = Some(new);
            RegisterRet::Written
        }
        RegisterOp::Cas { expect, .. } => {
            let swaps = *state == expect;
            *state = CasRegister.step(state, &op, None).unwrap();
            RegisterRet::Swapped(swaps)
        }
        RegisterOp::WriteNil | RegisterOp::CasNil { .. } => {
            panic!("the generator does not write nil")
        }
    }
}

fn decided(load: &RegisterLoad, expected: Validity) {
    for seed in 0..size(5, 20) {
        let verdict = check(&CasRegister, &load.history(seed), &Budget::states(500_000));
        assert_eq!(
            verdict.validity(),
            expected,
            "seed {seed}: {}",
            verdict.to_finding().details
        );
    }
}

#[test]
fn key_with_indeterminate_writes_is_decided() {
    for values in [5, 1_000_000] {
        for (has_bad_read, expected) in [(false, Validity::Valid), (true, Validity::Invalid)] {
            let load = RegisterLoad {
                operations: 200,
                clients: 10,
                crash_per_1000: 150,
                values,
                has_bad_read,
            };
            decided(&load, expected);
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

/// Generators that together exercise every algorithm: zones, queue, set and the searches.
const KINDS: [&str; 6] = [
    "registers_of_distinct_values",
    "registers_with_cas",
    "queues_of_distinct_values",
    "sets_of_distinct_elements",
    "stacks",
    "transactions_on_registers",
];

/// Counts the verdicts on long histories under a range of budgets.
#[derive(Default)]
struct BudgetedVerdicts {
    unknown: u64,
    decided: u64,
}

impl Visit for BudgetedVerdicts {
    fn visit<M: TestModel + Default>(&mut self, generator: &HistoryGenerator<M>) {
        for seed in 0..size(4, 12) {
            let history = long_history(generator, seed, 60, 8);
            let operations = history.len() as u64;
            for states_max in [1, 10, 100, 1_000, 10_000] {
                let budget = Budget::states(states_max);
                let verdict = check(&generator.model, &history, &budget);
                let again = check(&generator.model, &history, &budget);
                assert_eq!(verdict, again, "seed {seed}, {states_max} states");
                for key in &verdict.keys {
                    assert!(key.states <= states_max, "{} states", key.states);
                }
                match verdict.validity() {
                    Validity::Unknown => self.unknown += 1,
                    Validity::Valid | Validity::Invalid => self.decided += 1,
                }
            }
            let seconds = Budget {
                wall_max: Some(Duration::ZERO),
                ..Budget::default()
            };
            let verdict = check(&generator.model, &history, &seconds);
            let few_states = operations * 64 + 10_000;
            assert!(verdict.keys.iter().all(|key| key.states < few_states));
        }
    }
}

#[test]
fn state_budget_is_deterministic_and_respected() {
    for name in KINDS {
        let mut verdicts = BudgetedVerdicts::default();
        visit(name, &mut verdicts);
        println!(
            "{name}: {} unknown, {} decided",
            verdicts.unknown, verdicts.decided
        );
        assert!(verdicts.decided > 0, "{name}: nothing was ever decided");
    }
}

/// Counts unknown verdicts.
struct UnknownVerdicts(u32);

impl Visit for UnknownVerdicts {
    fn visit<M: TestModel + Default>(&mut self, generator: &HistoryGenerator<M>) {
        let history = long_history(generator, 3, 10_000, 6);
        let no_time = Budget {
            wall_max: Some(Duration::ZERO),
            ..Budget::default()
        };
        let no_bytes = Budget {
            bytes_max: 10_000,
            ..Budget::default()
        };
        for budget in [no_time, no_bytes] {
            let verdict = check(&generator.model, &history, &budget);
            // A violation may be found immediately, but proving validity needs time and memory.
            assert_ne!(verdict.validity(), Validity::Valid, "{budget:?}");
            self.0 += u32::from(verdict.validity() == Validity::Unknown);
        }
    }
}

#[test]
#[ignore = "takes 15 s"]
fn every_algorithm_stops_without_time_or_bytes() {
    for name in KINDS {
        let mut unknown = UnknownVerdicts(0);
        visit(name, &mut unknown);
        assert!(unknown.0 > 0, "{name}: the budget never stopped the check");
    }
}

/// Ten concurrent clients on one object. An operation for which `crashes` is true never returns,
/// and takes effect only if its number is even.
struct ConcurrentLoad<M: Model> {
    model: M,
    operations: u64,
    request: fn(&mut Random, u64) -> M::Op,
    response: fn(&M::State, &M::Op) -> M::Ret,
    crashes: fn(u64, &M::Op) -> bool,
}

impl<M: TestModel> ConcurrentLoad<M> {
    fn history(&self, seed: u64) -> History<M::Op, M::Ret> {
        let (mut random, mut builder) = (Random(seed), HistoryBuilder::new());
        let (mut state, mut invoked, mut flight) = (self.model.init(), 0, Vec::new());
        for now in 0.. {
            if invoked < self.operations && flight.len() < 10 {
                let op = (self.request)(&mut random, invoked);
                builder.begin(invoked, now, op.clone());
                flight.push((invoked, op, None));
                invoked += 1;
                continue;
            }
            if flight.is_empty() {
                break;
            }
            let at = usize::try_from(random.below(flight.len() as u64)).unwrap();
            let (process, op, ret) = &mut flight[at];
            let is_crashed = (self.crashes)(*process, op);
            if let Some(ret) = ret.take() {
                builder.end(*process, now, Outcome::Ok(ret));
                flight.swap_remove(at);
                continue;
            }
            if !is_crashed || process.is_multiple_of(2) {
                let response = (self.response)(&state, op);
                let next = self.model.step(&state, op, None);
                state = next.expect("an operation without a result is always legal");
                *ret = Some(response);
            }
            if is_crashed {
                flight.swap_remove(at);
            }
        }
        builder.finish()
    }

    /// Asserts that `histories` histories (one unless `ORDEAL_SEEDS=all`) are each found valid
    /// within `states` configurations.
    fn decided_within(&self, histories: u64, states: u64) {
        let histories = size(1, histories);
        for seed in 0..histories {
            let budget = Budget::states(states + 1);
            let verdict = check(&self.model, &self.history(seed), &budget);
            let (summary, took) = (verdict.to_finding().details, verdict.keys[0].states);
            assert_eq!(
                verdict.validity(),
                Validity::Valid,
                "seed {seed}: {summary}"
            );
            assert!(took <= states, "seed {seed}: {took} configurations");
        }
    }
}

/// Each history has about nine indeterminate writes.
#[test]
fn indeterminate_appends_need_few_configurations() {
    let strings = ConcurrentLoad {
        model: AppendString,
        operations: 140,
        request: |random, _| {
            let letter = ["a", "b", "c", "d", "e"][usize::try_from(random.below(5)).unwrap()];
            match random.below(8) {
                0 => AppendOp::Put(letter.to_owned()),
                1..4 => AppendOp::Append(letter.to_owned()),
                _ => AppendOp::Get,
            }
        },
        response: |state, op| match op {
            AppendOp::Get => AppendRet::Value(state.clone()),
            AppendOp::Put(_) | AppendOp::Append(_) => AppendRet::Done,
        },
        crashes: |invoked, op| invoked % 8 == 3 && *op != AppendOp::Get,
    };
    strings.decided_within(6, 200_000);
}

#[test]
fn indeterminate_dequeue_needs_no_search() {
    let queue = ConcurrentLoad {
        model: FifoQueue,
        operations: 300,
        request: |random, invoked| {
            if random.chance(2) || invoked == 100 {
                SequenceOp::Take
            } else {
                SequenceOp::Put(i64::try_from(invoked).unwrap())
            }
        },
        response: |state, op| match op {
            SequenceOp::Take => SequenceRet::Taken(state.front().copied()),
            SequenceOp::Put(_) => SequenceRet::Done,
        },
        crashes: |invoked, _| invoked == 100,
    };
    queue.decided_within(20, 0);
}
