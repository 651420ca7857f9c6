//! Puts points in order, one by one.

mod choice;

use std::collections::{BTreeMap, BTreeSet};

use petgraph::Direction;

use super::super::adjacency::{Adjacency, RowWriter};
use super::super::edges::visit_edges;
use super::super::effort::{BudgetSpent, Effort};
use super::super::level::Level;
use super::super::object::{NONE, ObjectHistories};
use super::access::{VersionAccess, VersionAccesses};
use super::points::Points;
use crate::history::Time;
use choice::WaitChoice;

/// What was chosen, or follows from it: one point before another.
type Edge = (u32, u32);

/// What is in order, and what is left.
pub(super) struct OrderSearch<'a, 'h> {
    objects: &'a ObjectHistories<'h>,
    effort: &'a Effort,
    points: Points,
    after: Adjacency,
    before: Adjacency,
    accesses: VersionAccesses,
    /// Edges beyond those that are forced, in the order in which they came.
    edges: Vec<Edge>,
    after_too: BTreeMap<u32, Vec<u32>>,
    before_too: BTreeMap<u32, Vec<u32>>,
    choices: Vec<WaitChoice>,
    /// The transactions of which something followed, or between which there was a choice.
    involved: BTreeSet<u32>,

    /// The points that are in order, and by point its position there.
    order: Vec<u32>,
    positions: Vec<u32>,
    /// How many must come before each point that are not there yet.
    leading: Vec<u32>,
    /// By version, how many have still to read it.
    unread: Vec<u32>,
    /// By object, its version, those before, and who is about to write it.
    versions: Vec<Vec<u32>>,
    writing: Vec<u32>,
    /// What can come next, or has to wait for readers or writers of that object.
    ready: BTreeSet<(Time, u32)>,
    waiting: BTreeMap<u32, Vec<u32>>,
    /// By node, when its turn is.
    turns: Vec<Time>,
    /// By point, the last traversal backwards that visited it; and how many there were.
    visited_in: Vec<u32>,
    traversals: u32,
}

impl<'a, 'h> OrderSearch<'a, 'h> {
    /// At the beginning, if there is room for it.
    pub(super) fn new(
        objects: &'a ObjectHistories<'h>,
        level: Level,
        effort: &'a Effort,
    ) -> Option<Self> {
        let points = Points::of(level, objects);
        // What must come before what, whatever else is chosen.
        let forced = |rows: &mut RowWriter| {
            let mut connect = |from, to, why| points.connect(from, to, why, rows);
            visit_edges(objects, level.reasons(), effort, &mut connect);
            points.connect_ends(rows);
        };
        let nodes = visit_edges(objects, level.reasons(), effort, &mut |_, _, _| {});
        let count = nodes * points.width as usize;
        let after = Adjacency::gather(count, Direction::Outgoing, effort, forced)?;
        let before = Adjacency::gather(count, Direction::Incoming, effort, forced)?;
        let accesses = VersionAccesses::of(objects, points.are_two());
        let room = accesses.size() + count * 24 + objects.all.len() * 28;
        if !effort.hold(room) || !effort.check_clock() {
            return None;
        }
        let mut search = OrderSearch {
            objects,
            effort,
            points,
            leading: after.leading(),
            after,
            before,
            unread: accesses.readings(),
            accesses,
            edges: Vec::new(),
            after_too: BTreeMap::new(),
            before_too: BTreeMap::new(),
            choices: Vec::new(),
            involved: BTreeSet::new(),
            order: Vec::with_capacity(count),
            positions: vec![NONE; count],
            versions: vec![Vec::new(); objects.all.len()],
            writing: vec![NONE; objects.all.len()],
            ready: BTreeSet::new(),
            waiting: BTreeMap::new(),
            turns: Vec::new(),
            visited_in: vec![0; count],
            traversals: 0,
        };
        search.turns = search.turns(nodes);
        let begin = (0..)
            .zip(&search.leading)
            .filter(|(_, leading)| **leading == 0);
        let begin: Vec<u32> = begin.map(|(point, _)| point).collect();
        begin.into_iter().for_each(|point| search.offer(point));
        Some(search)
    }

