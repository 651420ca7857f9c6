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

use super::super::adjacency::EdgeSource;
use super::super::edges::visit_edges;
use super::super::effort::Effort;
use super::super::level::Level;
use super::super::object::ObjectHistories;
use super::super::reason::Reasons;

/// The points of every node: of a transaction, or of a gate that stands for edges.
#[derive(Clone, Copy)]
pub(super) struct Points {
    /// One or two of each.
    width: u32,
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
}

/// What must come before what, whatever else is chosen.
pub(super) struct RequiredEdges<'a, 'h> {
    pub(super) objects: &'a ObjectHistories<'h>,
    pub(super) points: Points,
    pub(super) level: Level,
    pub(super) effort: &'a Effort,
    pub(super) is_forward: bool,
}

impl RequiredEdges<'_, '_> {
    /// How many points there are.
    pub(super) fn count(&self) -> usize {
        let allowed = self.level.reasons();
        let nodes = visit_edges(self.objects, allowed, self.effort, &mut |_, _, _| {});
        nodes * self.points.width as usize
    }
}

impl EdgeSource for RequiredEdges<'_, '_> {
    fn for_each_edge(&self, visit: &mut impl FnMut(u32, u32)) {
        let points = self.points;
        let mut visit = |from, to| match self.is_forward {
            true => visit(from, to),
            false => visit(to, from),
        };
        let allowed = self.level.reasons();
        visit_edges(self.objects, allowed, self.effort, &mut |from, to, why| {
            if !points.are_two() {
                visit(from, to);
            } else if from >= points.gates {
                // A gate hands on what led to it.
                visit(points.begin(from), points.begin(to));
                visit(points.end(from), points.end(to));
            } else if why == Reasons::RW {
                visit(points.begin(from), points.end(to));
            } else {
                visit(points.end(from), points.begin(to));
            }
        });
        if points.are_two() {
            (0..points.gates).for_each(|node| visit(points.begin(node), points.end(node)));
        }
    }
}
