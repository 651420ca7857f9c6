//! Generates small concurrent histories for every model, with indeterminate and failed operations,
//! duplicate values, nil, and occasional wrong results.

pub(crate) mod object;

use std::collections::BTreeMap;

use ordeal_checker::history::{History, HistoryBuilder, Outcome, Reason};
use ordeal_checker::model::Model;

use super::{Random, Record, TestModel};

/// Generates the requests and responses of one model.
pub(crate) struct HistoryGenerator<M: Model> {
    pub(crate) model: M,
    pub(crate) request: fn(&mut Random, u64) -> M::Op,
    pub(crate) response: fn(&M::State, &M::Op, &mut Random) -> M::Ret,
}

/// A simulated object and its clients. Operations are numbered in the order of their invocations.
pub(crate) trait System<O, R> {
    fn request(&mut self, random: &mut Random, number: u64) -> O;
    /// Applies `op` to the object and returns its result.
    fn apply(&mut self, random: &mut Random, number: u64, op: &O) -> R;
    /// Returns what the client learns about `op`.
    fn outcome(&mut self, random: &mut Random, number: u64, op: &O) -> Outcome<()>;
}

/// Returns a history of `count` operations, up to `clients` of them concurrent. Each has its own
/// process, and takes effect atomically.
pub(crate) fn simulate<O: Clone, R>(
    system: &mut impl System<O, R>,
    mut random: Random,
    [count, clients]: [u64; 2],
) -> History<O, R> {
    let (mut builder, mut open, mut invoked) = (HistoryBuilder::new(), Vec::new(), 0);
    for now in 0.. {
        let has_room = invoked < count && (open.len() as u64) < clients;
        if has_room && (open.is_empty() || random.chance(2)) {
            let op = system.request(&mut random, invoked);
            builder.begin(invoked, now, op.clone());
            open.push((invoked, op, None));
            invoked += 1;
            continue;
        }
        if open.is_empty() {
            break;
        }
        let index = random.index(open.len());
        let (number, op, ret) = &mut open[index];
        if let Some(ret) = ret.take() {
            let outcome = match system.outcome(&mut random, *number, op) {
                Outcome::Ok(()) => Outcome::Ok(ret),
                Outcome::Fail(reason) => Outcome::Fail(reason),
                Outcome::Info(reason) => Outcome::Info(reason),
            };
            builder.end(*number, now, outcome);
            open.swap_remove(index);
        } else {
            *ret = Some(system.apply(&mut random, *number, op));
        }
    }
    builder.finish()
}

/// A system that follows the model of its generator.
pub(crate) struct Modelled<'g, M: Model> {
    generator: &'g HistoryGenerator<M>,
    states: BTreeMap<M::Key, M::State>,
    /// On average, one operation in this many is acknowledged without taking effect.
    care: u64,
    /// Returns `n` such that one in `n` responses to an operation is lost. An operation whose
    /// response is always lost takes effect only if its number is even.
    pub(crate) lost_in: fn(u64, &M::Op) -> u64,
}

impl<M: Model> HistoryGenerator<M> {
    /// Returns a system in its initial state. It is correct if `care` is `u64::MAX`.
    pub(crate) fn system(&self, care: u64) -> Modelled<'_, M> {
        Modelled {
            generator: self,
            states: BTreeMap::new(),
            care,
            lost_in: |_, _| 8,
        }
    }
}

impl<M: Model> System<M::Op, M::Ret> for Modelled<'_, M> {
    fn request(&mut self, random: &mut Random, number: u64) -> M::Op {
        (self.generator.request)(random, number)
    }

    fn apply(&mut self, random: &mut Random, number: u64, op: &M::Op) -> M::Ret {
        let model = &self.generator.model;
        let state = self.states.entry(model.key(op));
        let state = state.or_insert_with(|| model.init());
        let ret = (self.generator.response)(state, op, random);
        let arrives = (self.lost_in)(number, op) > 1 || number.is_multiple_of(2);
        if !random.chance(self.care) && arrives {
            *state = model.step(state, op, Some(&ret)).unwrap_or(state.clone());
        }
        ret
    }

    fn outcome(&mut self, random: &mut Random, number: u64, op: &M::Op) -> Outcome<()> {
        match random.below((self.lost_in)(number, op)) {
            0 => Outcome::Info(Reason::default()),
            // The operation reports failure although it took effect, which is also a bug.
            1 if self.care < u64::MAX => Outcome::Fail(Reason::default()),
            _ => Outcome::Ok(()),
        }
    }
}

/// Returns a history of up to seven operations, which may be invalid.
pub(crate) fn random_history<M: TestModel>(
    generator: &HistoryGenerator<M>,
    seed: u64,
) -> History<M::Op, M::Ret> {
    let mut random = Random(seed);
    let (count, care) = (2 + random.below(6), 2 + random.below(8));
    simulate(&mut generator.system(care), random, [count, 4])
}

/// Returns a history of `count` operations by `clients` clients, which may be invalid.
pub(crate) fn history_of<M: TestModel>(
    generator: &HistoryGenerator<M>,
    seed: u64,
    count: u64,
    clients: u64,
) -> History<M::Op, M::Ret> {
    let mut random = Random(seed);
    let care = 2 + random.below(8);
    simulate(&mut generator.system(care), random, [count, clients])
}

/// Calls the generic function `test` with the name and the value of every generator, or of the
/// listed ones. Returns the results in an array. The module [`object`] must be in scope.
macro_rules! each_generator {
    ($test:ident) => {
        each_generator!($test:
            registers_with_cas, registers_emptied, registers_of_distinct_values,
            registers_under_keys, append_strings, append_strings_of_few_values,
            append_strings_under_keys, sets, sets_of_distinct_elements, queues,
            queues_of_distinct_values, stacks, counters, locks, semaphores, fenced_locks,
            reentrant_locks, versioned_registers, transactions_on_registers,
            transactions_of_few_values, nondeterministic_objects)
    };
    ($test:ident: $($name:ident),+) => {
        [$($test(stringify!($name), &object::$name())),+]
    };
}
pub(crate) use each_generator;
