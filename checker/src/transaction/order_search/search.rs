//! Schedules points (the instants at which transactions read and write) one at a time, with
//! backtracking.

mod choice;

use std::collections::{BTreeMap, BTreeSet};

use super::super::adjacency::Adjacency;
use super::super::edges::{count_points, visit_point_edges};
use super::super::effort::{BudgetExhausted, Effort};
use super::super::level::{Level, Precedence};
use super::super::object::{NONE, ObjectHistories};
use super::super::points::Points;
use super::access::{VersionAccess, VersionAccesses};
use crate::history::Time;
use choice::WaitChoice;

/// An edge between two points that was chosen, or that follows from a choice.
type Edge = (u32, u32);

/// A partial schedule of points, and the constraints on the remaining ones.
pub(super) struct OrderSearch<'a, 'h> {
    objects: &'a ObjectHistories<'h>,
    effort: &'a Effort,
    points: Points,
    /// Whether a blocked point is resolved before later points are scheduled. Without real-time
    /// edges, the schedule would otherwise run far ahead, only to be undone.
    is_eager: bool,
    after: Adjacency,
    before: Adjacency,
    accesses: VersionAccesses,
    /// The edges that the search has added to the dependency graph, in the order of their addition.
    edges: Vec<Edge>,
    added_after: BTreeMap<u32, Vec<u32>>,
    added_before: BTreeMap<u32, Vec<u32>>,
    choices: Vec<WaitChoice>,
    /// The transactions that took part in an inference or a choice, for reporting if there is no
    /// valid order.
    involved: BTreeSet<u32>,

    /// The scheduled points, in order.
    order: Vec<u32>,
    /// The position of each point in `order`, or [`NONE`] if it is not scheduled.
    positions: Vec<u32>,
    /// The number of unscheduled predecessors of each point.
    in_degrees: Vec<u32>,
    /// The number of unscheduled readers of each version.
    unread: Vec<u32>,
    /// The scheduled versions of each object. The last one is current.
    versions: Vec<Vec<u32>>,
    /// For each object, the writer that has begun but not ended, or [`NONE`].
    writing: Vec<u32>,
    /// The points that may be schedulable, by priority.
    ready: BTreeSet<(Time, u32)>,
    /// For each object, the points that wait for its readers or its writer.
    waiting: BTreeMap<u32, Vec<u32>>,
    /// The scheduling priority of each transaction. Earlier times are tried first.
    priorities: Vec<Time>,
    /// For each point, the number of the last backward traversal that visited it.
    visited_in: Vec<u32>,
    traversals: u32,
}

impl<'a, 'h> OrderSearch<'a, 'h> {
    /// Creates a search with an empty schedule, or returns `None` if the budget runs out.
    pub(super) fn new(
        objects: &'a ObjectHistories<'h>,
        level: Level,
        effort: &'a Effort,
    ) -> Option<Self> {
        let points = Points::of(level, objects.log.indices().end);
        let count = count_points(objects, level, effort);
        // The edges that hold under every choice.
        let after = Adjacency::gather(count, effort, |rows| {
            visit_point_edges(objects, level, effort, |from, to| rows.add(from, to));
        })?;
        let before = after.reversed(effort)?;
        let accesses = VersionAccesses::of(objects, points.is_split());
        let bytes = accesses.size() + count * 12 + objects.log.len() * 12 + objects.all.len() * 28;
        if !effort.reserve(bytes) || !effort.check_clock() {
            return None;
        }
        let mut search = OrderSearch {
            objects,
            effort,
            points,
            is_eager: level.precedence() != Precedence::RealTime,
            in_degrees: after.in_degrees(),
            after,
            before,
            unread: accesses.reader_counts(),
            accesses,
            edges: Vec::new(),
            added_after: BTreeMap::new(),
            added_before: BTreeMap::new(),
            choices: Vec::new(),
            involved: BTreeSet::new(),
            order: Vec::with_capacity(count),
            positions: vec![NONE; count],
            versions: vec![Vec::new(); objects.all.len()],
            writing: vec![NONE; objects.all.len()],
            ready: BTreeSet::new(),
            waiting: BTreeMap::new(),
            priorities: Vec::new(),
            visited_in: vec![0; count],
            traversals: 0,
        };
        search.priorities = search.priorities();
        let begin = (0..)
            .zip(&search.in_degrees)
            .filter(|(_, in_degrees)| **in_degrees == 0);
        let begin: Vec<u32> = begin.map(|(point, _)| point).collect();
        begin.into_iter().for_each(|point| search.offer(point));
        Some(search)
    }

    /// Runs the search. Returns `None` if all points were scheduled, and otherwise the transactions
    /// that cannot be ordered.
    pub(super) fn run(mut self) -> Result<Option<Vec<u32>>, BudgetExhausted> {
        loop {
            while let Some(point) = self.next_ready() {
                if !self.effort.tick() {
                    return Err(BudgetExhausted);
                }
                self.try_next(point);
            }
            if self.order.len() == self.positions.len() {
                return Ok(None);
            }
            let cycle = match self.learn() {
                Err(_) if self.choose_again() => None,
                learned => learned.err(),
            };
            if !self.effort.visit() {
                return Err(BudgetExhausted);
            }
            if let Some(cycle) = cycle {
                return Ok(Some(self.transactions(&cycle)));
            }
        }
    }

    /// Removes and returns the next candidate, unless a blocked point has to be resolved first.
    fn next_ready(&mut self) -> Option<u32> {
        let (priority, _) = *self.ready.first()?;
        let is_overdue = |point: &u32| self.is_next(*point) && self.priority(*point) < priority;
        if self.is_eager && self.waiting.values().flatten().any(is_overdue) {
            return None;
        }
        self.ready.pop_first().map(|(_, point)| point)
    }

