//! Isolation levels by exhaustive search, straight from their definitions.
//!
//! Crooks, Pu, Alvisi and Clement, "Seeing is Believing: A Client-Centric Specification of Database
//! Isolation" (PODC 2017): a history keeps a level if whoever committed can be put in some order,
//! an *execution*, in which each of them passes the level's commit test. The test asks what states
//! there were before it, and which of them its reads may be of:
//!
//! | level | the reads of a transaction |
//! |---|---|
//! | serializable | all of the state right before it |
//! | snapshot isolation | all of one state before it, since when nobody wrote what it writes |
//! | read committed | each of some state before it |
//! | read uncommitted | of whatever anybody wrote |
//!
//! Lists are not in that paper: there an append adds to the state right before its transaction. At
//! read uncommitted only writes are in order: see [`Uncommitted`].

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::history::{Operation, Outcome};
use ordeal_checker::transaction::{Kind, Level, Name, Step};

use super::serial::Transactions;
use super::starts::starts;

pub(crate) type Transaction = Operation<Vec<Step>, Vec<Step>>;
/// What each list or register holds: of a register one value or none.
pub(crate) type State = BTreeMap<Name, Vec<i64>>;

/// True where some execution explains the history at that level.
pub(crate) fn keeps(kind: Kind, history: &Transactions, level: Level) -> bool {
    let mut starts = starts(kind, history.operations()).into_iter();
    starts.any(|start| keeps_from(start, kind, history, level))
}

/// The same where that is what there was at first.
pub(crate) fn keeps_from(start: State, kind: Kind, history: &Transactions, level: Level) -> bool {
    let all = history.operations();
    let uncommitted = match level {
        Level::ReadUncommitted => match Uncommitted::of(kind, all, &start) {
            Some(uncommitted) => Some(uncommitted),
            None => return false,
        },
        _ => None,
    };
    let mut execution = Execution {
        level,
        all,
        order: Vec::new(),
        states: vec![start],
        uncommitted,
    };
    execution.extend()
}

/// What it did, or what it asked where nobody knows.
pub(crate) fn done(transaction: &Transaction) -> &Vec<Step> {
    transaction.outcome().ok().unwrap_or(transaction.op())
}

pub(crate) fn name(step: &Step) -> &Name {
    match step {
        Step::Append(name, _) | Step::Write(name, _) | Step::Read(name, _) => name,
    }
}

fn held(state: &State, name: &Name) -> Vec<i64> {
    state.get(name).cloned().unwrap_or_default()
}

fn apply(state: &mut State, step: &Step) {
    match step {
        Step::Append(name, value) => state.entry(name.clone()).or_default().push(*value),
        Step::Write(name, value) => {
            state.insert(name.clone(), vec![*value]);
        }
        Step::Read(..) => {}
    }
}

/// True where that transaction, begun in that state, sees what it saw.
fn sees(state: &State, steps: &[Step]) -> bool {
    let mut state = state.clone();
    steps.iter().all(|step| {
        apply(&mut state, step);
        match step {
            Step::Read(name, Some(seen)) => seen.iter().eq(held(&state, name)),
            _ => true,
        }
    })
}

/// Some of the transactions, one after another, and the states between them.
struct Execution<'h> {
    level: Level,
    all: &'h [Transaction],
    order: Vec<usize>,
    states: Vec<State>,
    uncommitted: Option<Uncommitted>,
}