    /// Until all are in order, or there is no order: then the transactions that have none.
    pub(super) fn run(mut self) -> Result<Option<Vec<u32>>, BudgetSpent> {
        loop {
            while let Some((_, point)) = self.ready.pop_first() {
                if !self.effort.tick() {
                    return Err(BudgetSpent);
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
                return Err(BudgetSpent);
            }
            if let Some(cycle) = cycle {
                return Ok(Some(self.transactions(&cycle)));
            }
        }
    }

    fn transactions(&self, cycle: &[u32]) -> Vec<u32> {
        let among = cycle
            .iter()
            .filter(|point| self.points.is_transaction(**point));
        let among = among.map(|point| self.points.node(*point));
        let all: BTreeSet<u32> = among.chain(self.involved.iter().copied()).collect();
        all.into_iter().collect()
    }

    /// When each transaction was over, or was read; whoever only reads comes as soon as it can.
    fn turns(&self, nodes: usize) -> Vec<Time> {
        let log = self.objects.log;
        let mut turns = vec![Time(0); nodes];
        for index in log.indices() {
            if self.accesses.by(index).iter().any(|access| access.is_write) {
                let never = Time(u64::MAX);
                turns[index as usize] = log.returned(index).unwrap_or(never);
            }
        }
        for version in 0..self.accesses.count() {
            let writer = self.accesses.writer(version) as usize;
            let read = self.accesses.readers(version);
            let read = read.filter_map(|reader| log.returned(reader)).min();
            turns[writer] = read.map_or(turns[writer], |read| turns[writer].min(read));
        }
        turns
    }

    /// Takes note that all is there that must come before.
    fn offer(&mut self, point: u32) {
        let turn = self.turns[self.points.node(point) as usize];
        self.ready.insert((turn, point));
    }

    fn is_next(&self, point: u32) -> bool {
        self.positions[point as usize] == NONE && self.leading[point as usize] == 0
    }

    fn try_next(&mut self, point: u32) {
        if !self.is_next(point) {
            return;
        }
        match self.obstacle(point) {
            None => self.put(point),
            Some(object) => self.waiting.entry(object).or_default().push(point),
        }
    }

    /// An object that somebody has still to read, or to write, before that point can come.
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
            let is_written = self.points.are_two() && self.points.is_begin(point);
            let last = self.versions[object].last().copied();
            is_written && self.writing[object] != NONE
                || self.points.is_end(point) && last.is_some_and(is_read)
        });
        obstacle.map(|access| access.object)
    }

    /// That point comes next.
    fn put(&mut self, point: u32) {
        self.positions[point as usize] =
            u32::try_from(self.order.len()).expect("points are numbered by u32");
        self.order.push(point);
        self.apply(point, true);
        for next in self.following(point) {
            self.leading[next as usize] -= 1;
            if self.leading[next as usize] == 0 {
                self.offer(next);
            }
        }
    }

    /// The last point is in no order any more.
    fn take_back(&mut self) -> u32 {
        let point = self.order.pop().expect("there is one to take back");
        self.positions[point as usize] = NONE;
        for next in self.following(point) {
            self.leading[next as usize] += 1;
        }
        self.apply(point, false);
        self.offer(point);
        point
    }

    /// What a point does to objects, or did. Whoever waits for one of them can try again.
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
            // Of many readers only the last keep somebody waiting.
            if access.is_write || is_done && self.unread[version as usize] <= 1 {
                for waiting in self.waiting.remove(&access.object).unwrap_or_default() {
                    self.offer(waiting);
                }
            }
        }
    }

    fn following(&self, point: u32) -> smallvec::SmallVec<[u32; 16]> {
        let too = self.after_too.get(&point).into_iter().flatten();
        self.after.row(point).iter().chain(too).copied().collect()
    }

    fn preceding(&self, point: u32) -> impl Iterator<Item = u32> + '_ {
        let too = self.before_too.get(&point).into_iter().flatten();
        self.before.row(point).iter().chain(too).copied()
    }
}
