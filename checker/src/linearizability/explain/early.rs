//! Of what is needed, that which is needed only because it was over early.
//!
//! ```text
//!   write 2   write 2   write 2   write 1   read → 2     "3 × write 2 were over too early to help"
//!   └──────── over before ────────┘
//! ```
//!
//! If any of these writes of 2 could have happened at any time, it would explain the read; so all
//! of them are needed, and a reader who is shown all of them loses the thread. Of a group that
//! asked the same it is enough to know when they were. They are set aside, if
//!
//! - the rest is a contradiction **without** them, so that it can be told as if there were none,
//! - it is one **with** them, each at some moment between its call and its return, with whatever
//!   result, so that nothing that they did can help, and
//! - the order that is told gets as far without them as with them, and leaves the object as it was
//!   left with them, so that nothing in it is missing.
//!
//! The rest stays minimal: with more known of those there was an order already when any one of the
//! rest was forgotten.

use std::collections::BTreeSet;

use super::core::Core;
use super::longest_order::LongestOrder;
use crate::history::{OperationId, Recall};
use crate::linearizability::object::{Fact, States};
use crate::verdict::Validity;

/// So many groups of operations that asked the same are looked at.
const GROUPS_MAX: usize = 64;
/// A reader can follow fewer, and to look whether they can be set aside takes time.
const GROUP_MIN: usize = 2;

/// Operations that asked the same, and had returned when that other one was invoked.
pub(super) struct EarlyGroup {
    pub(super) operations: Vec<u32>,
    pub(super) before: u32,
}

/// Sets aside what can be, of a contradiction whose longest order that is, and finds the rest's.
pub(super) fn set_aside(
    core: &mut Core<'_>,
    states: &mut dyn States,
    longest: &mut LongestOrder,
) -> Vec<EarlyGroup> {
    let mut aside: Vec<EarlyGroup> = Vec::new();
    for op in distinct_ops(core) {
        let Some(group) = early_group(core, op) else {
            continue;
        };
        let is_told = |index: &u32| aside.iter().any(|early| early.before == *index);
        if group.operations.len() < GROUP_MIN || group.operations.iter().any(is_told) {
            continue;
        }
        if let Some(rest) = without(core, states, longest, &group.operations) {
            (core.facts, *longest) = rest;
            aside.push(group);
        }
    }
    aside
}

/// Those that asked the same as `op`, and were over when the last other one of the contradiction
/// began.
fn early_group(core: &Core<'_>, op: u32) -> Option<EarlyGroup> {
    let object = core.object;
    let others = || {
        let needed = core.needed().map(|(index, _)| index);
        needed.filter(|index| !object.has_same_op(*index, op))
    };
    let last = others().map(|index| object.invoked(index)).max()?;
    let is_early = |index: &u32| {
        let returned = object.returned(*index);
        object.has_same_op(*index, op) && returned.is_some_and(|returned| returned < last)
    };
    let operations: Vec<u32> = known(core).filter(is_early).collect();
    let over = operations
        .iter()
        .filter_map(|index| object.returned(*index));
    let over = over.max()?;
    let before = others().find(|index| object.invoked(*index) > over)?;
    Some(EarlyGroup { operations, before })
}

/// Those whose results are used.
fn known(core: &Core<'_>) -> impl Iterator<Item = u32> {
    core.facts.iter().filter_map(|&(index, recall)| {
        let is_over = core.object.returned(index)? <= core.until;
        (recall == Recall::Known && is_over).then_some(index)
    })
}

/// Of the operations that are known one for each `Op`; but for mere reads, which when they are
/// forgotten are as good as not there.
fn distinct_ops(core: &Core<'_>) -> Vec<u32> {
    let object = core.object;
    let mut distinct_ops: Vec<u32> = Vec::new();
    let mut known = known(core).filter(|index| object.counts((*index, Recall::Forgotten)));
    while distinct_ops.len() < GROUPS_MAX
        && let Some(index) = known.next()
    {
        let mut same = distinct_ops.iter();
        if !same.any(|other| object.has_same_op(*other, index)) {
            distinct_ops.push(index);
        }
    }
    distinct_ops
}

/// The facts without what is known of a group but its times, and their longest, if the group can be
/// set aside.
fn without(
    core: &Core<'_>,
    states: &mut dyn States,
    longest: &LongestOrder,
    group: &[u32],
) -> Option<(Vec<Fact>, LongestOrder)> {
    let out: BTreeSet<u32> = group.iter().copied().collect();
    let timed = core.facts.iter().map(|fact| {
        if out.contains(&fact.0) {
            (fact.0, Recall::Timed)
        } else {
            *fact
        }
    });
    let timed: Vec<Fact> = timed.collect();
    let rest = timed.iter().filter(|(_, recall)| *recall != Recall::Timed);
    let rest: Vec<Fact> = rest.copied().collect();
    let is_wrong = |facts: &[Fact]| core.judge(facts) == Validity::Invalid;
    if !is_wrong(&rest) || !is_wrong(&timed) {
        return None;
    }
    let told = LongestOrder::of(core, states, &rest);
    let group: BTreeSet<OperationId> = group.iter().map(|index| core.object.id(*index)).collect();
    let needed = |longest: &LongestOrder| -> BTreeSet<OperationId> {
        let steps = longest.steps.iter().filter(|step| step.is_needed);
        let steps = steps.map(|step| step.telling.operation);
        steps.filter(|id| !group.contains(id)).collect()
    };
    let is_same = needed(longest) == needed(&told)
        && longest.stuck() == told.stuck()
        && longest.state == told.state;
    is_same.then_some((timed, told))
}
