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
use super::frontier::{Frontier, FrontierOutcome, Path, Scope};
use super::meter::{Limit, Meter};
use super::problem::{PartialOutcome, Problem};
use super::queue;
use super::reachable::{impossible, reachable};
use super::search::{Cuts, DepthFirstSearch, SearchOutcome};
use super::set;
use super::sum;
use super::tighten::tightened;
use super::zone::{self, MonitorOutcome};

/// The answer for one key. Orders are indices into the problem.
pub(crate) enum PortfolioOutcome {
    /// This order explains every known result.
    Order(Vec<u32>),
    /// There is none, as these operations alone show, if they are known.
    Refuted {
        core: Option<Vec<u32>>,
        deepest: Vec<u32>,
    },
    /// The budget ran out.
    Spent { deepest: Vec<u32> },
}

/// Configurations in the first slice of each algorithm, and the factor from round to round.
const FIRST_SLICE: u64 = 4_000;
const GROWTH: u64 = 8;
/// A history of more operations than that is long.
const LONG: u32 = 5_000;
/// How often the first search with jumps goes back from one position.
const FIRST_JUMPS: u32 = 24;
/// Windows before the point where a search got stuck, in events.
const WINDOWS: [usize; 5] = [16, 64, 256, 1024, 4096];

/// The answer, and what it took.
pub(crate) fn decide(problem: &Problem<'_>, mut meter: Meter) -> (PortfolioOutcome, Meter) {
    let answer = monitored(problem, &mut meter).unwrap_or_else(|| match tightened(problem) {
        Err(core) => PortfolioOutcome::refuted_by(core),
        Ok(None) => searched(problem, &mut meter),
        Ok(Some(tight)) => searched(&tight, &mut meter),
    });
    (answer, meter)
}

/// By the order of values in time, where the object has such a monitor.
fn monitored(problem: &Problem<'_>, meter: &mut Meter) -> Option<PortfolioOutcome> {
    for monitor in [zone::decide, queue::decide, set::decide, counter::decide] {
        match monitor(problem, meter) {
            MonitorOutcome::Order(order) => return Some(PortfolioOutcome::Order(order)),
            MonitorOutcome::Contradiction(core) => return Some(PortfolioOutcome::refuted_by(core)),
            MonitorOutcome::Undecided if meter.is_spent() => return Some(PortfolioOutcome::spent()),
            MonitorOutcome::Undecided => {}
        }
    }
    None
}

fn searched(problem: &Problem<'_>, meter: &mut Meter) -> PortfolioOutcome {
    let table = &mut *problem.object.states();
    let mut classes = Classes::new(problem, table);
    let states = reachable(&mut classes);
    if let Some(index) = states
        .as_ref()
        .and_then(|states| impossible(&mut classes, states))
    {
        return PortfolioOutcome::refuted_by(vec![index]);
    }
    let mut portfolio = Portfolio {
        problem,
        meter,
        slice: FIRST_SLICE,
        states,
        deepest: Vec::new(),
        is_short: false,
    };
    match portfolio.compact_frontier(&mut classes) {
        Some(answer) => answer,
        None => portfolio.run(classes),
    }
}

impl PortfolioOutcome {
    fn refuted_by(core: Vec<u32>) -> Self {
        PortfolioOutcome::Refuted {
            core: Some(core),
            deepest: Vec::new(),
        }
    }

    fn spent() -> Self {
        PortfolioOutcome::Spent {
            deepest: Vec::new(),
        }
    }
}

struct Portfolio<'s, 'p> {
    problem: &'p Problem<'p>,
    meter: &'s mut Meter,
    slice: u64,
    states: Option<Vec<u32>>,
    deepest: Vec<u32>,
    /// An attempt of this round would have got further with more configurations.
    is_short: bool,
}

