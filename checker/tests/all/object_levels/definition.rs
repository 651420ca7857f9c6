//! Decides each level for short histories by exhaustive search, directly from its definition.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::check::Level;
use ordeal_checker::history::EventKind;

use super::script::{Action, Op};

/// A key, and an element if the key holds a set.
type Cell = (u64, Option<i64>);

/// The values that an operation read and wrote. An element of a set is `Some(1)` if it is present.
struct Access {
    process: u64,
    reads: Vec<(Cell, Option<i64>)>,
    write: Option<(Cell, Option<i64>)>,
    /// The value that a compare-and-set did not find.
    mismatch: Option<(Cell, Option<i64>)>,
}

/// Returns every choice of the operations that took effect.
fn executions(ops: &[Op]) -> Vec<Vec<&Op>> {
    ops.iter().fold(vec![Vec::new()], |all, op| {
        let with = all.iter().map(|earlier| [&earlier[..], &[op]].concat());
        match op.outcome {
            EventKind::Ok => with.collect(),
            EventKind::Info if op.action.writes() => with.chain(all.clone()).collect(),
            _ => all,
        }
    })
}

fn accesses(ops: &[&Op]) -> Vec<Access> {
    let elements = ops.iter().flat_map(|op| match &op.action {
        Action::Add(element) | Action::Remove(element) => vec![*element],
        Action::Elements(all) => all.clone(),
        _ => Vec::new(),
    });
    let elements = BTreeSet::from_iter(elements);
    let access = |op: &&Op| {
        let register = |value| ((op.key, None), value);
        let element = |element, is: bool| ((op.key, Some(element)), is.then_some(1));
        let (reads, write, mismatch) = match op.action {
            Action::Read(seen) => (vec![register(seen)], None, None),
            Action::Write(new) => (Vec::new(), Some(register(new)), None),
            Action::Cas(old, new, true) => (vec![register(old)], Some(register(Some(new))), None),
            Action::Cas(old, _, false) => (Vec::new(), None, Some(register(old))),
            Action::Add(new) => (Vec::new(), Some(element(new, true)), None),
            Action::Remove(old) => (Vec::new(), Some(element(old, false)), None),
            Action::Contains(one, is) => (vec![element(one, is)], None, None),
            Action::Elements(ref seen) => {
                let all = elements.iter().map(|one| element(*one, seen.contains(one)));
                (all.collect(), None, None)
            }
            _ => unreachable!("strings have only the level eventual"),
        };
        Access {
            process: op.process,
            reads,
            write,
            mismatch,
        }
    };
    ops.iter().map(access).collect()
}

/// Returns true if some interleaving of `rest` produces its results, starting from `state`.
fn interleaves(rest: &[&Access], state: &BTreeMap<Cell, Option<i64>>) -> bool {
    let holds = |(cell, value): &(Cell, _)| state.get(cell).copied().flatten() == *value;
    rest.is_empty()
        || rest.iter().enumerate().any(|(at, next)| {
            let is_first = rest[..at].iter().all(|one| one.process != next.process);
            if !is_first || !next.reads.iter().all(holds) || next.mismatch.iter().any(holds) {
                return false;
            }
            let mut state = state.clone();
            state.extend(next.write);
            interleaves(&[&rest[..at], &rest[at + 1..]].concat(), &state)
        })
}

/// An operation, a cell that it read, and the write that it observed there, if any.
type ReadsFrom = (usize, Cell, Option<usize>);

