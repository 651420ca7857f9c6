//! What was recorded as failed, and explains what was seen if it happened all the same.
//!
//! A client that takes a timeout for a failure records a write that did not happen, and a later
//! read of its value. Who looks for the cause wants to know of that write.

use std::collections::BTreeMap;

use super::packed::{FileModel, Invocation, OrderBy, PackedOperations};
use super::source::{SourcePosition, SourceSpan};
use crate::budget::Budget;
use crate::history::{Operation, OperationId, Process, Time};
use crate::indirect::{IndirectMap, SortIndirectly};
use crate::linearizability::order_of;
use crate::model::{Model, describe_op};

/// More are not kept.
const KEPT_MAX: usize = 100_000;
/// So many are told.
const TOLD_MAX: usize = 2;
/// So many are tried one by one.
const TRIED_MAX: usize = 16;

/// Failed operations that would have changed something, by key.
pub(super) struct FailedOperations<M: Model> {
    keys: IndirectMap<String, KeyFailures<M>>,
    count: usize,
}

struct KeyFailures<M: Model> {
    operations: PackedOperations<M::Op, M::Ret>,
    /// By where it began: when and where it failed.
    ends: BTreeMap<u64, (Time, SourcePosition)>,
}

/// One that would explain it: who, what, and where that stands.
pub(super) struct Culprit {
    pub(super) process: Process,
    pub(super) what: String,
    pub(super) span: SourceSpan,
}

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
        key: &str,
        invocation: &Invocation<M::Op>,
        end: (Time, SourcePosition),
    ) {
        if self.count == KEPT_MAX {
            return;
        }
        self.count += 1;
        let key = self
            .keys
            .slot(key.to_owned())
            .get_or_insert_with(|| KeyFailures {
                operations: PackedOperations::default(),
                ends: BTreeMap::new(),
            });
        key.operations.push(invocation, None);
        key.ends.insert(invocation.at.event, end);
    }

    /// Those that explain what contradicts each other without them; events of the latter are
    /// `delay` later than they stand in the file.
    pub(super) fn culprits(
        &self,
        model: &M,
        key: &str,
        contradiction: Vec<Operation<M::Op, M::Ret>>,
        (by, delay): (OrderBy, u64),
        budget: &Budget,
    ) -> Vec<Culprit> {
        let Some(failed) = self.keys.get(key) else {
            return Vec::new();
        };
        let end = contradiction.iter().filter_map(Operation::returned).max();
        let mut failures = failed.operations.delayed(by, delay);
        failures.retain(|one| Some(one.invoked()) <= end);
        failed.needed_of(failures, model, contradiction, budget)
    }

    /// The one that explains all of a history that ends so: what it builds on, as a compare-and-set
    /// does on a write, may be no part of a contradiction. The last to begin are tried.
    pub(super) fn culprit(
        &self,
        model: &M,
        key: &str,
        history: &dyn Fn() -> Vec<Operation<M::Op, M::Ret>>,
        (by, delay): (OrderBy, u64),
        budget: &Budget,
    ) -> Option<Culprit> {
        let failed = self.keys.get(key)?;
        let whole = history();
        let end = whole.iter().map(Operation::invoked).max()?;
        let suspects = || {
            let mut failures = failed.operations.delayed(by, delay);
            failures.retain(|one| one.invoked() <= end);
            failures.sort_indirectly(|one| std::cmp::Reverse(one.invoked()));
            failures.truncate(TRIED_MAX);
            failures
        };
        // None of them has to happen: what all of them together do not explain, none does alone.
        let mut needed = failed.needed_of(suspects(), model, whole, budget);
        if needed.len() < 2 {
            return needed.pop();
        }
        suspects().into_iter().find_map(|one| {
            let culprits = failed.needed_of(vec![one], model, history(), budget);
            culprits.into_iter().next()
        })
    }
}

impl<M: FileModel> KeyFailures<M> {
    /// Those of these failures that are in an order of them and of what has none without them.
    fn needed_of(
        &self,
        failures: Vec<Operation<M::Op, M::Ret>>,
        model: &M,
        contradiction: Vec<Operation<M::Op, M::Ret>>,
        budget: &Budget,
    ) -> Vec<Culprit> {
        if failures.is_empty() {
            return Vec::new();
        }
        let spans = self.operations.spans(OrderBy::Position, 0);
        let mut all: Vec<_> = contradiction.into_iter().map(|one| (one, None)).collect();
        all.extend(failures.into_iter().map(|one| {
            let place = spans.binary_search_by_key(&(one.id().0 as u64), |span| span.begin.event);
            (one, place.ok().map(|place| spans[place]))
        }));
        all.sort_indirectly(|(one, _)| one.invoked());
        let (mut operations, spans): (Vec<_>, Vec<_>) = all.into_iter().unzip();
        for (rank, operation) in operations.iter_mut().enumerate() {
            operation.renumber(OperationId(rank));
        }
        let order = order_of(model, &operations, budget).unwrap_or_default();
        let culprits = order.into_iter().filter_map(|id| {
            let span: SourceSpan = spans[id.0]?;
            let end = self.ends.get(&span.begin.event).copied();
            Some(Culprit {
                process: operations[id.0].process(),
                what: describe_op(model, operations[id.0].op()),
                span: SourceSpan {
                    end: end.map(|(_, at)| at),
                    completed: end.map(|(time, _)| time),
                    ..span
                },
            })
        });
        culprits.take(TOLD_MAX).collect()
    }
}
