//! Runs the algorithms, cheapest first, with growing slices of the budget until one decides.
//!
//! ```text
//!   backtracking, zones, queue, set, or bounds of a counter
//!     └─▶ bounds on observed writes
//!           └─▶ impossible results
//!                 └─▶ compact frontier ─▶ ┌ sums, of a counter                 (both)    ┐
//!                                         │ sums, one subset per read          (valid)   │
//!                                         │ depth-first, narrow, with jumps    (valid)   │
//!                                         │ frontier in windows                (invalid) │ ×8 each
//!                                         │ depth-first                        (valid)   │  round
//!                                         └ frontier, exact                    (both)    ┘
//! ```
//!
//! Every algorithm counts configurations, bytes and time against the budget. An algorithm that
//! exhausts its slice gets a larger one in the next round. If no algorithm of a round was limited
//! by its number of configurations, another round would give the same result, so the search stops.
//!
//! Each algorithm is sound for the verdicts shown next to it. As a safeguard, an order that a
//! search finds is replayed through the model before it is returned.

use super::backtrack;
use super::class::Classes;
use super::compact_frontier::{CompactFrontier, CompactOutcome};
use super::counter;
use super::frontier::{Frontier, FrontierOutcome};
use super::meter::{Limit, Meter};
use super::problem::{Answer, MonitorOutcome, Problem};
use super::queue;
use super::reachable::{impossible, reachable};
use super::search::{DepthFirstSearch, Heuristics, SearchOutcome};
use super::set;
use super::sum::{self, Subsets};
use super::tighten::tightened;
use super::zone;

/// The number of configurations that each algorithm may visit in the first round.
const FIRST_SLICE: u64 = 4_000;
/// The factor by which each algorithm's limit on configurations grows from one round to the next.
const GROWTH: u64 = 8;
/// The number of operations above which a history skips the compact frontier search.
const LONG: u32 = 5_000;
/// The number of backjumps allowed without progress in the first round.
const FIRST_JUMPS: u32 = 24;
/// The sizes, in events, of the windows searched before the point at which a search got stuck.
const WINDOWS: [usize; 5] = [16, 64, 256, 1024, 4096];

/// Decides whether the operations of one key are linearizable.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> Answer {
    for monitor in [
        backtrack::decide,
        zone::decide,
        queue::decide,
        set::decide,
        counter::decide,
    ] {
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
        Ok(tight) => run_searches(tight.as_ref().unwrap_or(problem), meter),
    }
}

fn run_searches(problem: &Problem<'_>, meter: &mut Meter) -> Answer {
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
        assert!(
            problem.replays(order),
            "the search returned an order that does not replay"
        );
    }
    answer
}

/// The state of the portfolio. Each algorithm is a method that returns `None` if it cannot decide
/// within its slice.
struct Portfolio<'s, 'p> {
    problem: &'p Problem<'p>,
    classes: Classes<'p>,
    meter: &'s mut Meter,
    /// The number of configurations that each attempt may visit in this round.
    slice: u64,
    /// All reachable states, if there are few.
    states: Option<Vec<u32>>,
    /// The longest legal order found so far.
    deepest: Vec<u32>,
    /// Whether an attempt of this round reached its limit on configurations, so that another round
    /// with a higher limit may decide.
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
            let narrow = Heuristics {
                is_narrow: true,
                jumps_max,
            };
            let decided = self
                .sums(Subsets::All)
                .or_else(|| self.sums(Subsets::First))
                .or_else(|| self.search(narrow))
                .or_else(|| self.windows())
                .or_else(|| self.search(Heuristics::default()))
                .or_else(|| self.frontier());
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

    /// Runs one algorithm with the current slice plus `per_operation` configurations per operation.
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

    /// Runs the compact frontier search, if the history is short and has few states.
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

    /// Runs the search for counters.
    fn sums(&mut self, subsets: Subsets) -> Option<Answer> {
        self.attempt(2, |problem, _, meter| sum::decide(problem, subsets, meter))
    }

