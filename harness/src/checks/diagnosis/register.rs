//! Proves that an operation on a register observed a stale value, or one that nobody had written.

use super::proof::{Proof, acknowledged, function, had_no_effect};
use ordeal_checker::history::Time;
use ordeal_workloads::pairing::Operation;
use serde_json::Value;

/// Returns the value that `operation` attempted to write to a register. A delete writes nil.
pub(crate) fn written(operation: &Operation) -> Option<&Value> {
    match function(operation) {
        "write" | "delete" => Some(&operation.invocation.value),
        "cas" => operation.invocation.value.get(1),
        _ => None,
    }
}

/// Returns the value that a successful read or compare-and-set proves the register held.
fn observed(operation: &Operation) -> Option<&Value> {
    let result = &operation.success()?.value;
    match function(operation) {
        "read" => Some(result),
        "cas" if !had_no_effect(operation) => operation.invocation.value.get(0),
        _ => None,
    }
}

/// Returns what is wrong with `read`, given all operations `on_key` in order of invocation.
///
/// If several operations prove that a value is stale, one of `witnesses` is preferred, so that the
/// proof agrees with the checker's explanation.
pub(super) fn prove<'a>(
    read: &Operation,
    witnesses: &[&Operation],
    on_key: &[&'a Operation],
) -> Option<Proof<'a>> {
    let (value, returned) = (observed(read)?, read.completed()?);
    let writes_of = |value: &Value| -> Vec<&'a Operation> {
        on_key
            .iter()
            .copied()
            .filter(|one| written(one) == Some(value))
            .collect()
    };
    let attempts = writes_of(value);
    let possible = || attempts.iter().copied().filter(|one| !had_no_effect(one));
    let sources: Vec<&Operation> = possible().filter(|one| one.invoked() <= returned).collect();
    // A read of nil needs no write to explain it, because nil is the initial value.
    if sources.is_empty() && !value.is_null() {
        let proof = match (possible().next(), attempts.first()) {
            (Some(write), _) => Proof::FutureWrite(write),
            (None, Some(write)) => Proof::FailedWrite(write),
            (None, None) => Proof::Unwritten,
        };
        return (function(read) == "read").then_some(proof);
    }
    // An indeterminate write of the value can take effect at any later time, unless it is the only
    // write of that value and an operation has already observed it.
    let is_unique = sources.len() == 1 && !value.is_null();
    let has_observed = |one: &&Operation| is_unique && observed(one) == Some(value);
    let first_seen = on_key
        .iter()
        .copied()
        .filter(has_observed)
        .filter_map(acknowledged)
        .min();
    let completions = sources
        .iter()
        .map(|source| acknowledged(source).into_iter().chain(first_seen).min());
    let completions: Option<Vec<Time>> = completions.collect();
    let last_source = completions?.into_iter().max();
    let is_newer = |write: &Operation| Some(write.invoked()) > last_source;
    let precedes = |one: &&Operation| acknowledged(one).is_some_and(|at| at < read.invoked());
    let earlier = || on_key.iter().rev().copied().filter(precedes);
    let overwrites = |one: &&Operation| {
        written(one).is_some_and(|new| new != value)
            && !had_no_effect(one)
            && (is_newer(one) || has_observed(one))
    };
    let first_source = sources.iter().map(|source| source.invoked()).min();
    let saw_newer = |one: &&Operation| {
        let other = observed(one).filter(|seen| !seen.is_null() && *seen != value);
        let mut writes = other.map(writes_of).unwrap_or_default();
        writes.retain(|write| !had_no_effect(write));
        let had_begun = |write: &&Operation| Some(write.invoked()) <= one.completed();
        let is_older =
            |write: &&Operation| acknowledged(write).is_some_and(|at| Some(at) < first_source);
        // Concurrent writes are ordered by the reads: the value that is seen later is the newer.
        let is_seen_later = is_newer(one) && !writes.iter().all(is_older);
        writes.iter().any(had_begun)
            && (is_seen_later || writes.iter().all(|write| is_newer(write)))
    };
    let write = earlier()
        .filter(overwrites)
        .min_by_key(|one| !witnesses.contains(one));
    let newer = write.or_else(|| earlier().find(saw_newer));
    let is_held_once = sources.len() + usize::from(value.is_null()) == 1;
    let rival = || earlier_swap(read, on_key).filter(|_| is_held_once);
    newer.or_else(rival).map(Proof::Stale)
}

/// Returns a compare-and-set that replaced the same value as `swap`, and completed first. A value
/// that the register held only once can be replaced only once.
fn earlier_swap<'a>(swap: &Operation, on_key: &[&'a Operation]) -> Option<&'a Operation> {
    let replaced = |one: &Operation| {
        let is_change = function(one) == "cas" && written(one) != observed(one);
        observed(one).filter(|_| is_change).cloned()
    };
    let value = replaced(swap)?;
    let mut earlier = on_key
        .iter()
        .copied()
        .filter(|one| one.completed() < swap.completed());
    earlier.find(|one| replaced(one).as_ref() == Some(&value))
}

/// Returns true if a rollback would fully explain that `stale` missed the value of `newer`: it
/// replaced the older value, or nothing observed the newer one again.
pub(super) fn fits_rollback(stale: &Operation, newer: &Operation, on_key: &[Operation]) -> bool {
    let Some(value) = written(newer).or_else(|| observed(newer)) else {
        return false;
    };
    let mut later = on_key.iter().filter(|one| one.invoked() > stale.invoked());
    function(stale) == "cas" || later.all(|one| observed(one) != Some(value))
}
