//! The algorithms in growing slices of the budget, cheapest first, until one decides.
//!
//! ```text
//!   zones, queue, set, or bounds of a counter
//!     └─▶ what was seen is known
//!           └─▶ impossible results
//!                 └─▶ compact frontier ─▶ ┌ sums, of a counter                 (both)    ┐
//!                                         │ piece by piece, if it is long      (both)    │
//!                                         │ depth-first, narrow, with jumps    (valid)   │
//!                                         │ frontier in windows, relaxed       (invalid) │ ×8 each
//!                                         │ frontier, relaxed                  (invalid) │  round
//!                                         │ piece by piece, if it is not       (both)    │
//!                                         │ depth-first                        (valid)   │
//!                                         └ frontier, exact                    (both)    ┘
//! ```
//!
//! Every one of them counts against the budget inside its loops: configurations, bytes, time. What
//! a slice is too small for gets a larger one in the next round; when no attempt of a round ended
//! for want of configurations, a further round would end the same way, and there is none.
//!
//! Each is sound for the verdicts beside it, and an order is replayed before it is believed, so
//! that nothing here has to be trusted to be clever.

use super::class::Classes;
use super::compact_frontier::{CompactFrontier, CompactOutcome};
use super::counter;
use super::cut;
use super::frontier::{Frontier, FrontierOutcome, Scope};
use super::meter::{Limit, Meter};
use super::problem::{Answer, MonitorOutcome, Problem};
use super::queue;
use super::reachable::{impossible, reachable};
use super::search::{Cuts, DepthFirstSearch, SearchOutcome};
use super::set;
use super::sum;
use super::tighten::tightened;
use super::zone;

/// Configurations in the first slice of each algorithm, and the factor from round to round.
const FIRST_SLICE: u64 = 4_000;
const GROWTH: u64 = 8;
/// A history of more operations than that is long.
const LONG: u32 = 5_000;
/// How often the first search with jumps goes back from one position.
const FIRST_JUMPS: u32 = 24;
/// Windows before the point where a search got stuck, in events.
const WINDOWS: [usize; 5] = [16, 64, 256, 1024, 4096];

/// The answer for one key.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> Answer {
    for monitor in [zone::decide, queue::decide, set::decide, counter::decide] {
        match monitor(problem, meter) {
            MonitorOutcome::Order(order) => return Answer::Order(order),
            MonitorOutcome::Contradiction(core) => return Answer::refuted_by(core),
            MonitorOutcome::Undecided if meter.is_spent() => {
                return Answer::Spent {
                    deepest: Vec::new(),
                };
            }
            MonitorOutcome::Undecided => {}
        }
    }
    match tightened(problem) {
        Err(core) => Answer::refuted_by(core),
        Ok(tight) => searched(tight.as_ref().unwrap_or(problem), meter),
    }
}

fn searched(problem: &Problem<'_>, meter: &mut Meter) -> Answer {
    let table = &mut *problem.object.states();
    let mut classes = Classes::new(problem, table);
    let states = reachable(&mut classes);
    if let Some(states) = &states
        && let Some(index) = impossible(&mut classes, states)
    {
        return Answer::refuted_by(vec![index]);
    }
    let portfolio = Portfolio {
        problem,
        classes,
        meter,
        slice: FIRST_SLICE,
        states,
        deepest: Vec::new(),
        is_short: false,
    };
    let answer = portfolio.run();
    if let Answer::Order(order) = &answer {
        assert!(problem.replays(order), "a search only takes possible steps");
    }
    answer
}

/// Each algorithm is a method, which gives `None` where it decides nothing in its slice.
struct Portfolio<'s, 'p> {
    problem: &'p Problem<'p>,
    classes: Classes<'p>,
    meter: &'s mut Meter,
    /// Configurations for each attempt of this round.
    slice: u64,
    /// All states that can be reached, if they are few.
    states: Option<Vec<u32>>,
    /// The longest order that was found so far.
    deepest: Vec<u32>,
    /// An attempt of this round would have got further with more configurations.
    is_short: bool,
}

