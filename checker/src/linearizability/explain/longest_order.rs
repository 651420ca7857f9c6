//! Finds the longest legal order of a contradiction's operations, and the operations that cannot
//! follow it.

use rustc_hash::FxHashSet;

use super::budget::ExplanationBudget;
use super::core::{Core, is_needed};
use super::prefix;
use super::recheck::relevant;
use crate::finding::Validity;
use crate::history::{OperationId, Relaxation};
use crate::linearizability::class::Classes;
use crate::linearizability::compact_frontier::CompactFrontier;
use crate::linearizability::object::{Fact, States};
use crate::linearizability::problem::Problem;
use crate::linearizability::reachable::reachable;
use crate::linearizability::search::{DepthFirstSearch, Heuristics, SearchOutcome};
use crate::linearizability::{OperationSummary, OrderStep, Prefix};

/// The maximum number of configurations for finding the order.
const STATES_MAX: u64 = 20_000;
/// The maximum number of operations, invoked after the contradiction, to test for whether they
/// would have resolved it if invoked earlier.
const LATE_MAX: usize = 4;

/// The longest legal order of a set of facts.
pub(super) struct LongestOrder {
    pub(super) steps: Vec<OrderStep>,
    pub(super) prefix: Prefix,
    /// The state after the last step.
    pub(super) state: u32,
}

impl LongestOrder {
    /// Finds the longest legal order of `facts`, a subset of the facts of `core`. All orders of one
    /// object must share `states`, so that their end states are comparable.
    pub(super) fn of(core: &Core<'_>, states: &mut dyn States, facts: &[Fact]) -> Self {
        let Core { object, budget, .. } = *core;
        let relevant = relevant(object, facts);
        let relaxed = object.relaxation(&relevant);
        let problem = Problem::new(&*relaxed);
        let longest = longest(&problem, budget);
        let is_helper = |index: &u32| !is_needed(relevant[*index as usize].1);
        let order = needed_only(&problem, is_helper, longest, budget);
        let by = order.iter().map(|index| relevant[*index as usize]);
        let (steps, state) = steps(core, states, by);
        let mut prefix = prefix(&problem, &order);
        let summarize = |summary: &mut OperationSummary| {
            if let Some(fact) = core.find(summary.operation) {
                *summary = core.summary(fact);
            }
        };
        for stuck in &mut prefix.stuck {
            let fact = core.find(stuck.telling.operation);
            stuck.instead = fact.and_then(|(index, _)| states.instead(state, index));
            summarize(&mut stuck.telling);
        }
        prefix.state = states.describe(state);
        prefix.writer.iter_mut().for_each(summarize);
        LongestOrder {
            steps,
            prefix,
            state,
        }
    }

    /// Returns the blocked operations: those that real time allows next, but that cannot extend the
    /// order.
    pub(super) fn stuck(&self) -> Vec<OperationId> {
        let stuck = self.prefix.stuck.iter();
        stuck.map(|stuck| stuck.telling.operation).collect()
    }

    /// Returns the first operation invoked after the contradiction that would resolve it if it had
    /// been invoked at the start. Tests at most [`LATE_MAX`] operations.
    pub(super) fn helpful(&self, core: &Core<'_>, states: &mut dyn States) -> Option<u32> {
        let stuck = self.prefix.stuck.first()?;
        let (stuck, _) = core.find(stuck.telling.operation)?;
        let leads_on = |index: &&u32| {
            let after = states.step(self.state, **index);
            let after = after.filter(|after| *after != self.state);
            after.is_some_and(|after| states.step(after, stuck).is_some())
        };
        let explains = |index: &&u32| {
            let mut facts = core.facts.clone();
            facts.push((**index, Relaxation::Early));
            core.check_facts(&facts) == Validity::Valid
        };
        let mut late = core.late.iter().filter(leads_on).take(LATE_MAX);
        late.find(explains).copied()
    }
}

/// Removes from `order` the optional (forgotten) operations that it is legal without, by bisection,
/// later halves first.
fn needed_only(
    problem: &Problem<'_>,
    is_helper: impl Fn(&u32) -> bool,
    mut order: Vec<u32>,
    budget: &ExplanationBudget,
) -> Vec<u32> {
    let helpers: Vec<u32> = order.iter().copied().filter(is_helper).collect();
    let mut ranges = vec![&helpers[..]];
    while let Some(range) = ranges.pop() {
        if range.is_empty() || budget.is_spent() {
            continue;
        }
        budget.spend(0, 100 * order.len() as u64);
        let is_out: FxHashSet<u32> = range.iter().copied().collect();
        let rest = order.iter().copied().filter(|at| !is_out.contains(at));
        let rest: Vec<u32> = rest.collect();
        if problem.object.allows(&rest) {
            order = rest;
        } else if range.len() > 1 {
            let (first, second) = range.split_at(range.len() / 2);
            ranges.extend([first, second]);
        }
    }
    order
}

/// Returns the steps of `order` and its final state.
fn steps(
    core: &Core<'_>,
    states: &mut dyn States,
    order: impl Iterator<Item = Fact>,
) -> (Vec<OrderStep>, u32) {
    let mut state = states.init();
    let mut steps = Vec::new();
    for by in order {
        let next = states.step_by(state, by);
        let next = next.expect("the search takes only legal steps");
        let mut facts = core.facts.iter();
        let fact = facts.find(|(index, _)| *index == by.0);
        let fact = *fact.expect("the order contains only these facts");
        steps.push(OrderStep {
            telling: core.summary(fact),
            is_needed: is_needed(fact.1),
            state: (next != state).then(|| states.describe(next)),
        });
        state = next;
    }
    (steps, state)
}

/// Returns the longest legal order that the compact frontier finds, or else a depth-first search.
fn longest(problem: &Problem<'_>, budget: &ExplanationBudget) -> Vec<u32> {
    let table = &mut *problem.object.states();
    let mut classes = Classes::new(problem, table);
    if reachable(&mut classes).is_some() {
        let events = problem.events.iter().copied();
        let meter = &mut budget.meter(STATES_MAX);
        let furthest = CompactFrontier::default().furthest(problem, &mut classes, &events, meter);
        if let Some(order) = furthest {
            return order;
        }
    }
    let search = DepthFirstSearch::new(problem, &mut classes, Heuristics::default());
    let (outcome, _) = budget.search(problem, STATES_MAX, |meter| search.run(meter));
    match outcome {
        SearchOutcome::Order(order) => order,
        SearchOutcome::Exhausted { deepest } | SearchOutcome::Spent { deepest } => deepest,
    }
}
