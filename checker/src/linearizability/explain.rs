//! Reduces a violation to a small set of operations that still shows it.
//!
//! ```text
//!   1  p1  ├─ write 1 ─┤
//!   2  p2                  ├─ write 2 ─┤
//!   ✗  p3                                 ├─ read → 1 ─┤
//! ```
//!
//! [`mod@core`] finds the set, which is then searched again for its longest valid order. Each
//! operation of the set is in that order, is blocked at its end, or comes after a blocked one.

mod bisection;
mod budget;
mod core;
mod cycle;
mod early;
mod longest_order;
mod projection;
mod recheck;
mod repair;

use self::core::narrow;
use self::early::set_aside;
use self::longest_order::LongestOrder;
use self::projection::project;
use super::object::{Modelled, Object};
use super::problem::Problem;
use super::{BlockedOperation, Contradiction, EarlyOperations, OperationSummary, Prefix};
use crate::history::Time;
use crate::indirect::SortIndirectly;

pub(super) use budget::ExplanationBudget;
pub(crate) use cycle::cycle;
pub(crate) use repair::{Repair, repair};

/// The maximum number of operations or steps that an explanation shows.
pub(crate) const SHOWN_MAX: usize = 30;

/// Explains why the operations of `object` are not linearizable.
///
/// `core` is a subset that may be contradictory by itself, and `deepest` is the longest valid order
/// that the search found.
pub(super) fn contradiction(
    object: &dyn Object,
    core: Option<&[u32]>,
    deepest: &[u32],
    budget: &ExplanationBudget,
) -> Contradiction {
    if let Some(part) = project(object, core.unwrap_or_default(), budget) {
        let operations: Vec<_> = part.operations.iter().collect();
        let object = Modelled::new(&part.model, &operations);
        if let Some(reduced) = narrowed(&object, Some(&part.core), &[], budget) {
            return reduced;
        }
    }
    let reduced = match narrowed(object, core, deepest, budget) {
        Some(reduced) if reduced.is_minimal || reduced.minimal.len() <= SHOWN_MAX => {
            return reduced;
        }
        reduced => reduced,
    };
    let mut prefix = prefix(&Problem::new(object), deepest);
    if deepest.is_empty() {
        // The algorithm did not search for an order, so no operation is known to be blocked.
        prefix.stuck.clear();
    }
    match reduced {
        // With many equal values or indeterminate dequeues, the ignored operations can explain
        // almost anything, and the reduced set stays large. Prefer the longest order if it gets
        // further.
        Some(reduced) if prefix.is_behind(&reduced.prefix) => reduced,
        _ => Contradiction::not_narrowed(prefix),
    }
}

/// Reduces the violation as far as possible. Returns `None` if that exceeds `budget`.
fn narrowed(
    object: &dyn Object,
    core: Option<&[u32]>,
    deepest: &[u32],
    budget: &ExplanationBudget,
) -> Option<Contradiction> {
    let mut core = narrow(object, core, deepest, budget)?;
    let states = &mut *object.states();
    let mut longest = LongestOrder::of(&core, states, &core.facts);
    let aside = set_aside(&mut core, states, &mut longest);
    let early = aside.iter().map(|early| summarize_early(object, early));
    let late = longest.helpful(&core, states);
    Some(Contradiction {
        minimal: core.needed().map(|fact| core.summary(fact)).collect(),
        early: early.collect(),
        is_minimal: core.is_minimal,
        is_whole: core.is_whole,
        until: core.until,
        late: late.map(|late| object.summary(late)),
        steps: longest.steps,
        prefix: longest.prefix,
    })
}

impl Prefix {
    /// Returns true if this order is empty, or `other` stays valid until at least as late in the
    /// history.
    fn is_behind(&self, other: &Prefix) -> bool {
        let until = |prefix: &Prefix| prefix.until.unwrap_or(Time(u64::MAX));
        self.order.is_empty() || until(self) <= until(other)
    }
}

impl Contradiction {
    /// Returns the pairs of operations in `minimal` in which the first completed before the second
    /// was invoked, except for pairs that follow from others by transitivity.
    pub(crate) fn precedences(
        &self,
    ) -> impl Iterator<Item = (&OperationSummary, &OperationSummary)> {
        let all = || self.minimal.iter();
        let pairs = all().flat_map(move |a| all().map(move |b| (a, b)));
        pairs.filter(move |(a, b)| a.precedes(b) && !all().any(|c| a.precedes(c) && c.precedes(b)))
    }

    /// Returns true if the result of one operation is impossible regardless of all others.
    pub(super) fn is_single_operation(&self) -> bool {
        self.minimal.len() == 1 && self.steps.is_empty() && self.is_whole
    }

    /// Creates a contradiction that was not reduced, and has only the longest valid order.
    pub(super) fn not_narrowed(prefix: Prefix) -> Self {
        Contradiction {
            minimal: Vec::new(),
            early: Vec::new(),
            is_minimal: false,
            is_whole: true,
            until: Time(u64::MAX),
            steps: Vec::new(),
            late: None,
            prefix,
        }
    }
}

fn summarize_early(object: &dyn Object, early: &early::EarlyGroup) -> EarlyOperations {
    let operations = early.operations.iter().map(|index| object.summary(*index));
    let mut operations: Vec<OperationSummary> = operations.collect();
    let are_equal = operations.iter().all(|op| op.what == operations[0].what);
    if !are_equal {
        let invocation = object.describe_op(early.operations[0]);
        for summary in &mut operations {
            summary.what.clone_from(&invocation);
        }
    }
    EarlyOperations {
        operations,
        before: object.summary(early.before),
    }
}

/// Replays `order`, and finds the operations that could come next.
pub(super) fn prefix(problem: &Problem<'_>, order: &[u32]) -> Prefix {
    let object = problem.object;
    let mut done = vec![false; problem.calls.len()];
    order.iter().for_each(|index| done[*index as usize] = true);
    let mut left: Vec<u32> = (0..)
        .zip(&done)
        .filter(|(index, done)| !**done && !problem.is_open(*index))
        .map(|(index, _)| index)
        .collect();
    left.sort_indirectly(|index| problem.returns[*index as usize]);
    let front = left.first().map(|index| problem.returns[*index as usize]);
    let until = left.first().and_then(|index| object.returned(*index));
    let next = left.iter().copied();
    let next = next.filter(|index| front.is_some_and(|at| problem.calls[*index as usize] < at));
    let next: Vec<u32> = next.collect();
    let replay = object.replay(order, &next);
    let stuck = next.iter().zip(replay.can_follow);
    let stuck = stuck.map(|(index, can_follow)| BlockedOperation {
        telling: object.summary(*index),
        can_follow,
        instead: None,
    });
    Prefix {
        order: problem.ids(order),
        state: replay.state,
        writer: replay.writer.map(|index| object.summary(index)),
        stuck: stuck.collect(),
        left: left.len(),
        until,
        open: (0..problem.len())
            .filter(|index| problem.is_open(*index))
            .count(),
    }
}
