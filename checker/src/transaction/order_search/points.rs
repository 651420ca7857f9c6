//! The points at which transactions read and write. The search puts these points in order.
//!
//! ```text
//!   serializable          T1 ●         reads and writes at one point
//!   snapshot isolation    T1 ●───●     reads at its begin point, and writes at its end point
//!
//!   wr, ww   T1 ●───●─▶●───● T2        T1 wrote before T2 began
//!   rw       T1 ●─────────▶● T2        T1 read before T2 wrote
//! ```
//!
//! The second form is snapshot isolation as defined by Crooks et al. 2017. Each state of their
//! execution corresponds to the interval between two end points.

use super::super::adjacency::RowWriter;
use super::super::level::Level;
use super::super::object::ObjectHistories;
use super::super::reason::Reasons;

/// The mapping between graph nodes (transactions or gates) and points, the instants at which they
/// read and write.
#[derive(Clone, Copy)]
pub(super) struct Points {
    /// The number of points per node: 1 or 2.
    pub(super) width: u32,
    /// The node number of the first gate.
    gates: u32,
}

impl Points {
    pub(super) fn of(level: Level, objects: &ObjectHistories<'_>) -> Self {
        Points {
            width: if level < Level::RepeatableRead { 2 } else { 1 },
            gates: objects.log.indices().end,
        }
    }

    pub(super) fn begin(self, node: u32) -> u32 {
        node * self.width
    }

    pub(super) fn end(self, node: u32) -> u32 {
        node * self.width + self.width - 1
    }

    pub(super) fn node(self, point: u32) -> u32 {
        point / self.width
    }

    pub(super) fn is_begin(self, point: u32) -> bool {
        point.is_multiple_of(self.width)
    }

    pub(super) fn is_end(self, point: u32) -> bool {
        (point + 1).is_multiple_of(self.width)
    }

    pub(super) fn is_transaction(self, point: u32) -> bool {
        self.node(point) < self.gates
    }

    /// Returns true if each transaction has separate begin and end points.
    pub(super) fn is_split(self) -> bool {
        self.width == 2
    }

    /// Adds the edges between points that correspond to an edge between the nodes `from` and `to`.
    pub(super) fn connect(self, from: u32, to: u32, reasons: Reasons, rows: &mut RowWriter) {
        if !self.is_split() {
            rows.add(from, to);
        } else if from >= self.gates {
            // A gate preserves whether its incoming edge led to a begin point or to an end point.
            rows.add(self.begin(from), self.begin(to));
            rows.add(self.end(from), self.end(to));
        } else if reasons == Reasons::RW {
            rows.add(self.begin(from), self.end(to));
        } else {
            rows.add(self.end(from), self.begin(to));
        }
    }

    /// Adds an edge from the begin point of each transaction to its end point.
    pub(super) fn connect_ends(self, rows: &mut RowWriter) {
        if self.is_split() {
            (0..self.gates).for_each(|node| rows.add(self.begin(node), self.end(node)));
        }
    }
}
