//! Explains an impossible read of a counter by one addition too many, or the latest ones missing.
//!
//! ```text
//!   add 500 ├──┤ ok   add 30 ├──┤ ok   add 7 ├─── (unknown)      possible: 530 or 537
//!
//!   560, 567, 544: one was applied twice       500, 507, 0, 7: the latest are missing
//! ```
//!
//! The workload's addends are large and random, so a sum rarely has two explanations. If it has,
//! none is given.

use super::proof::{Proof, acknowledged, function};
use ordeal_workloads::pairing::Operation;
use std::collections::BTreeSet;

/// The number of additions that a read may or may not include, beyond which it is not examined.
const OPTIONAL_MAX: usize = 12;

/// Returns what is wrong with `read`, given all operations `on_key` in order of invocation.
pub(super) fn prove<'a>(read: &Operation, on_key: &[&'a Operation]) -> Option<Proof<'a>> {
    let sum = observed(read)?;
    let returned = read.completed()?;
    let precedes =
        |operation: &&Operation| acknowledged(operation).is_some_and(|time| time < read.invoked());
    let had_begun =
        |operation: &&Operation| function(operation) == "add" && operation.invoked() <= returned;
    let additions = Vec::from_iter(on_key.iter().copied().filter(had_begun));
    let effective = additions.iter().copied().filter(|add| !add.has_failed());

    // The read must include the additions that were acknowledged before it began, and may include
    // any of the others.
    let (mut required, optional): (Vec<_>, Vec<_>) = effective.partition(precedes);
    if optional.len() > OPTIONAL_MAX {
        return None;
    }
    required.sort_by_key(|add| add.completed());

    // `excess` is the part of the sum that the optional additions must account for, and `possible`
    // holds every total that they can have.
    let possible = subset_sums(&optional);
    let excess = sum - required.iter().copied().map(addend).sum::<i128>();
    if possible.contains(&excess) {
        // The sum is possible by itself, but it is stale if an earlier read saw a larger one.
        let only_grows = additions.iter().all(|add| addend(add) >= 0);
        let mut earlier = on_key.iter().rev().copied().filter(precedes);
        let larger = earlier.find(|other| only_grows && observed(other) > Some(sum));
        return larger.map(Proof::Stale);
    }

    // Either one addition was applied once too often, or some are missing.
    let mut additions = additions.into_iter().rev();
    let surplus = additions.find(|add| possible.contains(&(excess - addend(add))));
    match (surplus, oldest_missing(&required, excess, &possible)) {
        (Some(add), None) if add.has_failed() => Some(Proof::FailedWrite(add)),
        (Some(add), None) => Some(Proof::AppliedTwice(add)),
        (None, Some(add)) => Some(Proof::Stale(add)),
        (Some(_), Some(_)) | (None, None) => None,
    }
}

/// Returns the addition of `required` whose absence, alone or with all later ones, turns `excess`
/// into one of the `possible` totals of the optional additions.
fn oldest_missing<'a>(
    required: &[&'a Operation],
    excess: i128,
    possible: &BTreeSet<i128>,
) -> Option<&'a Operation> {
    let mut with_later = 0;
    for add in required.iter().rev().copied() {
        with_later += addend(add);
        if possible.contains(&(excess + with_later)) || possible.contains(&(excess + addend(add))) {
            return Some(add);
        }
    }
    None
}

/// Returns the sum that a successful read returned. A counter without additions may read as nil.
fn observed(operation: &Operation) -> Option<i128> {
    if function(operation) != "read" {
        return None;
    }
    let completion = operation.success()?;
    if completion.value.is_null() {
        return Some(0);
    }
    completion.value.as_i64().map(i128::from)
}

fn addend(addition: &Operation) -> i128 {
    addition.invocation.value.as_i64().unwrap_or(0).into()
}

/// Returns the sum of each subset of `additions`, including the empty one.
fn subset_sums(additions: &[&Operation]) -> BTreeSet<i128> {
    let mut sums = BTreeSet::from([0]);
    for addition in additions {
        let larger = Vec::from_iter(sums.iter().map(|sum| sum + addend(addition)));
        sums.extend(larger);
    }
    sums
}
