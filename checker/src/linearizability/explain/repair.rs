//! Finds a smallest set of operations whose removal makes a history linearizable.
//!
//! ```text
//!   p1  ├ write 1 ┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄▸
//!   p2    ├ write 2 ┤ ├ read → 2 ┤          ├ read → 2 ┤ ├ read → 2 ┤
//!   p3                          ├ read → 1 ┤
//! ```
//!
//! The longest valid order ends at one of the last two reads, but only removing p3's read repairs
//! the history. Every repair includes an operation of every contradiction, so this is an implicit
//! hitting set problem (Reiter 1987; Moreno-Centeno and Karp 2013): choose a smallest set that
//! resolves the known contradictions, and check the rest of the history. If that is still invalid,
//! add its contradiction and repeat.
//!
//! Removing a write can itself cause a contradiction. One that is found without some writes
//! therefore constrains only the sets that include those writes.

use std::cmp::Reverse;

use super::{ExplanationBudget, contradiction};
use crate::history::{OperationId, Time};
use crate::indirect::SortIndirectly;
use crate::linearizability::meter::Meter;
use crate::linearizability::object::{KeyOperations, Object};
use crate::linearizability::problem::{Answer, Problem};
use crate::linearizability::{Contradiction, OperationSummary, portfolio};

/// The maximum number of operations in a repair.
const SIZE_MAX: usize = 32;
/// The maximum number of sets for which the rest of the history is checked.
const CHECKS_MAX: usize = 100;
/// The maximum number of sets that are compared with the known contradictions.
const STEPS_MAX: u32 = 50_000;
/// The maximum number of configurations per check, in addition to [`STATES_PER_OPERATION`].
const STATES_MAX: u64 = 200_000;
const STATES_PER_OPERATION: u64 = 8;
/// The work units charged for each operation and each configuration of a check.
const CHECK_WORK: u64 = 1_000;

/// A set of operations without which a history is linearizable.
pub(crate) struct Repair {
    /// The operations. The first is part of the contradiction that the search started from.
    pub(crate) operations: Vec<OperationSummary>,
    /// True if no smaller set is a repair.
    pub(crate) is_smallest: bool,
}

/// Returns a smallest repair of `operations`, which have the contradiction `first`, or `None` if
/// none is found within the limits. The first `fixed` operations are never removed.
///
/// Among repairs of equal size, the search prefers blocked operations, then reads, then later
/// operations.
pub(crate) fn repair(
    operations: &dyn KeyOperations,
    fixed: usize,
    first: &Contradiction,
    meter: &Meter,
) -> Option<Repair> {
    let budget = ExplanationBudget::after(meter);
    let object = &*operations.without(&[]);
    let mut hitting = HittingSets {
        conflicts: vec![Conflict::new(object, fixed, &[], first)],
        size: 1,
        steps: 0,
    };
    for _ in 0..CHECKS_MAX {
        let removed = hitting.smallest()?;
        match check(&*operations.without(&removed), &budget) {
            Remainder::Valid => {
                let is_exact = hitting.conflicts.iter().all(|conflict| conflict.is_proven);
                return Some(Repair {
                    is_smallest: is_exact || removed.len() == 1,
                    operations: removed.iter().map(|at| object.summary(*at)).collect(),
                });
            }
            Remainder::Invalid(found) => {
                let conflict = Conflict::new(object, fixed, &removed, &found);
                hitting.conflicts.push(conflict);
            }
            Remainder::Unknown => return None,
        }
    }
    None
}

/// The result of checking a history without some operations.
enum Remainder {
    Valid,
    Invalid(Box<Contradiction>),
    Unknown,
}

fn check(object: &dyn Object, budget: &ExplanationBudget) -> Remainder {
    if budget.is_spent() {
        return Remainder::Unknown;
    }
    let count = u64::from(object.count());
    let mut meter = budget.meter(STATES_MAX + STATES_PER_OPERATION * count);
    let answer = portfolio::decide(&Problem::new(object), &mut meter);
    budget.spend(meter.states(), CHECK_WORK * (count + meter.states()));
    match answer {
        Answer::Order(_) => Remainder::Valid,
        Answer::Spent { .. } => Remainder::Unknown,
        Answer::Refuted { core, deepest } => {
            let found = contradiction(object, core.as_deref(), &deepest, budget);
            Remainder::Invalid(Box::new(found))
        }
    }
}

