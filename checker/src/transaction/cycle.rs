//! Finds short dependency cycles, and reports the most severe one in each component.
//!
//! ```text
//!   all edges        ( T1 ⇄ T2 ⇄ T3 )      ( T7 → T8 → T9 → T7 )      each component has a cycle
//!   ww               ( T1 ⇄ T2 )                                      G0
//!   ww wr            ( T1 ⇄ T2 )                                      already reported
//!   ww wr rw         ( T1 ⇄ T2 ⇄ T3 )      ( T7 → T8 → T9 → T7 )      otherwise G-single or G2
//!   + process, + time …
//! ```
//!
//! Every cycle that a level forbids lies within a strongly connected component of that level's
//! graph. The search goes through the levels, from the most severe anomaly to the least (Adya 1999;
//! Kingsbury and Alvaro 2020). It reports one short cycle for each component, unless the component
//! contains a reported cycle that the level forbids. A cycle that a level permits therefore never
//! hides one that it forbids.
//!
//! A breadth-first search finds the shortest cycle through one transaction. Repeating it from every
//! transaction finds the shortest cycle overall, or the shortest so far if the budget runs out.
//! Cycles with a single `rw` edge are preferred, and then cycles without two adjacent `rw` edges.

mod describe;
mod nonadjacent;

use std::collections::VecDeque;

use super::effort::{BudgetExhausted, Effort};
use super::graph::Graph;
use super::level::{Base, Level};
use super::levels::Levels;
use super::log::OutcomeKind;
use super::object::{NONE, ObjectHistories};
use super::reason::Reasons;
use super::violations::Violations;
use crate::indirect::SortIndirectly;
use describe::{classify, evidence};

/// The maximum number of nodes that the search for a shorter cycle visits in one component.
const VISITS_MAX: u64 = 1_000_000;
/// The same limit for each point of the component, if the cycle is only classified and counted.
const VISITS_PER_POINT: u64 = 8;

/// The transactions of a cycle, as nodes or log indices, each with the reason that it precedes the
/// next. The last precedes the first.
type Cycle = Vec<(u32, Reasons)>;

/// Reports the cycles of `graph` to `violations`. Returns `None` if the budget ran out before any
/// component was known.
pub(super) fn find(
    graph: &Graph,
    objects: &ObjectHistories<'_>,
    effort: &Effort,
    violations: &mut Violations,
) -> Option<()> {
    let strict = Level::StrictSerializable;
    let all = graph.components(strict, effort)?;
    let bytes = graph.node_count() * (size_of::<SearchNode>() + 8);
    effort.reserve(bytes);
    let mut search = CycleSearch::new(graph, objects, effort);
    // These levels forbid the same cycles as read committed and serializability.
    let redundant = [Base::ReadAtomic, Base::Causal, Base::RepeatableRead];
    let levels = Levels::ALL.filter(|level| level != strict && !redundant.contains(&level.base()));
    let mut levels: Vec<Level> = levels.iter().collect();
    // The cycles that a requested level forbids come first, in case the time runs out.
    let is_permitted = |level: Level| (Levels::implying(level) & violations.requested).is_empty();
    levels.sort_indirectly(|level| (is_permitted(*level), level.precedence()));
    for level in levels {
        for component in graph.components(level, effort).into_iter().flatten() {
            search.report(&component, level, violations);
        }
    }
    // A component has a cycle even if the budget ran out before it could be classified.
    for component in &all {
        search.report(component, strict, violations);
    }
    effort.release(bytes);
    Some(())
}

struct CycleSearch<'a, 'h> {
    graph: &'a Graph,
    objects: &'a ObjectHistories<'h>,
    effort: &'a Effort,
    /// For each node, the levels that forbid a cycle through it that has been found.
    violated: Vec<Levels>,
    /// For each node, the number of the last searched component that contains it.
    component: Vec<u32>,
    /// The number of the component that is being searched.
    components: u32,
    /// How each node was reached. An entry is valid only if its `search` equals `searches`.
    reached: Vec<SearchNode>,
    searches: u32,
}

#[derive(Clone, Copy)]
struct SearchNode {
    search: u32,
    from: u32,
    reasons: Reasons,
    /// The number of transactions on the path, including this node.
    length: u32,
}

