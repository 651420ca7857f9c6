//! Resolves a blocked schedule, by inferring an edge or by choosing between alternatives.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rustc_hash::FxHashMap;

use super::{Edge, NONE, OrderSearch};
use crate::history::Time;

/// The maximum number of blocked points that are tested for indirectly waiting on themselves, which
/// would force an edge without a choice.
const WAITING_MAX: usize = 256;

/// The reason that a point is blocked although all its predecessors are scheduled. In the example
/// in `order_search.rs`, T2 either waits for T3 or precedes T1.
#[derive(Clone, Copy, Debug)]
struct WaitsFor {
    /// The blocked point.
    point: u32,
    /// The point that has to be scheduled first.
    blocker: u32,
    /// The edge that must hold if `point` does not follow `blocker`.
    alternative: Edge,
}

/// A cycle of points that wait for each other. One of the waits must be replaced by its
/// alternative.
pub(super) struct WaitChoice {
    /// The number of added edges before this choice.
    edges: usize,
    /// The waits whose alternatives have not been tried. The last one is tried next.
    untried: Vec<WaitsFor>,
    /// The edges for the waits whose alternatives led to no order. Those waits must therefore hold.
    tried: Vec<Edge>,
}

/// Points that form a cycle.
pub(super) type PointCycle = Vec<u32>;

