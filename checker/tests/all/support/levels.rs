//! Decides isolation levels by an exhaustive search that follows their definitions directly.
//!
//! The definitions are from Crooks, Pu, Alvisi and Clement, "Seeing is Believing: A Client-Centric
//! Specification of Database Isolation" (PODC 2017). A history satisfies a level if its committed
//! transactions have an order, an *execution*, in which each passes that level's commit test. The
//! test restricts the earlier states that the reads of a transaction may observe:
//!
//! | level | the reads of a transaction observe |
//! |---|---|
//! | serializable | the immediately preceding state |
//! | snapshot isolation | one earlier state, after which no other transaction wrote the same keys |
//! | read atomic | versions that are at least as recent as the writes of each observed writer |
//! | read committed | any earlier state, chosen separately for each read |
//! | read uncommitted | any write |
//!
//! The paper does not cover lists. Here, an append extends the list in the state that immediately
//! precedes its transaction. Read uncommitted orders only writes; see [`Uncommitted`].
//!
//! In the strong session variant of a level, the execution and each snapshot have the earlier
//! transactions of the same process first. In the strong variant, they also have every transaction
//! first that completed earlier.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::history::{Operation, Outcome};
use ordeal_checker::transaction::{Kind, Level, Name, Step};

use super::serial::Transactions;
use super::starts::starts;

pub(crate) type Transaction = Operation<Vec<Step>, Vec<Step>>;
/// The contents of each list or register. A register has zero or one values.
pub(crate) type State = BTreeMap<Name, Vec<i64>>;

/// The commit test of a level.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Isolation {
    Uncommitted,
    Committed,
    Atomic,
    Snapshot,
    Serializable,
}

/// The order that an execution must preserve.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    Any,
    Process,
    RealTime,
}

/// Returns the definition of `level`.
pub(crate) fn parts(level: Level) -> (Isolation, Order) {
    match level {
        Level::ReadUncommitted => (Isolation::Uncommitted, Order::Any),
        Level::StrongSessionReadUncommitted => (Isolation::Uncommitted, Order::Process),
        Level::StrongReadUncommitted => (Isolation::Uncommitted, Order::RealTime),
        Level::ReadCommitted => (Isolation::Committed, Order::Any),
        Level::StrongSessionReadCommitted => (Isolation::Committed, Order::Process),
        Level::StrongReadCommitted => (Isolation::Committed, Order::RealTime),
        Level::ReadAtomic => (Isolation::Atomic, Order::Any),
        Level::SnapshotIsolation => (Isolation::Snapshot, Order::Any),
        Level::StrongSessionSnapshotIsolation => (Isolation::Snapshot, Order::Process),
        Level::StrongSnapshotIsolation => (Isolation::Snapshot, Order::RealTime),
        Level::RepeatableRead | Level::Serializable => (Isolation::Serializable, Order::Any),
        Level::StrongSessionSerializable => (Isolation::Serializable, Order::Process),
        Level::StrictSerializable => (Isolation::Serializable, Order::RealTime),
        #[allow(
            unreachable_patterns,
            reason = "the crate's unit tests include this file too"
        )]
        _ => panic!("{level} has no definition"),
    }
}

/// Returns true if `history` satisfies `level`, starting from some plausible initial state.
pub(crate) fn satisfies(kind: Kind, history: &Transactions, level: Level) -> bool {
    let mut starts = starts(kind, history.operations()).into_iter();
    starts.any(|start| satisfies_from(start, kind, history, level))
}

