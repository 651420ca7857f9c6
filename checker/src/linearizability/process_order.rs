//! Each client's own order, where the clock is too coarse to tell it.
//!
//! ```text
//!   time      10        20        30
//!   p1        ├─ a ─────┤├─ b ────┤        a before b, c before d: one client did one, then the
//!   p2        ├─ c ─────┤├─ d ────┤        other. Between a and d, and c and b, nobody knows
//! ```
//!
//! No line of events says just that. So a history is first judged with all events in one order, as
//! the file has them: if that is linearizable, so is the history. Then with equal times as
//! concurrent, within a process too: if that is not, neither is the history. What lies between the
//! two is searched with the order of each process as a condition of its own. An operation of
//! unknown result comes after what its process had done, and may come after what that did next.
//!
//! **Sound for both:** a configuration that was met before is told by all that is done in it, not
//! by a hash.

use rustc_hash::{FxHashMap, FxHashSet};

use super::explain;
use super::meter::Meter;
use super::object::{Modelled, States};
use super::problem::{Answer, OPEN, Problem};
use super::{Contradiction, Decision, KeyVerdict, check_key};
use crate::history::{Operation, OperationId, Process};
use crate::indirect::SortIndirectly;
use crate::model::Model;
use crate::verdict::Validity;

/// The verdict, where `strict` is that on one order of all events, and in `loose` only what the
/// times tell apart is in order.
pub(super) fn settle<M: Model>(
    model: &M,
    strict: (KeyVerdict, bool),
    loose: &[&Operation<M::Op, M::Ret>],
    meter: &Meter,
) -> (KeyVerdict, bool) {
    if strict.0.validity() == Validity::Valid {
        return strict;
    }
    let object = Modelled::whole_of(model, loose);
    let found = check_key(strict.0.key.clone(), &object, meter.clone());
    match &found.0.decision {
        Decision::Invalid(_) => return found,
        Decision::Valid { order } if keeps_own_order(order, loose) => return found,
        _ => {}
    }
    let problem = Problem::new(&object);
    let mut meter = meter.clone();
    let decision = match ProcessOrderSearch::new(&problem).run(&mut meter) {
        Answer::Order(order) => Decision::Valid {
            order: problem.ids(&order),
        },
        // All of its orders are refuted, and so is that of the file, which can be told.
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

/// True where no process does anything before what it had heard the end of.
fn keeps_own_order<O, R>(order: &[OperationId], operations: &[&Operation<O, R>]) -> bool {
    let mut latest: FxHashMap<Process, OperationId> = FxHashMap::default();
    order.iter().all(|id| {
        let operation = operations[id.0];
        let latest = latest.entry(operation.process()).or_insert(*id);
        let is_late = id < latest;
        *latest = (*latest).max(*id);
        !is_late || operation.returned().is_none()
    })
}

/// Where the search stands.
#[derive(Clone, Copy)]
struct Position {
    state: u32,
    /// How many events are behind: the next is the first return still to be explained.
    front: u32,
    /// Every operation before this index is done.
    low: u32,
}

struct Frame {
    position: Position,
    applied: u32,
    alternatives: Vec<u32>,
}

const NONE: u32 = u32::MAX;

/// A configuration: a state, a front, a low, and what is done after that and need not be yet.
type VisitedConfiguration = (u32, u32, u32, Box<[u32]>);

struct ProcessOrderSearch<'p> {
    problem: &'p Problem<'p>,
    states: Box<dyn States + 'p>,
    /// Per operation: the last that its process had heard the end of.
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
            let process = problem.object.process(problem.of_object(index));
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
                let state = state.expect("it was possible when it was looked for");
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

    /// Operations that were called before the front, from the first that is not done.
    fn called(&self, here: Position) -> impl Iterator<Item = u32> + '_ {
        let is_called = move |index: &u32| self.problem.calls[*index as usize] < here.front;
        (here.low..self.problem.len()).take_while(is_called)
    }

    /// What may come next, the first to return last. One that changes no state comes alone.
    fn next(&mut self, here: Position) -> Vec<u32> {
        let is_free = |index: &u32| {
            let previous = self.previous[*index as usize];
            !self.is_done[*index as usize] && (previous == NONE || self.is_done[previous as usize])
        };
        let free: Vec<u32> = self.called(here).filter(is_free).collect();
        let (problem, states) = (self.problem, &mut self.states);
        let fits = |index: &u32| states.step(here.state, *index).is_some();
        let mut next: Vec<u32> = free.into_iter().filter(fits).collect();
        let is_read = |index: &&u32| problem.object.is_read(problem.of_object(**index));
        if let Some(read) = next.iter().find(is_read) {
            return vec![*read];
        }
        next.sort_indirectly(|index| std::cmp::Reverse(problem.returns[*index as usize]));
        next
    }

    /// Takes note of a configuration; false where it was met before.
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
