//! What follows where nothing can come next: an edge, or a choice between several.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rustc_hash::FxHashMap;

use super::{Edge, NONE, OrderSearch};
use crate::history::Time;

/// So many waiting points are checked for whether they wait for themselves.
const WAITING_MAX: usize = 256;

/// Why a point cannot come yet, though all that must come before it is there: T2 of the example in
/// `order_search.rs` waits for T3, or else comes before T1.
#[derive(Clone, Copy, Debug)]
struct WaitsFor {
    /// The one that waits.
    point: u32,
    /// The one that has to come first.
    blocker: u32,
    /// The edge that holds if it does not come after that.
    alternative: Edge,
}

/// A cycle of points that wait for each other: one of them need not.
pub(super) struct WaitChoice {
    /// How many edges there were before.
    edges: usize,
    /// Whose alternatives are still to be tried, the next one last.
    untried: Vec<WaitsFor>,
    /// Whose alternatives led nowhere: these do wait, as edges.
    tried: Vec<Edge>,
}

/// Points that come before themselves.
pub(super) type PointCycle = Vec<u32>;

impl OrderSearch<'_, '_> {
    /// Adds an edge that must hold, where no point can come next; an error where nothing helps.
    pub(super) fn learn(&mut self) -> Result<(), PointCycle> {
        let waiting: BTreeSet<(Time, u32)> = self
            .waiting
            .values()
            .flatten()
            .filter(|point| self.is_next(**point))
            .map(|point| (self.turns[self.points.node(*point) as usize], *point))
            .collect();
        // For each of those who wait, why, and for whom in the end.
        let mut roots: BTreeMap<u32, (WaitsFor, u32)> = BTreeMap::new();
        for (_, point) in waiting.iter().take(WAITING_MAX) {
            if let Some(edge) = self.certain(*point, &mut roots)? {
                return self.add(edge);
            }
        }
        let Some((_, first)) = waiting.first() else {
            return Err(self.cycle());
        };
        // Everybody waits for somebody, so that sooner or later one comes up again.
        let (mut path, mut at): (Vec<WaitsFor>, u32) = (Vec::new(), *first);
        while path.iter().all(|wait| wait.point != at) {
            if !roots.contains_key(&at)
                && let Some(edge) = self.certain(at, &mut roots)?
            {
                return self.add(edge);
            }
            let (wait, root) = roots[&at];
            path.push(wait);
            at = root;
        }
        let begin = path.iter().position(|wait| wait.point == at);
        let mut untried = path.split_off(begin.unwrap_or_default());
        untried.reverse();
        untried.iter().for_each(|wait| self.involve(*wait));
        self.choices.push(WaitChoice {
            edges: self.edges.len(),
            untried,
            tried: Vec::new(),
        });
        if self.choose_again() {
            Ok(())
        } else {
            Err(path.iter().map(|wait| wait.point).collect())
        }
    }

    /// What must hold since that point would wait for itself, if it would. Otherwise takes note for
    /// whom it waits.
    fn certain(
        &mut self,
        point: u32,
        roots: &mut BTreeMap<u32, (WaitsFor, u32)>,
    ) -> Result<Option<Edge>, PointCycle> {
        for wait in self.waits(point) {
            let found = self.roots(wait.blocker);
            if found.contains(&point) {
                self.involve(wait);
                return Ok(Some(wait.alternative));
            }
            // Whoever waits without anybody who can come first is in a cycle of edges.
            let Some(root) = found.first() else {
                return Err(self.cycle());
            };
            roots.entry(point).or_insert((wait, *root));
        }
        Ok(None)
    }

    fn involve(&mut self, wait: WaitsFor) {
        let points = [wait.point, wait.blocker, wait.alternative.1];
        let nodes = points.map(|point| self.points.node(point));
        self.involved.extend(nodes);
    }

    /// What that point waits for.
    fn waits(&self, point: u32) -> Vec<WaitsFor> {
        let (points, node) = (self.points, self.points.node(point));
        let mut waits = Vec::new();
        let accesses = self.accesses.by(node).iter();
        for access in accesses.filter(|access| access.is_write) {
            let writing = self.writing[access.object as usize];
            if points.are_two() && points.is_begin(point) && writing != NONE {
                waits.push(WaitsFor {
                    point,
                    blocker: points.end(writing),
                    alternative: (points.end(node), points.begin(writing)),
                });
            }
            let last = self.versions[access.object as usize].last();
            let Some(version) = last.copied().filter(|_| points.is_end(point)) else {
                continue;
            };
            let writer = self.accesses.writer(version);
            let readers = self.accesses.readers(version);
            let left = readers.filter(|reader| {
                *reader != node && self.positions[points.begin(*reader) as usize] == NONE
            });
            waits.extend(left.map(|reader| WaitsFor {
                point,
                blocker: points.begin(reader),
                alternative: (points.end(node), points.begin(writer)),
            }));
        }
        waits
    }

