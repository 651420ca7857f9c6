//! A frontier search that fits in machine words, for short histories of few states.
//!
//! ```text
//!   p1   ├── a ──┤                      a configuration   state 3, done 0b0101, x used once
//!   p2      ├──── b ──┤                                   bit 0: a, bit 2: c
//!   p3          ├──── c ────┤           open              from 3: to 1, to 7     one word a state
//!   p4        ├─ x ─ ─ ─ ─ ─ ▸
//! ```
//!
//! The same as [`super::frontier`], made small: at most 64 operations are live at once, and at most
//! 64 states can be reached, so that what is done is one word, and so is where open operations lead
//! from a state. Nothing is allocated for a configuration, and all buffers are used again for the
//! next run: an explanation takes some dozen runs on one history.
//!
//! At first open operations may be used any number of times. If the configuration that is left used
//! one more often than there are equal ones, those are *counted*, and the search runs again
//! (refinement by counterexamples: Clarke and others 2000).
//!
//! **Sound for invalid:** using open operations more often than there are allows every order, and
//! some more; the other cuts are those of [`super::search`] and the dominance of
//! [`super::frontier`]. **Sound for valid:** each use of an open operation on the path that is
//! left is matched with one of its own that was called by then.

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

/// How a run ended.
pub(super) enum CompactOutcome {
    /// This order explains everything.
    Order(Vec<u32>),
    /// No configuration is left after the return of that operation.
    Refuted(u32),
    /// Too much is live, or there are too many configurations.
    Undecided,
}

/// The buffers of a run, and the classes that have to be counted.
#[derive(Default)]
pub(super) struct CompactFrontier {
    init: u32,
    /// Called and not returned, with a result, by return.
    live: Vec<LiveOperation>,
    /// Which bits they use.
    taken: u64,
    /// Open operations that were called.
    open: Vec<u32>,
    counted: Vec<CountedClass>,
    /// By state: where open operations lead that are not counted.
    edges: Vec<u64>,
    /// By class: its edges are there.
    has_edges: Vec<bool>,
    /// By class, of one that changes no state: the states in which it fits, once that was asked.
    fits_in: Vec<Option<u64>>,
    /// What may be true before the next return.
    configs: Vec<CompactConfiguration>,
    /// What was tried at the last return.
    tried: Vec<CompactConfiguration>,
    left: VecDeque<CompactConfiguration>,
    /// By state: what is done, and how often what is counted was used.
    visited: Vec<Vec<(u64, u64)>>,
    nodes: Vec<PathNode>,
}

impl CompactFrontier {
    /// Searches these events of the problem, of which no more than 64 states can be reached: those
    /// that `classes` interned first.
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

    /// Of events that are refuted: an order that gets as far as any, if one is found.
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

    /// One run with what is counted by now: nothing if some configuration is left.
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

    /// False where no bit is left.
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

    /// Extends every configuration until that operation is done; false where none gets so far,
    /// `None` if the budget ran out.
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

    /// One step on, by one operation that changes the state.
    fn extend(&mut self, config: CompactConfiguration, classes: &mut Classes<'_>) {
        let mut leads = |from: u32, index: u32| match from {
            NOWHERE => None,
            _ => classes.step(from, index),
        };
        for at in 0..self.live.len() {
            let live = self.live[at];
            // Of equal ones the first to return is tried.
            let is_first = live.same & !config.done == 0;
            if config.done & live.bit != 0 || live.is_read || !is_first {
                continue;
            }
            let state = leads(config.state, live.index);
            if let Some(state) = state.filter(|_| state != leads(config.before, live.index)) {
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
            let shift = FIELD * u32::try_from(at).expect("there are few");
            let used = config.used >> shift & USED_MAX;
            if used == called {
                continue;
            }
            // Beyond what can be counted it may be used any number of times.
            let one = u64::from(used < USED_MAX) << shift;
            let state = leads(config.state, index);
            let is_new = |to: &u32| *to != config.state && state != leads(config.before, index);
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

    /// Adds a configuration, reached by that operation if any, with every operation that fits there
    /// and changes no state.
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
            let index = live.expect("its bit was set just now").index;
            self.link(&mut config, Extension::Known(index));
        }
        match by {
            Some(Extension::Known(_)) => self.left.push_front(config),
            _ => self.left.push_back(config),
        }
    }

    fn link(&mut self, config: &mut CompactConfiguration, by: Extension) {
        let node = u32::try_from(self.nodes.len()).expect("the budget is spent long before");
        self.nodes.push(PathNode {
            parent: config.node,
            by,
            state: config.state,
            called: u32::try_from(self.open.len()).expect("indices are 32 bits"),
        });
        config.node = node;
    }
}
