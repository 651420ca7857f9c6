//! The points at which transactions read and write. A level holds only if they can be ordered.
//!
//! ```text
//!   serializable          T1 ●         reads and writes at one point
//!   snapshot isolation    T1 ●───●     reads at its begin point, and writes at its end point
//!
//!   wr, ww   T1 ●───●─▶●───● T2        T1 wrote before T2 began; likewise process and real time
//!   rw       T1 ●─────────▶● T2        T1 read before T2 wrote
//! ```
//!
//! The second form is snapshot isolation as defined by Crooks et al. 2017. Each state of their
//! execution corresponds to the interval between two end points. An `rw` edge leads from a begin
//! point to an end point, so these points form a cycle exactly if the transactions form a cycle in
//! which no two `rw` edges are adjacent. A gate is always a single point.

use super::level::{Base, Level};
use super::reason::Reasons;

/// The mapping between graph nodes (transactions or gates) and points.
#[derive(Clone, Copy)]
pub(super) struct Points {
    /// The number of transactions, which is also the node number of the first gate.
    transactions: u32,
    /// The number of nodes that have two points: all transactions, or none.
    split: u32,
}

impl Points {
    pub(super) fn of(level: Level, transactions: u32) -> Self {
        let is_split = level.base() == Base::SnapshotIsolation;
        Points {
            transactions,
            split: if is_split { transactions } else { 0 },
        }
    }

    /// Returns the number of points in a graph with `nodes` nodes.
    pub(super) fn count(self, nodes: usize) -> usize {
        nodes + self.split as usize
    }

    pub(super) fn begin(self, node: u32) -> u32 {
        node + node.min(self.split)
    }

    pub(super) fn end(self, node: u32) -> u32 {
        self.begin(node + 1) - 1
    }

    pub(super) fn node(self, point: u32) -> u32 {
        point - point.div_ceil(2).min(self.split)
    }

    pub(super) fn is_begin(self, point: u32) -> bool {
        self.begin(self.node(point)) == point
    }

    pub(super) fn is_end(self, point: u32) -> bool {
        self.end(self.node(point)) == point
    }

    pub(super) fn is_transaction(self, point: u32) -> bool {
        self.node(point) < self.transactions
    }

    /// Returns true if each transaction has separate begin and end points.
    pub(super) fn is_split(self) -> bool {
        self.split > 0
    }

    /// Returns the edge between points that corresponds to an edge between two nodes.
    pub(super) fn edge(self, from: u32, to: u32, reason: Reasons) -> (u32, u32) {
        if reason.intersects(Reasons::ANTI_DEPENDENCY) {
            (self.begin(from), self.end(to))
        } else {
            (self.end(from), self.begin(to))
        }
    }

    /// Returns the edge from the begin point to the end point of each node that has both.
    pub(super) fn inner_edges(self) -> impl Iterator<Item = (u32, u32)> {
        (0..self.split).map(move |node| (self.begin(node), self.end(node)))
    }
}