impl Execution<'_> {
    fn extend(&mut self) -> bool {
        let is_known = |at: usize| self.all[at].outcome().ok().is_some();
        let left = (0..self.all.len()).filter(|at| !self.order.contains(at));
        let left: Vec<usize> = left.collect();
        if !left.iter().any(|at| is_known(*at)) {
            return true;
        }
        left.iter().any(|at| {
            let next = &self.all[*at];
            let before = |other: &&usize| {
                let other = &self.all[**other];
                let is_known = other.outcome().ok().is_some();
                let is_same = other.process() == next.process() && other.id() < next.id();
                match self.level {
                    Level::StrictSerializable => other.precedes(next) || is_known && is_same,
                    Level::StrongSessionSerializable => is_known && is_same,
                    _ => false,
                }
            };
            let is_out = matches!(next.outcome(), Outcome::Fail(_))
                || left.iter().any(|other| before(&other));
            if is_out || !self.commits(*at) {
                return false;
            }
            let mut state = self.states[self.order.len()].clone();
            done(next).iter().for_each(|step| apply(&mut state, step));
            self.order.push(*at);
            self.states.push(state);
            let is_found = self.extend();
            self.order.pop();
            self.states.pop();
            is_found
        })
    }

    /// The commit test of the level.
    fn commits(&self, at: usize) -> bool {
        let steps = self.all[at].outcome().ok().map_or(&[][..], Vec::as_slice);
        let parent = self.states.last().expect("the first is always there");
        match self.level {
            Level::ReadUncommitted => {
                let uncommitted = self.uncommitted.as_ref().expect("looked at before");
                uncommitted.commits(self.all, &self.order, at)
            }
            Level::ReadCommitted => self.reads_committed(steps, parent),
            Level::SnapshotIsolation => {
                let written: BTreeSet<&Name> = writes(done(&self.all[at])).collect();
                let is_free = |since: usize| {
                    let others = self.order[since..].iter();
                    let mut others = others.flat_map(|other| writes(done(&self.all[*other])));
                    !others.any(|name| written.contains(name))
                };
                let mut states = self.states.iter().enumerate();
                states.any(|(since, state)| is_free(since) && sees(state, steps))
            }
            _ => sees(parent, steps),
        }
    }

    /// Each read is of some state before, with what the transaction wrote by then.
    fn reads_committed(&self, steps: &[Step], parent: &State) -> bool {
        let mut own = parent.clone();
        let mut written: BTreeSet<&Name> = BTreeSet::new();
        steps.iter().all(|step| {
            apply(&mut own, step);
            match step {
                Step::Read(name, Some(seen)) if written.contains(name) => {
                    seen.iter().eq(held(&own, name))
                }
                Step::Read(name, Some(seen)) => {
                    let mut states = self.states.iter();
                    states.any(|state| seen.iter().eq(held(state, name)))
                }
                Step::Read(_, None) => true,
                Step::Append(name, _) | Step::Write(name, _) => {
                    written.insert(name);
                    true
                }
            }
        })
    }
}

fn writes(steps: &[Step]) -> impl Iterator<Item = &Name> {
    let writes = steps.iter().filter(|step| !matches!(step, Step::Read(..)));
    writes.map(name)
}

/// What holds of reads at read uncommitted, and in which order writes must be.
///
/// Of a list there is one order of its elements, whoever appended them: every read is a beginning
/// of it, with what the reader had appended by then and nothing that it appended later. A register
/// shows what anybody wrote, or its first value; and its own to whoever wrote it. Whoever reads
/// what another left in a register and then overwrites it comes after that one.
struct Uncommitted {
    /// Of each list, the elements of acknowledged transactions, as the longest read shows them.
    lists: BTreeMap<Name, Vec<i64>>,
    /// For each transaction, those that come before it.
    before: Vec<BTreeSet<usize>>,
}

impl Uncommitted {
    fn of(kind: Kind, all: &[Transaction], start: &State) -> Option<Self> {
        let mut uncommitted = Uncommitted {
            lists: BTreeMap::new(),
            before: vec![BTreeSet::new(); all.len()],
        };
        match kind {
            Kind::ListAppend => uncommitted.lists(all, start)?,
            Kind::RwRegister => uncommitted.registers(all, start)?,
        }
        Some(uncommitted)
    }

