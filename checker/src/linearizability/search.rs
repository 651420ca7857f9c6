//! Depth-first search for a linearization (Wing and Gong 1993), with a cache of dead ends (Lowe
//! 2017).
//!
//! ```text
//!            the front: the first return whose operation is not yet linearized
//!                     ▼
//!   p1   ├── a ──┤    ┊            linearized: a
//!   p2      ├──── b ──┤            candidates: b, c, x
//!   p3          ├──── c ────┤      not yet invoked: d
//!   p4        ├─ x ─ ─┊─ ─ ─ ▸     x is indeterminate ("open"), and therefore optional
//!   p5                ┊  ├─ d ─┤
//! ```
//!
//! **Sound for valid:** the result is an order that can be replayed. **Not sound for invalid:**
//! dead ends are cached by a 128-bit Zobrist hash of the linearized operations, so a collision
//! could hide an order. [`super::frontier`] proves invalidity.
//!
//! These pruning rules never lose a linearization:
//!
//! - An operation invoked after the front cannot precede the operation that returns at the front.
//! - A read is linearized as soon as it is legal. Moving it there from later in an order leaves
//!   every other step unchanged.
//! - Of each class, only the first operation to return is tried ([`super::class`]).
//! - An indeterminate operation is used only if it affects the next step. If that step gives the
//!   same state without it, the order that omits it is as good.
//!
//! **Candidates are tried in this order:** operations that are illegal in some states, then the
//! operation at the front, then operations that make that one legal. A *narrow* search tries
//! nothing else. It can miss linearizations, but it fails quickly.

use std::cmp::Reverse;

use rustc_hash::FxHashSet;
use smallvec::SmallVec;

use super::backjumps::{Backjumps, STALL_VISITS};
use super::class::{Classes, mix};
use super::dancing_links::DancingLinks;
use super::meter::{Meter, table_bytes};
use super::open_queue::OpenQueues;
use super::problem::{OPEN, Problem};

/// The result of a depth-first search. Orders are lists of operation indices.
pub(crate) enum SearchOutcome {
    /// A linearization that is consistent with every known result.
    Order(Vec<u32>),
    /// Every branch is a dead end. `deepest` is the longest legal order found.
    Exhausted { deepest: Vec<u32> },
    /// The budget is exhausted. `deepest` is the longest legal order found.
    Spent { deepest: Vec<u32> },
}

/// Heuristics that make the search faster but incomplete.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Heuristics {
    /// Whether to skip the candidates that do not help to linearize the next operation to return.
    pub(crate) is_narrow: bool,
    /// The maximum number of backjumps without progress, or 0 to disable them. A backjump skips
    /// branches, so it is useful only for finding an order.
    pub(crate) jumps_max: u32,
}

type Indices = SmallVec<[u32; 4]>;

/// A candidate's priority, the position of its return, and its index. The best candidate sorts
/// last.
type RankedCandidate = (Reverse<u32>, Reverse<u32>, u32);

const NOWHERE: u32 = u32::MAX;

/// A position of the search.
#[derive(Clone, Copy)]
struct Position {
    state: u32,
    /// The previous state, if the last step was an indeterminate operation. The next step must
    /// depend on that operation.
    before: u32,
    /// The position in `events` of the first return whose operation is not yet linearized.
    front: u32,
}

struct Frame {
    position: Position,
    applied: u32,
    /// The untried candidates, best last.
    alternatives: Indices,
    /// Whether the indeterminate candidates remain to be generated.
    has_more: bool,
}

pub(crate) struct DepthFirstSearch<'c, 'p> {
    problem: &'p Problem<'p>,
    classes: &'c mut Classes<'p>,
    cuts: Heuristics,
    remaining: DancingLinks,
    open: OpenQueues,
    is_done: Vec<bool>,
    /// The hash of the set of linearized operations.
    done: u128,
    dead_ends: FxHashSet<u128>,
    stack: Vec<Frame>,
    deepest: Vec<u32>,
    deepest_front: u32,
    /// The length of the common prefix of `deepest` and the stack.
    shared: usize,
    backjumps: Backjumps,
}

impl<'c, 'p> DepthFirstSearch<'c, 'p> {
    pub(crate) fn new(
        problem: &'p Problem<'p>,
        classes: &'c mut Classes<'p>,
        cuts: Heuristics,
    ) -> Self {
        let required = (0..problem.len()).filter(|index| !problem.is_open(*index));
        DepthFirstSearch {
            remaining: DancingLinks::new(required, problem.len()),
            open: OpenQueues::new(problem, classes),
            is_done: vec![false; problem.calls.len()],
            problem,
            classes,
            cuts,
            done: 0,
            dead_ends: FxHashSet::default(),
            stack: Vec::new(),
            deepest: Vec::new(),
            deepest_front: 0,
            shared: 0,
            backjumps: Backjumps::default(),
        }
    }

