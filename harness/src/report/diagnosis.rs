//! Classifies a linearizability violation, if a few operations prove what went wrong.
//!
//! The checker proves only that no linearization exists. Each diagnosis here is a sufficient
//! condition for that, so it holds whichever way the indeterminate operations are resolved.

use ordeal_checker::history::Time;
use ordeal_workloads::pairing::Operation;
use serde_json::Value;

/// The reason why one operation of a register or a lock is not linearizable.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Diagnosis<'a> {
    /// The observed value had been overwritten before the operation began. The operand is an
    /// acknowledged write of a newer value, or a read that returned one.
    Stale(&'a Operation),
    /// No operation wrote the observed value.
    Unwritten,
    /// Every write of the observed value failed, including this one.
    FailedWrite(&'a Operation),
    /// The observed value was first written by this operation, which began after the read ended.
    FutureWrite(&'a Operation),
    /// The lock was granted while the holder of this earlier `acquire` had not begun to release it.
    HeldTwice(&'a Operation),
}

/// Diagnoses `operation`. `history` must have every operation on its key, in order of invocation.
///
/// If several operations prove that a value is stale, one of `witnesses` is preferred, so that the
/// diagnosis agrees with the checker's explanation.
pub(super) fn diagnose<'a>(
    operation: &Operation,
    witnesses: &[&Operation],
    history: &'a [Operation],
) -> Option<Diagnosis<'a>> {
    operation.success()?;
    let same_key = |other: &&Operation| other.invocation.key == operation.invocation.key;
    let on_key: Vec<&Operation> = history.iter().filter(same_key).collect();
    let has_only = |functions: &[&str]| on_key.iter().all(|one| functions.contains(&function(one)));
    if has_only(&["read", "write", "cas", "delete"]) {
        diagnose_register(operation, witnesses, &on_key)
    } else if has_only(&["acquire", "release"]) {
        find_holder(operation, &on_key).map(Diagnosis::HeldTwice)
    } else {
        None
    }
}

fn function(operation: &Operation) -> &str {
    &operation.invocation.f
}

/// Returns the value that `operation` attempted to write to a register. A delete writes nil.
pub(super) fn written(operation: &Operation) -> Option<&Value> {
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

/// Returns true for a failed operation, and for a compare-and-set that did not swap.
fn had_no_effect(operation: &Operation) -> bool {
    operation.has_failed()
        || operation
            .success()
            .is_some_and(|event| event.value == false)
}

/// Returns the completion time of a successful `operation`.
fn acknowledged(operation: &Operation) -> Option<Time> {
    operation.success().and(operation.completed())
}

fn diagnose_register<'a>(
    read: &Operation,
    witnesses: &[&Operation],
    on_key: &[&'a Operation],
) -> Option<Diagnosis<'a>> {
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
        let diagnosis = match (possible().next(), attempts.first()) {
            (Some(write), _) => Diagnosis::FutureWrite(write),
            (None, Some(write)) => Diagnosis::FailedWrite(write),
            (None, None) => Diagnosis::Unwritten,
        };
        return (function(read) == "read").then_some(diagnosis);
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
    let saw_newer = |one: &&Operation| {
        let writes = observed(one).filter(|seen| !seen.is_null()).map(writes_of);
        let mut writes = writes.unwrap_or_default();
        writes.retain(|write| !had_no_effect(write));
        let had_begun = |write: &&Operation| Some(write.invoked()) <= one.completed();
        writes.iter().any(had_begun) && writes.iter().all(|write| is_newer(write))
    };
    let write = earlier()
        .filter(overwrites)
        .min_by_key(|one| !witnesses.contains(one));
    let newer = write.or_else(|| earlier().find(saw_newer));
    newer.map(Diagnosis::Stale)
}

/// Returns the `acquire` of another holder that still had the lock when `acquire` completed.
fn find_holder<'a>(acquire: &Operation, on_key: &[&'a Operation]) -> Option<&'a Operation> {
    let granted = |one: &Operation| {
        acknowledged(one).filter(|_| function(one) == "acquire" && !had_no_effect(one))
    };
    let now = granted(acquire)?;
    let may_have_released = |holder: &Value| {
        let mut releases = on_key.iter().filter(|one| function(one) == "release");
        releases.any(|one| {
            one.invocation.value == *holder && one.invoked() <= now && !had_no_effect(one)
        })
    };
    on_key.iter().rev().copied().find(|one| {
        let holder = &one.invocation.value;
        granted(one).is_some_and(|at| at <= now)
            && *holder != acquire.invocation.value
            && !may_have_released(holder)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::operations;

    /// Asserts the diagnosis of the last operation of `script`.
    fn assert_diagnosis(script: &str, expected: fn(&[Operation]) -> Option<Diagnosis<'_>>) {
        let history = operations(script);
        let found = diagnose(history.last().unwrap(), &[], &history);
        assert_eq!(found, expected(&history), "{script}");
    }

    #[test]
    fn overwritten_value_is_stale() {
        for script in [
            "write 1 ok; write 2 ok; read null 1",
            "write 1 ok; cas [1,2] true; cas [1,3] true",
            "read null null; write 2 ok; read null null",
            "write 1 info; cas [1,2] true; read null 1",
        ] {
            assert_diagnosis(script, |all| Some(Diagnosis::Stale(&all[1])));
        }
        let script = "write 1 ok; write 2 info; read null 2; read null 1";
        assert_diagnosis(script, |all| Some(Diagnosis::Stale(&all[2])));
    }

    #[test]
    fn value_without_a_source_is_classified() {
        assert_diagnosis("write 1 ok; read null 7", |_| Some(Diagnosis::Unwritten));
        for script in ["write 7 fail; read null 7", "cas [1,7] false; read null 7"] {
            assert_diagnosis(script, |all| Some(Diagnosis::FailedWrite(&all[0])));
        }
        let history = operations("read null 7; write 7 ok");
        let expected = Diagnosis::FutureWrite(&history[1]);
        assert_eq!(diagnose(&history[0], &[], &history), Some(expected));
    }

    #[test]
    fn second_grant_without_a_release_is_diagnosed() {
        for release in ["fail", "false"] {
            let script = format!("acquire 10 1; release 10 {release}; acquire 20 2");
            assert_diagnosis(&script, |all| Some(Diagnosis::HeldTwice(&all[0])));
        }
    }

    #[test]
    fn explainable_operations_have_no_diagnosis() {
        for script in [
            "write 1 info; write 2 ok; read null 1",
            "write 1 info; write 1 ok; cas [1,2] true; read null 1",
            "write 1 ok; write 2 info; read null 1",
            "write 1 ok; cas [5,2] false; read null 1",
            "write 1 ok; write 2 ok; write 1 ok; read null 1",
            // The first read is the stale one.
            "write 1 ok; write 2 ok; read null 1; read null 2",
            "increment 5 ok; read null 5",
            "acquire 10 1; release 10 info; acquire 20 2",
        ] {
            assert_diagnosis(script, |_| None);
        }
    }

    #[test]
    fn overlapping_writes_are_not_ordered() {
        let mut history = operations("write 1 ok; write 2 ok; read null 1");
        history[1].invocation.time = history[0].invoked();
        assert_eq!(diagnose(&history[2], &[], &history), None);
    }
}
