//! Could a system that is right have left this history? Every order is tried, but for those that
//! what was seen rules out.
//!
//! An order counts only where [`Workload::allows`] takes each answer of it. So whatever narrows the
//! search can hide an order, and fail a test, but never invent one.

mod constraint;

use constraint::Constraints;
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::pairing::{Operation, Pairing};
use ordeal_workloads::{Request, Workload};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

/// What has to be explained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All that anybody was told.
    Everything,
    /// What was there at the end, by what was written.
    LastAnswers,
}

/// Whether a system that is right could have left a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Answer {
    Possible,
    /// There are too many orders.
    Undecided,
    Impossible,
}

/// After so many states of one object the search gives up.
const STATES_MAX: usize = 200_000;

/// An operation as it may have happened.
struct Candidate {
    invoked: u64,
    /// When its client knew, if it ever did.
    returned: Option<u64>,
    request: Request,
    /// The answer, where that is known.
    answer: Option<Value>,
}

impl Candidate {
    /// Whether it is in nobody's way: ids are given in any order, and so elements go through a
    /// queue.
    fn is_unordered(&self) -> bool {
        let is_known = self.returned.is_some();
        is_known && matches!(self.request.f, "generate" | "enqueue" | "dequeue")
    }
}

/// Whether there is an order of all that is known to have happened, and of any part of what may
/// have, in which each answer is one that a system that is right may give.
pub(crate) fn explain(load: &dyn Workload, events: &[Event], scope: Scope) -> Answer {
    let mut pairing = Pairing::default();
    let mut operations: Vec<Operation> = Vec::new();
    for event in events {
        operations.extend(pairing.see(event.clone()));
    }
    operations.extend(pairing.into_pending());
    // What is about other objects may come in any order.
    let mut objects: BTreeMap<_, Vec<Candidate>> = BTreeMap::new();
    for operation in &operations {
        let part = load.part_of(&operation.invocation);
        if let Some(candidate) = candidate(operation, scope) {
            let object = objects.entry((part, candidate.request.key));
            object.or_default().push(candidate);
        }
    }
    let answers = objects
        .into_values()
        .map(|candidates| Search::new(load, candidates).answer());
    answers.max().unwrap_or(Answer::Possible)
}

fn candidate(operation: &Operation, scope: Scope) -> Option<Candidate> {
    let event = &operation.invocation;
    let mut request = Request::asked(event).expect("a request of a workload");
    let is_blind = scope == Scope::LastAnswers && !operation.is_final();
    let completion = operation.completion.as_ref();
    let is_known = |event: &&Event| event.kind == EventKind::Ok || !event.value.is_null();
    let mut answer = completion.filter(is_known).map(|event| event.value.clone());
    // Who was told that nothing came of it has only looked.
    let is_look = request.is_read() || answer == Some(Value::Bool(false));
    if operation.has_failed() || is_blind && is_look {
        return None;
    }
    if is_blind && request.f == "txn" {
        let steps = request.value.as_array_mut().unwrap();
        steps.retain(|step| step[0] != "r");
        answer = answer.map(|_| request.value.clone());
    }
    Some(Candidate {
        invoked: event.index,
        returned: operation.success().map(|event| event.index),
        request,
        answer,
    })
}

struct Search<'a> {
    load: &'a dyn Workload,
    candidates: Vec<Candidate>,
    constraints: Constraints,
    /// What had happened, and the hash of what the system held then.
    tried: BTreeSet<(u128, u64)>,
}

impl<'a> Search<'a> {
    fn new(load: &'a dyn Workload, mut candidates: Vec<Candidate>) -> Self {
        constraint::leave_out_unseen(&mut candidates);
        // Who heard first comes first, and what nobody heard of only where nothing else does.
        candidates.sort_by_key(|candidate| candidate.returned.unwrap_or(u64::MAX));
        Search {
            load,
            constraints: Constraints::of(&candidates),
            candidates,
            tried: BTreeSet::new(),
        }
    }

    fn answer(mut self) -> Answer {
        match self.continues(0, &Value::Null) {
            true => Answer::Possible,
            false if self.tried.len() >= STATES_MAX => Answer::Undecided,
            false => Answer::Impossible,
        }
    }

    /// Whether the rest can follow on what has happened, of which the system holds this.
    fn continues(&mut self, done: u128, held: &Value) -> bool {
        if self.constraints.are_met_by(done) {
            return true;
        }
        let mut hasher = DefaultHasher::new();
        held.to_string().hash(&mut hasher);
        let is_new = self.tried.insert((done, hasher.finish()));
        if !is_new || self.tried.len() >= STATES_MAX {
            return false;
        }
        let places = 0..self.candidates.len();
        let next = places.filter(|place| self.constraints.allow(*place, done));
        let next: Vec<usize> = next.collect();
        // What changes nothing, or is in nobody's way, may as well happen at once.
        let at_once = next.iter().find_map(|place| {
            let candidate = &self.candidates[*place];
            let is_read = candidate.request.is_read();
            if !is_read && !candidate.is_unordered() {
                return None;
            }
            let after = self.follow(*place, held)?;
            (!is_read || after == *held).then_some((*place, after))
        });
        if let Some((place, after)) = at_once {
            return self.continues(done | 1 << place, &after);
        }
        next.into_iter().any(|place| {
            let after = self.follow(place, held);
            after.is_some_and(|after| self.continues(done | 1 << place, &after))
        })
    }

    /// What the system holds after that one, where its answer is right.
    fn follow(&self, place: usize, held: &Value) -> Option<Value> {
        let Candidate {
            request, answer, ..
        } = &self.candidates[place];
        let mut after = held.clone();
        let is_right = match answer {
            Some(answer) => self.load.allows(&mut after, request, answer),
            None => self.load.apply(&mut after, request).is_some(),
        };
        is_right.then_some(after)
    }
}
