//! What lists and registers may hold before the first transaction, as far as reads tell.

use std::collections::BTreeSet;

use ordeal_checker::transaction::{Kind, Name, Step};

use super::levels::{State, Transaction, done, name};

/// What each object holds at first: nothing, or of a register what was read there and nobody had
/// written.
pub(crate) fn starts(kind: Kind, all: &[Transaction]) -> Vec<State> {
    let mut starts = vec![State::new()];
    if kind == Kind::ListAppend {
        return starts;
    }
    let steps = || all.iter().flat_map(done);
    let names: BTreeSet<&Name> = steps().map(name).collect();
    for name in names {
        let mut held: BTreeSet<i64> = BTreeSet::new();
        for step in steps() {
            if let Step::Read(of, Some(seen)) = step
                && of == name
            {
                held.extend(seen.iter().filter(|value| is_first(all, name, *value)));
            }
        }
        starts = starts
            .into_iter()
            .flat_map(|start| {
                let with = held.iter().map(|value| {
                    let mut start = start.clone();
                    start.insert(name.clone(), vec![*value]);
                    start
                });
                with.chain([start.clone()]).collect::<Vec<_>>()
            })
            .collect();
    }
    starts
}

/// True where somebody read that before anybody had written it, if anybody did.
fn is_first(all: &[Transaction], name: &Name, value: i64) -> bool {
    let written = Step::Write(name.clone(), value);
    let writes = |one: &&Transaction| done(one).contains(&written);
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
            .any(|reader| others(reader, name).contains(&value))
}

/// What that transaction saw there and had not written itself.
fn others(reader: &Transaction, name: &Name) -> Vec<i64> {
    let (mut own, mut others) = (0, Vec::new());
    for step in done(reader) {
        match step {
            Step::Read(of, Some(seen)) if of == name => {
                others.extend(seen.iter().take(seen.len().saturating_sub(own)));
            }
            Step::Write(of, _) if of == name => own += 1,
            _ => {}
        }
    }
    others
}
