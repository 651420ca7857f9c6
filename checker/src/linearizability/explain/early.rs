//! Sets aside operations that belong to a contradiction only because they returned too early.
//!
//! ```text
//!   write 2   write 2   write 2   write 1   read → 2
//!   └──── return before write 1 ────┘
//! ```
//!
//! Any of these writes of 2 would explain the read if it could take effect at any time. All of them
//! are therefore in the minimal contradiction, but listing them would distract the reader. A group
//! of operations with the same request is summarized by its times if:
//!
//! - the rest is a contradiction **without** the group, so the explanation can ignore it;
//! - the rest is a contradiction **with** the group, whatever the results of its operations, as
//!   long as each takes effect between its call and its return; and
//! - the longest legal order reaches the same point and the same state with and without the group.
//!
//! The rest remains minimal: forgetting any of its operations gave a linearization even when the
//! group's results were known.

use std::collections::BTreeSet;

use super::core::Core;
use super::longest_order::LongestOrder;
use crate::finding::Validity;
use crate::history::{OperationId, Relaxation};
use crate::linearizability::object::{Fact, States};

/// The maximum number of groups to consider.
const GROUPS_MAX: usize = 64;
/// The minimum size of a group. A single operation is easier to read in place.
const GROUP_MIN: usize = 2;

/// Operations with the same request that all returned before the operation `before` was invoked.
pub(super) struct EarlyGroup {
    pub(super) operations: Vec<u32>,
    pub(super) before: u32,
}

/// Removes from `core` each group of equal operations that matters only because it returned too
/// early, so that the explanation can summarize it. Updates `longest`, and returns the groups.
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
        let is_referenced = |index: &u32| aside.iter().any(|early| early.before == *index);
        if group.operations.len() < GROUP_MIN || group.operations.iter().any(is_referenced) {
            continue;
        }
        if let Some(rest) = without(core, states, longest, &group.operations) {
            (core.facts, *longest) = rest;
            aside.push(group);
        }
    }
    aside
}

/// Returns the operations with the same request as `op` that returned before the contradiction's
/// last other operation was invoked.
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
    let returned = operations
        .iter()
        .filter_map(|index| object.returned(*index));
    let returned = returned.max()?;
    let before = others().find(|index| object.invoked(*index) > returned)?;
    Some(EarlyGroup { operations, before })
}

/// Returns the operations whose results the contradiction uses.
fn known(core: &Core<'_>) -> impl Iterator<Item = u32> {
    core.facts.iter().filter_map(|&(index, relaxation)| {
        let has_returned = core.object.returned(index)? <= core.until;
        (relaxation == Relaxation::Known && has_returned).then_some(index)
    })
}

/// Returns one known operation for each distinct request. Reads are skipped, because a forgotten
/// read has no effect.
fn distinct_ops(core: &Core<'_>) -> Vec<u32> {
    let object = core.object;
    let mut distinct_ops: Vec<u32> = Vec::new();
    let mut known = known(core).filter(|index| object.counts((*index, Relaxation::Forgotten)));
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

/// Tests whether the contradiction holds with the results of `group` ignored. If so, returns the
/// facts in which only the times of `group` are known, and their longest legal order.
fn without(
    core: &Core<'_>,
    states: &mut dyn States,
    longest: &LongestOrder,
    group: &[u32],
) -> Option<(Vec<Fact>, LongestOrder)> {
    let out: BTreeSet<u32> = group.iter().copied().collect();
    let timed = core.facts.iter().map(|fact| {
        if out.contains(&fact.0) {
            (fact.0, Relaxation::Timed)
        } else {
            *fact
        }
    });
    let timed: Vec<Fact> = timed.collect();
    let rest = timed
        .iter()
        .filter(|(_, relaxation)| *relaxation != Relaxation::Timed);
    let rest: Vec<Fact> = rest.copied().collect();
    let is_invalid = |facts: &[Fact]| core.check_facts(facts) == Validity::Invalid;
    if !is_invalid(&rest) || !is_invalid(&timed) {
        return None;
    }
    let shorter = LongestOrder::of(core, states, &rest);
    let group: BTreeSet<OperationId> = group.iter().map(|index| core.object.id(*index)).collect();
    let needed = |longest: &LongestOrder| -> BTreeSet<OperationId> {
        let steps = longest.steps.iter().filter(|step| step.is_needed);
        let steps = steps.map(|step| step.telling.operation);
        steps.filter(|id| !group.contains(id)).collect()
    };
    let is_same = needed(longest) == needed(&shorter)
        && longest.stuck() == shorter.stuck()
        && longest.state == shorter.state;
    is_same.then_some((timed, shorter))
}
