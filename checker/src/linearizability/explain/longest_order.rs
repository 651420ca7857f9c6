//! How far an order of the facts gets, step by step, and what cannot follow.

use rustc_hash::FxHashSet;

use super::budget::ExplanationBudget;
use super::core::{Core, is_needed};
use super::prefix;
use super::recheck::relevant;
use crate::history::{OperationId, Recall};
use crate::linearizability::class::Classes;
use crate::linearizability::compact_frontier::CompactFrontier;
use crate::linearizability::object::{Fact, States};
use crate::linearizability::problem::Problem;
use crate::linearizability::reachable::reachable;
use crate::linearizability::search::{Cuts, DepthFirstSearch, SearchOutcome};
use crate::linearizability::{OrderStep, Prefix, Telling};
use crate::verdict::Validity;

/// Configurations for finding the order.
const STATES_MAX: u64 = 20_000;
/// So many of those that began too late are asked whether they would have explained it.
const LATE_MAX: usize = 4;

/// The longest order of some facts.
pub(super) struct LongestOrder {
    pub(super) steps: Vec<OrderStep>,
    pub(super) prefix: Prefix,
    /// The object at its end.
    pub(super) state: u32,
}

impl LongestOrder {
    /// Of these facts, which are all or some of a contradiction's. States are those of the object,
    /// the same for all its orders.
    pub(super) fn of(core: &Core<'_>, states: &mut dyn States, facts: &[Fact]) -> Self {
        let Core { object, budget, .. } = *core;
        let relevant = relevant(object, facts);
        let recalled = object.recall(&relevant);
        let problem = Problem::new(&*recalled);
        let longest = longest(&problem, budget);
        let is_helper = |index: &u32| !is_needed(relevant[*index as usize].1);
        let order = needed_only(&problem, is_helper, longest, budget);
        let by = order.iter().map(|index| relevant[*index as usize]);
        let (steps, state) = steps(core, states, by);
        let mut prefix = prefix(&problem, &order);
        let told = |telling: &mut Telling| {
            if let Some(fact) = core.find(telling.operation) {
                *telling = core.tell(fact);
            }
        };
        for stuck in &mut prefix.stuck {
            let fact = core.find(stuck.telling.operation);
            stuck.instead = fact.and_then(|(index, _)| states.instead(state, index));
            told(&mut stuck.telling);
        }
        prefix.state = states.describe(state);
        prefix.writer.iter_mut().for_each(told);
        LongestOrder {
            steps,
            prefix,
            state,
        }
    }

    /// At which operations the order ends.
    pub(super) fn stuck(&self) -> Vec<OperationId> {
        let stuck = self.prefix.stuck.iter();
        stuck.map(|stuck| stuck.telling.operation).collect()
    }

    /// The first operation that began too late, and would explain it all, as what it was and with
    /// what came of it, had it begun at first.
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
            facts.push((**index, Recall::Early));
            core.judge(&facts) == Validity::Valid
        };
        let mut late = core.late.iter().filter(leads_on).take(LATE_MAX);
        late.find(explains).copied()
    }
}

/// Without what is forgotten and makes no difference: all of it, or else each half, the later one
/// first.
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
        if problem.allows(&rest) {
            order = rest;
        } else if range.len() > 1 {
            let (first, second) = range.split_at(range.len() / 2);
            ranges.extend([first, second]);
        }
    }
    order
}

/// The order step by step, and the state after it.
fn steps(
    core: &Core<'_>,
    states: &mut dyn States,
    order: impl Iterator<Item = Fact>,
) -> (Vec<OrderStep>, u32) {
    let mut state = states.init();
    let mut steps = Vec::new();
    for by in order {
        let next = states.step_by(state, by);
        let next = next.expect("the search only takes possible steps");
        let mut facts = core.facts.iter();
        let fact = facts.find(|(index, _)| *index == by.0);
        let fact = *fact.expect("the order is one of these facts");
        steps.push(OrderStep {
            telling: core.tell(fact),
            is_needed: is_needed(fact.1),
            state: (next != state).then(|| states.describe(next)),
        });
        state = next;
    }
    (steps, state)
}

/// The longest order that can be had, of few operations: by the compact frontier, or else
/// depth-first.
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
    let search = DepthFirstSearch::new(problem, &mut classes, Cuts::default());
    let (outcome, _) = budget.search(problem, STATES_MAX, |meter| search.run(meter));
    match outcome {
        SearchOutcome::Order(order) => order,
        SearchOutcome::Exhausted { deepest } | SearchOutcome::Spent { deepest } => deepest,
    }
}
