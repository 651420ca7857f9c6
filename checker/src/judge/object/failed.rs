//! What was recorded as failed, and explains what was seen if it happened all the same.
//!
//! A client that takes a timeout for a failure records a write that did not happen, and a later
//! read of its value. Who looks for the cause wants to know of that write.

use super::packed::{Invocation, OrderBy, PackedOperations};
use crate::budget::Budget;
use crate::history::{Operation, OperationId};
use crate::indirect::{IndirectMap, SortIndirectly};
use crate::judge::models::FileModel;
use crate::judge::source::{SourcePosition, SourceSpan};
use crate::linearizability::order_of;
use crate::model::Model;

/// More are not kept.
const KEPT_MAX: usize = 100_000;
/// So many are told.
const TOLD_MAX: usize = 2;
/// So many are tried on a whole history, the last to begin.
const TRIED_MAX: usize = 16;

/// Failed operations that would have changed something, by key.
pub(super) struct FailedOperations<M: Model> {
    keys: IndirectMap<String, KeyFailures<M>>,
    count: usize,
}

struct KeyFailures<M: Model> {
    operations: PackedOperations<M::Op, M::Ret>,
    spans: Vec<SourceSpan>,
}

/// One that would explain it, and where it stands.
type FailureWitness<M> = (Operation<<M as Model>::Op, <M as Model>::Ret>, SourceSpan);

impl<M: Model> Default for FailedOperations<M> {
    fn default() -> Self {
        FailedOperations {
            keys: IndirectMap::new(),
            count: 0,
        }
    }
}

impl<M: FileModel> FailedOperations<M> {
    /// Takes note of one that failed then and there.
    pub(super) fn note(
        &mut self,
        key: String,
        invocation: &Invocation<M::Op>,
        end: SourcePosition,
    ) {
        if self.count == KEPT_MAX {
            return;
        }
        self.count += 1;
        let key = self.keys.slot(key).get_or_insert_with(|| KeyFailures {
            operations: PackedOperations::default(),
            spans: Vec::new(),
        });
        key.operations.push(invocation, None);
        key.spans.push(invocation.span(end));
    }

    /// Those that explain a contradiction, or else the one that explains all of `history` up to it:
    /// what a failure builds on, as a compare-and-set does on a write, may be no part of the
    /// contradiction. Events of both are `delay` later than they stand in the file.
    pub(super) fn witnesses(
        &self,
        model: &M,
        key: &str,
        contradiction: &[Operation<M::Op, M::Ret>],
        history: &[Operation<M::Op, M::Ret>],
        (by, delay): (OrderBy, u64),
        budget: &Budget,
    ) -> Vec<FailureWitness<M>> {
        let Some(failed) = self.keys.get(key) else {
            return Vec::new();
        };
        let end = contradiction.iter().filter_map(Operation::returned).max();
        let mut failures = failed.operations.delayed(by, delay);
        failures.retain(|one| Some(one.invoked()) <= end);
        let needed = failed.needed_of(&failures, model, contradiction, budget);
        if !needed.is_empty() {
            return needed;
        }
        let history = &history[..history.partition_point(|one| Some(one.invoked()) <= end)];
        failures.retain(|one| Some(one.invoked()) <= history.last().map(Operation::invoked));
        failures.sort_indirectly(|one| std::cmp::Reverse(one.invoked()));
        failures.truncate(TRIED_MAX);
        // None of them has to happen: what all of them together do not explain, none does alone.
        let needed = failed.needed_of(&failures, model, history, budget);
        if needed.len() < 2 {
            return needed;
        }
        let alone = |one| failed.needed_of(one, model, history, budget).pop();
        Vec::from_iter(failures.chunks(1).find_map(alone))
    }
}

impl<M: FileModel> KeyFailures<M> {
    /// Those of these failures that are in an order of them and of what has none without them.
    fn needed_of(
        &self,
        failures: &[Operation<M::Op, M::Ret>],
        model: &M,
        contradiction: &[Operation<M::Op, M::Ret>],
        budget: &Budget,
    ) -> Vec<FailureWitness<M>> {
        if failures.is_empty() {
            return Vec::new();
        }
        // The id of a failure is its place in the file.
        let mut all: Vec<_> = contradiction.iter().map(|one| (one, None)).collect();
        all.extend(failures.iter().map(|one| (one, Some(one.id().0 as u64))));
        all.sort_indirectly(|(one, _)| one.invoked());
        let mut operations: Vec<_> = all.iter().map(|(one, _)| (*one).clone()).collect();
        for (rank, operation) in operations.iter_mut().enumerate() {
            operation.renumber(OperationId(rank));
        }
        let order = order_of(model, &operations, budget).unwrap_or_default();
        let witnesses = order.into_iter().filter_map(|id| {
            let began = all[id.0].1?;
            let span = *self.spans.iter().find(|span| span.begin.event == began)?;
            Some((operations[id.0].clone(), span))
        });
        witnesses.take(TOLD_MAX).collect()
    }
}
