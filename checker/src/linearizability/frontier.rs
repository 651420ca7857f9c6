//! Frontier search: maintains the set of all possible configurations, one return at a time.
//!
//! ```text
//!   returns, in time order         r1        r2        r3
//!                                   │         │         │
//!   configurations           { 1 ⟶ ●━━━━━━━━━●━━━━━━━━━○  no successor: dropped
//!                            { 2 ⟶ ●━━┓      ╷
//!                            { 2′ ─ ●──┛ equal or dominated: dropped
//! ```
//!
//! This is Lowe's just-in-time linearization (2017), which Knossos also uses. At each return, every
//! configuration is extended in all possible ways until it includes the returning operation. A
//! configuration consists of the state, the linearized in-flight operations, and the number of
//! indeterminate operations used from each class. The cost therefore depends on the concurrency of
//! the history rather than its length.
//!
//! **Sound for both verdicts:** configurations are compared exactly, and the pruning rules are
//! those of [`super::search`] plus *dominance*. Of two configurations with the same state and
//! linearized operations, one dominates the other if it has used no more indeterminate operations
//! of any class. It can take every step that the other can, so the other is dropped.
//!
//! A search of a *window*, a range of events, has two relaxations. They only add orders, and so are
//! **sound for invalid only**:
//!
//! - Indeterminate operations may be used any number of times.
//! - The search may start in the middle of the history, in any reachable state. Operations in
//!   flight at that point may or may not have taken effect.

mod configuration;

use std::ops::Range;

use smallvec::SmallVec;

use super::class::Classes;
use super::meter::Meter;
use super::problem::{OPEN, Problem};
use configuration::{
    Antichains, Bits, Configuration, NOWHERE, UsedOpenOps, clear, count_up, has, set,
};

/// The result of a frontier search.
pub(crate) enum FrontierOutcome {
    /// At least one configuration survived every return.
    Survived {
        /// The possible end states. The list is complete only if no operation is indeterminate.
        states: Vec<u32>,
        /// An order that leads to the first of them.
        order: Vec<u32>,
    },
    /// No configuration survived some return. Holds the longest order up to that return.
    Refuted(Vec<u32>),
    /// The budget is exhausted.
    Spent,
}

pub(crate) struct Frontier<'c, 'p> {
    problem: &'p Problem<'p>,
    classes: &'c mut Classes<'p>,
    /// The range of `Problem::events` to search, or `None` for an exact search of all events.
    window: Option<Range<usize>>,
    slots: Vec<u32>,
    /// The in-flight operations that will return, ordered by return.
    live: Vec<u32>,
    /// For each operation, whether it was in flight at the start of the window, and so may already
    /// have taken effect.
    is_optional: Vec<bool>,
    /// The indeterminate operations invoked so far, by class.
    open: Vec<(u32, Vec<u32>)>,
    /// The tree of paths, as (parent, operation). The parent of a root is [`NOWHERE`].
    nodes: Vec<(u32, u32)>,
}

impl<'c, 'p> Frontier<'c, 'p> {
    pub(crate) fn new(
        problem: &'p Problem<'p>,
        classes: &'c mut Classes<'p>,
        window: Option<Range<usize>>,
    ) -> Self {
        let start = window.as_ref().map_or(0, |window| window.start);
        let mut frontier = Frontier {
            slots: super::class::slots(problem),
            is_optional: vec![false; problem.calls.len()],
            problem,
            classes,
            live: Vec::new(),
            open: Vec::new(),
            nodes: Vec::new(),
            window,
        };
        for index in 0..problem.len() {
            let (call, ret) = (
                problem.calls[index as usize],
                problem.returns[index as usize],
            );
            if (call as usize) < start && ret as usize >= start {
                frontier.is_optional[index as usize] = ret != OPEN;
                frontier.call(index);
            }
        }
        frontier
    }

    /// Searches for the orders that begin in any of the states `starts`.
    pub(crate) fn run(mut self, starts: &[u32], meter: &mut Meter) -> FrontierOutcome {
        self.nodes.resize(starts.len(), (NOWHERE, NOWHERE));
        let fresh = |(node, state)| Configuration {
            state,
            before: NOWHERE,
            done: Bits::new(),
            used: UsedOpenOps::new(),
            node,
        };
        let mut frontier: Vec<_> = (0..).zip(starts.iter().copied()).map(fresh).collect();
        for rank in self.window.clone().unwrap_or(0..self.problem.events.len()) {
            let event = self.problem.events[rank];
            let index = event.operation();
            if !event.is_return() {
                self.call(index);
                continue;
            }
            let deepest = frontier
                .iter()
                .map(|configuration| configuration.node)
                .max();
            let Some(next) = self.after_return(index, frontier, meter) else {
                return FrontierOutcome::Spent;
            };
            if next.is_empty() {
                let deepest = deepest.map(|node| path(&self.nodes, node));
                return FrontierOutcome::Refuted(deepest.unwrap_or_default());
            }
            self.live.retain(|live| *live != index);
            frontier = next;
        }
        let mut is_known = rustc_hash::FxHashSet::default();
        let states = frontier.iter().map(|end| end.state);
        FrontierOutcome::Survived {
            states: states.filter(|state| is_known.insert(*state)).collect(),
            order: path(&self.nodes, frontier[0].node),
        }
    }

    fn call(&mut self, index: u32) {
        if self.problem.is_open(index) {
            let class = self.classes.of[index as usize];
            match self.open.iter_mut().find(|(of, _)| *of == class) {
                Some((_, indices)) => indices.push(index),
                None => self.open.push((class, vec![index])),
            }
        } else {
            let ret = |index: &u32| self.problem.returns[*index as usize];
            let at = self.live.partition_point(|live| ret(live) < ret(&index));
            self.live.insert(at, index);
        }
    }

