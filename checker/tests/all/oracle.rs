//! Compares the checker with two independent ones: stateright's `LinearizabilityTester` and
//! todc-utils' `WGLChecker`.
//!
//! Both suit only small histories. Stateright tries every order and supports indeterminate
//! operations. Todc implements Wing and Gong's search with Lowe's cache, for complete histories
//! only. Most tests give them this crate's models; two use stateright's own register and stack, so
//! that they share no code with the checker.

use std::fmt::Debug;

use crate::support::generator::{HistoryGenerator, each_generator, object, random_history};
use crate::support::{TestModel, seeds};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{History, Operation, Outcome};
use ordeal_checker::linearizability::check;
use ordeal_checker::model::{Model, RegisterOp, RegisterRet, SequenceOp, SequenceRet};
use ordeal_checker::verdict::Validity;
use stateright::semantics::register::{Register, RegisterOp as OracleOp, RegisterRet as OracleRet};
use stateright::semantics::vec::{VecOp, VecRet};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};
use todc_utils::{Action, History as Actions, Specification, WGLChecker};

/// Adapts a [`Model`] to stateright and todc. An indeterminate operation has the result `None`.
#[derive(Clone)]
struct Spec<M: Model>(M::State);

impl<M: TestModel + Default> SequentialSpec for Spec<M> {
    type Op = M::Op;
    type Ret = Option<M::Ret>;

    fn invoke(&mut self, op: &M::Op) -> Option<M::Ret> {
        let is_legal = self.is_valid_step(op, &None);
        assert!(is_legal, "an operation without a result is always legal");
        None
    }

    fn is_valid_step(&mut self, op: &M::Op, ret: &Option<M::Ret>) -> bool {
        let next = M::default().step(&self.0, op, ret.as_ref());
        next.map(|next| self.0 = next).is_some()
    }
}

/// Returns the calls and returns as (operation, is return), in time order. Calls come first on
/// ties.
fn events<O, R>(operations: &[&Operation<O, R>]) -> Vec<(usize, bool)> {
    let mut events = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        events.push((operation.invoked(), false, index));
        events.extend(operation.returned().map(|at| (at, true, index)));
    }
    events.sort_unstable();
    let events = events.into_iter();
    events
        .map(|(_, is_return, index)| (index, is_return))
        .collect()
}

/// Returns stateright's verdict. Each operation gets its own stateright thread.
fn by_stateright<O, R, S: SequentialSpec + Clone>(
    object: S,
    operations: &[&Operation<O, R>],
    op: impl Fn(&O) -> S::Op,
    ret: impl Fn(&R) -> S::Ret,
) -> bool
where
    S::Op: Clone + Debug,
    S::Ret: Clone + Debug,
{
    let mut tester = LinearizabilityTester::new(object);
    for (index, is_return) in events(operations) {
        let operation = operations[index];
        if is_return {
            let result = operation.outcome().ok().unwrap();
            tester.on_return(index, ret(result)).unwrap();
        } else {
            tester.on_invoke(index, op(operation.op())).unwrap();
        }
    }
    tester.is_consistent()
}

impl<M: TestModel + Default> Specification for Spec<M> {
    type State = M::State;
    type Operation = (M::Op, Option<M::Ret>);

    fn init() -> M::State {
        M::default().init()
    }

    fn apply((op, ret): &Self::Operation, state: &M::State) -> (bool, M::State) {
        match M::default().step(state, op, ret.as_ref()) {
            Some(next) => (true, next),
            None => (false, state.clone()),
        }
    }
}

/// Returns todc's verdict on a history without indeterminate operations.
fn by_todc<M: TestModel + Default>(operations: &[&Operation<M::Op, M::Ret>]) -> bool {
    let actions = events(operations).into_iter().map(|(index, is_return)| {
        let operation = operations[index];
        let both = (operation.op().clone(), operation.outcome().ok().cloned());
        let action = if is_return {
            Action::Response(both)
        } else {
            Action::Call(both)
        };
        (index, action)
    });
    WGLChecker::<Spec<M>>::is_linearizable(Actions::from_actions(actions.collect()))
}

