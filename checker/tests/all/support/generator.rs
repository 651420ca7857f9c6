//! Generates small concurrent histories for every model, with indeterminate and failed operations,
//! duplicate values, nil, and occasional wrong results.

mod object;

use std::collections::BTreeMap;

use ordeal_checker::history::{History, HistoryBuilder, Outcome, Reason};
use ordeal_checker::model::Model;

use super::{Random, Record, TestModel};
pub(crate) use object::{generator_of_registers, stacks};

/// Generates the requests and responses of one model.
pub(crate) struct HistoryGenerator<M: Model> {
    pub(crate) model: M,
    request: fn(&mut Random, u64) -> M::Op,
    response: fn(&M::State, &M::Op, &mut Random) -> M::Ret,
}

/// Returns a history of up to seven operations, which may be invalid.
pub(crate) fn random_history<M: TestModel>(
    generator: &HistoryGenerator<M>,
    seed: u64,
) -> History<M::Op, M::Ret> {
    let mut random = Random(seed);
    let count = 2 + random.below(6);
    // On average, one operation in `care` is acknowledged without taking effect.
    let care = 2 + random.below(8);
    generated(generator, &mut random, [count, 4, care])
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
    generated(generator, &mut random, [count, clients, care])
}

/// Returns a history of `count` operations by `clients` clients, in which no effect is dropped.
pub(crate) fn long_history<M: TestModel>(
    generator: &HistoryGenerator<M>,
    seed: u64,
    count: u64,
    clients: u64,
) -> History<M::Op, M::Ret> {
    generated(generator, &mut Random(seed), [count, clients, u64::MAX])
}

fn generated<M: TestModel>(
    generator: &HistoryGenerator<M>,
    random: &mut Random,
    [count, clients, care]: [u64; 3],
) -> History<M::Op, M::Ret> {
    let mut states: BTreeMap<M::Key, M::State> = BTreeMap::new();
    let mut invoked = 0;
    let mut builder = HistoryBuilder::new();
    let mut open: Vec<(u64, M::Op, Option<M::Ret>)> = Vec::new();
    for now in 0.. {
        if invoked < count
            && (open.len() as u64) < clients
            && (open.is_empty() || random.below(2) == 0)
        {
            let op = (generator.request)(random, invoked);
            builder.begin(invoked, now, op.clone());
            open.push((invoked, op, None));
            invoked += 1;
            continue;
        }
        if open.is_empty() {
            break;
        }
        let index = usize::try_from(random.below(open.len() as u64)).unwrap();
        let (process, op, ret) = &mut open[index];
        let state = states.entry(generator.model.key(op));
        let state = state.or_insert_with(|| generator.model.init());
        if ret.is_none() {
            *ret = Some((generator.response)(state, op, random));
            if random.below(care) > 0 {
                let next = generator.model.step(state, op, ret.as_ref());
                *state = next.unwrap_or_else(|| state.clone());
            }
            continue;
        }
        let outcome = match random.below(8) {
            0 => Outcome::Info(Reason::default()),
            // The operation reports failure although it took effect, which is also a bug.
            1 if care < u64::MAX => Outcome::Fail(Reason::default()),
            _ => Outcome::Ok(ret.take().unwrap()),
        };
        builder.end(*process, now, outcome);
        open.swap_remove(index);
    }
    builder.finish()
}

/// A test that is generic over the model.
pub(crate) trait Visit {
    fn visit<M: TestModel + Default>(&mut self, generator: &HistoryGenerator<M>);
}

/// The names of all generators.
pub(crate) const NAMES: [&str; 21] = [
    "registers_with_cas",
    "registers_emptied",
    "registers_of_distinct_values",
    "registers_under_keys",
    "append_strings",
    "append_strings_of_few_values",
    "append_strings_under_keys",
    "sets",
    "sets_of_distinct_elements",
    "queues",
    "queues_of_distinct_values",
    "stacks",
    "counters",
    "locks",
    "semaphores",
    "fenced_locks",
    "reentrant_locks",
    "versioned_registers",
    "transactions_on_registers",
    "transactions_of_few_values",
    "nondeterministic_objects",
];

/// Calls `visitor` with the generator `name`.
pub(crate) fn visit(name: &str, visitor: &mut impl Visit) {
    match name {
        "registers_with_cas" => visitor.visit(&object::registers_with_cas()),
        "registers_emptied" => visitor.visit(&object::registers_emptied()),
        "registers_of_distinct_values" => visitor.visit(&object::registers_of_distinct_values()),
        "registers_under_keys" => visitor.visit(&object::registers_under_keys()),
        "append_strings" => visitor.visit(&object::append_strings()),
        "append_strings_of_few_values" => visitor.visit(&object::append_strings_of_few_values()),
        "append_strings_under_keys" => visitor.visit(&object::append_strings_under_keys()),
        "sets" => visitor.visit(&object::sets()),
        "sets_of_distinct_elements" => visitor.visit(&object::sets_of_distinct_elements()),
        "queues" => visitor.visit(&object::queues()),
        "queues_of_distinct_values" => visitor.visit(&object::queues_of_distinct_values()),
        "stacks" => visitor.visit(&stacks()),
        "counters" => visitor.visit(&object::counters()),
        "locks" => visitor.visit(&object::locks()),
        "semaphores" => visitor.visit(&object::semaphores()),
        "fenced_locks" => visitor.visit(&object::fenced_locks()),
        "reentrant_locks" => visitor.visit(&object::reentrant_locks()),
        "versioned_registers" => visitor.visit(&object::versioned_registers()),
        "transactions_on_registers" => visitor.visit(&object::transactions_on_registers()),
        "transactions_of_few_values" => visitor.visit(&object::transactions_of_few_values()),
        "nondeterministic_objects" => visitor.visit(&object::nondeterministic_objects()),
        _ => panic!("no such model: {name}"),
    }
}