impl<'a, 'h> CycleSearch<'a, 'h> {
    fn new(graph: &'a Graph, objects: &'a ObjectHistories<'h>, effort: &'a Effort) -> Self {
        let nodes = graph.node_count();
        let reached = SearchNode {
            search: 0,
            from: NONE,
            reasons: Reasons::ANY,
            length: 0,
        };
        CycleSearch {
            graph,
            objects,
            effort,
            violated: vec![Levels::default(); nodes],
            component: vec![NONE; nodes],
            components: 0,
            reached: vec![reached; nodes],
            searches: 0,
        }
    }

    /// Reports a cycle in `component`, a set of points at `level`, unless it already contains one
    /// that the level forbids.
    fn report(&mut self, component: &[u32], level: Level, violations: &mut Violations) {
        let points = self.graph.points(level);
        let nodes = || component.iter().map(|point| points.node(*point) as usize);
        let known = nodes().fold(Levels::default(), |known, node| known | self.violated[node]);
        if known.contains(level) {
            return;
        }
        self.components += 1;
        nodes().for_each(|node| self.component[node] = self.components);
        let listed_at = violations.with_room_for_cycle(Levels::implying(level) - known);
        let visits_max = if (listed_at & violations.requested).is_empty() {
            VISITS_MAX.min(VISITS_PER_POINT * component.len() as u64)
        } else {
            VISITS_MAX
        };
        let nodes = self.shortest(component, level, self.effort.states() + visits_max);
        let steps = nodes.iter();
        let cycle: Cycle = steps
            .map(|(node, reason)| (self.graph.index(*node), *reason))
            .collect();
        let indices: Vec<u32> = cycle.iter().map(|(index, _)| *index).collect();
        let (kind, mut weakest) = classify(&cycle);
        // Read uncommitted orders only the transactions that are known to have committed, and does
        // not order the branches of a list.
        let log = self.objects.log;
        let is_known = |index: &u32| {
            let mut steps = log.logged_steps(*index).into_iter();
            let is_forked = steps.any(|step| log.versions(step.object).is_forked());
            log.outcome(*index) == OutcomeKind::Ok && !is_forked
        };
        if violations.has_intermediate_read() || !indices.iter().all(is_known) {
            weakest = Level::of(
                weakest.base().max(Base::ReadCommitted),
                weakest.precedence(),
            );
        }
        let forbidding = Levels::implying(weakest);
        for (node, _) in &nodes {
            self.violated[*node as usize] |= forbidding;
        }
        let mut levels = forbidding - known;
        if violations.is_lost_update(&indices) {
            levels = levels - Levels::implying(Level::SnapshotIsolation);
        }
        if !levels.is_empty() {
            violations.push_cycle(&kind, (weakest, levels), |describer| {
                (indices, evidence(self.objects, describer, &cycle))
            });
        }
    }

    /// Returns the shortest cycle of the most severe kind that can be found before the number of
    /// visited nodes reaches `visits_max`.
    fn shortest(&mut self, component: &[u32], level: Level, visits_max: u64) -> Cycle {
        let (points, allowed) = (self.graph.points(level), level.reasons());
        let rest = allowed.without(Reasons::ANTI_DEPENDENCY);
        let (mut starts, mut edges) = (
            self.readers(component, level),
            (allowed.without(rest), allowed),
        );
        if let Some(first) = starts.first().copied() {
            if points.is_split() {
                let single = self.shortest_from(&starts, (edges.0, rest), visits_max, false);
                let is_in_component = |node: u32| self.component[node as usize] == self.components;
                return single.unwrap_or_else(|| {
                    nonadjacent::cycle_from(
                        self.graph,
                        first,
                        allowed,
                        &is_in_component,
                        self.effort,
                    )
                });
            }
        } else {
            let begins = component.iter().filter(|point| points.is_begin(**point));
            starts = begins.map(|point| points.node(*point)).collect();
            starts.retain(|node| self.graph.is_transaction(*node));
            edges = (rest, rest);
        }
        let cycle = self.shortest_from(&starts, edges, visits_max, true);
        cycle.expect("every edge within a strongly connected component is on a cycle")
    }

    /// Returns the shortest cycle that [`CycleSearch::cycle_through`] finds from any of `starts`.
    /// If `is_required` is true, the budget applies only once there is a cycle.
    fn shortest_from(
        &mut self,
        starts: &[u32],
        edges: (Reasons, Reasons),
        visits_max: u64,
        is_required: bool,
    ) -> Option<Cycle> {
        let mut best: Option<Cycle> = None;
        for start in starts {
            let is_required = is_required && best.is_none();
            let bound = best.as_ref().map_or(usize::MAX, Vec::len);
            // No cycle has fewer than two transactions.
            if bound == 2 || !is_required && self.effort.states() >= visits_max {
                break;
            }
            match self.cycle_through(*start, edges, bound, is_required) {
                Ok(found) => best = found.or(best),
                Err(BudgetExhausted) => break,
            }
        }
        best
    }

