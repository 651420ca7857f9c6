//! Propagates real-time intervals along a partial order.
//!
//! ```text
//!   a  ├───────┤            if a precedes b, then b cannot take effect before a's call,
//!   b ├────────────┤        and a cannot take effect after b's return
//! ```
//!
//! Linearization points that respect both the order and the intervals exist if and only if each
//! operation's earliest point precedes its return. The graph also has *joints*, nodes without an
//! operation, so that ordering `m` operations before `n` others takes `m + n` edges instead of `m ·
//! n`.

use petgraph::algo::{astar, toposort};
use petgraph::graph::{DiGraph, EdgeIndex, NodeIndex};

/// A partial order on nodes with time intervals. The operations are numbered first, followed by the
/// joints, which are auxiliary nodes that only connect operations.
pub(super) struct Precedence {
    /// The weight of a node is the event positions between which it must take effect.
    graph: DiGraph<(u32, u32), ()>,
}

/// The window in which each node can take effect: after the event position `early` and before the
/// event position `late`.
pub(super) struct Windows {
    pub(super) early: Vec<u32>,
    pub(super) late: Vec<u32>,
    /// The position of each node in a topological order.
    pub(super) position: Vec<u32>,
    from: Vec<u32>,
    to: Vec<u32>,
}

impl Windows {
    /// Returns the paths that determine the window of `node`: from the call that sets its lower
    /// bound, and to the return that sets its upper bound.
    pub(super) fn paths(&self, node: u32) -> [Vec<u32>; 2] {
        let mut from: Vec<u32> = walk(&self.from, node).collect();
        from.reverse();
        [from, walk(&self.to, node).collect()]
    }
}

const NONE: u32 = u32::MAX;

impl Precedence {
    pub(super) fn new(calls: &[u32], returns: &[u32]) -> Self {
        let mut graph = DiGraph::with_capacity(calls.len(), 2 * calls.len());
        for (call, ret) in calls.iter().zip(returns) {
            graph.add_node((*call, *ret));
        }
        Precedence { graph }
    }

    /// Adds and returns a joint: an auxiliary node that orders all its predecessors before all its
    /// successors.
    pub(super) fn joint(&mut self) -> u32 {
        number(self.graph.add_node((0, NONE)))
    }

    pub(super) fn put(&mut self, before: u32, after: u32) {
        self.graph.add_edge(before.into(), after.into(), ());
    }

    pub(super) fn len(&self) -> usize {
        self.graph.edge_count()
    }

    /// Keeps only the first `edges` edges.
    pub(super) fn truncate(&mut self, edges: usize) {
        // Removing the newest edge takes constant time, and renumbers no other.
        for edge in (edges..self.len()).rev() {
            self.graph.remove_edge(EdgeIndex::new(edge));
        }
    }

    /// Computes the window of every node.
    ///
    /// # Errors
    /// A cycle, or a path from a node that is called too late to one that returns too early.
    pub(super) fn windows(&self) -> Result<Windows, Vec<u32>> {
        let graph = &self.graph;
        let order = toposort(graph, None).map_err(|cycle| self.cycle(cycle.node_id()))?;
        let (mut early, mut late): (Vec<u32>, Vec<u32>) = graph.node_weights().copied().unzip();
        let (mut from, mut to) = (vec![NONE; early.len()], vec![NONE; early.len()]);
        let mut position = vec![0; early.len()];
        for (at, node) in (0..).zip(&order) {
            position[node.index()] = at;
            for after in graph.neighbors(*node) {
                if early[node.index()] > early[after.index()] {
                    early[after.index()] = early[node.index()];
                    from[after.index()] = number(*node);
                }
            }
        }
        for node in order.iter().rev() {
            for after in graph.neighbors(*node) {
                if late[after.index()] < late[node.index()] {
                    late[node.index()] = late[after.index()];
                    to[node.index()] = number(after);
                }
            }
        }
        if let Some(node) = (order.iter()).find(|node| early[node.index()] >= late[node.index()]) {
            let mut path: Vec<u32> = walk(&from, number(*node)).collect();
            path.reverse();
            path.extend(walk(&to, number(*node)).skip(1));
            return Err(path);
        }
        Ok(Windows {
            early,
            late,
            position,
            from,
            to,
        })
    }

    /// Returns a shortest cycle through `start`, which must be on one.
    fn cycle(&self, start: NodeIndex) -> Vec<u32> {
        let closes = |node| self.graph.contains_edge(node, start);
        let found = astar(&self.graph, start, closes, |_| 1_u32, |_| 0);
        let (_, path) = found.expect("the node is on a cycle");
        path.into_iter().map(number).collect()
    }
}

fn number(node: NodeIndex) -> u32 {
    u32::try_from(node.index()).expect("nodes are 32 bits")
}

/// Follows `links` from the node `from` until one is missing.
fn walk(links: &[u32], from: u32) -> impl Iterator<Item = u32> + '_ {
    std::iter::successors(Some(from), |node| {
        Some(links[*node as usize]).filter(|next| *next != NONE)
    })
}
