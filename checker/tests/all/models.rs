//! Compares every model with exhaustive search on small random histories.
//!
//! The order of a valid verdict is replayed through the model. The contradiction of an invalid
//! verdict is verified, also by exhaustive search, to be sufficient and minimal.

use std::collections::BTreeMap;

use crate::support::generator::{
    HistoryGenerator, each_generator, history_of, object, random_history,
};
use crate::support::{TestModel, assert_minimal, copy_into, exhaustive, replays, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{History, HistoryBuilder};
use ordeal_checker::linearizability::{Decision, check};
use ordeal_checker::model::{CasRegister, Keyed, Model, RegisterOp, RegisterRet};
use ordeal_checker::verdict::Validity;

/// Asserts that the verdict on `history` is correct, and returns true if it is valid. Verifying
/// minimality takes twenty times as long as the check, so later seeds mostly skip it.
fn agrees<M: TestModel>(model: &M, history: &History<M::Op, M::Ret>, seed: u64) -> bool {
    let is_valid = exhaustive(model, history);
    let verdict = check(model, history, &Budget::default());
    let expected = [Validity::Invalid, Validity::Valid][usize::from(is_valid)];
    assert_eq!(verdict.validity(), expected, "seed {seed}: {history:?}");
    for key in &verdict.keys {
        match &key.decision {
            Decision::Valid { order } => assert!(replays(model, history, order), "seed {seed}"),
            Decision::Invalid(contradiction) if seed < 10_000 || seed.is_multiple_of(16) => {
                assert_minimal(model, history, contradiction, &format!("seed {seed}"));
            }
            Decision::Invalid(_) | Decision::Unknown(_) => {}
        }
    }
    is_valid
}

/// For a longer run, set `ORDEAL_SEEDS=0..1000000` and use a release build.
#[test]
fn every_model_agrees_with_exhaustive_search() {
    fn test<M: TestModel>(name: &str, generator: &HistoryGenerator<M>) {
        let mut counts = [0; 2];
        for seed in seeds(0..1_000) {
            let history = random_history(generator, seed);
            counts[usize::from(agrees(&generator.model, &history, seed))] += 1;
        }
        println!("{name}: {counts:?} invalid and valid, no disagreement");
        // Guard against a sample that has almost only one verdict.
        let all = counts[0] + counts[1];
        assert!(counts.iter().all(|some| some * 40 > all), "{name}");
    }
    each_generator!(test);
}

type Op = Keyed<u8, RegisterOp>;

/// Models all registers as one map, so that a history is checked without splitting it by key.
struct Registers;

impl Model for Registers {
    type Op = Op;
    type Ret = RegisterRet;
    type State = BTreeMap<u8, Option<i64>>;
    type Key = ();

    fn init(&self) -> Self::State {
        BTreeMap::new()
    }

    fn step(&self, state: &Self::State, op: &Op, ret: Option<&RegisterRet>) -> Option<Self::State> {
        let before = state.get(&op.key).copied().unwrap_or_default();
        let after = CasRegister.step(&before, &op.op, ret)?;
        let mut next = state.clone();
        next.insert(op.key, after);
        Some(next)
    }

    fn key(&self, _: &Op) {}
}

/// Uses registers that return arbitrary results, and a clock that gives events equal times. For a
/// run of several minutes, set `ORDEAL_SEEDS=0..10000000` and use a release build.
#[test]
fn registers_agree_with_exhaustive_search_on_a_coarse_clock() {
    let generator = HistoryGenerator {
        response: |state, op: &Op, random| {
            let other = random.value(4);
            let lie = random.chance(8).then_some((other < 3).then_some(other));
            object::register_result(lie.unwrap_or(*state), op.op)
        },
        ..object::registers_under_keys()
    };
    let mut counts = [0; 2];
    for seed in seeds(0..40_000) {
        let history = history_of(&generator, seed, 2 + seed % 7, 4);
        let history = copy_into(HistoryBuilder::new(), &history, 0, |at| at / 3).finish();
        let is_valid = agrees(&generator.model, &history, seed);
        assert_eq!(agrees(&Registers, &history, seed), is_valid, "seed {seed}");
        counts[usize::from(is_valid)] += 1;
    }
    println!("{counts:?} invalid and valid, no disagreement");
    let few = (counts[0] + counts[1]) / 8;
    assert!(counts.iter().all(|some| *some > few), "{counts:?}");
}