impl<'p> Portfolio<'_, 'p> {
    fn run(mut self) -> Answer {
        if let Some(answer) = self.compact_frontier() {
            return answer;
        }
        let mut jumps_max = FIRST_JUMPS;
        loop {
            self.is_short = false;
            let narrow = Cuts {
                is_narrow: true,
                jumps_max,
            };
            let decided = self
                .sums()
                .or_else(|| self.pieces(true))
                .or_else(|| self.search(narrow))
                .or_else(|| self.windows())
                .or_else(|| self.frontier(true))
                .or_else(|| self.pieces(false))
                .or_else(|| self.search(Cuts::default()))
                .or_else(|| self.frontier(false));
            if let Some(answer) = decided {
                return answer;
            }
            if self.meter.is_spent() || !self.is_short {
                return Answer::Spent {
                    deepest: self.deepest,
                };
            }
            self.slice = self.slice.saturating_mul(GROWTH);
            jumps_max = jumps_max.saturating_mul(4);
        }
    }

    /// Runs an algorithm with the slice, and so many more configurations for each operation.
    fn attempt<T>(
        &mut self,
        per_operation: u64,
        run: impl FnOnce(&'p Problem<'p>, &mut Classes<'p>, &mut Meter) -> T,
    ) -> T {
        let more = per_operation * u64::from(self.problem.len());
        let mut attempt = self.meter.slice(self.slice.saturating_add(more));
        let outcome = run(self.problem, &mut self.classes, &mut attempt);
        self.meter.add(&attempt);
        self.is_short |= attempt.spent() == Some(Limit::States);
        outcome
    }

    /// Short histories of few states.
    fn compact_frontier(&mut self) -> Option<Answer> {
        if self.states.is_none() || self.problem.len() > LONG {
            return None;
        }
        let outcome = self.attempt(0, |problem, classes, meter| {
            let events = problem.events.iter().copied();
            CompactFrontier::default().run(problem, classes, &events, meter)
        });
        match outcome {
            CompactOutcome::Order(order) => Some(Answer::Order(order)),
            CompactOutcome::Refuted(_) => Some(self.refuted()),
            CompactOutcome::Undecided => None,
        }
    }

    /// Counters.
    fn sums(&mut self) -> Option<Answer> {
        self.attempt(2, |problem, _, meter| sum::decide(problem, meter))
    }

    /// At first or later: a search through a long history meets many hard places, and most short
    /// histories have none.
    fn pieces(&mut self, is_first: bool) -> Option<Answer> {
        if self.meter.is_spent() || is_first != (self.problem.len() > LONG) {
            return None;
        }
        let slice = self.slice;
        self.attempt(4, |problem, _, meter| {
            cut::decide(problem, cut::PIECE_MIN, meter, slice)
        })
    }

    fn refuted(&mut self) -> Answer {
        Answer::refuted_after(std::mem::take(&mut self.deepest))
    }

    fn search(&mut self, cuts: Cuts) -> Option<Answer> {
        if self.meter.is_spent() {
            return None;
        }
        // To get through at all it takes one configuration for each operation.
        let through = 2 * u64::from(1 + cuts.jumps_max);
        let (outcome, is_spent) = self.attempt(through, |problem, classes, meter| {
            let outcome = DepthFirstSearch::new(problem, classes, cuts).run(meter);
            (outcome, meter.is_spent())
        });
        // It went back as often as it may, which is more often in the next round.
        self.is_short |= matches!(outcome, SearchOutcome::Spent { .. }) && !is_spent;
        match outcome {
            SearchOutcome::Order(order) => Some(Answer::Order(order)),
            SearchOutcome::Exhausted { deepest } | SearchOutcome::Spent { deepest } => {
                if deepest.len() > self.deepest.len() {
                    self.deepest = deepest;
                }
                None
            }
        }
    }

    /// The whole history.
    fn frontier(&mut self, is_relaxed: bool) -> Option<Answer> {
        let has_open = (0..self.problem.len()).any(|index| self.problem.is_open(index));
        // Where there is no end of states, there is none of using an open operation again.
        let is_worth_it = !is_relaxed || has_open && self.states.is_some();
        if self.meter.is_spent() || !is_worth_it {
            return None;
        }
        let scope = Scope {
            events: 0..self.problem.events.len(),
            states: vec![self.classes.init()],
            is_relaxed,
        };
        match self.scope(scope) {
            FrontierOutcome::Survived(end_states) => {
                let order = end_states.path(0).order;
                // Relaxed, it may have used an open operation twice.
                (!is_relaxed || self.problem.replays(&order)).then_some(Answer::Order(order))
            }
            FrontierOutcome::Refuted(deepest) => {
                if !is_relaxed && deepest.order.len() > self.deepest.len() {
                    self.deepest = deepest.order;
                }
                Some(self.refuted())
            }
            FrontierOutcome::Spent => None,
        }
    }

    fn scope(&mut self, scope: Scope) -> FrontierOutcome {
        self.attempt(0, |problem, classes, meter| {
            Frontier::new(problem, classes, scope).run(meter)
        })
    }

    /// Around the point where the search got stuck, from where little was going on.
    fn windows(&mut self) -> Option<Answer> {
        let states = self.states.clone()?;
        let stuck = self.stuck_at();
        let live = live_counts(self.problem);
        let mut last_start = usize::MAX;
        for window in WINDOWS {
            let calmest = (stuck.saturating_sub(window)..=stuck).min_by_key(|at| live[*at]);
            let start = calmest.unwrap_or(stuck);
            if self.meter.is_spent() || start == last_start {
                continue;
            }
            last_start = start;
            let end = (stuck + 2 * WINDOWS[0]).min(self.problem.events.len());
            let scope = Scope {
                events: start..end,
                states: states.clone(),
                is_relaxed: true,
            };
            if matches!(self.scope(scope), FrontierOutcome::Refuted(_)) {
                return Some(self.refuted());
            }
        }
        None
    }

    /// The first return that the deepest order does not explain.
    fn stuck_at(&self) -> usize {
        let mut is_done = vec![false; self.problem.calls.len()];
        for index in &self.deepest {
            is_done[*index as usize] = true;
        }
        let unexplained = self
            .problem
            .events
            .iter()
            .position(|event| event.is_return() && !is_done[event.operation() as usize]);
        unexplained.unwrap_or(0)
    }
}

/// Before each event: how many operations of known result are live.
fn live_counts(problem: &Problem<'_>) -> Vec<u32> {
    let mut live = 0;
    let mut counts = Vec::with_capacity(problem.events.len() + 1);
    for event in &problem.events {
        counts.push(live);
        if event.is_return() {
            live -= 1;
        } else {
            live += u32::from(!problem.is_open(event.operation()));
        }
    }
    counts.push(live);
    counts
}