    fn transactions(&self, cycle: &[u32]) -> Vec<u32> {
        let nodes_on_cycle = cycle
            .iter()
            .filter(|point| self.points.is_transaction(**point));
        let nodes_on_cycle = nodes_on_cycle.map(|point| self.points.node(*point));
        let all: BTreeSet<u32> = nodes_on_cycle
            .chain(self.involved.iter().copied())
            .collect();
        all.into_iter().collect()
    }

    /// Returns the priority of each transaction. That of a writer is the earliest completion of the
    /// writer or one of its readers. Others are scheduled as early as possible.
    fn priorities(&self) -> Vec<Time> {
        let log = self.objects.log;
        let mut priorities = vec![Time(0); log.len()];
        for index in log.indices() {
            if self.accesses.by(index).iter().any(|access| access.is_write) {
                let never = Time(u64::MAX);
                priorities[index as usize] = log.returned(index).unwrap_or(never);
            }
        }
        for version in 0..self.accesses.count() {
            let writer = self.accesses.writer(version) as usize;
            let read = self.accesses.readers(version);
            let read = read.filter_map(|reader| log.returned(reader)).min();
            priorities[writer] =
                read.map_or(priorities[writer], |read| priorities[writer].min(read));
        }
        priorities
    }

    /// Adds `point` to the candidates for scheduling.
    fn offer(&mut self, point: u32) {
        self.ready.insert((self.priority(point), point));
    }

    fn priority(&self, point: u32) -> Time {
        let priority = self.priorities.get(self.points.node(point) as usize);
        priority.copied().unwrap_or_default()
    }

    fn is_next(&self, point: u32) -> bool {
        self.positions[point as usize] == NONE && self.in_degrees[point as usize] == 0
    }

    fn try_next(&mut self, point: u32) {
        if !self.is_next(point) {
            return;
        }
        match self.obstacle(point) {
            None => self.schedule(point),
            Some(object) => self.waiting.entry(object).or_default().push(point),
        }
    }

    /// Returns an object whose pending readers or writer block `point`, if there is one.
    fn obstacle(&self, point: u32) -> Option<u32> {
        let accesses = self.accesses.by(self.points.node(point));
        let is_read = |version: u32| {
            let mut own = accesses.iter().filter(|access| !access.is_write);
            let own =
                u32::from(self.points.is_begin(point) && own.any(|own| own.version == version));
            self.unread[version as usize] > own
        };
        let mut written = accesses.iter().filter(|access| access.is_write);
        let obstacle = written.find(|access| {
            let object = access.object as usize;
            let is_written = self.points.is_split() && self.points.is_begin(point);
            let last = self.versions[object].last().copied();
            is_written && self.writing[object] != NONE
                || self.points.is_end(point) && last.is_some_and(is_read)
        });
        obstacle.map(|access| access.object)
    }

    /// Appends `point` to the schedule.
    fn schedule(&mut self, point: u32) {
        self.positions[point as usize] =
            u32::try_from(self.order.len()).expect("points are numbered by u32");
        self.order.push(point);
        self.apply(point, true);
        for next in self.following(point) {
            self.in_degrees[next as usize] -= 1;
            if self.in_degrees[next as usize] == 0 {
                self.offer(next);
            }
        }
    }

    /// Removes the last point from the schedule and returns it.
    fn unschedule_last(&mut self) -> u32 {
        let point = self.order.pop().expect("the schedule is not empty");
        self.positions[point as usize] = NONE;
        for next in self.following(point) {
            self.in_degrees[next as usize] += 1;
        }
        self.apply(point, false);
        self.offer(point);
        point
    }

    /// Applies the accesses of `point` to the objects, or reverts them if `is_done` is false. Wakes
    /// the points that wait for those objects.
    fn apply(&mut self, point: u32, is_done: bool) {
        let node = self.points.node(point);
        let (is_begin, is_end) = (self.points.is_begin(point), self.points.is_end(point));
        let accesses: smallvec::SmallVec<[VersionAccess; 8]> = self.accesses.by(node).into();
        for access in accesses {
            let (object, version) = (access.object as usize, access.version);
            match (access.is_write, is_done) {
                (false, true) if is_begin => self.unread[version as usize] -= 1,
                (false, false) if is_begin => self.unread[version as usize] += 1,
                (true, true) if is_end => {
                    self.versions[object].push(version);
                    self.writing[object] = NONE;
                }
                (true, false) if is_end => {
                    self.versions[object].pop();
                    self.writing[object] = if is_begin { NONE } else { node };
                }
                (true, true) => self.writing[object] = node,
                (true, false) => self.writing[object] = NONE,
                (false, _) => {}
            }
            // A read can unblock a writer only if at most one reader, that writer, remains.
            if access.is_write || is_done && self.unread[version as usize] <= 1 {
                for waiting in self.waiting.remove(&access.object).unwrap_or_default() {
                    self.offer(waiting);
                }
            }
        }
    }

    fn following(&self, point: u32) -> smallvec::SmallVec<[u32; 16]> {
        let added = self.added_after.get(&point).into_iter().flatten();
        self.after.row(point).iter().chain(added).copied().collect()
    }

    fn preceding(&self, point: u32) -> impl Iterator<Item = u32> + '_ {
        let added = self.added_before.get(&point).into_iter().flatten();
        self.before.row(point).iter().chain(added).copied()
    }
}
