//! A frontier search on machine words, for short histories with few states.
//!
//! ```text
//!   p1   ├── a ──┤                      a configuration   state 3, done 0b0101, x used once
//!   p2      ├──── b ──┤                                   bit 0: a, bit 2: c
//!   p3          ├──── c ────┤           open              from 3: to 1, to 7     one word a state
//!   p4        ├─ x ─ ─ ─ ─ ─ ▸
//! ```
//!
//! This is the algorithm of [`super::frontier`], limited to 64 in-flight operations and 64
//! reachable states. The set of linearized operations is then one word, and so is the set of states
//! that indeterminate ("open") operations can reach from a given state. Configurations need no
//! allocation, and the buffers are reused, because one explanation runs dozens of searches on the
//! same history.
//!
//! At first, each indeterminate operation may be used any number of times. If the surviving
//! configuration uses a class more often than the history allows, that class becomes *counted* and
//! the search runs again (counterexample-guided refinement; Clarke et al. 2000).
//!
//! **Sound for invalid:** reusing indeterminate operations only adds orders. The other pruning
//! rules are those of [`super::search`] and the dominance rule of [`super::frontier`].
//!
//! **Sound for valid:** each use of an indeterminate operation on the surviving path is matched
//! with a distinct operation that had been invoked by then.

mod configuration;
mod matching;

use std::cmp::Reverse;
use std::collections::VecDeque;

use super::class::Classes;
use super::meter::Meter;
use super::problem::{PackedEvent, Problem};
use configuration::{
    CompactConfiguration, CountedClass, Extension, FIELD, LiveOperation, NOWHERE, PathNode,
    USED_MAX, WORD, is_within,
};

/// The result of a compact frontier search.
pub(super) enum CompactOutcome {
    /// A linearization of all events.
    Order(Vec<u32>),
    /// No configuration survives the return of this operation.
    Refuted(u32),
    /// The search exceeded its size limits or its budget.
    Undecided,
}

/// The reusable state of a compact frontier search.
#[derive(Default)]
pub(super) struct CompactFrontier {
    init: u32,
    /// The in-flight operations that will return, ordered by return.
    live: Vec<LiveOperation>,
    /// The bits of a configuration's `done` mask that are assigned to the operations in `live`.
    taken: u64,
    /// The indeterminate operations invoked so far.
    open: Vec<u32>,
    counted: Vec<CountedClass>,
    /// For each state, the states reachable by one indeterminate operation with no use limit.
    edges: Vec<u64>,
    /// For each class, whether `edges` includes its transitions.
    has_edges: Vec<bool>,
    /// For each read-only class, the states in which it is legal, computed on demand.
    fits_in: Vec<Option<u64>>,
    /// The configurations that are possible before the next return.
    configs: Vec<CompactConfiguration>,
    /// The configurations examined at the previous return.
    tried: Vec<CompactConfiguration>,
    left: VecDeque<CompactConfiguration>,
    /// For each state, the configurations already visited, as pairs of the linearized in-flight
    /// operations (`done`) and the use counts of indeterminate operations (`used`).
    visited: Vec<Vec<(u64, u64)>>,
    nodes: Vec<PathNode>,
}

impl CompactFrontier {
    /// Searches for a linearization of `events`. At most 64 states may be reachable, and `classes`
    /// must have numbered them first.
    pub(super) fn run(
        &mut self,
        problem: &Problem<'_>,
        classes: &mut Classes<'_>,
        events: &(impl Iterator<Item = PackedEvent> + Clone),
        meter: &mut Meter,
    ) -> CompactOutcome {
        loop {
            if let Some(refuted) = self.run_once(problem, classes, events.clone(), meter) {
                return refuted;
            }
            self.configs.sort_by_key(|config| config.opens);
            match self.first_matched(&self.configs, classes) {
                Ok(order) => return CompactOutcome::Order(order),
                Err(overused) if self.count(&overused) => {}
                Err(_) => return CompactOutcome::Undecided,
            }
        }
    }

    /// Returns a longest legal order of `events`, which must not be linearizable. Returns `None` if
    /// the search cannot find one.
    pub(super) fn furthest(
        &mut self,
        problem: &Problem<'_>,
        classes: &mut Classes<'_>,
        events: &(impl Iterator<Item = PackedEvent> + Clone),
        meter: &mut Meter,
    ) -> Option<Vec<u32>> {
        loop {
            match self.run_once(problem, classes, events.clone(), meter) {
                Some(CompactOutcome::Refuted(_)) => {}
                _ => return None,
            }
            let mut tried = std::mem::take(&mut self.tried);
            tried.sort_by_key(|config| (Reverse(config.done.count_ones()), config.opens));
            match self.first_matched(&tried, classes) {
                Ok(order) => return Some(order),
                Err(overused) if self.count(&overused) => {}
                Err(_) => return None,
            }
        }
    }

