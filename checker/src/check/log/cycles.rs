//! Finds cycles of write-read, process and real-time dependencies (G1c).
//!
//! A message becomes visible when its send commits, so a poll of it commits later. Write-write
//! dependencies are left out, because transactions may interleave their sends. The graph is never
//! stored, and real time takes a linear number of edges through one node for each completion:
//!
//! ```text
//!   operations    a      b      c        an arrow points to a dependency
//!                 ▲      ▲      │
//!   completions   a' ◀── b' ◀───┘        c began after a and b completed
//! ```

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::analysis::{Analysis, Report};
use super::facts::{Dependency, LogViolation};
use super::history::{Action, Id};
use crate::indirect::SortIndirectly;

/// The maximum number of cycles that are reported. Each takes linear time.
const CYCLES_MAX: usize = 8;

/// The type of an edge. A search follows all types up to a given one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Edge {
    Polled,
    Process,
    RealTime,
}

/// A node, and the number of one of its edges.
type Cursor = (Id, usize);

/// The dependency graph. Its nodes are the operations, followed by the completions.
struct Graph<'a> {
    analysis: &'a Analysis<'a>,
    /// For each operation, the last successful one that its process performed before.
    previous: Vec<Option<Id>>,
    /// The successful operations, in the order of completion.
    completed: Vec<Id>,
    /// The number of operations, which is also the first node for a completion.
    operations: Id,
    /// For each node, whether it is known to be on no further cycle.
    is_done: Vec<bool>,
}

pub(super) fn check(analysis: &Analysis<'_>, report: &mut Report<'_>) {
    let mut graph = Graph::new(analysis);
    for _ in 0..CYCLES_MAX {
        let Some(reader) = graph.reader_on_cycle() else {
            return;
        };
        let cycle = [Edge::Polled, Edge::Process, Edge::RealTime]
            .into_iter()
            .find_map(|edges| graph.shortest_cycle(reader, edges));
        graph.report(&cycle.expect("the reader is on a cycle"), report);
        graph.is_done[reader as usize] = true;
    }
}

impl<'a> Graph<'a> {
    fn new(analysis: &'a Analysis<'a>) -> Self {
        let (mut last, mut previous, mut completed) =
            (FxHashMap::default(), Vec::new(), Vec::new());
        let mut operations = 0;
        for (id, operation) in analysis.history.all() {
            previous.push(last.get(&operation.process).copied());
            if operation.is_ok() && matches!(operation.action, Action::Transfer { .. }) {
                last.insert(operation.process, id);
                completed.push(id);
            }
            operations = id + 1;
        }
        completed.sort_indirectly(|id| analysis.end(*id));
        Graph {
            analysis,
            is_done: vec![false; previous.len() + completed.len()],
            previous,
            completed,
            operations,
        }
    }

    fn polled(&self, operation: Id) -> &[Id] {
        let history = self.analysis.history;
        history.polled_by(history.operation(operation))
    }

    /// Returns the type and the target of an edge, or `None` after the last edge of the node. The
    /// target is `None` if the node lacks that edge.
    fn edge(&self, (node, number): Cursor) -> Option<(Edge, Option<Id>)> {
        let (analysis, history) = (self.analysis, self.analysis.history);
        if let Some(rank) = node.checked_sub(self.operations) {
            let targets = [
                Some(self.completed[rank as usize]),
                (rank > 0).then(|| node - 1),
            ];
            return Some((Edge::RealTime, *targets.get(number)?));
        }
        let polled = self.polled(node);
        Some(match number.checked_sub(polled.len()) {
            None => {
                let sender = history
                    .message(history.record(polled[number]).message)
                    .sender;
                // Aborted and precommitted reads are separate anomalies.
                let is_other = |id: &Id| *id != node && !history.operation(*id).has_failed();
                (Edge::Polled, sender.filter(is_other))
            }
            Some(0) => (Edge::Process, self.previous[node as usize]),
            Some(1) => {
                let start = analysis.start(node);
                let earlier = self
                    .completed
                    .partition_point(|id| analysis.end(*id) < start);
                let rank = Id::try_from(earlier).ok()?.checked_sub(1);
                (Edge::RealTime, rank.map(|rank| self.operations + rank))
            }
            Some(_) => return None,
        })
    }

    /// Returns an operation whose poll is on a cycle, using a depth-first search.
    fn reader_on_cycle(&mut self) -> Option<Id> {
        let mut is_open = vec![false; self.is_done.len()];
        let mut path: Vec<Cursor> = Vec::new();
        for root in 0..self.operations {
            path.extend((!self.is_done[root as usize]).then_some((root, 0)));
            while let Some(&(node, number)) = path.last() {
                is_open[node as usize] = true;
                let Some((_, target)) = self.edge((node, number)) else {
                    self.is_done[node as usize] = true;
                    path.pop();
                    continue;
                };
                match target.filter(|target| !self.is_done[*target as usize]) {
                    Some(target) if is_open[target as usize] => {
                        let start = path.iter().rposition(|(node, _)| *node == target)?;
                        let is_poll =
                            |at: &&Cursor| matches!(self.edge(**at), Some((Edge::Polled, _)));
                        // The other edges all point to the past, so every cycle has a poll.
                        return path[start..].iter().find(is_poll).map(|(node, _)| *node);
                    }
                    Some(target) => path.push((target, 0)),
                    None => path.last_mut()?.1 += 1,
                }
            }
        }
        None
    }

    /// Returns the cycle through `start` with the fewest operations, whose edges are at most
    /// `edges`. Each operation comes with its edge towards the next.
    fn shortest_cycle(&self, start: Id, edges: Edge) -> Option<Vec<Cursor>> {
        let mut reached_by: FxHashMap<Id, Cursor> = FxHashMap::default();
        let mut queue = VecDeque::from([start]);
        while !reached_by.contains_key(&start) {
            let node = queue.pop_front()?;
            let all = (0..).map_while(|number| Some((number, self.edge((node, number))?)));
            for (number, (edge, target)) in all {
                if let Some(target) = target
                    && edge <= edges
                    && !self.is_done[target as usize]
                    && !reached_by.contains_key(&target)
                {
                    reached_by.insert(target, (node, number));
                    if target < self.operations {
                        queue.push_back(target);
                    } else {
                        queue.push_front(target);
                    }
                }
            }
        }
        let next = |(node, _): &Cursor| (*node != start).then(|| reached_by[node]);
        let backwards = std::iter::successors(Some(reached_by[&start]), next);
        let mut cycle = Vec::from_iter(backwards.filter(|(node, _)| *node < self.operations));
        cycle.reverse();
        Some(cycle)
    }

    fn report(&self, cycle: &[Cursor], report: &mut Report<'_>) {
        let history = self.analysis.history;
        let message = |(node, number): &Cursor| {
            let record = self.polled(*node).get(*number)?;
            Some(history.message(history.record(*record).message))
        };
        let dependencies = cycle.iter().map(|at| match (message(at), self.edge(*at)) {
            (Some(message), _) => Dependency::Polled {
                key: report.key(message.key),
                message: message.value.clone(),
            },
            (None, Some((Edge::Process, _))) => Dependency::Process,
            (None, _) => Dependency::RealTime,
        });
        let violation = LogViolation::Cycle {
            dependencies: dependencies.collect(),
        };
        let first = cycle
            .iter()
            .find_map(message)
            .expect("every cycle has a poll");
        let operations = Vec::from_iter(cycle.iter().map(|(node, _)| *node));
        report.push(first.key, &operations, violation);
    }
}