    fn lists(&mut self, all: &[Transaction], start: &State) -> Option<()> {
        let mut longest: BTreeMap<&Name, Vec<i64>> = BTreeMap::new();
        let answers = || all.iter().filter_map(|one| one.outcome().ok());
        for step in answers().flatten() {
            if let Step::Read(name, Some(seen)) = step {
                let longest = longest.entry(name).or_default();
                if seen.len() > longest.len() {
                    *longest = seen.iter().collect();
                }
            }
        }
        for (list, order) in &longest {
            let appended = |one: &Transaction| -> Vec<i64> {
                let steps = done(one).iter();
                let values = steps.filter_map(|step| match step {
                    Step::Append(name, value) if name == *list => Some(*value),
                    _ => None,
                });
                values.collect()
            };
            // What was there at first may be appended again.
            let order = order.strip_prefix(held(start, list).as_slice())?;
            let distinct: BTreeSet<&i64> = order.iter().collect();
            let by_all: BTreeSet<i64> = all.iter().flat_map(appended).collect();
            if distinct.len() < order.len() || order.iter().any(|value| !by_all.contains(value)) {
                return None;
            }
            for one in all {
                let place = |value: &i64| order.iter().position(|other| other == value);
                let places: Vec<usize> = appended(one).iter().filter_map(place).collect();
                if !places.is_sorted() {
                    return None;
                }
            }
            let known = all.iter().filter(|one| one.outcome().ok().is_some());
            let known: BTreeSet<i64> = known.flat_map(appended).collect();
            let left = order.iter().filter(|value| known.contains(value));
            self.lists.insert((*list).clone(), left.copied().collect());
        }
        let is_right = |steps: &Vec<Step>| {
            (0..steps.len()).all(|at| {
                let Step::Read(list, Some(seen)) = &steps[at] else {
                    return true;
                };
                let seen: Vec<i64> = seen.iter().collect();
                let Some(later) = seen.strip_prefix(held(start, list).as_slice()) else {
                    return false;
                };
                let is_own = |step: &Step| match step {
                    Step::Append(name, value) if name == list => Some(later.contains(value)),
                    _ => None,
                };
                longest[list].starts_with(&seen)
                    && steps[..at].iter().filter_map(is_own).all(|is_seen| is_seen)
                    && !steps[at..].iter().filter_map(is_own).any(|is_seen| is_seen)
            })
        };
        answers().all(is_right).then_some(())
    }

    fn registers(&mut self, all: &[Transaction], start: &State) -> Option<()> {
        for (reader, one) in all.iter().enumerate() {
            let mut own: BTreeMap<&Name, i64> = BTreeMap::new();
            let steps = one.outcome().ok().map_or(&[][..], Vec::as_slice);
            for step in steps {
                match step {
                    Step::Write(name, value) => {
                        own.insert(name, *value);
                    }
                    Step::Read(name, Some(seen)) => {
                        let seen = seen.iter().next();
                        if let Some(own) = own.get(name) {
                            if seen != Some(*own) {
                                return None;
                            }
                            continue;
                        }
                        if seen == held(start, name).first().copied() {
                            continue;
                        }
                        let write = Step::Write(name.clone(), seen?);
                        let writers = (0..all.len()).filter(|at| done(&all[*at]).contains(&write));
                        let writers: Vec<usize> = writers.collect();
                        if writers.is_empty() || writers == [reader] {
                            return None;
                        }
                        let is_overwritten = writes(steps).any(|written| written == name);
                        let left = |writer: &usize| {
                            let mut steps = done(&all[*writer]).iter().rev();
                            let last = steps.find(
                                |step| matches!(step, Step::Write(written, _) if written == name),
                            );
                            last == Some(&write) && all[*writer].outcome().ok().is_some()
                        };
                        if is_overwritten {
                            self.before[reader].extend(writers.iter().filter(|at| left(at)));
                        }
                    }
                    _ => {}
                }
            }
        }
        Some(())
    }

    /// True where that transaction can come next, if it was acknowledged.
    fn commits(&self, all: &[Transaction], order: &[usize], at: usize) -> bool {
        if all[at].outcome().ok().is_none() {
            return false;
        }
        let mut appended = State::new();
        for before in order {
            done(&all[*before])
                .iter()
                .for_each(|step| apply(&mut appended, step));
        }
        self.before[at].iter().all(|before| order.contains(before))
            && done(&all[at]).iter().all(|step| {
                let Step::Append(list, value) = step else {
                    return true;
                };
                let place = held(&appended, list).len();
                apply(&mut appended, step);
                let seen = self.lists.get(list).and_then(|seen| seen.get(place));
                seen.is_none_or(|seen| seen == value)
            })
    }
}
