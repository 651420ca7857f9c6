//! Reduces a non-linearizable history to a minimal contradiction.
//!
//! ```text
//!   needed       p1  ├─ write 1 ─┤                       their times and results are used
//!                p2                ├─ write 2 ─┤
//!                p3                              ├─ read → 1 ─┤
//!   forgotten    write 3, write 4, …                     may take effect at any time, or never
//!   too late                                                         ├─ write 1 ─┤
//! ```
//!
//! To *forget* an operation is to keep only its request: it may take effect at any time or never,
//! with any result. Forgetting only adds linearizations. If the history is still not linearizable
//! with all but a few operations forgotten, those few therefore prove the violation, regardless of
//! the others. Operations invoked after the contradiction is complete are dropped, because
//! linearizability is prefix-closed (Herlihy and Wing 1990, section 3).
//!
//! The oldest operations are forgotten first, and the others by [`bisection`](super::bisection).
//! The result is **minimal**: forgetting any one more operation makes it linearizable. If a recheck
//! is undecided, the operation is kept and the result is not marked as minimal.

use std::collections::BTreeSet;

use super::bisection::{Bisection, CHECK_COST};
use super::budget::ExplanationBudget;
use super::recheck::{FactPairs, KnownFacts, Recheck, check_facts};
use crate::finding::Validity;
use crate::history::{OperationId, Relaxation, Time};
use crate::indirect::SortIndirectly;
use crate::linearizability::OperationSummary;
use crate::linearizability::object::{Fact, Object};
use crate::linearizability::problem::Problem;
use crate::model::RegisterStep;

/// The maximum number of operations for bisecting a whole history. More would be too slow.
const BISECTED_MAX: u32 = 5_000;
/// The maximum number of operations for minimizing a known conflict set within its history.
const IN_CONTEXT_MAX: u32 = 200_000;

/// A reduced contradiction: the operations that prove a violation, with the times and results of
/// all others ignored ("forgotten").
pub(super) struct Core<'o> {
    /// The complete history of the key.
    pub(super) object: &'o dyn Object,
    /// The remaining budget for the explanation.
    pub(super) budget: &'o ExplanationBudget,
    /// The needed and the forgotten operations, in invocation order.
    pub(super) facts: Vec<Fact>,
    /// Whether the contradiction holds in the complete history. If false, it holds only with the
    /// operations outside `facts` removed.
    pub(super) is_whole: bool,
    /// The time by which the history is known to be invalid. No later event is used.
    pub(super) until: Time,
    /// The state-changing operations invoked after `until`.
    pub(super) late: Vec<u32>,
    /// Whether every kept operation is proven to be needed.
    pub(super) is_minimal: bool,
}

/// Returns true if `relaxation` makes an operation part of the contradiction itself.
pub(super) fn is_needed(relaxation: Relaxation) -> bool {
    !matches!(relaxation, Relaxation::Forgotten | Relaxation::Timed)
}

impl Core<'_> {
    /// Returns the index of operation `id` and how much of its record the contradiction uses.
    pub(super) fn find(&self, id: OperationId) -> Option<Fact> {
        let mut facts = self.facts.iter();
        facts
            .find(|(index, _)| self.object.id(*index) == id)
            .copied()
    }

    /// Checks another set of facts about the same history.
    pub(super) fn check_facts(&self, facts: &[Fact]) -> Validity {
        check_facts(self.object, facts, self.budget).0
    }

    /// Summarizes an operation, omitting its result if the contradiction does not use it.
    pub(super) fn summary(&self, (index, relaxation): Fact) -> OperationSummary {
        let mut summary = self.object.summary(index);
        let is_open = summary.returned.is_some_and(|at| at > self.until);
        if relaxation == Relaxation::Forgotten || is_open {
            summary.what = self.object.describe_op(index);
        }
        summary
    }

    /// Returns the operations that the contradiction needs, each with how much of its record is
    /// used.
    pub(super) fn needed(&self) -> impl Iterator<Item = Fact> + '_ {
        let needed = |(_, relaxation): &&Fact| is_needed(*relaxation);
        self.facts.iter().filter(needed).copied()
    }
}