fn compare_with_both<M: TestModel + Default + Clone>(name: &str, generator: &HistoryGenerator<M>) {
    let (mut stateright, mut todc) = ([0; 2], [0; 2]);
    for seed in seeds(0..2_000) {
        let history = random_history(generator, seed);
        let is_valid = is_valid(&generator.model, &history);
        let keys = by_key(&generator.model, &history);
        let verdict = keys.iter().all(|operations| {
            let ret = |ret: &M::Ret| Some(ret.clone());
            let object = Spec::<M>(generator.model.init());
            by_stateright(object, operations, M::Op::clone, ret)
        });
        assert_eq!(verdict, is_valid, "stateright, seed {seed}: {history:?}");
        stateright[usize::from(!verdict)] += 1;
        let is_open = |op: &&Operation<M::Op, M::Ret>| op.returned().is_none();
        if keys.iter().flatten().any(is_open) {
            continue;
        }
        let verdict = keys.iter().all(|operations| by_todc::<M>(operations));
        assert_eq!(verdict, is_valid, "todc, seed {seed}: {history:?}");
        todc[usize::from(!verdict)] += 1;
    }
    println!("{name}: stateright {stateright:?}, todc {todc:?} (valid, invalid)");
    let all = stateright[0] + stateright[1];
    let is_balanced = stateright.iter().chain(&todc).all(|some| some * 200 > all);
    assert!(is_balanced, "{name}: too few valid or invalid histories");
}

fn is_valid<M: Model>(model: &M, history: &History<M::Op, M::Ret>) -> bool {
    let verdict = check(model, history, &Budget::default());
    assert_ne!(verdict.validity(), Validity::Unknown, "{history:?}");
    verdict.validity() == Validity::Valid
}

/// Groups the operations that did not fail by key.
fn by_key<'h, M: Model>(
    model: &M,
    history: &'h History<M::Op, M::Ret>,
) -> Vec<Vec<&'h Operation<M::Op, M::Ret>>> {
    let mut keys: std::collections::BTreeMap<M::Key, Vec<_>> = std::collections::BTreeMap::new();
    for operation in history.operations() {
        if !matches!(operation.outcome(), Outcome::Fail(_)) {
            let key = model.key(operation.op());
            keys.entry(key).or_default().push(operation);
        }
    }
    keys.into_values().collect()
}

/// For a longer run, set `ORDEAL_SEEDS=0..10000` and use a release build.
#[test]
fn independent_checkers_agree_on_every_model() {
    each_generator!(compare_with_both);
}

/// Compares the checker with stateright's own `object`, given the conversions to its types.
fn compare_with_object<M: TestModel, S>(
    generator: &HistoryGenerator<M>,
    object: &S,
    op: fn(&M::Op) -> S::Op,
    ret: fn(&M::Ret) -> S::Ret,
) where
    S: SequentialSpec<Op: Clone + Debug, Ret: Clone + Debug> + Clone,
{
    let mut seen = [0; 2];
    for seed in seeds(0..2_000) {
        let history = random_history(generator, seed);
        let operations = by_key(&generator.model, &history).concat();
        let verdict = by_stateright(object.clone(), &operations, op, ret);
        let expected = is_valid(&generator.model, &history);
        assert_eq!(verdict, expected, "seed {seed}: {history:?}");
        seen[usize::from(!verdict)] += 1;
    }
    let few = seen.iter().sum::<u64>() / 20;
    assert!(seen.iter().all(|seen| *seen > few), "{seen:?}");
}

#[test]
fn stateright_agrees_on_its_own_register() {
    let op = |op: &RegisterOp| match op {
        RegisterOp::Write(new) => OracleOp::Write(Some(*new)),
        RegisterOp::Read => OracleOp::Read,
        RegisterOp::WriteNil => OracleOp::Write(None),
        RegisterOp::Cas { .. } | RegisterOp::CasNil { .. } => panic!("stateright has no cas"),
    };
    let ret = |ret: &RegisterRet| match ret {
        RegisterRet::Value(seen) => OracleRet::ReadOk(*seen),
        _ => OracleRet::WriteOk,
    };
    compare_with_object(&object::generator_of_registers(), &Register(None), op, ret);
}

#[test]
fn stateright_agrees_on_its_own_stack() {
    let op = |op: &SequenceOp| match op {
        SequenceOp::Put(value) => VecOp::Push(*value),
        SequenceOp::Take => VecOp::Pop,
    };
    let ret = |ret: &SequenceRet| match ret {
        SequenceRet::Taken(taken) => VecRet::PopOk(*taken),
        SequenceRet::Done => VecRet::PushOk,
    };
    compare_with_object(&object::stacks(), &Vec::new(), op, ret);
}