    fn refuted(&mut self) -> Answer {
        Answer::refuted_after(std::mem::take(&mut self.deepest))
    }

    fn search(&mut self, cuts: Heuristics) -> Option<Answer> {
        if self.meter.is_spent() {
            return None;
        }
        // Even a search without backtracking visits one configuration per operation.
        let through = 2 * u64::from(1 + cuts.jumps_max);
        let (outcome, is_spent) = self.attempt(through, |problem, classes, meter| {
            let outcome = DepthFirstSearch::new(problem, classes, cuts).run(meter);
            (outcome, meter.is_spent())
        });
        // The search used all its backjumps, and the next round allows more.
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

    /// Runs a frontier search on the whole history.
    fn frontier(&mut self) -> Option<Answer> {
        if self.meter.is_spent() {
            return None;
        }
        let outcome = self.attempt(0, |problem, classes, meter| {
            let init = classes.init();
            Frontier::new(problem, classes, None).run(&[init], meter)
        });
        match outcome {
            FrontierOutcome::Survived { order, .. } => Some(Answer::Order(order)),
            FrontierOutcome::Refuted(deepest) => {
                if deepest.len() > self.deepest.len() {
                    self.deepest = deepest;
                }
                Some(self.refuted())
            }
            FrontierOutcome::Spent => None,
        }
    }

    /// Looks for a violation in short ranges of events ("windows") around the point at which the
    /// search got stuck. Each window starts where the fewest operations are in flight.
    fn windows(&mut self) -> Option<Answer> {
        let states = self.states.clone()?;
        let stuck = self.stuck_at();
        let live = live_counts(self.problem);
        let mut last_start = usize::MAX;
        for window in WINDOWS {
            let quietest = (stuck.saturating_sub(window)..=stuck).min_by_key(|at| live[*at]);
            let start = quietest.unwrap_or(stuck);
            if self.meter.is_spent() || start == last_start {
                continue;
            }
            last_start = start;
            let end = (stuck + 2 * WINDOWS[0]).min(self.problem.events.len());
            let outcome = self.attempt(0, |problem, classes, meter| {
                Frontier::new(problem, classes, Some(start..end)).run(&states, meter)
            });
            if matches!(outcome, FrontierOutcome::Refuted(_)) {
                return Some(self.refuted());
            }
        }
        None
    }

    /// Returns the position in `events` of the first return whose operation is missing from the
    /// longest order.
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

/// Returns, for each event, the number of operations in flight that will return.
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budget;
    use crate::history::{HistoryBuilder, Outcome};
    use crate::linearizability::object::Modelled;
    use crate::model::{SequenceOp, SequenceRet, Stack};
    use crate::support::Record;

    /// Twelve concurrent pushes leave 12! possible stacks. Then a pop returns a later push's value.
    #[test]
    fn tightening_refutes_a_history_that_exhausts_the_searches() {
        let mut history = HistoryBuilder::new();
        (0..12).for_each(|id| history.begin(id, 0, SequenceOp::Put(id.cast_signed())));
        (0..12).for_each(|id| history.end(id, 1, Outcome::Ok(SequenceRet::Done)));
        history.begin(0, 2, SequenceOp::Take);
        history.end(0, 3, Outcome::Ok(SequenceRet::Taken(Some(12))));
        history.begin(0, 4, SequenceOp::Put(12));
        let history = history.finish();
        let operations = Vec::from_iter(history.operations());
        let object = Modelled::new(&Stack, &operations);
        let problem = Problem::new(&object);
        let meter = || Meter::new(Budget::states(20_000), std::time::Instant::now());
        let [with, without] = [decide, run_searches].map(|run| run(&problem, &mut meter()));
        assert!(matches!(with, Answer::Refuted { .. }));
        assert!(matches!(without, Answer::Spent { .. }));
    }
}