    /// Who can come next, but has to wait, of those that must come before that point.
    fn roots(&mut self, point: u32) -> Vec<u32> {
        self.traversals += 1;
        let mut visited_in = std::mem::take(&mut self.visited_in);
        visited_in[point as usize] = self.traversals;
        let (mut left, mut roots) = (vec![point], Vec::new());
        while let Some(at) = left.pop() {
            if !self.effort.visit() {
                break;
            }
            if self.leading[at as usize] == 0 {
                roots.push(at);
                continue;
            }
            for before in self.preceding(at) {
                if self.positions[before as usize] == NONE
                    && visited_in[before as usize] != self.traversals
                {
                    visited_in[before as usize] = self.traversals;
                    left.push(before);
                }
            }
        }
        self.visited_in = visited_in;
        roots
    }

    /// Tries the next way out of the last cycle, or of one before; false where there is none.
    pub(super) fn choose_again(&mut self) -> bool {
        while let Some(mut choice) = self.choices.pop() {
            self.forget(choice.edges);
            let Some(wait) = choice.untried.pop() else {
                continue;
            };
            let edges = [&choice.tried[..], &[wait.alternative]].concat();
            choice.tried.push((wait.blocker, wait.point));
            self.choices.push(choice);
            if edges.into_iter().all(|edge| self.add(edge).is_ok()) {
                return true;
            }
            if !self.effort.visit() {
                return false;
            }
        }
        false
    }

    /// From now on the one comes before the other; an error where they then form a cycle.
    fn add(&mut self, (from, to): Edge) -> Result<(), PointCycle> {
        let is_there = |search: &Self, point: u32| search.positions[point as usize] != NONE;
        let is_so =
            is_there(self, from) && self.positions[from as usize] < self.positions[to as usize];
        while !is_so && is_there(self, to) {
            self.effort.visit();
            self.take_back();
        }
        if !is_there(self, from) {
            if let Some(path) = self.path(to, from) {
                return Err(path);
            }
            self.leading[to as usize] += 1;
        }
        self.edges.push((from, to));
        self.after_too.entry(from).or_default().push(to);
        self.before_too.entry(to).or_default().push(from);
        Ok(())
    }

    /// Leaves only so many edges.
    fn forget(&mut self, count: usize) {
        while self.edges.len() > count {
            let (from, to) = self.edges.pop().expect("there are more");
            // The last that came is the last of either.
            self.after_too.entry(from).or_default().pop();
            self.before_too.entry(to).or_default().pop();
            if self.positions[from as usize] == NONE {
                self.leading[to as usize] -= 1;
                if self.is_next(to) {
                    self.offer(to);
                }
            }
        }
    }

    /// A path from one point that is left to another, if there is one.
    fn path(&self, from: u32, to: u32) -> Option<PointCycle> {
        let mut next: FxHashMap<u32, u32> = FxHashMap::default();
        let mut left = VecDeque::from([to]);
        while let Some(at) = left.pop_front() {
            if at == from {
                let mut path = vec![from];
                while let Some(then) = path.last().filter(|last| **last != to) {
                    path.push(next[then]);
                }
                return Some(path);
            }
            self.effort.visit();
            for before in self.preceding(at) {
                if self.positions[before as usize] == NONE && before != to {
                    next.entry(before).or_insert_with(|| {
                        left.push_back(before);
                        at
                    });
                }
            }
        }
        None
    }

    /// Points that come before themselves by edges alone.
    fn cycle(&mut self) -> PointCycle {
        self.traversals += 1;
        let mut path: Vec<u32> = Vec::new();
        let mut all = 0..u32::try_from(self.positions.len()).expect("points are numbered by u32");
        let is_left = |search: &Self, point: u32| search.positions[point as usize] == NONE;
        let mut next = all.find(|point| is_left(self, *point));
        while let Some(point) = next {
            if self.visited_in[point as usize] == self.traversals {
                let begin = path.iter().position(|other| *other == point);
                return path.split_off(begin.unwrap_or_default());
            }
            self.visited_in[point as usize] = self.traversals;
            path.push(point);
            let mut before = self.preceding(point);
            next = before.find(|point| is_left(self, *point));
        }
        path
    }
}