impl<'p> Portfolio<'_, 'p> {
    fn run(mut self, mut classes: Classes<'p>) -> PortfolioOutcome {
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
                .or_else(|| self.search(&mut classes, narrow))
                .or_else(|| self.windows(&mut classes))
                .or_else(|| self.frontier(&mut classes, true))
                .or_else(|| self.pieces(false))
                .or_else(|| self.search(&mut classes, Cuts::default()))
                .or_else(|| self.frontier(&mut classes, false));
            if let Some(answer) = decided {
                return answer;
            }
            if self.meter.is_spent() || !self.is_short {
                return PortfolioOutcome::Spent {
                    deepest: self.deepest,
                };
            }
            self.slice = self.slice.saturating_mul(GROWTH);
            jumps_max = jumps_max.saturating_mul(4);
        }
    }

    /// A meter for an attempt with so many configurations more than the slice.
    fn attempt(&self, more: u64) -> Meter {
        self.meter.slice(self.slice.saturating_add(more))
    }

    fn spend(&mut self, attempt: &Meter) {
        self.meter.add(attempt);
        self.is_short |= attempt.spent() == Some(Limit::States);
    }

    /// Short histories of few states.
    fn compact_frontier(&mut self, classes: &mut Classes<'p>) -> Option<PortfolioOutcome> {
        if self.states.is_none() || self.problem.len() > LONG {
            return None;
        }
        let events = self.problem.events.iter().copied();
        let mut attempt = self.attempt(0);
        let outcome = CompactFrontier::default().run(self.problem, classes, &events, &mut attempt);
        self.spend(&attempt);
        match outcome {
            CompactOutcome::Order(order) => Some(self.replayed(order)),
            CompactOutcome::Refuted(_) => Some(self.refuted()),
            CompactOutcome::Undecided => None,
        }
    }

    /// Counters.
    fn sums(&mut self) -> Option<PortfolioOutcome> {
        let mut attempt = self.attempt(2 * u64::from(self.problem.len()));
        let outcome = sum::decide(self.problem, &mut attempt);
        self.spend(&attempt);
        self.conclude(outcome)
    }

    /// At first or later: a search through a long history meets many hard places, and most short
    /// histories have none.
    fn pieces(&mut self, is_first: bool) -> Option<PortfolioOutcome> {
        if self.meter.is_spent() || is_first != (self.problem.len() > LONG) {
            return None;
        }
        let through = 4 * u64::from(self.problem.len());
        let mut attempt = self.attempt(through);
        let outcome = cut::decide(self.problem, cut::PIECE_MIN, &mut attempt, self.slice);
        self.spend(&attempt);
        self.conclude(outcome)
    }

    fn conclude(&mut self, outcome: PartialOutcome) -> Option<PortfolioOutcome> {
        match outcome {
            PartialOutcome::Order(order) => Some(self.replayed(order)),
            PartialOutcome::Refuted(deepest) => {
                self.deepest = deepest;
                Some(self.refuted())
            }
            PartialOutcome::Undecided => None,
        }
    }

    #[track_caller]
    fn replayed(&self, order: Vec<u32>) -> PortfolioOutcome {
        let fits = self.problem.replays(&order);
        assert!(fits, "a search only takes possible steps");
        PortfolioOutcome::Order(order)
    }

    fn refuted(&mut self) -> PortfolioOutcome {
        PortfolioOutcome::Refuted {
            core: None,
            deepest: std::mem::take(&mut self.deepest),
        }
    }

    fn search(&mut self, classes: &mut Classes<'p>, cuts: Cuts) -> Option<PortfolioOutcome> {
        if self.meter.is_spent() {
            return None;
        }
        // To get through at all it takes one configuration for each operation.
        let through = 2 * u64::from(self.problem.len()) * u64::from(1 + cuts.jumps_max);
        let mut attempt = self.attempt(through);
        let outcome = DepthFirstSearch::new(self.problem, classes, cuts).run(&mut attempt);
        self.spend(&attempt);
        // It went back as often as it may, which is more often in the next round.
        let is_tired = matches!(outcome, SearchOutcome::Spent { .. }) && !attempt.is_spent();
        self.is_short |= is_tired;
        match outcome {
            SearchOutcome::Order(order) => Some(self.replayed(order)),
            SearchOutcome::Exhausted { deepest } | SearchOutcome::Spent { deepest } => {
                if deepest.len() > self.deepest.len() {
                    self.deepest = deepest;
                }
                None
            }
        }
    }

    /// The whole history.
    fn frontier(
        &mut self,
        classes: &mut Classes<'p>,
        is_relaxed: bool,
    ) -> Option<PortfolioOutcome> {
        let has_open = (0..self.problem.len()).any(|index| self.problem.is_open(index));
        // Where there is no end of states, there is none of using an open operation again.
        let is_worth_it = !is_relaxed || has_open && self.states.is_some();
        if self.meter.is_spent() || !is_worth_it {
            return None;
        }
        let init = classes.init();
        let events = 0..self.problem.events.len();
        let outcome = self.scope(
            classes,
            Scope {
                events,
                states: vec![init],
                is_relaxed,
            },
        );
        match outcome {
            FrontierOutcome::Survived(end_states) => {
                let Path { order, .. } = end_states.path(0);
                let fits = self.problem.replays(&order);
                assert!(
                    fits || is_relaxed,
                    "the exact frontier only takes possible steps"
                );
                fits.then_some(PortfolioOutcome::Order(order))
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

    fn scope(&mut self, classes: &mut Classes<'p>, scope: Scope) -> FrontierOutcome {
        let mut attempt = self.attempt(0);
        let outcome = Frontier::new(self.problem, classes, scope).run(&mut attempt);
        self.spend(&attempt);
        outcome
    }

    /// Around the point where the search got stuck, from where little was going on.
    fn windows(&mut self, classes: &mut Classes<'p>) -> Option<PortfolioOutcome> {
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
            if matches!(self.scope(classes, scope), FrontierOutcome::Refuted(_)) {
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