/// Minimizes the first contradiction in `object`. `core` is a conflict set, if the check found one,
/// and `deepest` is the longest legal order found. Returns `None` if the history is too long.
pub(super) fn narrow<'o>(
    object: &'o dyn Object,
    core: Option<&[u32]>,
    deepest: &[u32],
    budget: &'o ExplanationBudget,
) -> Option<Core<'o>> {
    let found = narrow_any(object, core, deepest, budget)?;
    if object.count() > BISECTED_MAX {
        return Some(found);
    }

    // A conflict set can have any wrong result, even one that only repeats an earlier one.
    let all: Vec<u32> = (0..object.count()).collect();
    let before = KnownFacts {
        until: Time(found.until.0.saturating_sub(1)),
        is_forgotten: vec![false; all.len()],
    };
    if check_facts(object, &before.facts(object, &all), budget).0 != Validity::Invalid {
        return Some(found);
    }

    let mut narrowing = Narrowing {
        object,
        budget,
        effort: 0,
    };
    let first = narrowing.forget(&all, |_| true);
    first.filter(|first| first.is_minimal).or(Some(found))
}

/// Like [`narrow`], for whichever contradiction is cheapest to minimize.
fn narrow_any<'o>(
    object: &'o dyn Object,
    core: Option<&[u32]>,
    deepest: &[u32],
    budget: &'o ExplanationBudget,
) -> Option<Core<'o>> {
    let mut narrowing = Narrowing {
        object,
        budget,
        effort: 0,
    };
    // A counter read is illegal as soon as its adds are removed, so a counter's conflict set must
    // be minimized within the complete history.
    let is_counted = |core: &&[u32]| {
        let mut steps = core.iter().map(|index| object.as_counter(*index));
        steps.all(|step| step.is_some())
    };
    let counted = core.filter(is_counted);
    if let Some(in_context) = counted.and_then(|core| narrowing.in_context(core)) {
        return Some(in_context);
    }
    let core = core.filter(|_| counted.is_none());
    let alone = core.and_then(|core| {
        let mut core = core.to_vec();
        core.sort_unstable();
        core.dedup();
        narrowing.alone(&core)
    });
    if alone.as_ref().is_some_and(|core| core.is_whole) {
        return alone;
    }
    if object.count() > BISECTED_MAX {
        return alone;
    }
    let missed = missed(object, deepest).filter(|_| core.is_none());
    let missed = missed.and_then(|index| narrowing.alone(&[index]));
    if missed.as_ref().is_some_and(|core| core.is_whole) {
        return missed;
    }
    narrowing.effort = 0;
    let all: Vec<u32> = (0..object.count()).collect();
    let whole = narrowing.forget(&all, |_| true)?;
    let is_better =
        |alone: &Core<'_>| !whole.is_minimal && alone.needed().count() < whole.needed().count();
    alone.filter(is_better).or(Some(whole))
}

/// Returns the earliest-returning operation that the longest legal order, `deepest`, does not
/// include. It is often a contradiction by itself.
fn missed(object: &dyn Object, deepest: &[u32]) -> Option<u32> {
    let explained: BTreeSet<u32> = deepest.iter().copied().collect();
    let missed = (0..object.count()).filter_map(|index| {
        let is_missed = !explained.is_empty() && !explained.contains(&index);
        let returned = object.returned(index).filter(|_| is_missed);
        returned.map(|at| (at, index))
    });
    missed.min().map(|(_, index)| index)
}

struct Narrowing<'o> {
    object: &'o dyn Object,
    budget: &'o ExplanationBudget,
    effort: u64,
}

impl<'o> Narrowing<'o> {
    fn check_facts(&mut self, facts: &[Fact]) -> Validity {
        let (validity, states) = check_facts(self.object, facts, self.budget);
        self.effort += states + CHECK_COST * facts.len() as u64;
        validity
    }

