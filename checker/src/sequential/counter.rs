//! Shortcuts for the sequential consistency of counters that only grow.
//!
//! ```text
//!   add 5, add 2, add 9       read → 5    read → 14    read → 16
//!   a      b      c           {a}         {a, c}       {a, b, c}
//! ```
//!
//! Once each read is matched with the additions that it includes, a counter is a set, and a valid
//! order of that set is valid for the counter. The match is a guess, so it cannot refute a history.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use crate::history::{Operation, Time};
use crate::model::{Counter, CounterOp, CounterRet, Set, SetOp, SetRet};
use crate::trace::KeyHistory;

/// The maximum number of additions to one counter. Each read gets a set of up to this size.
const ADDITIONS_MAX: usize = 2_000;
/// The maximum number of subsets to try between two values that were read.
const SUBSETS_MAX: u32 = 200_000;

type CounterOperation = Operation<CounterOp, CounterRet>;

fn amount(operation: &CounterOperation) -> Option<i128> {
    match operation.op() {
        CounterOp::Add(amount) => Some(i128::from(*amount)),
        CounterOp::Read => None,
    }
}

fn value(operation: &CounterOperation) -> Option<i128> {
    match operation.outcome().ok()? {
        CounterRet::Value(value) => Some(i128::from(*value)),
        CounterRet::Added => None,
    }
}

fn only_grows(key: &KeyHistory<Counter>) -> bool {
    key.operations.iter().filter_map(amount).all(|one| one >= 0)
}

/// Returns the id of a read that returned less than its process had read and added before, and the
/// id of the previous operation of that process.
pub(crate) fn regression(key: &KeyHistory<Counter>) -> Option<[usize; 2]> {
    only_grows(key).then_some(())?;
    let mut floors = FxHashMap::default();
    for operation in &key.operations {
        let (id, previous) = (operation.id().0, floors.get(&operation.process()).copied());
        let floor = previous.map_or(i128::from(key.initial), |(floor, _)| floor);
        let floor = match (value(operation), previous) {
            (Some(value), Some((_, previous))) if value < floor => return Some([id, previous]),
            (Some(value), _) => value,
            (None, _) => floor + amount(operation).unwrap_or(0),
        };
        floors.insert(operation.process(), (floor, id));
    }
    None
}

/// Returns the indices of some of `additions[from..]` that add up to `sum`. It skips those invoked
/// after `until`, or after the completion of one that it skipped.
fn subset(
    additions: &[&CounterOperation],
    from: usize,
    sum: i128,
    mut until: Time,
    attempts: &mut u32,
) -> Option<Vec<usize>> {
    if sum <= 0 {
        return (sum == 0).then(Vec::new);
    }
    for (at, addition) in additions.iter().enumerate().skip(from) {
        *attempts = attempts.checked_sub(1)?;
        if addition.invoked() > until {
            break;
        }
        let rest = sum - amount(addition)?;
        if let Some(mut indices) = subset(additions, at + 1, rest, until, attempts) {
            indices.push(at);
            return Some(indices);
        }
        until = until.min(addition.returned().unwrap_or(until));
    }
    None
}

/// Returns a set with one element per addition, in which the elements of each read add up to its
/// value. Assumes that the additions respect real time, and returns `None` if it finds no match.
pub(crate) fn as_set(key: &KeyHistory<Counter>) -> Option<KeyHistory<Set>> {
    let element = |addition: &CounterOperation| (addition.id().0 as u64).cast_signed();
    let mut pending = Vec::from_iter(key.operations.iter().filter(|one| amount(one).is_some()));
    let is_short = pending.len() <= ADDITIONS_MAX && key.operations.len() <= 4 * ADDITIONS_MAX;
    (is_short && only_grows(key)).then_some(())?;
    let mut completions = BTreeMap::new();
    for read in &key.operations {
        if let Some((value, returned)) = value(read).zip(read.returned()) {
            let first = completions.entry(value).or_insert(returned);
            *first = returned.min(*first);
        }
    }
    let (mut sum, mut included) = (i128::from(key.initial), BTreeSet::new());
    let mut sets = BTreeMap::new();
    for (value, until) in completions {
        for at in subset(&pending, 0, value - sum, until, &mut { SUBSETS_MAX })? {
            included.insert(element(pending.remove(at)));
        }
        sum = value;
        sets.insert(value, included.clone());
    }
    let operations = key.operations.iter().map(|one| {
        let (op, ret) = match value(one) {
            Some(value) => (SetOp::Read, SetRet::Elements(sets[&value].clone())),
            None => (SetOp::Add(element(one)), SetRet::Done),
        };
        let completion = one.returned().map(|returned| (returned, ret));
        Operation::new(one.id(), one.process(), op, one.invoked(), completion)
    });
    Some(KeyHistory {
        initial: BTreeSet::new(),
        operations: operations.collect(),
    })
}
