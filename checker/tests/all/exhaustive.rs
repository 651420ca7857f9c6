//! Compares the checker with exhaustive search on many small random register histories.

use std::collections::BTreeMap;

use crate::support::{Random, Record, assert_minimal, exhaustive, replays, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{History, HistoryBuilder, Outcome, Reason};
use ordeal_checker::linearizability::{Decision, check};
use ordeal_checker::model::{CasRegister, Keyed, Model, PerKey, RegisterOp, RegisterRet};
use ordeal_checker::verdict::Validity;

type Op = Keyed<u8, RegisterOp>;

/// Returns up to eight operations on up to two registers, which sometimes return wrong results.
fn random_history(seed: u64) -> History<Op, RegisterRet> {
    let mut random = Random(seed);
    let keys = 1 + random.below(2);
    let values = 1 + random.below(3);
    let mut builder = HistoryBuilder::new();
    let mut registers: BTreeMap<u8, Option<i64>> = BTreeMap::new();
    let mut open: BTreeMap<u64, (Op, RegisterRet)> = BTreeMap::new();
    let (mut now, mut next_process, mut invoked) = (0, 0, 0);
    let operations = 2 + random.below(7);
    while invoked < operations || !open.is_empty() {
        now += random.below(2);
        if invoked < operations && (open.len() < 4 && random.below(2) == 0 || open.is_empty()) {
            let key = u8::try_from(random.below(keys)).unwrap();
            let op = random_op(&mut random, values);
            let state = registers.entry(key).or_default();
            let ret = respond(state, op, &mut random, values);
            let op = Keyed::new(key, op);
            builder.begin(next_process, now, op.clone());
            open.insert(next_process, (op, ret));
            next_process += 1;
            invoked += 1;
        } else {
            let index = usize::try_from(random.below(open.len() as u64)).unwrap();
            let process = *open.keys().nth(index).unwrap();
            let (_, ret) = open.remove(&process).unwrap();
            let outcome = match random.below(8) {
                0 => Outcome::Info(Reason::default()),
                1 => Outcome::Fail(Reason::default()),
                _ => Outcome::Ok(ret),
            };
            builder.end(process, now, outcome);
        }
    }
    builder.finish()
}

fn random_op(random: &mut Random, values: u64) -> RegisterOp {
    let mut value = || i64::try_from(random.below(values)).unwrap();
    let (first, second) = (value(), value());
    match random.below(3) {
        0 => RegisterOp::Read,
        1 => RegisterOp::Write(first),
        _ => RegisterOp::Cas {
            expect: (!random.chance(5)).then_some(first),
            new: second,
        },
    }
}

fn respond(
    state: &mut Option<i64>,
    op: RegisterOp,
    random: &mut Random,
    values: u64,
) -> RegisterRet {
    let is_wrong = random.chance(8);
    let other = i64::try_from(random.below(values)).unwrap();
    match op {
        RegisterOp::Read if is_wrong => RegisterRet::Value((other > 0).then_some(other)),
        RegisterOp::Read => RegisterRet::Value(*state),
        RegisterOp::Write(new) => {
            *state = Some(new);
            RegisterRet::Written
        }
        RegisterOp::Cas { expect, new } => {
            let swaps = *state == expect;
            if swaps {
                *state = Some(new);
            }
            RegisterRet::Swapped(swaps != is_wrong)
        }
        RegisterOp::WriteNil | RegisterOp::CasNil { .. } => {
            panic!("the generator does not write nil")
        }
    }
}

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

fn agrees(seed: u64) -> Validity {
    let history = random_history(seed);
    let model = PerKey::<u8, CasRegister>::default();
    let verdict = check(&model, &history, &Budget::default());
    let whole = check(&Registers, &history, &Budget::default());
    let expected = if exhaustive(&Registers, &history) {
        Validity::Valid
    } else {
        Validity::Invalid
    };
    assert_eq!(verdict.validity(), expected, "seed {seed}: {history:?}");
    assert_eq!(
        whole.validity(),
        expected,
        "seed {seed}, not split by key: {history:?}"
    );
    for key in &verdict.keys {
        match &key.decision {
            Decision::Valid { order } => assert!(replays(&model, &history, order), "seed {seed}"),
            Decision::Invalid(contradiction) if seed.is_multiple_of(16) => {
                assert_minimal(&model, &history, contradiction, &format!("seed {seed}"));
            }
            _ => {}
        }
    }
    expected
}

/// For a run of several minutes, set `ORDEAL_SEEDS=0..10000000` and use a release build.
#[test]
fn verdicts_agree_with_exhaustive_search_on_random_histories() {
    let seeds = seeds(0..40_000);
    let (from, to) = (seeds.start, seeds.end);
    let mut seen = [0_u64; 3];
    for seed in seeds {
        seen[agrees(seed) as usize] += 1;
    }
    let [valid, unknown, invalid] = seen;
    println!("seeds {from}..{to}: {valid} valid, {invalid} invalid, no disagreement");
    assert_eq!(unknown, 0, "small histories must always be decided");
    let few = (to - from) / 8;
    assert!(
        valid > few && invalid > few,
        "too few valid or invalid histories: {seen:?}"
    );
}