/// A constraint on repairs: one that includes all of `given` also includes one of `members`.
struct Conflict {
    given: Vec<u32>,
    /// Operation indices, in order of preference.
    members: Vec<u32>,
    /// False if `members` is only a guess, because the contradiction was not fully reduced.
    is_proven: bool,
}

impl Conflict {
    /// Creates the constraint for `found`, a contradiction of `object` without `removed`.
    fn new(object: &dyn Object, fixed: usize, removed: &[u32], found: &Contradiction) -> Self {
        let stuck = || found.prefix.stuck.iter();
        let early = found.early.iter().flat_map(|early| &early.operations);
        let mut involved = Vec::from_iter(found.minimal.iter().chain(early));
        if found.minimal.is_empty() {
            involved.extend(stuck().map(|blocked| &blocked.telling));
            involved.extend(&found.prefix.writer);
        }
        // An operation that is still in flight need not take effect, so removing it cannot help.
        let is_complete = |returned: Option<Time>| returned.is_some_and(|at| at <= found.until);
        involved.retain(|one| is_complete(one.returned));
        let mut ids: Vec<OperationId> = involved.iter().map(|one| one.operation).collect();
        ids.sort_indirectly(|one| *one);
        let mut members = Vec::from_iter((0..object.count()).skip(fixed));
        members.retain(|at| ids.binary_search(&object.id(*at)).is_ok());
        members.shrink_to_fit();
        members.sort_indirectly(|at| {
            let id = object.id(*at);
            let is_blocked = stuck().any(|one| one.telling.operation == id && !one.can_follow);
            Reverse((is_blocked, object.is_read(*at), *at))
        });
        let changes = removed.iter().filter(|at| !object.is_read(**at));
        Conflict {
            given: changes.copied().collect(),
            members,
            is_proven: found.is_whole && !found.minimal.is_empty(),
        }
    }

    fn rules_out(&self, set: &[u32]) -> bool {
        let is_in_set = |at: &u32| set.contains(at);
        self.given.iter().all(is_in_set) && !self.members.iter().any(is_in_set)
    }
}

/// An iterative deepening search for the smallest set that no conflict rules out.
struct HittingSets {
    conflicts: Vec<Conflict>,
    /// A lower bound on the size of that set.
    size: usize,
    steps: u32,
}

impl HittingSets {
    fn smallest(&mut self) -> Option<Vec<u32>> {
        let mut set = Vec::new();
        while !self.extend(&mut set) {
            self.size += 1;
            if self.size > SIZE_MAX || self.steps >= STEPS_MAX {
                return None;
            }
        }
        Some(set)
    }

    /// Extends `set` to a solution of at most `size` operations. If there is none, returns false
    /// and leaves `set` unchanged.
    fn extend(&mut self, set: &mut Vec<u32>) -> bool {
        self.steps += 1;
        let open = Vec::from_iter(self.conflicts.iter().filter(|one| one.rules_out(set)));
        let Some(first) = open.first() else {
            return true;
        };
        if self.steps >= STEPS_MAX || set.len() + count_disjoint(&open) > self.size {
            return false;
        }
        for member in first.members.clone() {
            set.push(member);
            if self.extend(set) {
                return true;
            }
            set.pop();
        }
        false
    }
}

/// Greedily counts conflicts that share no member. Each of them needs its own operation.
fn count_disjoint(conflicts: &[&Conflict]) -> usize {
    let mut used = std::collections::BTreeSet::new();
    let mut count = 0;
    for conflict in conflicts {
        if !conflict.members.iter().any(|at| used.contains(at)) {
            used.extend(conflict.members.iter().copied());
            count += 1;
        }
    }
    count
}
