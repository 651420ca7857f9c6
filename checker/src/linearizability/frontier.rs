//! Frontier search: all ways that the past can have gone, kept up to date return by return.
//!
//! ```text
//!   returns in order of time       r1        r2        r3
//!                                   │         │         │
//!   what may be true then    { 1 ⟶ ●━━━━━━━━━●━━━━━━━━━○  dead: nothing leads on
//!                            { 2 ⟶ ●━━┓      ╷
//!                            { 2′ ─ ●──┛ same configuration, or a worse one: dropped
//! ```
//!
//! (Lowe 2017, "just-in-time linearization"; Knossos does the same.) At each return every
//! configuration is extended, in all ways, until the returning operation is done. A configuration
//! is the state, the live operations that are done, and how many open operations of each class were
//! used: its size depends on concurrency, and so does the cost, not on the length of the history.
//!
//! **Sound for both verdicts:** configurations are compared exactly, and the cuts are those of
//! [`super::search`]. One more: of two configurations with the same state and the same live
//! operations done, the one that used no more open operations of any class can do whatever the
//! other can (*dominance*), and the other is dropped.
//!
//! Two relaxations, **sound for invalid only**, because they allow every order and some more:
//! open operations may be used any number of times; and a search may begin in the middle, at any
//! state that could ever be reached, where the operations that were live may be done or not.

mod configuration;

use smallvec::SmallVec;

use super::class::Classes;
use super::meter::Meter;
use super::problem::{OPEN, Problem};
use configuration::{
    Antichains, Bits, Configuration, NOWHERE, UsedOpenOps, clear, count_up, has, set,
};

/// How a frontier search ended.
pub(crate) enum FrontierOutcome {
    /// Every return was explained.
    Survived(EndStates),
    /// No configuration is left after some return. The longest path up to there.
    Refuted(Path),
    /// The budget ran out.
    Spent,
}

/// The operations that led to a state, from one of the states at the beginning: `2: write 1, read →
/// 1`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Path {
    /// Which of the states at the beginning it began with.
    pub(crate) start: usize,
    /// What was done then.
    pub(crate) order: Vec<u32>,
}

/// Every state that the operations can end in, each with a path that leads there.
pub(crate) struct EndStates {
    pub(crate) states: Vec<u32>,
    /// Per state: the last node of its path.
    last: Vec<u32>,
    nodes: Vec<(u32, u32)>,
}

impl EndStates {
    /// A path that leads to the state of that rank.
    pub(crate) fn path(&self, rank: usize) -> Path {
        path(&self.nodes, self.last[rank])
    }
}

/// What to search.
#[derive(Clone, Debug)]
pub(crate) struct Scope {
    /// Events from here to there.
    pub(crate) events: std::ops::Range<usize>,
    /// States that may be true at the beginning.
    pub(crate) states: Vec<u32>,
    /// Open operations can be used again.
    pub(crate) is_relaxed: bool,
}

pub(crate) struct Frontier<'c, 'p> {
    problem: &'p Problem<'p>,
    classes: &'c mut Classes<'p>,
    scope: Scope,
    slots: Vec<u32>,
    /// Called and not returned, with a result, by return.
    live: Vec<u32>,
    /// Live at the beginning of a scope that begins in the middle: may be done before.
    is_optional: Vec<bool>,
    /// Open operations that were called, by class.
    open: Vec<(u32, Vec<u32>)>,
    /// Parent and operation; of each beginning [`NOWHERE`] and its rank.
    nodes: Vec<(u32, u32)>,
}

impl<'c, 'p> Frontier<'c, 'p> {
    pub(crate) fn new(
        problem: &'p Problem<'p>,
        classes: &'c mut Classes<'p>,
        scope: Scope,
    ) -> Self {
        let mut frontier = Frontier {
            slots: super::class::slots(problem),
            is_optional: vec![false; problem.calls.len()],
            problem,
            classes,
            live: Vec::new(),
            open: Vec::new(),
            nodes: Vec::new(),
            scope,
        };
        for index in 0..problem.len() {
            let (call, ret) = (
                problem.calls[index as usize],
                problem.returns[index as usize],
            );
            if (call as usize) < frontier.scope.events.start
                && ret as usize >= frontier.scope.events.start
            {
                frontier.is_optional[index as usize] = ret != OPEN;
                frontier.call(index);
            }
        }
        frontier
    }

    pub(crate) fn run(mut self, meter: &mut Meter) -> FrontierOutcome {
        let starts = (0..).zip(&self.scope.states);
        self.nodes.extend(starts.map(|(rank, _)| (NOWHERE, rank)));
        let fresh = |(node, state)| Configuration {
            state,
            before: NOWHERE,
            done: Bits::new(),
            used: UsedOpenOps::new(),
            node,
        };
        let starts = (0..).zip(self.scope.states.iter().copied());
        let mut frontier: Vec<_> = starts.map(fresh).collect();
        for rank in self.scope.events.clone() {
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
        let ends = frontier.iter().filter(|end| is_known.insert(end.state));
        let (states, last) = ends.map(|end| (end.state, end.node)).unzip();
        FrontierOutcome::Survived(EndStates {
            states,
            last,
            nodes: self.nodes,
        })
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

    /// Every configuration after `index` returned; `None` if the budget ran out.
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
            self.read(&mut configuration);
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
            // An optional operation that is not done by now never will be: this is its last chance.
            if is_done {
                continue;
            }
            for mut successor in self.successors(&configuration) {
                self.read(&mut successor);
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

    /// Puts in every operation that fits and changes no state.
    fn read(&mut self, configuration: &mut Configuration) {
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
        let node = u32::try_from(self.nodes.len()).expect("the budget is spent long before");
        self.nodes.push((configuration.node, index));
        configuration.node = node;
    }

    /// One step on, by one operation that changes the state, in all ways worth trying.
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
            if !self.scope.is_relaxed {
                count_up(&mut successor.used, class);
            }
            self.link(&mut successor, index);
            successors.push(successor);
        }
        successors
    }
}

/// The operations up to that node.
fn path(nodes: &[(u32, u32)], mut node: u32) -> Path {
    let mut order = Vec::new();
    loop {
        let (parent, by) = nodes[node as usize];
        if parent == NOWHERE {
            order.reverse();
            let start = by as usize;
            return Path { start, order };
        }
        order.push(by);
        node = parent;
    }
}

/// The state after `index`, if it is possible and, after an open one, shows that it was needed.
fn fits(classes: &mut Classes<'_>, from: &Configuration, index: u32) -> Option<u32> {
    let after = classes.step(from.state, index)?;
    let matters = from.before == NOWHERE || classes.step(from.before, index) != Some(after);
    matters.then_some(after)
}
