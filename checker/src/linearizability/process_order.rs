//! Enforces each process's own order if timestamps are too coarse to show it.
//!
//! ```text
//!   time      10        20        30
//!   p1        ├─ a ─────┤├─ b ────┤        a precedes b and c precedes d, by process order;
//!   p2        ├─ c ─────┤├─ d ────┤        the order of a and d, and of c and b, is unknown
//! ```
//!
//! No single sequence of events expresses this partial order, so the check has three stages:
//!
//! 1. Order all events as the file does. If that is linearizable, so is the history.
//! 2. Treat equal times as concurrent, even within a process. If that is not linearizable, neither
//!    is the history.
//! 3. Otherwise, search with process order as an extra constraint. An indeterminate operation
//!    follows the earlier operations of its process, and may also follow the later ones.
//!
//! **Sound for both verdicts:** visited configurations are compared exactly, not by hash.

use rustc_hash::{FxHashMap, FxHashSet};

use super::explain;
use super::meter::Meter;
use super::object::{KeyOperations, Object, States};
use super::problem::{Answer, OPEN, Problem};
use super::{Contradiction, Decision, KeyVerdict, check_key};
use crate::finding::Validity;
use crate::history::{OperationId, Process};
use crate::indirect::SortIndirectly;

/// Returns the final verdict for a key, and whether more memory might change it. `strict` is the
/// result with events in file order. `loose` has the same operations, ordered by timestamps only.
pub(super) fn settle(
    strict: (KeyVerdict, bool),
    loose: &dyn KeyOperations,
    meter: &Meter,
) -> (KeyVerdict, bool) {
    if strict.0.validity() == Validity::Valid {
        return strict;
    }
    let object = &*loose.without(&[]);
    let found = check_key(strict.0.key.clone(), object, meter.clone());
    match &found.0.decision {
        Decision::Invalid(_) => return found,
        Decision::Valid { order } if keeps_own_order(order, object) => return found,
        _ => {}
    }
    let problem = Problem::new(object);
    let mut meter = meter.clone();
    let decision = match ProcessOrderSearch::new(&problem).run(&mut meter) {
        Answer::Order(order) => Decision::Valid {
            order: problem.ids(&order),
        },
        // No order exists, and the verdict for file order already has an explanation.
        Answer::Refuted { .. } if strict.0.validity() == Validity::Invalid => {
            return strict;
        }
        Answer::Refuted { deepest, .. } => {
            let prefix = explain::prefix(&problem, &deepest);
            Decision::Invalid(Contradiction::not_narrowed(prefix))
        }
        Answer::Spent { deepest } => Decision::Unknown(explain::prefix(&problem, &deepest)),
    };
    let verdict = KeyVerdict {
        decision,
        states: found.0.states + meter.states(),
        ..found.0
    };
    (verdict, meter.is_short_of_bytes())
}

/// Returns true if `order` puts each completed operation before the later ones of its process.
fn keeps_own_order(order: &[OperationId], object: &dyn Object) -> bool {
    let mut latest: FxHashMap<Process, OperationId> = FxHashMap::default();
    order.iter().all(|id| {
        let index = u32::try_from(id.0).expect("indices are 32 bits");
        let latest = latest.entry(object.process(index)).or_insert(*id);
        let is_late = id < latest;
        *latest = (*latest).max(*id);
        !is_late || object.returned(index).is_none()
    })
}

/// A position of the search.
#[derive(Clone, Copy)]
struct Position {
    state: u32,
    /// The position in `events` of the first return whose operation is not yet linearized.
    front: u32,
    /// All operations with a lower index are linearized.
    low: u32,
}

struct Frame {
    position: Position,
    applied: u32,
    alternatives: Vec<u32>,
}

const NONE: u32 = u32::MAX;

/// A visited configuration: the state, the `front` and `low` of its [`Position`], and the
/// linearized operations that return after `front`.
type VisitedConfiguration = (u32, u32, u32, Box<[u32]>);

struct ProcessOrderSearch<'p> {
    problem: &'p Problem<'p>,
    states: Box<dyn States + 'p>,
    /// For each operation, the previous completed operation of the same process.
    previous: Vec<u32>,
    is_done: Vec<bool>,
    stack: Vec<Frame>,
    deepest: Vec<u32>,
    visited: FxHashSet<VisitedConfiguration>,
    visited_bytes: usize,
}