    /// Returns the transactions that have an `rw` edge within `component`. Those that missed the
    /// oldest write come first, because they are the most likely to be in a short cycle.
    fn readers(&self, component: &[u32], level: Level) -> Vec<u32> {
        let (graph, points) = (self.graph, self.graph.points(level));
        let missing = level
            .reasons()
            .without(Reasons::ANY.without(Reasons::ANTI_DEPENDENCY));
        let oldest_missed = |node: u32| {
            let missed = graph.successors(node).filter(|(to, reason)| {
                reason.intersects(missing) && component.binary_search(&points.end(*to)).is_ok()
            });
            // The successors of a gate are sorted, so the first one is the oldest.
            let oldest = missed.filter_map(|(to, _)| {
                if graph.is_transaction(to) {
                    Some(to)
                } else {
                    graph.successors(to).next().map(|(first, _)| first)
                }
            });
            oldest.min()
        };
        let is_reader = |point: &&u32| points.is_transaction(**point) && points.is_begin(**point);
        let mut readers: Vec<_> = (component.iter().filter(is_reader))
            .filter_map(|point| {
                let node = points.node(*point);
                let missed = oldest_missed(node)?;
                // A gate whose writers are on no cycle leads only to other gates.
                let age = graph
                    .is_transaction(missed)
                    .then(|| i64::from(graph.index(missed)) - i64::from(graph.index(node)));
                Some((age.unwrap_or(i64::MAX), node))
            })
            .collect();
        readers.sort_indirectly(|one| *one);
        readers.into_iter().map(|(_, reader)| reader).collect()
    }

    /// Returns the shortest cycle through `start` that has fewer than `bound` transactions, starts
    /// with an edge in `first`, and continues with edges in `later`. Fails if the budget runs out,
    /// unless `is_required` is true.
    fn cycle_through(
        &mut self,
        start: u32,
        (first, later): (Reasons, Reasons),
        bound: usize,
        is_required: bool,
    ) -> Result<Option<Cycle>, BudgetExhausted> {
        self.searches += 1;
        let bound = u32::try_from(bound).unwrap_or(u32::MAX);
        self.reach(start, NONE, Reasons::ANY, 1);
        // Gates are auxiliary nodes that do not add to the length of a cycle, so they go to the
        // front of the queue.
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            if !self.effort.visit() && !is_required {
                return Err(BudgetExhausted);
            }
            let length = self.reached[node as usize].length;
            let allowed = match node {
                _ if node == start => first,
                _ if self.graph.is_transaction(node) => later,
                _ => Reasons::ANY,
            };
            for (to, reasons) in self.graph.successors(node) {
                if !reasons.intersects(allowed) {
                    continue;
                }
                if to == start {
                    return Ok(Some(self.cycle(node, reasons)));
                }
                let is_transaction = self.graph.is_transaction(to);
                let length = length + u32::from(is_transaction);
                let is_out = self.component[to as usize] != self.components;
                if is_out || length >= bound || self.reached[to as usize].search == self.searches {
                    continue;
                }
                self.reach(to, node, reasons, length);
                if is_transaction {
                    queue.push_back(to);
                } else {
                    queue.push_front(to);
                }
            }
        }
        Ok(None)
    }

    fn reach(&mut self, node: u32, from: u32, reasons: Reasons, length: u32) {
        self.reached[node as usize] = SearchNode {
            search: self.searches,
            from,
            reasons,
            length,
        };
    }

    /// Returns the cycle that consists of the path to `last` and an edge back to the start.
    fn cycle(&self, last: u32, reasons: Reasons) -> Cycle {
        let mut cycle = vec![(last, reasons)];
        let mut at = last;
        while self.reached[at as usize].from != NONE {
            let reached = self.reached[at as usize];
            cycle.push((reached.from, reached.reasons));
            at = reached.from;
        }
        cycle.reverse();
        // The reason for an edge into a gate also applies to the edge out of it.
        cycle.retain(|(node, _)| self.graph.is_transaction(*node));
        cycle
    }
}
