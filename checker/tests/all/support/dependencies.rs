//! The definitions of read uncommitted and read committed, as constraints on the order of
//! transactions (Adya 1999). Both let a transaction miss its own writes, as Elle does.
//!
//! At read uncommitted, a read returns any written values. The longest read of a list orders its
//! acknowledged writers, and if no read diverges from it, the writers of other elements come last.
//! A transaction that reads another's final write to a register and then overwrites it follows
//! that writer.
//!
//! At read committed, no read diverges or has a later write of its own transaction. The last
//! foreign value of a read is a final write, and the reader follows its writer.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::history::Outcome;
use ordeal_checker::transaction::{Kind, Name, Step};

use super::levels::{State, Transaction, contents, steps_of};

/// For each transaction, those that must precede it.
pub(crate) type Predecessors = Vec<BTreeSet<usize>>;

/// Returns the values that `steps` write to `key`.
fn written(steps: &[Step], key: &Name) -> Vec<i64> {
    let values = steps.iter().filter_map(|step| match step {
        Step::Append(name, value) | Step::Write(name, value) if name == key => Some(*value),
        _ => None,
    });
    values.collect()
}

/// Returns the writer of `value`, preferring one that did not fail.
fn writer_of(all: &[Transaction], key: &Name, value: i64) -> Option<usize> {
    let writers = (0..all.len()).filter(|at| written(steps_of(&all[*at]), key).contains(&value));
    writers.min_by_key(|at| matches!(all[*at].outcome(), Outcome::Fail(_)))
}

/// Returns the constraints on `all`, or `None` if some read is impossible in any order.
pub(crate) fn predecessors(
    kind: Kind,
    all: &[Transaction],
    start: &State,
    is_committed: bool,
) -> Option<Predecessors> {
    let mut before = vec![BTreeSet::new(); all.len()];
    let mut lists: BTreeMap<&Name, Vec<Vec<i64>>> = BTreeMap::new();
    for (reader, one) in all.iter().enumerate() {
        let steps = one.outcome().ok().map_or(&[][..], Vec::as_slice);
        for (at, step) in steps.iter().enumerate() {
            let Step::Read(key, Some(seen)) = step else {
                continue;
            };
            let (seen, initial) = (Vec::from_iter(seen.iter()), contents(start, key));
            let seen = match kind {
                Kind::ListAppend => seen.strip_prefix(&initial[..])?,
                Kind::RwRegister if seen == initial => continue,
                Kind::RwRegister => seen.get(..1)?,
            };
            let mut writers = Vec::new();
            for (position, value) in seen.iter().enumerate() {
                let is_new = !seen[..position].contains(value);
                writers.push(writer_of(all, key, *value).filter(|_| is_new)?);
            }
            lists.entry(key).or_default().push(seen.to_vec());
            let (earlier, later) = (written(&steps[..at], key), written(&steps[at..], key));
            let is_future = |value: &i64| later.contains(value) && !earlier.contains(value);
            let foreign = writers.iter().zip(seen).rfind(|(it, _)| **it != reader);
            let is_final = foreign.is_none_or(|(writer, value)| {
                written(steps_of(&all[*writer]), key).last() == Some(value)
            });
            if is_committed && (seen.iter().any(is_future) || !is_final) {
                return None;
            }
            let overwrites = kind == Kind::RwRegister && earlier.is_empty() && !later.is_empty();
            writers.retain(|writer| {
                let is_acknowledged = all[*writer].outcome().ok().is_some();
                *writer != reader && (is_committed || overwrites && is_final && is_acknowledged)
            });
            before[reader].extend(writers);
        }
    }
    for (key, reads) in lists.iter().filter(|_| kind == Kind::ListAppend) {
        let longest = reads.iter().rev().max_by_key(|read| read.len())?;
        let is_forked = !reads.iter().all(|read| longest.starts_with(read));
        if is_forked && is_committed {
            return None;
        }
        let writers = longest.iter().filter_map(|it| writer_of(all, key, *it));
        let is_ordered = |at: &usize| is_committed || all[*at].outcome().ok().is_some();
        let writers = Vec::from_iter(writers.filter(is_ordered));
        for (at, one) in all.iter().enumerate() {
            let mut values = written(steps_of(one), key).into_iter();
            let is_last = !is_forked && values.any(|value| !longest.contains(&value));
            let end = writers.iter().rposition(|writer| *writer == at);
            let end = if is_last {
                writers.len()
            } else {
                end.unwrap_or(0)
            };
            before[at].extend(writers[..end].iter().filter(|writer| **writer != at));
        }
    }
    Some(before)
}