impl<'p> ProcessOrderSearch<'p> {
    fn new(problem: &'p Problem<'p>) -> Self {
        let mut last: FxHashMap<Process, u32> = FxHashMap::default();
        let previous = (0..problem.len()).map(|index| {
            let process = problem.object.process(index);
            let previous = last.get(&process).copied().unwrap_or(NONE);
            if problem.returns[index as usize] != OPEN {
                last.insert(process, index);
            }
            previous
        });
        ProcessOrderSearch {
            previous: previous.collect(),
            problem,
            states: problem.object.states(),
            is_done: vec![false; problem.calls.len()],
            stack: Vec::new(),
            deepest: Vec::new(),
            visited: FxHashSet::default(),
            visited_bytes: 0,
        }
    }

    fn run(mut self, meter: &mut Meter) -> Answer {
        let mut here = Position {
            state: self.states.init(),
            front: 0,
            low: 0,
        };
        self.advance(&mut here);
        let mut alternatives = self.next(here);
        loop {
            if here.front as usize == self.problem.events.len() {
                return Answer::Order(self.order());
            }
            if let Some(index) = alternatives.pop() {
                let state = self.states.step(here.state, index);
                let state = state.expect("only legal operations are candidates");
                self.stack.push(Frame {
                    position: here,
                    applied: index,
                    alternatives,
                });
                self.is_done[index as usize] = true;
                here.state = state;
                self.advance(&mut here);
                if self.stack.len() > self.deepest.len() {
                    self.deepest = self.order();
                }
                if !meter.visit(self.states.bytes() + self.visited_bytes) {
                    return Answer::Spent {
                        deepest: self.deepest,
                    };
                }
                alternatives = if self.is_new(here) {
                    self.next(here)
                } else {
                    Vec::new()
                };
            } else {
                let Some(frame) = self.stack.pop() else {
                    return Answer::refuted_after(self.deepest);
                };
                self.is_done[frame.applied as usize] = false;
                (here, alternatives) = (frame.position, frame.alternatives);
            }
        }
    }

    fn order(&self) -> Vec<u32> {
        self.stack.iter().map(|frame| frame.applied).collect()
    }

    fn advance(&self, here: &mut Position) {
        while let Some(event) = self.problem.events.get(here.front as usize) {
            if event.is_return() && !self.is_done[event.operation() as usize] {
                break;
            }
            here.front += 1;
        }
        while self.is_done.get(here.low as usize) == Some(&true) {
            here.low += 1;
        }
    }

    /// Returns the operations from `here.low` on that were invoked before `here.front`, the first
    /// return that is not yet linearized. Only these can come next.
    fn called(&self, here: Position) -> impl Iterator<Item = u32> + '_ {
        let is_called = move |index: &u32| self.problem.calls[*index as usize] < here.front;
        (here.low..self.problem.len()).take_while(is_called)
    }

    /// Returns the candidates for the next step, with the first to return at the end. A legal read
    /// is returned alone.
    fn next(&mut self, here: Position) -> Vec<u32> {
        let is_free = |index: &u32| {
            let previous = self.previous[*index as usize];
            !self.is_done[*index as usize] && (previous == NONE || self.is_done[previous as usize])
        };
        let free: Vec<u32> = self.called(here).filter(is_free).collect();
        let (problem, states) = (self.problem, &mut self.states);
        let fits = |index: &u32| states.step(here.state, *index).is_some();
        let mut next: Vec<u32> = free.into_iter().filter(fits).collect();
        let is_read = |index: &&u32| problem.object.is_read(**index);
        if let Some(read) = next.iter().find(is_read) {
            return vec![*read];
        }
        next.sort_indirectly(|index| std::cmp::Reverse(problem.returns[*index as usize]));
        next
    }

    /// Records a configuration. Returns false if it was already visited.
    fn is_new(&mut self, here: Position) -> bool {
        let is_ahead = |index: &u32| {
            self.is_done[*index as usize] && self.problem.returns[*index as usize] > here.front
        };
        let ahead: Box<[u32]> = self.called(here).filter(is_ahead).collect();
        self.visited_bytes += size_of::<VisitedConfiguration>() + size_of_val(&*ahead) + 16;
        self.visited
            .insert((here.state, here.front, here.low, ahead))
    }
}
