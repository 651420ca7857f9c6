//! The fewest facts that are still a contradiction.
//!
//! ```text
//!   needed       p1  ├─ write 1 ─┤                       what is known of them is used
//!                p2                ├─ write 2 ─┤
//!                p3                              ├─ read → 1 ─┤
//!   forgotten    write 3, write 4, …                     may have happened at any time, or never
//!   not begun                                                        ├─ write 1 ─┤
//! ```
//!
//! To *forget* an operation is to keep what it asked and nothing else: it may have happened at any
//! time or never, with whatever result. Whatever order explains all facts explains fewer facts, so
//! that a contradiction stays one when facts are added, and one that is left when all but a few
//! operations are forgotten is a proof: nothing that the others did can help. What began only after
//! the contradiction was complete cannot either (linearizability is prefix-closed: Herlihy and Wing
//! 1990, section 3), and is left out.
//!
//! First the beginning is forgotten, as much of it as can be, and then operations by
//! [`bisection`](super::bisection). The rest is **minimal**: forget any one more, and there is an
//! order.
//!
//! Where a model has too many states to decide whether a fact is needed, the fact is kept, and the
//! contradiction is not called minimal.

use std::collections::BTreeSet;

use super::bisection::{Bisection, CHECK_COST};
use super::budget::ExplanationBudget;
use super::recheck::{FactPairs, Recheck, judge};
use crate::history::{OperationId, Recall, Time};
use crate::indirect::SortIndirectly;
use crate::linearizability::Telling;
use crate::linearizability::object::{Fact, Object};
use crate::linearizability::problem::Problem;
use crate::model::RegisterStep;
use crate::verdict::Validity;

/// Longer histories are not bisected as a whole: too slow, and nobody would read them.
const BISECTED_MAX: u32 = 5_000;
/// The same, where it is known which few of them are wrong.
const BESIDE_MAX: u32 = 200_000;

/// What is left of a history when nothing more can be forgotten.
pub(super) struct Core<'o> {
    /// The whole history.
    pub(super) object: &'o dyn Object,
    /// What is left for telling it.
    pub(super) budget: &'o ExplanationBudget,
    /// What is needed, and what is forgotten; in order of call.
    pub(super) facts: Vec<Fact>,
    /// False where operations outside of `facts` were left out, not forgotten.
    pub(super) is_whole: bool,
    /// When that was first a contradiction: nothing learned later is used.
    pub(super) until: Time,
    /// What began only when all of that was over.
    pub(super) late: Vec<u32>,
    /// False where some fact is kept only because it could not be decided.
    pub(super) is_minimal: bool,
}

/// Of what is only timed it is known that it was over early, and of what is forgotten nothing.
pub(super) fn is_needed(recall: Recall) -> bool {
    !matches!(recall, Recall::Forgotten | Recall::Timed)
}

impl Core<'_> {
    /// The fact about that operation.
    pub(super) fn find(&self, id: OperationId) -> Option<Fact> {
        let mut facts = self.facts.iter();
        facts
            .find(|(index, _)| self.object.id(*index) == id)
            .copied()
    }

    /// The verdict on other facts about the same history.
    pub(super) fn judge(&self, facts: &[Fact]) -> Validity {
        judge(self.object, facts, self.budget).0
    }

    /// Who, what, when; but where its result is not used, what was asked, whatever came of it.
    pub(super) fn tell(&self, (index, recall): Fact) -> Telling {
        let mut telling = self.object.tell(index);
        let is_open = telling.returned.is_some_and(|at| at > self.until);
        if recall == Recall::Forgotten || is_open {
            telling.what = self.object.describe_op(index);
        }
        telling
    }

    /// What cannot be forgotten.
    pub(super) fn needed(&self) -> impl Iterator<Item = Fact> + '_ {
        let needed = |(_, recall): &&Fact| is_needed(*recall);
        self.facts.iter().filter(needed).copied()
    }
}