    /// Minimizes `core` in isolation, then tests whether the result also holds with all other
    /// operations forgotten. Returns `None` if `core` is not a contradiction by itself.
    fn alone(&mut self, core: &[u32]) -> Option<Core<'o>> {
        let known: Vec<Fact> = core
            .iter()
            .map(|index| (*index, Relaxation::Known))
            .collect();
        if self.check_facts(&known) != Validity::Invalid {
            return None;
        }
        let mut narrowed = self.forget(core, |_| true)?;
        let others = (0..self.object.count()).filter(|index| {
            self.object.invoked(*index) <= narrowed.until && core.binary_search(index).is_err()
        });
        let mut others: Vec<u32> = others.collect();
        keep_writes(self.object, &narrowed.facts, &mut others);
        let mut facts = narrowed.facts.clone();
        facts.extend(
            others
                .into_iter()
                .map(|index| (index, Relaxation::Forgotten)),
        );
        facts.sort_indirectly(|(index, _)| *index);
        narrowed.is_whole = self.check_facts(&facts) == Validity::Invalid;
        if narrowed.is_whole {
            narrowed.facts = facts;
        }
        Some(narrowed)
    }

    /// Minimizes `core` with all other operations forgotten. Returns `None` if that is not a
    /// contradiction.
    fn in_context(&mut self, core: &[u32]) -> Option<Core<'o>> {
        if self.object.count() > IN_CONTEXT_MAX {
            return None;
        }
        let core: BTreeSet<u32> = core.iter().copied().collect();
        let all: Vec<u32> = (0..self.object.count()).collect();
        self.forget(&all, |index| core.contains(&index))
    }

    /// Minimizes the operations of `universe` that satisfy `is_known`, with the rest forgotten.
    /// Returns `None` if they are not a contradiction.
    fn forget(&mut self, universe: &[u32], is_known: impl Fn(u32) -> bool) -> Option<Core<'o>> {
        let object = self.object;
        let pairs = FactPairs::new(object, universe);
        let relaxed = object.relaxation(&pairs.facts);
        let problem = Problem::new(&*relaxed);
        let states = &mut *relaxed.states();
        let mut bisection = Bisection {
            recheck: Recheck::new(object, universe, &pairs, &problem, self.budget, states),
            effort: &mut self.effort,
            doubtful: Vec::new(),
        };
        bisection.forget_others(is_known)?;
        bisection.truncate();
        let is_minimal = bisection.forget();
        let known = &bisection.recheck.known;
        let is_late = |index: &&u32| object.invoked(**index) > known.until;
        let late = universe.iter().filter(is_late);
        let late = late.filter(|index| !object.is_read(**index));
        Some(Core {
            object,
            budget: self.budget,
            facts: known.facts(object, universe),
            is_whole: true,
            until: known.until,
            late: late.copied().collect(),
            is_minimal,
        })
    }
}

/// For a register, keeps only those of `others` that can produce a value that `facts` observe. Does
/// nothing if other operations might matter.
pub(super) fn keep_writes(object: &dyn Object, facts: &[Fact], others: &mut Vec<u32>) {
    let mut values = BTreeSet::new();
    for (index, _) in facts {
        match object.as_register(*index) {
            Some(RegisterStep::Read(seen)) => values.extend(seen),
            Some(RegisterStep::Write(_)) => {}
            Some(RegisterStep::Cas {
                expect,
                swapped: Some(true),
                ..
            }) => values.extend(expect),
            // A failed compare-and-set depends on every write, and other models are unknown.
            _ => return,
        }
    }
    let put = |index: &u32| match object.op_as_register(*index) {
        Some(RegisterStep::Write(new)) => Some((new, None)),
        Some(RegisterStep::Cas { expect, new, .. }) => Some((new, expect)),
        _ => None,
    };
    // A write of nil is not a `RegisterStep`, and can explain a read of nil.
    if (others.iter()).any(|at| put(at).is_none() && object.counts((*at, Relaxation::Forgotten))) {
        return;
    }
    loop {
        let count = values.len();
        for (new, expect) in others.iter().rev().filter_map(put) {
            if values.contains(&new) {
                values.extend(expect);
            }
        }
        if values.len() == count {
            break;
        }
    }
    others.retain(|index| put(index).is_some_and(|(new, _)| values.contains(&new)));
}
