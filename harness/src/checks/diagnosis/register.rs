//! Proves that an operation on a register observed a stale value, or one that was never written.
//!
//! The *sources* of a value are the writes that can have produced it. The *witnesses* are the
//! operations that the checker has named in the anomaly.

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

/// Returns the operations `on_key` that attempted to write `value`.
fn writes_of<'a>(value: &Value, on_key: &[&'a Operation]) -> Vec<&'a Operation> {
    on_key
        .iter()
        .copied()
        .filter(|operation| written(operation) == Some(value))
        .collect()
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
    let value = observed(read)?;
    let returned = read.completed()?;
    let attempts = writes_of(value, on_key);
    let possible = || {
        attempts
            .iter()
            .copied()
            .filter(|write| !had_no_effect(write))
    };
    let sources: Vec<&Operation> = possible()
        .filter(|write| write.invoked() <= returned)
        .collect();

    // A read of nil needs no write to explain it, because nil is the initial value.
    if sources.is_empty() && !value.is_null() {
        let proof = match (possible().next(), attempts.first()) {
            (Some(write), _) => Proof::FutureWrite(write),
            (None, Some(write)) => Proof::FailedWrite(write),
            (None, None) => Proof::Unwritten,
        };
        return (function(read) == "read").then_some(proof);
    }

    let stale = prove_stale(read, value, &sources, witnesses, on_key);
    stale.or_else(|| match sources[..] {
        [swap] if !value.is_null() => prove_stale_swap(swap, on_key),
        _ => None,
    })
}

/// Proves that `swap` is an indeterminate compare-and-set that cannot have found its expected
/// value, whenever it took effect.
fn prove_stale_swap<'a>(swap: &'a Operation, on_key: &[&'a Operation]) -> Option<Proof<'a>> {
    let is_indeterminate = function(swap) == "cas" && swap.success().is_none();
    let expected = swap.invocation.value.get(0).filter(|_| is_indeterminate)?;

    let mut sources = writes_of(expected, on_key);
    sources.retain(|write| !had_no_effect(write));
    let newer = prove_stale(swap, expected, &sources, &[], on_key)?.other()?;
    Some(Proof::StaleSwap { swap, newer })
}

/// Finds an operation that proves that `value` had been replaced when `read` observed it.
/// `sources` are the writes from which it may have read that value.
fn prove_stale<'a>(
    read: &Operation,
    value: &Value,
    sources: &[&Operation],
    witnesses: &[&Operation],
    on_key: &[&'a Operation],
) -> Option<Proof<'a>> {
    let is_unique = sources.len() == 1 && !value.is_null();
    let has_observed = |operation: &&Operation| is_unique && observed(operation) == Some(value);

    // Find the time by which each source had taken effect. An indeterminate write has no such time,
    // which rules out a proof, unless it is the only source and an operation has observed its
    // value.
    let first_seen = on_key
        .iter()
        .copied()
        .filter(has_observed)
        .filter_map(acknowledged)
        .min();
    let effective_by = sources
        .iter()
        .map(|source| acknowledged(source).into_iter().chain(first_seen).min());
    let effective_by: Vec<Time> = effective_by.collect::<Option<_>>()?;

    // All sources had taken effect by this time. It is `None` for the initial value, which makes
    // every write newer.
    let sources_end = effective_by.into_iter().max();
    let is_newer = |write: &Operation| Some(write.invoked()) > sources_end;
    let precedes =
        |operation: &&Operation| acknowledged(operation).is_some_and(|at| at < read.invoked());
    let earlier = || on_key.iter().rev().copied().filter(precedes);

    // The direct proof is an earlier write that replaced the value.
    let overwrites = |operation: &&Operation| {
        written(operation).is_some_and(|new| new != value)
            && !had_no_effect(operation)
            && (is_newer(operation) || has_observed(operation))
    };

    // The indirect proof is an earlier operation that observed a newer value.
    let saw_newer =
        |observer: &&Operation| saw_newer_value(observer, value, sources, sources_end, on_key);

    // `false` sorts first, so a write among the witnesses is preferred.
    let write = earlier()
        .filter(overwrites)
        .min_by_key(|write| !witnesses.contains(write));
    let newer = write.or_else(|| earlier().find(saw_newer));

    // If the register held the value only once, two compare-and-sets cannot both have replaced it.
    let is_only_initial = sources.is_empty() && value.is_null();
    if newer.is_none() && (is_unique || is_only_initial) {
        return earlier_swap(read, on_key).map(Proof::Stale);
    }
    newer.map(Proof::Stale)
}

/// Returns true if `observer` saw a value that is newer than `value`, whose `sources` had all taken
/// effect by `sources_end`.
fn saw_newer_value(
    observer: &Operation,
    value: &Value,
    sources: &[&Operation],
    sources_end: Option<Time>,
    on_key: &[&Operation],
) -> bool {
    let Some(seen) = observed(observer).filter(|seen| !seen.is_null() && *seen != value) else {
        return false;
    };
    let mut writes = writes_of(seen, on_key);
    writes.retain(|write| !had_no_effect(write));

    let sources_start = sources.iter().map(|source| source.invoked()).min();
    let is_newer = |operation: &Operation| Some(operation.invoked()) > sources_end;
    let is_older =
        |write: &&Operation| acknowledged(write).is_some_and(|at| Some(at) < sources_start);
    let had_begun = |write: &&Operation| Some(write.invoked()) <= observer.completed();

    // Concurrent writes are ordered by the reads: the value that is seen later is the newer.
    let is_seen_later = is_newer(observer) && !writes.iter().all(is_older);
    writes.iter().any(had_begun) && (is_seen_later || writes.iter().all(|write| is_newer(write)))
}

/// Returns a compare-and-set that replaced the same value as `swap`, and completed first. A value
/// that the register held only once can be replaced only once.
fn earlier_swap<'a>(swap: &Operation, on_key: &[&'a Operation]) -> Option<&'a Operation> {
    let replaced = |operation: &Operation| {
        let is_change = function(operation) == "cas" && written(operation) != observed(operation);
        if is_change {
            observed(operation).cloned()
        } else {
            None
        }
    };
    let value = replaced(swap)?;
    let mut earlier = on_key
        .iter()
        .copied()
        .filter(|other| other.completed() < swap.completed());
    earlier.find(|other| replaced(other).as_ref() == Some(&value))
}

/// Returns true if a rollback would fully explain that `stale` missed the value of `newer`: nothing
/// observed that value again, nor any value that a compare-and-set derived from it.
pub(super) fn fits_rollback(stale: &Operation, newer: &Operation, on_key: &[Operation]) -> bool {
    let Some(value) = written(newer).or_else(|| observed(newer)) else {
        return false;
    };

    // The missed value, and every value that a chain of compare-and-sets derived from it.
    let mut lineage = vec![value];
    for swap in on_key.iter().filter(|other| function(other) == "cas") {
        if observed(swap).is_some_and(|old| lineage.contains(&old)) {
            lineage.extend(written(swap));
        }
    }

    let later = on_key
        .iter()
        .filter(|other| other.invoked() > stale.invoked());
    !later
        .filter_map(observed)
        .any(|seen| lineage.contains(&seen))
}
