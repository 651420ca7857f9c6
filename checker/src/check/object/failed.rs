//! Finds operations that were recorded as failed, but would explain a violation if they took
//! effect.
//!
//! A client that reports a timeout as a failure can record a failed write whose value is later
//! read. Naming that write points the user to the bug in the client.

use rustc_hash::FxHashMap;

use super::packed::{Invocation, OrderBy, PackedOperations};
use crate::check::models::Encoded;
use crate::check::source::{SourcePosition, SourceSpan};
use crate::history::{Operation, OperationId};
use crate::indirect::SortIndirectly;

/// The maximum number of failed operations to keep.
const KEPT_MAX: usize = 100_000;
/// The maximum number of failed operations to report for one violation.
const REPORTED_MAX: usize = 2;
/// The maximum number of failed operations to test against a key's whole history. The latest ones
/// are tested.
const TRIED_MAX: usize = 16;

/// The failed operations that could have changed the state, by key, stored as if they succeeded.
#[derive(Default)]
pub(super) struct FailedOperations {
    keys: FxHashMap<String, PackedOperations>,
    count: usize,
}

/// A failed operation that would explain a violation, and its position in the file.
type FailureWitness<'a> = (Encoded<'a>, SourceSpan);

/// A function that returns a linearization of its argument, if it finds one.
type Search<'s> = dyn Fn(Vec<Encoded<'_>>) -> Option<Vec<OperationId>> + 's;

impl FailedOperations {
    /// Stores an operation on `key` that failed at the position `end`.
    pub(super) fn push(&mut self, key: &str, invocation: Invocation<'_>, end: SourcePosition) {
        if self.count == KEPT_MAX {
            return;
        }
        self.count += 1;
        let failures = match self.keys.get_mut(key) {
            Some(failures) => failures,
            None => self.keys.entry(key.to_owned()).or_default(),
        };
        failures.push(invocation, Some(end));
    }

    /// Returns the failed operations that resolve `contradiction`. If there are none, returns a
    /// single one that makes `history` valid up to the end of the contradiction.
    ///
    /// The second step is needed because a failed operation may depend on one outside the
    /// contradiction, as a compare-and-set depends on a write. Times in both slices are `delay`
    /// later than in the file.
    pub(super) fn witnesses<'a>(
        &'a self,
        key: &str,
        contradiction: &[Encoded<'a>],
        history: &[Encoded<'a>],
        (by, delay): (OrderBy, u64),
        search: &Search<'_>,
    ) -> Vec<FailureWitness<'a>> {
        let Some(failed) = self.keys.get(key) else {
            return Vec::new();
        };
        let end = contradiction.iter().filter_map(Operation::returned).max();
        let mut failures = failed.delayed(by, delay);
        failures.retain(|one| Some(one.invoked()) <= end);
        for one in &mut failures {
            *one = Operation::new(one.id(), one.process(), *one.op(), one.invoked(), None);
        }
        let needed = required(failed, &failures, contradiction, search);
        if !needed.is_empty() {
            return needed;
        }
        let history = &history[..history.partition_point(|one| Some(one.invoked()) <= end)];
        failures.retain(|one| Some(one.invoked()) <= history.last().map(Operation::invoked));
        failures.sort_indirectly(|one| std::cmp::Reverse(one.invoked()));
        failures.truncate(TRIED_MAX);
        // Each failed operation is optional, so if all together do not explain it, none does alone.
        let needed = required(failed, &failures, history, search);
        if needed.len() < 2 {
            return needed;
        }
        let alone = |one| required(failed, one, history, search).pop();
        Vec::from_iter(failures.chunks(1).find_map(alone))
    }
}

/// Searches for a valid order of `contradiction` with `failures` added as indeterminate
/// operations, and returns the failures that the order uses.
fn required<'a>(
    failed: &PackedOperations,
    failures: &[Encoded<'a>],
    contradiction: &[Encoded<'a>],
    search: &Search<'_>,
) -> Vec<FailureWitness<'a>> {
    if failures.is_empty() {
        return Vec::new();
    }
    // The id of a failure is the number of its invocation in the file.
    let mut all: Vec<_> = contradiction.iter().map(|one| (one, None)).collect();
    all.extend(failures.iter().map(|one| (one, Some(one.id().0 as u64))));
    all.sort_indirectly(|(one, _)| one.invoked());
    let mut operations: Vec<_> = all.iter().map(|(one, _)| (*one).clone()).collect();
    for (rank, operation) in operations.iter_mut().enumerate() {
        operation.renumber(OperationId(rank));
    }
    let order = search(operations.clone()).unwrap_or_default();
    let witnesses = order.into_iter().filter_map(|id| {
        let began = all[id.0].1?;
        let mut spans = failed.spans(OrderBy::Position, 0).into_iter();
        let span = spans.find(|span| span.begin.event == began)?;
        Some((operations[id.0].clone(), span))
    });
    witnesses.take(REPORTED_MAX).collect()
}