    /// Searches once, limiting the uses of only those indeterminate classes that are counted so
    /// far. Returns `None` if a configuration survives all events.
    fn run_once(
        &mut self,
        problem: &Problem<'_>,
        classes: &mut Classes<'_>,
        events: impl Iterator<Item = PackedEvent>,
        meter: &mut Meter,
    ) -> Option<CompactOutcome> {
        self.init = classes.init();
        self.begin(classes.states_count().min(WORD), classes.count());
        for event in events {
            let index = event.operation();
            if event.is_return() {
                match self.extend_to(index, classes, meter) {
                    Some(true) => {}
                    Some(false) => return Some(CompactOutcome::Refuted(index)),
                    None => return Some(CompactOutcome::Undecided),
                }
            } else if problem.is_open(index) {
                self.open(index, classes);
            } else if !self.call(problem, classes, index) {
                return Some(CompactOutcome::Undecided);
            }
        }
        None
    }

    fn begin(&mut self, states: usize, classes: usize) {
        self.live.clear();
        self.open.clear();
        self.nodes.clear();
        self.configs.clear();
        self.tried.clear();
        self.taken = 0;
        self.edges.clear();
        self.edges.resize(states, 0);
        self.has_edges.clear();
        self.has_edges.resize(classes, false);
        self.fits_in.resize(classes, None);
        self.visited.resize(states, Vec::new());
        self.counted.iter_mut().for_each(|class| class.called = 0);
        self.configs.push(CompactConfiguration {
            state: self.init,
            before: NOWHERE,
            done: 0,
            used: 0,
            node: NOWHERE,
            opens: 0,
        });
    }

    /// Adds operation `index` to the in-flight set. Returns false if all 64 bits are in use.
    fn call(&mut self, problem: &Problem<'_>, classes: &mut Classes<'_>, index: u32) -> bool {
        if self.live.len() == WORD {
            return false;
        }
        let bit = 1 << self.taken.trailing_ones();
        self.taken |= bit;
        let ret = |index: u32| problem.returns[index as usize];
        let at = self
            .live
            .partition_point(|live| ret(live.index) < ret(index));
        let class = classes.of[index as usize];
        let is_read = classes.is_read[class as usize];
        let reads = if is_read {
            self.fits_in(index, class, classes)
        } else {
            0
        };
        let (earlier, later) = self.live.split_at_mut(at);
        let same = earlier.iter().filter(|live| live.class == class);
        let same = same.fold(0, |same, live| same | live.bit);
        let later = later.iter_mut().filter(|live| live.class == class);
        later.for_each(|live| live.same |= bit);
        let live = LiveOperation {
            index,
            class,
            bit,
            same,
            is_read,
            reads,
        };
        self.live.insert(at, live);
        true
    }

    fn fits_in(&mut self, index: u32, class: u32, classes: &mut Classes<'_>) -> u64 {
        if let Some(known) = self.fits_in[class as usize] {
            return known;
        }
        let states = (0..).take(self.edges.len());
        let fitting = states.filter(|state| classes.step(*state, index).is_some());
        let fitting = fitting.fold(0, |fitting, state| fitting | 1 << state);
        self.fits_in[class as usize] = Some(fitting);
        fitting
    }

    fn open(&mut self, index: u32, classes: &mut Classes<'_>) {
        self.open.push(index);
        let class = classes.of[index as usize];
        if std::mem::replace(&mut self.has_edges[class as usize], true) {
            return;
        }
        let mut counted = self.counted.iter_mut();
        if let Some(counted) = counted.find(|counted| counted.class == class) {
            (counted.called, counted.index) = (counted.called + 1, index);
            self.has_edges[class as usize] = false;
            return;
        }
        for (from, edges) in (0..).zip(&mut self.edges) {
            match classes.step(from, index) {
                Some(to) if to != from => *edges |= 1 << to,
                _ => {}
            }
        }
    }

