//! Enumerates the initial states that are plausible for a history of transactions.

use std::collections::BTreeSet;

use ordeal_checker::transaction::{Kind, Name, Step};

use super::levels::{State, Transaction, name, steps_of};

/// Returns every combination of plausible initial values. A list is empty. A register is empty, or
/// holds a value that was read before it was written.
pub(crate) fn starts(kind: Kind, all: &[Transaction]) -> Vec<State> {
    let mut starts = vec![State::new()];
    if kind == Kind::ListAppend {
        return starts;
    }
    let steps = || all.iter().flat_map(steps_of);
    let names: BTreeSet<&Name> = steps().map(name).collect();
    for name in names {
        let mut held: BTreeSet<i64> = BTreeSet::new();
        for step in steps() {
            if let Step::Read(of, Some(seen)) = step
                && of == name
            {
                held.extend(
                    seen.iter()
                        .filter(|value| may_be_initial(all, name, *value)),
                );
            }
        }
        for start in std::mem::take(&mut starts) {
            for value in &held {
                let mut with = start.clone();
                with.insert(name.clone(), vec![*value]);
                starts.push(with);
            }
            starts.push(start);
        }
    }
    starts
}

/// Returns true if `value` is never written to `name`, or is read before all of its writes.
fn may_be_initial(all: &[Transaction], name: &Name, value: i64) -> bool {
    let written = Step::Write(name.clone(), value);
    let writes = |one: &&Transaction| steps_of(one).contains(&written);
    let writers: Vec<&Transaction> = all.iter().filter(writes).collect();
    let is_before = |reader: &Transaction, writer: &Transaction| {
        let is_same = reader.process() == writer.process();
        reader.precedes(writer) || is_same && reader.id() <= writer.id()
    };
    let is_early = |reader: &&Transaction| writers.iter().all(|one| is_before(reader, one));
    writers.is_empty()
        || all
            .iter()
            .filter(is_early)
            .any(|reader| external_values(reader, name).contains(&value))
}

/// Returns the values that `reader` read from `name` and had not written itself.
fn external_values(reader: &Transaction, name: &Name) -> Vec<i64> {
    let steps = steps_of(reader);
    let reads = steps
        .iter()
        .enumerate()
        .filter_map(|(at, step)| match step {
            Step::Read(of, Some(seen)) if of == name => Some((at, seen.iter().next()?)),
            _ => None,
        });
    let is_own = |at: usize, value| steps[..at].contains(&Step::Write(name.clone(), value));
    Vec::from_iter(reads.filter_map(|(at, value)| (!is_own(at, value)).then_some(value)))
}