    pub(crate) fn run(mut self, meter: &mut Meter) -> SearchOutcome {
        let state = self.classes.init();
        let mut here = Position {
            state,
            before: NOWHERE,
            front: 0,
        };
        self.advance(&mut here);
        let (mut alternatives, mut has_more) = (self.known(here), true);
        loop {
            if here.front as usize == self.problem.events.len() {
                return SearchOutcome::Order(self.order());
            }
            if alternatives.is_empty() && has_more {
                has_more = false;
                alternatives = self.open_candidates(here);
            } else if let Some(index) = alternatives.pop() {
                let Some(next) = self.apply(here, index) else {
                    continue;
                };
                self.stack.push(Frame {
                    position: here,
                    applied: index,
                    alternatives,
                    has_more,
                });
                here = next;
                if self.cuts.jumps_max > 0 {
                    here = self.maybe_jump_back(here);
                }
                if !meter.visit(self.bytes()) || self.backjumps.salt > self.cuts.jumps_max {
                    self.keep_deepest();
                    return SearchOutcome::Spent {
                        deepest: self.deepest,
                    };
                }
                (alternatives, has_more) = (self.known(here), true);
                if alternatives.len() == 1 && self.is_read(alternatives[0]) {
                    has_more = false;
                }
            } else {
                self.keep_deepest();
                self.dead_ends.insert(self.key(here));
                let Some(frame) = self.stack.pop() else {
                    return SearchOutcome::Exhausted {
                        deepest: self.deepest,
                    };
                };
                self.shared = self.shared.min(self.stack.len());
                self.undo(frame.applied);
                (here, alternatives) = (frame.position, frame.alternatives);
                has_more = frame.has_more;
            }
        }
    }

    fn is_read(&self, index: u32) -> bool {
        self.classes.is_read[self.classes.of[index as usize] as usize]
    }

    /// Returns the completed operations that can come next, best last. A legal read is returned
    /// alone.
    fn known(&mut self, here: Position) -> Indices {
        let mut firsts: SmallVec<[(u32, u32); 8]> = SmallVec::new();
        let mut at = self.remaining.after(None);
        while let Some(index) = at.filter(|index| self.problem.calls[*index as usize] < here.front)
        {
            at = self.remaining.after(Some(index));
            let Some(after) = self.fits(here, index) else {
                continue;
            };
            let class = self.classes.of[index as usize];
            if self.classes.is_read[class as usize] {
                return std::iter::once(index).collect();
            }
            let same = |first: &&mut (u32, u32)| self.classes.of[first.0 as usize] == class;
            match firsts.iter_mut().find(same) {
                Some((first, _))
                    if self.problem.returns[index as usize]
                        < self.problem.returns[*first as usize] =>
                {
                    *first = index;
                }
                Some(_) => {}
                None => firsts.push((index, after)),
            }
        }
        self.ranked(here, &firsts)
    }

    /// Returns the indeterminate operations that can come next, except those for which a completed
    /// operation has the same request and effect.
    fn open_candidates(&mut self, here: Position) -> Indices {
        let mut firsts: SmallVec<[(u32, u32); 8]> = SmallVec::new();
        let known = self.known_ops(here);
        for queue in 0..self.open.len() {
            let Some(index) = self.open.first(queue) else {
                continue;
            };
            if self.problem.calls[index as usize] > here.front {
                continue;
            }
            if let Some(after) = self.fits(here, index).filter(|after| *after != here.state)
                && !known.contains(&(self.classes.op_number[index as usize], after))
            {
                firsts.push((index, after));
            }
        }
        self.ranked(here, &firsts)
    }

    /// Returns the request number and next state of each completed operation that is legal here.
    fn known_ops(&mut self, here: Position) -> SmallVec<[(u32, u32); 8]> {
        let mut known = SmallVec::new();
        let mut at = self.remaining.after(None);
        while let Some(index) = at.filter(|index| self.problem.calls[*index as usize] < here.front)
        {
            at = self.remaining.after(Some(index));
            if let Some(after) = self.fits(here, index) {
                known.push((self.classes.op_number[index as usize], after));
            }
        }
        known
    }

