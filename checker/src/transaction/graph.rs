//! The dependencies between the transactions that are on a cycle, at five bytes per edge.
//!
//! The graph contains only the nodes that [`peel`](super::peel) leaves. They are renumbered in
//! their original order, so transactions come before gates.

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};

use super::adjacency::Adjacency;
use super::components::components;
use super::edges::visit_edges;
use super::effort::Effort;
use super::level::Level;
use super::object::{NONE, ObjectHistories};
use super::points::Points;
use super::reason::Reasons;
use crate::indirect::SortIndirectly;

/// The largest graph that is copied into petgraph. The copy makes a search up to twice as slow.
const COPIED_NODES_MAX: usize = 10_000;
/// The bytes that petgraph needs for one edge.
const EDGE_BYTES: usize = 4 * size_of::<u32>();
/// The bytes that petgraph needs for one point, if that is a component of its own.
const POINT_BYTES: usize = 4 * size_of::<u32>() + 2 * size_of::<Vec<u32>>();

/// An edge in the row of its source. Two nodes have one edge for each reason.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(C, packed)]
struct Edge {
    to: u32,
    reason: Reasons,
}

/// The dependency graph, with the reason for each edge.
pub(super) struct Graph {
    /// The log index of each node that is a transaction.
    indices: Vec<u32>,
    rows: Adjacency<Edge>,
}

impl Graph {
    /// Builds the graph of the `remaining` nodes, or returns `None` if the budget runs out.
    pub(super) fn of(
        objects: &ObjectHistories<'_>,
        remaining: &[bool],
        effort: &Effort,
    ) -> Option<Self> {
        let is_remaining = |node: &u32| remaining[*node as usize];
        let (mut numbers, mut nodes) = (vec![NONE; remaining.len()], 0);
        for node in (0..).take(remaining.len()).filter(is_remaining) {
            numbers[node as usize] = nodes;
            nodes += 1;
        }
        let mut rows = Adjacency::gather(nodes as usize, effort, |rows| {
            visit_edges(objects, Reasons::ANY, effort, &mut |from, to, reason| {
                let [from, to] = [from, to].map(|node| numbers[node as usize]);
                if from != NONE && to != NONE {
                    rows.add(from, Edge { to, reason });
                }
            });
        })?;
        rows.sort_rows();
        let indices = objects.log.indices().filter(is_remaining).collect();
        Some(Graph { indices, rows })
    }

    pub(super) fn is_transaction(&self, node: u32) -> bool {
        (node as usize) < self.indices.len()
    }

    /// Returns the log index of the transaction `node`.
    pub(super) fn index(&self, node: u32) -> u32 {
        self.indices[node as usize]
    }

    pub(super) fn node_count(&self) -> usize {
        self.rows.node_count()
    }

    /// Returns the size in bytes that was reserved for the graph.
    pub(super) fn size(&self) -> usize {
        self.rows.size()
    }

    /// Returns the edges from `node`, ordered by target and then from the most severe reason.
    pub(super) fn successors(&self, node: u32) -> impl Iterator<Item = (u32, Reasons)> + '_ {
        let edges = self.rows.row(node).iter();
        edges.map(|edge| (edge.to, edge.reason))
    }

    /// Returns the points of the nodes at `level`.
    pub(super) fn points(&self, level: Level) -> Points {
        let transactions = u32::try_from(self.indices.len()).expect("nodes are numbered by u32");
        Points::of(level, transactions)
    }

    /// Returns the strongly connected components of the points at `level`, or `None` if the budget
    /// runs out. Each contains a cycle that the level forbids.
    pub(super) fn components(&self, level: Level, effort: &Effort) -> Option<Vec<Vec<u32>>> {
        if self.node_count() > COPIED_NODES_MAX {
            self.components_in_place(level, effort)
        } else {
            self.components_of_copy(level, effort)
        }
    }

    fn components_of_copy(&self, level: Level, effort: &Effort) -> Option<Vec<Vec<u32>>> {
        let (points, allowed) = (self.points(level), level.reasons());
        let edges = || {
            let rows = (0..).take(self.node_count()).map(|node| {
                let edges = self.successors(node);
                let edges = edges.filter(|(_, reason)| reason.intersects(allowed));
                edges.map(move |(to, reason)| points.edge(node, to, reason))
            });
            let all = (0..).take(points.count(self.node_count()));
            let begins = all.filter(|point| !points.is_end(*point));
            let spans = begins.map(|point| (point, points.end(points.node(point))));
            rows.flatten().chain(spans)
        };
        let (nodes, count) = (points.count(self.node_count()), edges().count());
        let bytes = nodes * POINT_BYTES + count * EDGE_BYTES;
        if !effort.reserve(bytes) {
            return None;
        }
        let mut graph = DiGraph::<(), ()>::with_capacity(nodes, count);
        graph.extend_with_edges(edges());
        let number = |point: NodeIndex| u32::try_from(point.index()).expect("points are u32");
        let mut found: Vec<Vec<u32>> = Vec::new();
        for component in kosaraju_scc(&graph).into_iter().filter(|it| it.len() > 1) {
            let mut component = Vec::from_iter(component.into_iter().map(number));
            component.sort_unstable();
            found.push(component);
        }
        found.sort_indirectly(|component| component[0]);
        effort.release(bytes);
        effort.check_clock().then_some(found)
    }

    fn components_in_place(&self, level: Level, effort: &Effort) -> Option<Vec<Vec<u32>>> {
        let (points, allowed) = (self.points(level), level.reasons());
        components(points.count(self.node_count()), effort, |point, cursor| {
            let node = points.node(point);
            let row = self.rows.row(node);
            while let Some(edge) = row.get(*cursor as usize) {
                *cursor += 1;
                let (from, to) = points.edge(node, edge.to, edge.reason);
                if from == point && edge.reason.intersects(allowed) {
                    return Some(to);
                }
            }
            // The last edge of a begin point leads to its end point.
            *cursor += 1;
            (*cursor as usize == row.len() + 1 && !points.is_end(point)).then(|| points.end(node))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budget;
    use proptest::prelude::*;

    const NODES: u32 = 12;
    const REASONS: [Reasons; 5] = [
        Reasons::WW,
        Reasons::WR,
        Reasons::RW,
        Reasons::PROCESS,
        Reasons::TIME,
    ];

    proptest! {
        #[test]
        fn both_searches_find_the_same_components(
            edges in prop::collection::vec((0..NODES, 0..NODES, 0..REASONS.len()), 0..40),
            transactions in 0..=NODES,
        ) {
            let effort = Effort::new(Budget::default());
            let rows = Adjacency::gather(NODES as usize, &effort, |rows| {
                for &(from, to, reason) in &edges {
                    rows.add(from, Edge { to, reason: REASONS[reason] });
                }
            });
            let graph = Graph { indices: (0..transactions).collect(), rows: rows.unwrap() };
            for &(_, level) in Level::NAMED {
                let expected = graph.components_of_copy(level, &effort).unwrap();
                prop_assert_eq!(graph.components_in_place(level, &effort), Some(expected));
            }
        }
    }
}