/// Forgets what can be forgotten of operations, which are a contradiction, as `core` may be by
/// itself. `None` where there are too many. An order that gets far is `deepest`.
pub(super) fn narrow<'o>(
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
    // A sum that was seen contradicts itself as soon as what it is made up of is left out.
    let is_counted = |core: &&[u32]| {
        let mut steps = core.iter().map(|index| object.as_counter(*index));
        steps.all(|step| step.is_some())
    };
    let counted = core.filter(is_counted);
    if let Some(beside) = counted.and_then(|core| narrowing.beside(core)) {
        return Some(beside);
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

/// The first that returned without a position in that order: what many contradictions are about,
/// and some of them by itself.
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
    fn judge(&mut self, facts: &[Fact]) -> Validity {
        let (validity, states) = judge(self.object, facts, self.budget);
        self.effort += states + CHECK_COST * facts.len() as u64;
        validity
    }

    /// What is needed of `core`, if that is a contradiction by itself: whole, if it remains one
    /// beside all others, forgotten.
    fn alone(&mut self, core: &[u32]) -> Option<Core<'o>> {
        let known: Vec<Fact> = core.iter().map(|index| (*index, Recall::Known)).collect();
        if self.judge(&known) != Validity::Invalid {
            return None;
        }
        let mut narrowed = self.forget(core, |_| true)?;
        let others = (0..self.object.count()).filter(|index| {
            self.object.invoked(*index) <= narrowed.until && core.binary_search(index).is_err()
        });
        let mut others: Vec<u32> = others.collect();
        keep_writes(&narrowed, &mut others);
        let mut facts = narrowed.facts.clone();
        facts.extend(others.into_iter().map(|index| (index, Recall::Forgotten)));
        facts.sort_indirectly(|(index, _)| *index);
        narrowed.is_whole = self.judge(&facts) == Validity::Invalid;
        if narrowed.is_whole {
            narrowed.facts = facts;
        }
        Some(narrowed)
    }

    /// What is needed of `core` while all others are there, forgotten, if it is a contradiction so.
    fn beside(&mut self, core: &[u32]) -> Option<Core<'o>> {
        if self.object.count() > BESIDE_MAX {
            return None;
        }
        let core: BTreeSet<u32> = core.iter().copied().collect();
        let all: Vec<u32> = (0..self.object.count()).collect();
        self.forget(&all, |index| core.contains(&index))
    }

    /// What is needed of those that are known, if that is a contradiction.
    fn forget(&mut self, universe: &[u32], is_known: impl Fn(u32) -> bool) -> Option<Core<'o>> {
        let object = self.object;
        let pairs = FactPairs::new(object, universe);
        let recalled = object.recall(&pairs.facts);
        let problem = Problem::new(&*recalled);
        let states = &mut *recalled.states();
        let mut bisection = Bisection {
            recheck: Recheck::new(object, universe, &pairs, &problem, self.budget, states),
            effort: &mut self.effort,
            doubtful: Vec::new(),
        };
        bisection.forget_others(is_known)?;
        bisection.cut();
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

/// Of a register: only what could have put a value there that was seen, if that is all that
/// matters.
fn keep_writes(core: &Core<'_>, others: &mut Vec<u32>) {
    let mut values = BTreeSet::new();
    for (index, _) in &core.facts {
        match core.object.as_register(*index) {
            Some(RegisterStep::Read(seen)) => values.extend(seen),
            Some(RegisterStep::Write(_)) => {}
            Some(RegisterStep::Cas {
                expect,
                swapped: Some(true),
                ..
            }) => values.extend(expect),
            // Whatever there was, it was something else; or it is no register.
            _ => return,
        }
    }
    let put = |index: &u32| match core.object.op_as_register(*index) {
        Some(RegisterStep::Write(new)) => Some((new, None)),
        Some(RegisterStep::Cas { expect, new, .. }) => Some((new, expect)),
        _ => None,
    };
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
