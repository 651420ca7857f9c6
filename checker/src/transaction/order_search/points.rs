//! When transactions read and write, as points that an order has to put one after the other.
//!
//! ```text
//!   serializable          T1 ●         all at once
//!   snapshot isolation    T1 ●───●     begins: reads all it reads · ends: writes all it writes
//!
//!   wr, ww   T1 ●───●─▶●───● T2        it wrote before the other began
//!   rw       T1 ●─────────▶● T2        it read before the other wrote
//! ```
//!
//! The second is snapshot isolation as Crooks and others 2017 have it, each state of their
//! execution being what lies between two ends.

use super::super::adjacency::RowWriter;
use super::super::level::Level;
use super::super::object::ObjectHistories;
use super::super::reason::Reasons;

/// The points of every node: of a transaction, or of a gate that stands for edges.
#[derive(Clone, Copy)]
pub(super) struct Points {
    /// One or two of each.
    pub(super) width: u32,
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

    /// True where a transaction begins before it ends.
    pub(super) fn are_two(self) -> bool {
        self.width == 2
    }

    /// Adds what an edge between two nodes asks of their points.
    pub(super) fn connect(self, from: u32, to: u32, why: Reasons, rows: &mut RowWriter) {
        if !self.are_two() {
            rows.add(from, to);
        } else if from >= self.gates {
            // A gate hands on what led to it.
            rows.add(self.begin(from), self.begin(to));
            rows.add(self.end(from), self.end(to));
        } else if why == Reasons::RW {
            rows.add(self.begin(from), self.end(to));
        } else {
            rows.add(self.end(from), self.begin(to));
        }
    }

    /// Adds that each transaction begins before it ends.
    pub(super) fn connect_ends(self, rows: &mut RowWriter) {
        if self.are_two() {
            (0..self.gates).for_each(|node| rows.add(self.begin(node), self.end(node)));
        }
    }
}