    /// Sorts the candidates, best last. A narrow search drops those that do not help to linearize
    /// the next operation to return.
    fn ranked(&mut self, here: Position, firsts: &[(u32, u32)]) -> Indices {
        let Some(urgent) = self.problem.events.get(here.front as usize) else {
            return Indices::new();
        };
        let urgent = urgent.operation();
        let mut ranked: SmallVec<[RankedCandidate; 8]> = SmallVec::new();
        for (index, after) in firsts {
            let can_fail = self.classes.can_fail[self.classes.of[*index as usize] as usize];
            let rank = if *index == urgent || can_fail && !self.problem.is_open(*index) {
                u32::from(*index == urgent && !can_fail)
            } else if self.classes.step(*after, urgent).is_some() {
                2
            } else {
                3
            };
            let returns = self.problem.returns[*index as usize];
            let (rank, returns) = self.backjumps.perturb(*index, rank, returns);
            ranked.push((Reverse(rank), Reverse(returns), *index));
        }
        let is_wide = self.backjumps.salt % 2 == 1;
        if self.cuts.is_narrow && !is_wide && ranked.iter().any(|(Reverse(rank), ..)| *rank < 3) {
            ranked.retain(|(Reverse(rank), ..)| *rank < 3);
        }
        ranked.sort_unstable();
        ranked.into_iter().map(|(.., index)| index).collect()
    }

    /// Returns the state after operation `index`. Returns `None` if the operation is illegal, or if
    /// it makes the preceding indeterminate operation unnecessary.
    fn fits(&mut self, here: Position, index: u32) -> Option<u32> {
        let after = self.classes.step(here.state, index)?;
        let matters =
            here.before == NOWHERE || self.classes.step(here.before, index) != Some(after);
        matters.then_some(after)
    }

    /// Linearizes operation `index` and returns the new position, unless that is a known dead end.
    fn apply(&mut self, here: Position, index: u32) -> Option<Position> {
        let state = self.classes.step(here.state, index)?;
        self.done ^= mix(u64::from(index));
        let mut next = Position {
            state,
            before: NOWHERE,
            front: here.front,
        };
        if self.problem.returns[index as usize] == OPEN {
            next.before = here.state;
            self.open.take(index);
        } else {
            self.remaining.remove(index);
            self.is_done[index as usize] = true;
            self.advance(&mut next);
        }
        if self.dead_ends.contains(&self.key(next)) {
            self.undo(index);
            return None;
        }
        Some(next)
    }

    fn undo(&mut self, index: u32) {
        self.done ^= mix(u64::from(index));
        if self.problem.returns[index as usize] == OPEN {
            self.open.put_back(index);
        } else {
            self.remaining.restore(index);
            self.is_done[index as usize] = false;
        }
    }

    /// Returns `here`, or an earlier position if the search has stalled. A jump also changes the
    /// order of candidates.
    fn maybe_jump_back(&mut self, here: Position) -> Position {
        let backjumps = &mut self.backjumps;
        if here.front > self.deepest_front {
            if backjumps.salt > 0 && here.front - self.deepest_front > STALL_VISITS {
                *backjumps = Backjumps::default();
            }
            if backjumps.salt == 0 {
                self.deepest_front = here.front;
            }
            backjumps.visits = 0;
        }
        let Some(distance) = backjumps.visit() else {
            return here;
        };
        let keep = self.stack.len().saturating_sub(distance);
        self.dead_ends.clear();
        let mut here = here;
        while self.stack.len() > keep {
            let frame = self.stack.pop().expect("the stack is longer than `keep`");
            self.undo(frame.applied);
            here = frame.position;
        }
        self.shared = self.shared.min(keep);
        here
    }

    /// Advances the front to the first return whose operation is not yet linearized.
    fn advance(&self, here: &mut Position) {
        while let Some(event) = self.problem.events.get(here.front as usize) {
            if event.is_return() && !self.is_done[event.operation() as usize] {
                return;
            }
            here.front += 1;
        }
    }

    /// Returns the cache key of `here`. It omits the front, which the linearized set determines.
    fn key(&self, here: Position) -> u128 {
        let states = u64::from(here.state) << 32 | u64::from(here.before);
        self.done ^ mix(states).rotate_left(64)
    }

    fn bytes(&self) -> usize {
        self.classes.bytes()
            + table_bytes(
                self.dead_ends.len(),
                self.dead_ends.capacity(),
                size_of::<u128>(),
            )
            + self.stack.len() * size_of::<Frame>()
    }

    fn order(&self) -> Vec<u32> {
        self.stack.iter().map(|frame| frame.applied).collect()
    }

    /// Saves the current order as `deepest` if it explains the history up to a later return, or is
    /// longer.
    fn keep_deepest(&mut self) {
        let front = self.stack.last().map_or(0, |frame| frame.position.front);
        if (front, self.stack.len()) > (self.deepest_front, self.deepest.len()) {
            self.deepest_front = front;
            self.deepest.truncate(self.shared);
            self.deepest
                .extend(self.stack[self.shared..].iter().map(|frame| frame.applied));
            self.shared = self.stack.len();
        }
    }
}
