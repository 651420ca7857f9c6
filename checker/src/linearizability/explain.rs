//! The smallest part of a history that is still wrong, and why: as data, in words, as a drawing.
//!
//! ```text
//!   1  p1  ├─ write 1 ─┤
//!   2  p2                  ├─ write 2 ─┤
//!   ✗  p3                                 ├─ read → 1 ─┤
//!
//!   1. p1's write 1: the object holds 1
//!   2. p2's write 2: the object holds 2
//!   ✗  p3's read → 1 cannot come next: there it would return 2
//! ```
//!
//! What [`mod@core`] leaves is searched once more, for the order that gets furthest. An operation
//! that is needed is in that order, or stuck at its end, or comes after one that is stuck.

mod bisection;
mod budget;
mod core;
mod diagram;
mod early;
mod longest_order;
mod projection;
mod recheck;
mod timeline;
mod width;
mod words;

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
use diagram::DRAWN_MAX;
pub(super) use width::wrapped;
pub(super) use words::{ExplanationText, by_time};

/// What can be said of operations that are a contradiction; `core` alone may be one already, and
/// `deepest` is how far an order of all got.
pub(super) fn contradiction(
    object: &dyn Object,
    core: Option<&[u32]>,
    deepest: &[u32],
    budget: &ExplanationBudget,
) -> Contradiction {
    if let Some(part) = project(object, core.unwrap_or_default(), budget) {
        let operations: Vec<_> = part.operations.iter().collect();
        let object = Modelled::new(&part.model, &operations);
        if let Some(told) = narrowed(&object, Some(&part.core), &[], budget) {
            return told;
        }
    }
    let told = match narrowed(object, core, deepest, budget) {
        Some(told) if told.is_minimal || told.minimal.len() <= DRAWN_MAX => return told,
        told => told,
    };
    let mut prefix = prefix(&Problem::new(object), deepest);
    if deepest.is_empty() {
        // No order was looked for, so that nothing is stuck.
        prefix.stuck.clear();
    }
    match told {
        // Where equal values are many, or what was taken is not known, all that was forgotten may
        // explain all else: then how far an order gets says more than what is left.
        Some(told) if prefix.is_behind(&told.prefix) => told,
        _ => Contradiction::not_narrowed(prefix),
    }
}

/// What can be said of what is left when nothing more can be forgotten; nothing where that takes
/// too long to find.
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
    let early = aside.iter().map(|early| tell_early(object, early));
    let late = longest.helpful(&core, states);
    Some(Contradiction {
        minimal: core.needed().map(|fact| core.tell(fact)).collect(),
        early: early.collect(),
        is_minimal: core.is_minimal,
        is_whole: core.is_whole,
        until: core.until,
        late: late.map(|late| object.tell(late)),
        steps: longest.steps,
        prefix: longest.prefix,
    })
}

impl Prefix {
    /// True where the other one explains as much.
    fn is_behind(&self, other: &Prefix) -> bool {
        let until = |prefix: &Prefix| prefix.until.unwrap_or(Time(u64::MAX));
        self.order.is_empty() || until(self) <= until(other)
    }
}

impl Contradiction {
    /// One operation is wrong by itself, whatever the others did.
    pub(super) fn is_alone(&self) -> bool {
        self.minimal.len() == 1 && self.steps.is_empty() && self.is_whole
    }

    /// All that is known is that there is no order of all operations, and how far one gets.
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

fn tell_early(object: &dyn Object, early: &early::EarlyGroup) -> EarlyOperations {
    let operations = early.operations.iter().map(|index| object.tell(*index));
    let mut operations: Vec<OperationSummary> = operations.collect();
    let is_one = operations.iter().all(|op| op.what == operations[0].what);
    if !is_one {
        let asked = object.describe_op(early.operations[0]);
        for telling in &mut operations {
            telling.what.clone_from(&asked);
        }
    }
    EarlyOperations {
        operations,
        before: object.tell(early.before),
    }
}

/// Replays `order`, and names what might come next.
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
        telling: object.tell(*index),
        can_follow,
        instead: None,
    });
    Prefix {
        order: problem.ids(order),
        state: replay.state,
        writer: replay.writer.map(|index| object.tell(index)),
        stuck: stuck.collect(),
        left: left.len(),
        until,
        open: (0..problem.len())
            .filter(|index| problem.is_open(*index))
            .count(),
    }
}