    /// Returns the configurations after operation `index` returns, or `None` if the budget is
    /// exhausted.
    fn after_return(
        &mut self,
        index: u32,
        frontier: Vec<Configuration>,
        meter: &mut Meter,
    ) -> Option<Vec<Configuration>> {
        let (mut here, mut next) = (Antichains::default(), Antichains::default());
        let mut left: Vec<Configuration> = Vec::new();
        let is_optional = self.is_optional[index as usize];
        let before = frontier.capacity() * size_of::<Configuration>();
        for mut configuration in frontier {
            self.linearize_reads(&mut configuration);
            if here.insert(&configuration) {
                left.push(configuration);
            }
            let waiting = before + left.len() * size_of::<Configuration>();
            if !meter.tick(self.bytes(&here, &next) + waiting) {
                return None;
            }
        }
        while let Some(configuration) = left.pop() {
            let waiting = left.capacity() * configuration.bytes() + next.bytes_in_order();
            if !meter.tick(self.bytes(&here, &next) + waiting) {
                return None;
            }
            let is_done = has(&configuration.done, self.slots[index as usize]);
            if is_done || is_optional {
                let mut after_return = configuration.clone();
                clear(&mut after_return.done, self.slots[index as usize]);
                next.insert(&after_return);
            }
            // An optional operation that is not linearized yet is still tried in the successors.
            if is_done {
                continue;
            }
            for mut successor in self.successors(&configuration) {
                self.linearize_reads(&mut successor);
                if !here.insert(&successor) {
                    continue;
                }
                if !meter.visit(self.bytes(&here, &next) + waiting) {
                    return None;
                }
                left.push(successor);
            }
        }
        drop((here, left));
        Some(next.into_configurations())
    }

    fn bytes(&self, here: &Antichains, next: &Antichains) -> usize {
        self.classes.bytes()
            + here.bytes()
            + next.bytes()
            + self.nodes.len() * size_of::<(u32, u32)>()
    }

    /// Linearizes every in-flight read that is legal in `configuration`.
    fn linearize_reads(&mut self, configuration: &mut Configuration) {
        loop {
            let fitting = self.live.iter().copied().find(|index| {
                let class = self.classes.of[*index as usize];
                self.classes.is_read[class as usize]
                    && !has(&configuration.done, self.slots[*index as usize])
                    && fits(self.classes, configuration, *index).is_some()
            });
            let Some(index) = fitting else {
                return;
            };
            configuration.before = NOWHERE;
            self.mark(configuration, index);
        }
    }

    fn mark(&mut self, configuration: &mut Configuration, index: u32) {
        set(&mut configuration.done, self.slots[index as usize]);
        self.link(configuration, index);
    }

    fn link(&mut self, configuration: &mut Configuration, index: u32) {
        let node = u32::try_from(self.nodes.len()).expect("the budget limits the number of nodes");
        self.nodes.push((configuration.node, index));
        configuration.node = node;
    }

    /// Returns the successors of `from` by one state-changing operation, after pruning.
    fn successors(&mut self, from: &Configuration) -> Vec<Configuration> {
        let mut successors = Vec::new();
        let mut tried: SmallVec<[(u32, bool); 8]> = SmallVec::new();
        let mut tried_ops: SmallVec<[(u32, u32); 8]> = SmallVec::new();
        for at in 0..self.live.len() {
            let index = self.live[at];
            let kind = (
                self.classes.of[index as usize],
                self.is_optional[index as usize],
            );
            if has(&from.done, self.slots[index as usize]) || tried.contains(&kind) {
                continue;
            }
            let Some(state) = fits(self.classes, from, index) else {
                continue;
            };
            tried.push(kind);
            if !kind.1 {
                tried_ops.push((self.classes.op_number[index as usize], state));
            }
            let mut successor = Configuration {
                state,
                before: NOWHERE,
                ..from.clone()
            };
            self.mark(&mut successor, index);
            successors.push(successor);
        }
        for at in 0..self.open.len() {
            let (class, indices) = &self.open[at];
            let class = *class;
            let known = from.used.iter().find(|(of, _)| *of == class);
            let count = known.map_or(0, |(_, count)| *count);
            let Some(index) = indices.get(count as usize).copied() else {
                continue;
            };
            let Some(state) = fits(self.classes, from, index) else {
                continue;
            };
            if state == from.state
                || tried_ops.contains(&(self.classes.op_number[index as usize], state))
            {
                continue;
            }
            let mut successor = Configuration {
                state,
                before: from.state,
                ..from.clone()
            };
            if self.window.is_none() {
                count_up(&mut successor.used, class);
            }
            self.link(&mut successor, index);
            successors.push(successor);
        }
        successors
    }
}

/// Returns the path from a root to `node`.
fn path(nodes: &[(u32, u32)], mut node: u32) -> Vec<u32> {
    let mut order = Vec::new();
    loop {
        let (parent, by) = nodes[node as usize];
        if parent == NOWHERE {
            order.reverse();
            return order;
        }
        order.push(by);
        node = parent;
    }
}

/// Returns the state after operation `index`. Returns `None` if the operation is illegal, or if it
/// makes the preceding indeterminate operation unnecessary.
fn fits(classes: &mut Classes<'_>, from: &Configuration, index: u32) -> Option<u32> {
    let after = classes.step(from.state, index)?;
    let matters = from.before == NOWHERE || classes.step(from.before, index) != Some(after);
    matters.then_some(after)
}