impl OrderSearch<'_, '_> {
    /// Unblocks the schedule by scheduling a point that another waits for, or by adding an inferred
    /// or chosen edge. Fails if no edge can unblock it.
    pub(super) fn learn(&mut self) -> Result<(), PointCycle> {
        let waiting: BTreeSet<(Time, u32)> = self
            .waiting
            .values()
            .flatten()
            .filter(|point| self.is_next(**point))
            .map(|point| (self.priority(*point), *point))
            .collect();
        // For each blocked point, its wait and the blocked point that it ultimately waits for.
        let mut roots: BTreeMap<u32, (WaitsFor, u32)> = BTreeMap::new();
        for (_, point) in waiting.iter().take(WAITING_MAX) {
            if let Some(edge) = self.infer_edge(*point, &mut roots)? {
                return self.add(edge);
            }
            if self.schedule_root(*point, &roots) {
                return Ok(());
            }
        }
        let Some((_, first)) = waiting.first() else {
            return Err(self.cycle());
        };
        // Every blocked point waits for another one, so following the waits reaches a cycle.
        let (mut path, mut at): (Vec<WaitsFor>, u32) = (Vec::new(), *first);
        while path.iter().all(|wait| wait.point != at) {
            if !roots.contains_key(&at)
                && let Some(edge) = self.infer_edge(at, &mut roots)?
            {
                return self.add(edge);
            }
            if self.schedule_root(at, &roots) {
                return Ok(());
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

    /// Schedules the point that `point` ultimately waits for, and returns true, unless that one is
    /// blocked too.
    fn schedule_root(&mut self, point: u32, roots: &BTreeMap<u32, (WaitsFor, u32)>) -> bool {
        let root = roots.get(&point).map_or(point, |(_, root)| *root);
        let is_free = self.obstacle(root).is_none();
        if is_free {
            self.schedule(root);
        }
        is_free
    }

    /// Returns the edge that must hold if `point` waits for itself. Otherwise records in `roots`
    /// the point that it ultimately waits for.
    fn infer_edge(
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
            // If the blocker has no ancestor whose predecessors are all scheduled, the edges form a
            // cycle.
            let Some(root) = found
                .iter()
                .min_by_key(|root| self.is_eager.then(|| self.priority(**root)))
            else {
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

    /// Returns all waits that block `point`.
    fn waits(&self, point: u32) -> Vec<WaitsFor> {
        let (points, node) = (self.points, self.points.node(point));
        let mut waits = Vec::new();
        let accesses = self.accesses.by(node).iter();
        for access in accesses.filter(|access| access.is_write) {
            let writing = self.writing[access.object as usize];
            if points.is_split() && points.is_begin(point) && writing != NONE {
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
            let pending = readers.filter(|reader| {
                *reader != node && self.positions[points.begin(*reader) as usize] == NONE
            });
            waits.extend(pending.map(|reader| WaitsFor {
                point,
                blocker: points.begin(reader),
                alternative: (points.end(node), points.begin(writer)),
            }));
        }
        waits
    }

    /// Returns the unscheduled points, among `point` and its ancestors, whose predecessors are all
    /// scheduled.
    fn roots(&mut self, point: u32) -> Vec<u32> {
        self.traversals += 1;
        let mut visited_in = std::mem::take(&mut self.visited_in);
        visited_in[point as usize] = self.traversals;
        let (mut pending, mut roots) = (vec![point], Vec::new());
        while let Some(at) = pending.pop() {
            if !self.effort.visit() {
                break;
            }
            if self.in_degrees[at as usize] == 0 {
                roots.push(at);
                continue;
            }
            for before in self.preceding(at) {
                if self.positions[before as usize] == NONE
                    && visited_in[before as usize] != self.traversals
                {
                    visited_in[before as usize] = self.traversals;
                    pending.push(before);
                }
            }
        }
        self.visited_in = visited_in;
        roots
    }

    /// Tries the next alternative of the latest choice, backtracking to earlier choices if
    /// necessary. Returns false if there is none left or the budget runs out.
    pub(super) fn choose_again(&mut self) -> bool {
        while let Some(mut choice) = self.choices.pop() {
            self.truncate_edges(choice.edges);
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

    /// Adds an edge, and unschedules the points that contradict it. Fails if it closes a cycle.
    fn add(&mut self, (from, to): Edge) -> Result<(), PointCycle> {
        let is_scheduled = |search: &Self, point: u32| search.positions[point as usize] != NONE;
        let already_holds =
            is_scheduled(self, from) && self.positions[from as usize] < self.positions[to as usize];
        while !already_holds && is_scheduled(self, to) {
            self.effort.visit();
            self.unschedule_last();
        }
        if !is_scheduled(self, from) {
            if let Some(path) = self.path(to, from) {
                return Err(path);
            }
            self.in_degrees[to as usize] += 1;
        }
        self.edges.push((from, to));
        self.added_after.entry(from).or_default().push(to);
        self.added_before.entry(to).or_default().push(from);
        Ok(())
    }

    /// Removes all added edges except the first `count`.
    fn truncate_edges(&mut self, count: usize) {
        while self.edges.len() > count {
            let (from, to) = self.edges.pop().expect("there are more than `count` edges");
            // The most recent edge is the last entry in both adjacency lists.
            self.added_after.entry(from).or_default().pop();
            self.added_before.entry(to).or_default().pop();
            if self.positions[from as usize] == NONE {
                self.in_degrees[to as usize] -= 1;
                if self.is_next(to) {
                    self.offer(to);
                }
            }
        }
    }

    /// Returns a path of unscheduled points from `from` to `to`, if there is one.
    fn path(&self, from: u32, to: u32) -> Option<PointCycle> {
        let mut next: FxHashMap<u32, u32> = FxHashMap::default();
        let mut pending = VecDeque::from([to]);
        while let Some(at) = pending.pop_front() {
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
                        pending.push_back(before);
                        at
                    });
                }
            }
        }
        None
    }

    /// Returns a cycle of unscheduled points that consists only of edges, without waits.
    fn cycle(&mut self) -> PointCycle {
        self.traversals += 1;
        let mut path: Vec<u32> = Vec::new();
        let mut all = 0..u32::try_from(self.positions.len()).expect("points are numbered by u32");
        let is_unscheduled = |search: &Self, point: u32| search.positions[point as usize] == NONE;
        let mut next = all.find(|point| is_unscheduled(self, *point));
        while let Some(point) = next {
            if self.visited_in[point as usize] == self.traversals {
                let begin = path.iter().position(|other| *other == point);
                return path.split_off(begin.unwrap_or_default());
            }
            self.visited_in[point as usize] = self.traversals;
            path.push(point);
            let mut before = self.preceding(point);
            next = before.find(|point| is_unscheduled(self, *point));
        }
        path
    }
}
