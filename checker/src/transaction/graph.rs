//! The dependency graph, in a petgraph representation that scales to millions of edges.
//!
//! ```text
//!   rows      0     2  3  3        node 0 has edges 0 and 1, and node 1 has edge 2
//!   columns   1  2  0              contiguous in memory, in the order that a traversal reads them
//!   weights   ww rw wr|ww          all reasons for one edge, in one byte
//! ```
//!
//! The graph has one [`Csr`] for each direction, because some of petgraph's algorithms traverse
//! edges backward. A [`Subgraph`] presents a subset of the edges to those algorithms. Use only the
//! iterative ones: a chain of a million transactions must not overflow the stack.
//!
//! The graph contains only the nodes that may be in a cycle ([`peel`](super::peel)). They are
//! renumbered in their original order, so transactions come before gates.

use std::slice;

use petgraph::Directed;
use petgraph::Direction;
use petgraph::algo::kosaraju_scc;
use petgraph::csr::Csr;
use petgraph::visit::{
    GraphBase, GraphRef, IntoNeighbors, IntoNeighborsDirected, IntoNodeIdentifiers, Visitable,
};
use rayon::slice::ParallelSliceMut;

use super::edges::visit_edges;
use super::effort::Effort;
use super::object::{NONE, ObjectHistories};
use super::reason::Reasons;

type ReasonRows = Csr<(), Reasons, Directed, u32>;

/// The bytes that one edge needs in the sort buffer and in the graph.
const EDGE_BYTES: usize = size_of::<(u32, u32, Reasons)>() + 2 * (4 + 1);
/// The bytes that one node needs in the graph and during its construction.
const NODE_BYTES: usize = 2 * size_of::<usize>() + 2 * size_of::<u32>();

fn rows(edges: &[(u32, u32, Reasons)], nodes: u32) -> ReasonRows {
    let mut rows = ReasonRows::from_sorted_edges(edges).expect("the edges are sorted and unique");
    for _ in rows.node_count()..nodes as usize {
        rows.add_node(());
    }
    rows
}

/// The dependencies between the transactions that may be in a cycle.
pub(super) struct Graph {
    /// The log index of each node. The indices of gates are greater than those of all transactions.
    indices: Vec<u32>,
    /// The number of nodes that are transactions rather than gates.
    transactions: u32,
    forward: ReasonRows,
    backward: ReasonRows,
}

impl Graph {
    /// Builds the graph of the `remaining` nodes, or returns `None` if the budget runs out.
    pub(super) fn of(
        objects: &ObjectHistories<'_>,
        remaining: &[bool],
        effort: &Effort,
    ) -> Option<Self> {
        let is_remaining = |node: &u32| remaining[*node as usize];
        let nodes = u32::try_from(remaining.len()).expect("nodes are numbered by u32");
        let indices: Vec<u32> = (0..nodes).filter(is_remaining).collect();
        let mut numbers = vec![NONE; remaining.len()];
        for (number, index) in (0..).zip(&indices) {
            numbers[*index as usize] = number;
        }
        let mut all = Vec::new();
        visit_edges(objects, Reasons::ANY, effort, &mut |from, to, reasons| {
            let [from, to] = [from, to].map(|node| numbers[node as usize]);
            if from != NONE && to != NONE {
                effort.reserve(EDGE_BYTES);
                all.push((from, to, reasons));
            }
        });
        if !effort.reserve(NODE_BYTES * indices.len()) || !effort.check_clock() {
            return None;
        }
        all.par_sort_unstable_by_key(|(from, to, _)| (*from, *to));
        all.dedup_by(|next, kept| {
            let is_same = (next.0, next.1) == (kept.0, kept.1);
            if is_same {
                kept.2 = kept.2.and(next.2);
            }
            is_same
        });
        let count = u32::try_from(indices.len()).expect("nodes are numbered by u32");
        let forward = rows(&all, count);
        all.iter_mut()
            .for_each(|(from, to, _)| (*from, *to) = (*to, *from));
        all.par_sort_unstable_by_key(|(to, from, _)| (*to, *from));
        let gates = objects.log.indices().end;
        let transactions = indices.partition_point(|index| *index < gates);
        Some(Graph {
            transactions: u32::try_from(transactions).expect("nodes are numbered by u32"),
            indices,
            forward,
            backward: rows(&all, count),
        })
    }

