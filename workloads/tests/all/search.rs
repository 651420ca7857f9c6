//! Decides by exhaustive search whether a correct system could have produced a history.
//!
//! An order is accepted only if [`Workload::allows`] accepts every result in it. A bug in the
//! pruning can therefore miss an order and fail a test, but it cannot accept an invalid history.

mod constraint;

use constraint::Constraints;
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::Request;
use ordeal_workloads::pairing::{Operation, Pairing};
use ordeal_workloads::workload::Workload;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

/// The results that an order must explain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Every result in the history.
    Everything,
    /// The writes and the results of the final phase only.
    LastAnswers,
}

/// Whether a correct system could have produced a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SearchResult {
    Possible,
    /// The search exhausted its budget.
    Undecided,
    Impossible,
}

/// The maximum number of search states per object.
const STATES_MAX: usize = 200_000;

/// An operation that took effect or may have.
struct Candidate {
    invoked: u64,
    /// The index of the successful completion, or `None` if the operation is indeterminate.
    returned: Option<u64>,
    request: Request,
    /// The result, if it is known.
    result: Option<Value>,
}

impl Candidate {
    /// Returns true if applying this operation as early as possible never rules out an order. This
    /// holds for completed id and queue operations, because ids and queue elements are unordered.
    fn is_unordered(&self) -> bool {
        let is_known = self.returned.is_some();
        is_known && matches!(self.request.f, "generate" | "enqueue" | "dequeue")
    }
}

/// Searches for an order of all successful operations and any subset of the indeterminate ones in
/// which a correct system could give every result in `scope`.
pub(crate) fn explain(workload: &dyn Workload, events: &[Event], scope: Scope) -> SearchResult {
    let mut pairing = Pairing::default();
    let mut operations: Vec<Operation> = Vec::new();
    for event in events {
        operations.extend(pairing.observe(event.clone()));
    }
    operations.extend(pairing.into_pending());
    // Operations on different objects are independent.
    let mut objects: BTreeMap<_, Vec<Candidate>> = BTreeMap::new();
    for operation in &operations {
        let part = workload.part_of(&operation.invocation);
        if let Some(candidate) = candidate(operation, scope) {
            let object = objects.entry((part, candidate.request.key));
            object.or_default().push(candidate);
        }
    }
    let outcomes = objects
        .into_values()
        .map(|candidates| Search::new(workload, candidates).run());
    outcomes.max().unwrap_or(SearchResult::Possible)
}

fn candidate(operation: &Operation, scope: Scope) -> Option<Candidate> {
    let event = &operation.invocation;
    let mut request =
        Request::from_invocation(event).expect("the event is a request of some workload");
    let ignores_reads = scope == Scope::LastAnswers && !operation.is_final();
    let completion = operation.completion.as_ref();
    let is_known = |event: &&Event| event.kind == EventKind::Ok || !event.value.is_null();
    let mut result = completion.filter(is_known).map(|event| event.value.clone());
    // An operation that returned false changed nothing, so it counts as a read.
    let is_read_only = request.is_read() || result == Some(Value::Bool(false));
    if operation.has_failed() || ignores_reads && is_read_only {
        return None;
    }
    if ignores_reads && request.f == "txn" {
        let steps = request.value.as_array_mut().unwrap();
        steps.retain(|step| step[0] != "r");
        result = result.map(|_| request.value.clone());
    }
    Some(Candidate {
        invoked: event.index,
        returned: operation.success().map(|event| event.index),
        request,
        result,
    })
}

struct Search<'a> {
    workload: &'a dyn Workload,
    candidates: Vec<Candidate>,
    constraints: Constraints,
    /// The visited states: the set of applied operations, and a hash of the model's state.
    tried: BTreeSet<(u128, u64)>,
}

impl<'a> Search<'a> {
    fn new(workload: &'a dyn Workload, mut candidates: Vec<Candidate>) -> Self {
        constraint::leave_out_unseen(&mut candidates);
        // Try operations in order of completion, and indeterminate ones last.
        candidates.sort_by_key(|candidate| candidate.returned.unwrap_or(u64::MAX));
        Search {
            workload,
            constraints: Constraints::of(&candidates),
            candidates,
            tried: BTreeSet::new(),
        }
    }

    fn run(mut self) -> SearchResult {
        if self.can_complete(0, &Value::Null) {
            SearchResult::Possible
        } else if self.tried.len() >= STATES_MAX {
            SearchResult::Undecided
        } else {
            SearchResult::Impossible
        }
    }

    /// Returns true if the remaining operations can follow those in `done`, starting from `state`.
    fn can_complete(&mut self, done: u128, state: &Value) -> bool {
        if self.constraints.are_met_by(done) {
            return true;
        }
        let mut hasher = DefaultHasher::new();
        state.to_string().hash(&mut hasher);
        let is_new = self.tried.insert((done, hasher.finish()));
        if !is_new || self.tried.len() >= STATES_MAX {
            return false;
        }
        let indices = 0..self.candidates.len();
        let next = indices.filter(|index| self.constraints.allow(*index, done));
        let next: Vec<usize> = next.collect();
        // Apply reads and unordered operations greedily, because that never rules out an order.
        let greedy = next.iter().find_map(|index| {
            let candidate = &self.candidates[*index];
            let is_read = candidate.request.is_read();
            if !is_read && !candidate.is_unordered() {
                return None;
            }
            let after = self.apply(*index, state)?;
            (!is_read || after == *state).then_some((*index, after))
        });
        if let Some((index, after)) = greedy {
            return self.can_complete(done | 1 << index, &after);
        }
        next.into_iter().any(|index| {
            let after = self.apply(index, state);
            after.is_some_and(|after| self.can_complete(done | 1 << index, &after))
        })
    }

    /// Returns the state after applying the operation `index`, or `None` if its result is not
    /// allowed.
    fn apply(&self, index: usize, state: &Value) -> Option<Value> {
        let Candidate {
            request, result, ..
        } = &self.candidates[index];
        let mut after = state.clone();
        let is_allowed = match result {
            Some(result) => self.workload.allows(&mut after, request, result),
            None => self.workload.apply(&mut after, request).is_some(),
        };
        is_allowed.then_some(after)
    }
}