/// Returns true if the `observed` writes satisfy `level`.
fn satisfies(level: Level, all: &[Access], observed: &[ReadsFrom]) -> bool {
    let ops = || 0..all.len();
    let so = |a: usize, b: usize| a < b && all[a].process == all[b].process;
    let upto = |a: usize, b: usize| a == b || so(a, b);
    let pairs = Vec::from_iter(observed.iter().filter_map(|(r, _, w)| Some((*r, (*w)?))));
    // Whether the process of `op` had read `write` up to and including `op`.
    let has_read = |op, write| pairs.iter().any(|(r, w)| *w == write && upto(*r, op));
    // The operations that happen before each one, as bits.
    let mut past = vec![0_u32; all.len()];
    for (a, b) in ops().flat_map(|_| ops().flat_map(|a| ops().map(move |b| (a, b)))) {
        if so(a, b) || pairs.contains(&(b, a)) {
            past[b] |= past[a] | 1 << a;
        }
    }
    let before = |a: usize, b: usize| past[b] >> a & 1 == 1;
    let misses = |level, read: usize, source: Option<usize>, newer: usize| {
        let is_older = source.is_none_or(|source| so(source, newer));
        let was_read_by = |op| source.is_some_and(|source| has_read(op, source));
        match level {
            Level::ReadYourWrites => so(newer, read) && (is_older || was_read_by(newer)),
            Level::MonotonicReads => (pairs.iter())
                .any(|(r, w)| *w == newer && so(*r, read) && (is_older || was_read_by(*r))),
            Level::MonotonicWrites => {
                let is_later = |w| so(newer, w) || w == newer && source.is_some();
                is_older && ops().any(|w| is_later(w) && has_read(read, w))
            }
            Level::WritesFollowReads => {
                is_older && ops().any(|w| has_read(w, newer) && has_read(read, w))
                    || was_read_by(newer) && has_read(read, newer)
            }
            _ => before(newer, read) && source.is_none_or(|source| before(source, newer)),
        }
    };
    let is_invalid = |(read, cell, source): &ReadsFrom| {
        let writes = ops().filter(|w| all[*w].write.is_some_and(|write| write.0 == *cell));
        writes.filter(|w| Some(*w) != *source).any(|newer| {
            misses(level, *read, *source, newer)
                || level == Level::Causal && misses(Level::MonotonicReads, *read, *source, newer)
        })
    };
    !ops().any(|op| before(op, op)) && !observed.iter().any(is_invalid)
}

/// Returns true if some choice of writes for the reads after those in `observed` satisfies `level`.
fn has_sources(level: Level, all: &[Access], observed: &mut Vec<ReadsFrom>) -> bool {
    let reads = all.iter().enumerate();
    let mut reads = reads.flat_map(|(at, one)| one.reads.iter().map(move |read| (at, *read)));
    let Some((op, read)) = reads.nth(observed.len()) else {
        return satisfies(level, all, observed);
    };
    let writes = (0..all.len())
        .filter(|w| all[*w].write == Some(read))
        .map(Some);
    writes
        .chain(read.1.is_none().then_some(None))
        .any(|source| {
            observed.push((op, read.0, source));
            let is_valid = has_sources(level, all, observed);
            observed.pop();
            is_valid
        })
}

/// Decides a level from sequential consistency to the session guarantees.
pub(super) fn holds(level: Level, ops: &[Op]) -> bool {
    executions(ops).iter().any(|ops| {
        let all = accesses(ops);
        match level {
            Level::Sequential => interleaves(&Vec::from_iter(&all), &BTreeMap::new()),
            _ => has_sources(level, &all, &mut Vec::new()),
        }
    })
}

/// Returns the result of a read after `write`, given the result `state` of a read before it.
pub(super) fn applied(state: &Action, write: &Action) -> Action {
    match (state, write) {
        (Action::Read(_), Action::Write(new)) => Action::Read(*new),
        (Action::Read(_), Action::Cas(_, new, true)) => Action::Read(Some(*new)),
        (Action::Read(sum), Action::Add(amount)) => Action::Read(sum.map(|sum| sum + amount)),
        (Action::Elements(all), Action::Add(one) | Action::Remove(one)) => {
            let mut all = BTreeSet::from_iter(all.iter().copied().filter(|other| other != one));
            all.extend((*write == Action::Add(*one)).then_some(*one));
            Action::Elements(Vec::from_iter(all))
        }
        (Action::Get(_), Action::Put(new)) => Action::Get(new.clone()),
        (Action::Get(text), Action::Append(suffix)) => Action::Get(format!("{text}{suffix}")),
        _ => state.clone(),
    }
}

fn reaches(state: &Action, writes: &[&Op], goal: &Action) -> bool {
    writes.is_empty() && state == goal
        || (0..writes.len()).any(|at| {
            let rest = [&writes[..at], &writes[at + 1..]].concat();
            reaches(&applied(state, &writes[at].action), &rest, goal)
        })
}

/// Decides eventual consistency for one key, on which a read initially returns `initial`.
pub(super) fn converges(initial: &Action, ops: &[Op]) -> bool {
    let finals = Vec::from_iter(ops.iter().filter(|op| op.is_final).map(|op| &op.action));
    finals.iter().all(|read| *read == finals[0])
        && executions(ops).into_iter().any(|mut writes| {
            writes.retain(|op| op.action.writes());
            reaches(initial, &writes, finals[0])
        })
}