/// Returns true if `history` satisfies `level`, starting from the state `start`.
pub(crate) fn satisfies_from(
    start: State,
    kind: Kind,
    history: &Transactions,
    level: Level,
) -> bool {
    let all = history.operations();
    let uncommitted = match parts(level).0 {
        Isolation::Uncommitted => match Uncommitted::of(kind, all, &start) {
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

/// Returns the steps of the completion of `transaction`, or of its invocation if it did not
/// succeed.
pub(crate) fn steps_of(transaction: &Transaction) -> &Vec<Step> {
    transaction.outcome().ok().unwrap_or(transaction.op())
}

pub(crate) fn name(step: &Step) -> &Name {
    match step {
        Step::Append(name, _) | Step::Write(name, _) | Step::Read(name, _) => name,
    }
}

fn contents(state: &State, name: &Name) -> Vec<i64> {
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

/// Returns true if executing `steps` from `state` produces their recorded reads.
fn reads_match(state: &State, steps: &[Step]) -> bool {
    let mut state = state.clone();
    steps.iter().all(|step| {
        apply(&mut state, step);
        match step {
            Step::Read(name, Some(seen)) => seen.iter().eq(contents(&state, name)),
            _ => true,
        }
    })
}

/// A partial order of transactions, and the states before, between and after them.
struct Execution<'h> {
    level: Level,
    all: &'h [Transaction],
    order: Vec<usize>,
    states: Vec<State>,
    uncommitted: Option<Uncommitted>,
}

impl Execution<'_> {
    fn extend(&mut self) -> bool {
        let is_acknowledged = |at: usize| self.all[at].outcome().ok().is_some();
        let left = (0..self.all.len()).filter(|at| !self.order.contains(at));
        let left: Vec<usize> = left.collect();
        if !left.iter().any(|at| is_acknowledged(*at)) {
            return true;
        }
        left.iter().any(|at| {
            let next = &self.all[*at];
            let is_blocked = matches!(next.outcome(), Outcome::Fail(_))
                || left.iter().any(|other| self.must_precede(*other, *at));
            if is_blocked || !self.commits(*at) {
                return false;
            }
            let mut state = self.states[self.order.len()].clone();
            steps_of(next)
                .iter()
                .for_each(|step| apply(&mut state, step));
            self.order.push(*at);
            self.states.push(state);
            let is_found = self.extend();
            self.order.pop();
            self.states.pop();
            is_found
        })
    }

    /// Returns true if the level orders the transaction at `earlier` before the one at `later`.
    fn must_precede(&self, earlier: usize, later: usize) -> bool {
        let (earlier, later) = (&self.all[earlier], &self.all[later]);
        let is_same = earlier.process() == later.process() && earlier.id() < later.id();
        let is_in_session = is_same && earlier.outcome().ok().is_some();
        match parts(self.level).1 {
            Order::Any => false,
            Order::Process => is_in_session,
            Order::RealTime => is_in_session || earlier.precedes(later),
        }
    }

    /// Returns true if the transaction at `at` passes the commit test as the next in the execution.
    fn commits(&self, at: usize) -> bool {
        let steps = self.all[at].outcome().ok().map_or(&[][..], Vec::as_slice);
        let parent = self
            .states
            .last()
            .expect("the initial state is always present");
        match parts(self.level).0 {
            Isolation::Uncommitted => {
                let uncommitted = self
                    .uncommitted
                    .as_ref()
                    .expect("`satisfies_from` sets this for the level");
                uncommitted.commits(self.all, &self.order, at)
            }
            Isolation::Committed => self.reads_committed(steps, parent),
            Isolation::Atomic => {
                self.reads_committed(steps, parent) && self.reads_atomic(steps, &mut Vec::new())
            }
            Isolation::Snapshot => {
                let written: BTreeSet<&Name> = writes(steps_of(&self.all[at])).collect();
                let is_free = |since: usize| {
                    self.order[since..].iter().all(|other| {
                        let mut names = writes(steps_of(&self.all[*other]));
                        !self.must_precede(*other, at) && !names.any(|name| written.contains(name))
                    })
                };
                let mut states = self.states.iter().enumerate();
                states.any(|(since, state)| is_free(since) && reads_match(state, steps))
            }
            Isolation::Serializable => reads_match(parent, steps),
        }
    }

    /// Returns true if `chosen` can be extended to one version for each key that `steps` read, such
    /// that no writer of one of them wrote a later version of another. A version is identified by
    /// the first state that has it.
    fn reads_atomic<'s>(&self, steps: &'s [Step], chosen: &mut Vec<(&'s Name, usize)>) -> bool {
        let is_version = |name: &Name, state: usize| {
            state == 0 || writes(steps_of(&self.all[self.order[state - 1]])).any(|one| one == name)
        };
        let reads = steps.iter().filter(|step| matches!(step, Step::Read(..)));
        let mut open = reads
            .map(name)
            .filter(|name| chosen.iter().all(|(other, _)| other != name));
        let Some(name) = open.next() else {
            let versions = chosen.iter();
            let state =
                versions.map(|(name, at)| ((*name).clone(), contents(&self.states[*at], name)));
            let is_current = |(name, at): &(&Name, usize)| {
                chosen
                    .iter()
                    .all(|(_, other)| other <= at || !is_version(name, *other))
            };
            return reads_match(&state.collect(), steps) && chosen.iter().all(is_current);
        };
        (0..self.states.len())
            .filter(|at| is_version(name, *at))
            .any(|at| {
                chosen.push((name, at));
                let is_found = self.reads_atomic(steps, chosen);
                chosen.pop();
                is_found
            })
    }

    /// Returns true if each read observes some earlier state, or the transaction's own writes.
    fn reads_committed(&self, steps: &[Step], parent: &State) -> bool {
        let mut own = parent.clone();
        let mut written: BTreeSet<&Name> = BTreeSet::new();
        steps.iter().all(|step| {
            apply(&mut own, step);
            match step {
                Step::Read(name, Some(seen)) if written.contains(name) => {
                    seen.iter().eq(contents(&own, name))
                }
                Step::Read(name, Some(seen)) => {
                    let mut states = self.states.iter();
                    states.any(|state| seen.iter().eq(contents(state, name)))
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

/// The constraints of read uncommitted on reads and on the order of writes.
///
/// A list has a single order of elements, including uncommitted ones. Every read is a prefix of it
/// that contains the reader's earlier appends and none of its later ones. A read of a register
/// returns the reader's own write if there is one, and otherwise any written value or the initial
/// value. A transaction that reads another's final write and then overwrites it follows that
/// writer.
struct Uncommitted {
    /// The elements that acknowledged transactions appended to each list, in the order of its
    /// longest read.
    lists: BTreeMap<Name, Vec<i64>>,
    /// The predecessors of each transaction.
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
        let results = || all.iter().filter_map(|one| one.outcome().ok());
        for step in results().flatten() {
            if let Step::Read(name, Some(seen)) = step {
                let longest = longest.entry(name).or_default();
                if seen.len() > longest.len() {
                    *longest = seen.iter().collect();
                }
            }
        }
        for (list, order) in &longest {
            let appended = |one: &Transaction| -> Vec<i64> {
                let steps = steps_of(one).iter();
                let values = steps.filter_map(|step| match step {
                    Step::Append(name, value) if name == *list => Some(*value),
                    _ => None,
                });
                values.collect()
            };
            // An initial element may be appended again.
            let order = order.strip_prefix(contents(start, list).as_slice())?;
            let distinct: BTreeSet<&i64> = order.iter().collect();
            let by_all: BTreeSet<i64> = all.iter().flat_map(appended).collect();
            if distinct.len() < order.len() || order.iter().any(|value| !by_all.contains(value)) {
                return None;
            }
            for one in all {
                let position = |value: &i64| order.iter().position(|other| other == value);
                let positions: Vec<usize> = appended(one).iter().filter_map(position).collect();
                if !positions.is_sorted() {
                    return None;
                }
            }
            let known = all.iter().filter(|one| one.outcome().ok().is_some());
            let known: BTreeSet<i64> = known.flat_map(appended).collect();
            let left = order.iter().filter(|value| known.contains(value));
            self.lists.insert((*list).clone(), left.copied().collect());
        }
        let is_valid = |steps: &Vec<Step>| {
            (0..steps.len()).all(|at| {
                let Step::Read(list, Some(seen)) = &steps[at] else {
                    return true;
                };
                let seen: Vec<i64> = seen.iter().collect();
                let Some(later) = seen.strip_prefix(contents(start, list).as_slice()) else {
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
        results().all(is_valid).then_some(())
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
                        if seen == contents(start, name).first().copied() {
                            continue;
                        }
                        let write = Step::Write(name.clone(), seen?);
                        let writers =
                            (0..all.len()).filter(|at| steps_of(&all[*at]).contains(&write));
                        let writers: Vec<usize> = writers.collect();
                        if writers.is_empty() || writers == [reader] {
                            return None;
                        }
                        let is_overwritten = writes(steps).any(|written| written == name);
                        let left = |writer: &usize| {
                            let mut steps = steps_of(&all[*writer]).iter().rev();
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

    /// Returns true if the transaction at `at` was acknowledged and can follow those in `order`.
    fn commits(&self, all: &[Transaction], order: &[usize], at: usize) -> bool {
        if all[at].outcome().ok().is_none() {
            return false;
        }
        let mut appended = State::new();
        for before in order {
            steps_of(&all[*before])
                .iter()
                .for_each(|step| apply(&mut appended, step));
        }
        self.before[at].iter().all(|before| order.contains(before))
            && steps_of(&all[at]).iter().all(|step| {
                let Step::Append(list, value) = step else {
                    return true;
                };
                let position = contents(&appended, list).len();
                apply(&mut appended, step);
                let seen = self.lists.get(list).and_then(|seen| seen.get(position));
                seen.is_none_or(|seen| seen == value)
            })
    }
}
