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
//! | read atomic | versions that are at least as recent as the writes of each visible transaction |
//!
//! The paper does not cover lists. Here, an append extends the list in the state that immediately
//! precedes its transaction. The writers that a transaction observed are visible to it. Causal
//! consistency makes that transitive (Cerone, Bernardi and Gotsman 2015). The weaker levels are
//! defined by their [`dependencies`](super::dependencies).
//!
//! In the strong session variant of a level, the execution and each snapshot have the earlier
//! transactions of the same process first. In the strong variant, they also have every transaction
//! first that completed earlier.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::history::{Operation, Outcome};
use ordeal_checker::transaction::{Kind, Level, Name, Step};

use super::dependencies::{Predecessors, predecessors};
use super::many::Transactions;
use super::starts::starts;

pub(crate) type Transaction = Operation<Vec<Step>, Vec<Step>>;
/// The contents of each list or register. A register has zero or one values.
pub(crate) type State = BTreeMap<Name, Vec<i64>>;

/// The commit test of a level.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd)]
pub(crate) enum Isolation {
    Uncommitted,
    Committed,
    Atomic,
    Causal,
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
        Level::StrongSessionReadAtomic => (Isolation::Atomic, Order::Process),
        Level::CausalCerone => (Isolation::Causal, Order::Any),
        Level::StrongSessionCausal => (Isolation::Causal, Order::Process),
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
    let before = match parts(level).0 {
        Isolation::Uncommitted => predecessors(kind, all, &start, false),
        Isolation::Committed => predecessors(kind, all, &start, true),
        _ => Some(Vec::new()),
    };
    let Some(before) = before else { return false };
    let mut execution = Execution {
        level,
        all,
        order: Vec::new(),
        states: vec![start],
        visible: vec![Visible::new()],
        before,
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

pub(crate) fn contents(state: &State, name: &Name) -> Vec<i64> {
    state.get(name).cloned().unwrap_or_default()
}

pub(crate) fn apply(state: &mut State, step: &Step) {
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

/// Transactions, identified by the states that they produced.
type Visible = BTreeSet<usize>;

/// A partial order of transactions, and the states before, between and after them.
struct Execution<'h> {
    level: Level,
    all: &'h [Transaction],
    order: Vec<usize>,
    states: Vec<State>,
    /// For each state, the earlier ones whose transactions are visible to its own.
    visible: Vec<Visible>,
    before: Predecessors,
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
            if is_blocked {
                return false;
            }
            let views = self.views(*at);
            let mut state = self.states[self.order.len()].clone();
            steps_of(next)
                .iter()
                .for_each(|step| apply(&mut state, step));
            self.order.push(*at);
            self.states.push(state);
            let is_found = views.into_iter().any(|visible| {
                self.visible.truncate(self.order.len());
                self.visible.push(visible);
                self.extend()
            });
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

    /// Returns each set of visible transactions with which the one at `at` passes the commit test
    /// as the next in the execution. The set is empty at the levels that do not need it.
    fn views(&self, at: usize) -> BTreeSet<Visible> {
        let result = self.all[at].outcome().ok();
        let steps = result.map_or(&[][..], Vec::as_slice);
        let parent = &self.states[self.order.len()];
        let mut views = BTreeSet::new();
        let commits = match parts(self.level).0 {
            isolation @ (Isolation::Uncommitted | Isolation::Committed) => {
                let is_ordered = result.is_some() || isolation == Isolation::Committed;
                is_ordered && self.before[at].iter().all(|one| self.order.contains(one))
            }
            Isolation::Atomic | Isolation::Causal => {
                if reads_own_writes(steps, parent) {
                    self.atomic_views(at, steps, &mut Vec::new(), &mut views);
                }
                false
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
        };
        views.extend(commits.then(Visible::new));
        views
    }

    /// Extends `chosen` in every way to one version for each key that `steps` read, and adds the
    /// visible transactions to `views` if none of them wrote a later version. A version is
    /// identified by the first state that has it.
    fn atomic_views<'s>(
        &self,
        reader: usize,
        steps: &'s [Step],
        chosen: &mut Vec<(&'s Name, usize)>,
        views: &mut BTreeSet<Visible>,
    ) {
        let is_version = |name: &Name, state: usize| {
            state == 0 || writes(steps_of(&self.all[self.order[state - 1]])).any(|one| one == name)
        };
        let reads = steps.iter().filter(|step| matches!(step, Step::Read(..)));
        let mut names = reads.map(name);
        if let Some(name) = names.find(|name| chosen.iter().all(|(other, _)| other != name)) {
            for at in (0..self.states.len()).filter(|at| is_version(name, *at)) {
                chosen.push((name, at));
                self.atomic_views(reader, steps, chosen, views);
                chosen.pop();
            }
            return;
        }
        let is_in_session = |state: &usize| self.must_precede(self.order[state - 1], reader);
        let mut visible = Visible::from_iter((1..self.states.len()).filter(is_in_session));
        visible.extend(chosen.iter().map(|(_, at)| *at));
        if parts(self.level).0 == Isolation::Causal {
            visible.extend(visible.clone().iter().flat_map(|at| &self.visible[*at]));
        }
        let versions = chosen.iter();
        let state = versions.map(|(name, at)| ((*name).clone(), contents(&self.states[*at], name)));
        let is_current = |(name, at): &(&Name, usize)| {
            (visible.range(at + 1..)).all(|other| !is_version(name, *other))
        };
        if reads_match(&state.collect(), steps) && chosen.iter().all(is_current) {
            views.insert(visible);
        }
    }
}

/// Returns true if each read of a key that `steps` have written returns `parent` with those writes.
fn reads_own_writes(steps: &[Step], parent: &State) -> bool {
    let mut own = parent.clone();
    steps.iter().enumerate().all(|(at, step)| {
        apply(&mut own, step);
        match step {
            Step::Read(name, Some(seen)) if writes(&steps[..at]).any(|one| one == name) => {
                seen.iter().eq(contents(&own, name))
            }
            _ => true,
        }
    })
}

fn writes(steps: &[Step]) -> impl Iterator<Item = &Name> {
    let writes = steps.iter().filter(|step| !matches!(step, Step::Read(..)));
    writes.map(name)
}