    /// Extends every configuration until it includes operation `index`. Returns whether any
    /// configuration survives, or `None` if the budget is exhausted.
    fn extend_to(
        &mut self,
        index: u32,
        classes: &mut Classes<'_>,
        meter: &mut Meter,
    ) -> Option<bool> {
        let at = self.live.iter().position(|live| live.index == index)?;
        let bit = self.live[at].bit;
        self.visited.iter_mut().for_each(Vec::clear);
        self.tried.clear();
        self.left.clear();
        let mut configs = std::mem::take(&mut self.configs);
        configs.sort_unstable_by_key(|config| (config.opens, config.node));
        for config in configs.drain(..) {
            self.reach(config, None);
        }
        while let Some(config) = self.left.pop_front() {
            if !meter.visit(self.bytes()) {
                return None;
            }
            self.tried.push(config);
            if config.done & bit != 0 {
                let done = config.done & !bit;
                configs.push(CompactConfiguration { done, ..config });
            } else {
                self.extend(config, classes);
            }
        }
        self.live.remove(at);
        self.live.iter_mut().for_each(|live| live.same &= !bit);
        self.taken &= !bit;
        self.configs = configs;
        Some(!self.configs.is_empty())
    }

    fn bytes(&self) -> usize {
        self.nodes.len() * size_of::<PathNode>()
            + self.tried.len() * 3 * size_of::<CompactConfiguration>()
    }

    /// Enqueues every successor of `config` by one state-changing operation.
    fn extend(&mut self, config: CompactConfiguration, classes: &mut Classes<'_>) {
        let mut step = |from: u32, index: u32| match from {
            NOWHERE => None,
            _ => classes.step(from, index),
        };
        for at in 0..self.live.len() {
            let live = self.live[at];
            // Of each class, try only the first operation to return.
            let is_first = live.same & !config.done == 0;
            if config.done & live.bit != 0 || live.is_read || !is_first {
                continue;
            }
            let state = step(config.state, live.index);
            if let Some(state) = state.filter(|_| state != step(config.before, live.index)) {
                let (before, done) = (NOWHERE, config.done | live.bit);
                let next = CompactConfiguration {
                    state,
                    before,
                    done,
                    ..config
                };
                self.reach(next, Some(Extension::Known(live.index)));
            }
        }
        let (before, opens) = (config.state, config.opens + 1);
        let mut edges = self.edges[config.state as usize];
        if config.before != NOWHERE {
            edges &= !(self.edges[config.before as usize] | 1 << config.before);
        }
        while edges != 0 {
            let state = edges.trailing_zeros();
            edges &= edges - 1;
            let next = CompactConfiguration {
                state,
                before,
                opens,
                ..config
            };
            self.reach(next, Some(Extension::Open));
        }
        for at in 0..self.counted.len() {
            let CountedClass {
                class,
                called,
                index,
            } = self.counted[at];
            let shift = FIELD * u32::try_from(at).expect("at most 16 classes are counted");
            let used = config.used >> shift & USED_MAX;
            if used == called {
                continue;
            }
            // The count saturates at `USED_MAX`, after which the class can be used without limit.
            let one = u64::from(used < USED_MAX) << shift;
            let state = step(config.state, index);
            let is_new = |to: &u32| *to != config.state && state != step(config.before, index);
            if let Some(state) = state.filter(is_new) {
                let used = config.used + one;
                let next = CompactConfiguration {
                    state,
                    before,
                    used,
                    opens,
                    ..config
                };
                self.reach(next, Some(Extension::Counted(class)));
            }
        }
    }

    /// Enqueues `config`, which was reached through `by`, after linearizing every in-flight read
    /// that is legal in its state. Skips it if a visited configuration dominates it.
    fn reach(&mut self, mut config: CompactConfiguration, by: Option<Extension>) {
        let before = config.done;
        for live in &self.live {
            config.done |= live.bit & (live.reads >> config.state & 1).wrapping_neg();
        }
        let visited = &mut self.visited[config.state as usize];
        let mut same = visited.iter().filter(|(done, _)| *done == config.done);
        if same.any(|(_, used)| is_within(*used, config.used)) {
            return;
        }
        visited.push((config.done, config.used));
        if let Some(by) = by {
            self.link(&mut config, by);
        }
        let mut read = config.done & !before;
        if read != 0 {
            config.before = NOWHERE;
        }
        while read != 0 {
            let bit = read & read.wrapping_neg();
            read &= read - 1;
            let live = self.live.iter().find(|live| live.bit == bit);
            let index = live
                .expect("the bit belongs to an in-flight operation")
                .index;
            self.link(&mut config, Extension::Known(index));
        }
        match by {
            Some(Extension::Known(_)) => self.left.push_front(config),
            _ => self.left.push_back(config),
        }
    }

    fn link(&mut self, config: &mut CompactConfiguration, by: Extension) {
        let node = u32::try_from(self.nodes.len()).expect("the budget limits the number of nodes");
        self.nodes.push(PathNode {
            parent: config.node,
            by,
            state: config.state,
            called: u32::try_from(self.open.len()).expect("indices are 32 bits"),
        });
        config.node = node;
    }
}