    pub(super) fn is_transaction(&self, node: u32) -> bool {
        node < self.transactions
    }

    /// Returns the log index of the transaction `node`.
    pub(super) fn index(&self, node: u32) -> u32 {
        self.indices[node as usize]
    }

    pub(super) fn node_count(&self) -> usize {
        self.forward.node_count()
    }

    /// Returns the successors of `node`, each with the reasons for the edge.
    pub(super) fn successors(&self, node: u32) -> impl Iterator<Item = (u32, Reasons)> + '_ {
        let to = self.forward.neighbors_slice(node).iter().copied();
        to.zip(self.forward.edges_slice(node).iter().copied())
    }
}

/// A view of a subset of a graph's nodes and edges.
#[derive(Clone, Copy)]
pub(super) struct Subgraph<'g> {
    pub(super) graph: &'g Graph,
    pub(super) nodes: &'g [u32],
    /// The view includes only edges that have one of these reasons.
    pub(super) allowed: Reasons,
    /// The component of each node. Unless this is empty, the view excludes edges between
    /// components.
    pub(super) component: &'g [u32],
    /// The budget of the analysis. Once it is exhausted, the view has no edges, which ends any
    /// traversal quickly.
    pub(super) effort: &'g Effort,
}

impl Subgraph<'_> {
    /// Returns the strongly connected components that have more than one node, each sorted, or
    /// `None` if the budget runs out.
    pub(super) fn components(self) -> Option<Vec<Vec<u32>>> {
        let mut components = kosaraju_scc(self);
        components.retain(|component| component.len() > 1);
        for component in &mut components {
            component.sort_unstable();
        }
        components.sort_unstable();
        (!self.effort.is_exhausted()).then_some(components)
    }

    /// Returns true if both nodes are in the same component, or the view ignores components.
    fn joins(&self, from: u32, to: u32) -> bool {
        let component = |node: u32| self.component.get(node as usize).copied();
        match (component(from), component(to)) {
            (Some(from), Some(to)) => from == to && from != NONE,
            _ => true,
        }
    }
}

impl GraphBase for Subgraph<'_> {
    type EdgeId = usize;
    type NodeId = u32;
}

impl GraphRef for Subgraph<'_> {}

impl Visitable for Subgraph<'_> {
    type Map = <ReasonRows as Visitable>::Map;

    fn visit_map(&self) -> Self::Map {
        self.graph.forward.visit_map()
    }

    fn reset_map(&self, map: &mut Self::Map) {
        self.graph.forward.reset_map(map);
    }
}

impl<'g> IntoNodeIdentifiers for Subgraph<'g> {
    type NodeIdentifiers = std::iter::Copied<slice::Iter<'g, u32>>;

    fn node_identifiers(self) -> Self::NodeIdentifiers {
        self.nodes.iter().copied()
    }
}

impl<'g> IntoNeighbors for Subgraph<'g> {
    type Neighbors = Neighbors<'g>;

    fn neighbors(self, node: u32) -> Neighbors<'g> {
        self.neighbors_directed(node, Direction::Outgoing)
    }
}

impl<'g> IntoNeighborsDirected for Subgraph<'g> {
    type NeighborsDirected = Neighbors<'g>;

    fn neighbors_directed(self, node: u32, direction: Direction) -> Neighbors<'g> {
        let rows = match direction {
            Direction::Outgoing => &self.graph.forward,
            Direction::Incoming => &self.graph.backward,
        };
        let (nodes, reasons) = if self.effort.tick() {
            (rows.neighbors_slice(node), rows.edges_slice(node))
        } else {
            (&[][..], &[][..])
        };
        Neighbors {
            view: self,
            node,
            edges: nodes.iter().zip(reasons),
        }
    }
}

/// An iterator over the neighbors of a node in a [`Subgraph`].
pub(super) struct Neighbors<'g> {
    view: Subgraph<'g>,
    node: u32,
    edges: std::iter::Zip<slice::Iter<'g, u32>, slice::Iter<'g, Reasons>>,
}

impl Iterator for Neighbors<'_> {
    type Item = u32;

    fn next(&mut self) -> Option<u32> {
        let (view, node) = (self.view, self.node);
        let edge = self
            .edges
            .find(|(to, reasons)| reasons.intersects(view.allowed) && view.joins(node, **to));
        edge.map(|(to, _)| *to)
    }
}
