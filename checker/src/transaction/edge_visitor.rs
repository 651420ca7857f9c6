//! The receiver of the edges that the dependency rules derive.
//!
//! The nodes are the transactions, numbered by their log indices, followed by *gates*. A gate is an
//! auxiliary node that represents an edge from each of its predecessors to each of its successors:
//!
//! ```text
//!   R1 ──rw──┐        ┌──▶ W1
//!   R2 ──rw──┤▶ gate ─┤              5 edges instead of 6, or 1,000 instead of 250,000
//!   R3 ──rw──┘        └──▶ W2
//! ```
//!
//! All edges into and out of a gate have the same reason.

use super::reason::Reasons;

/// Passes edges to a callback, and assigns node numbers to gates.
pub(super) struct EdgeVisitor<'l> {
    nodes: u32,
    allowed: Reasons,
    visit: &'l mut dyn FnMut(u32, u32, Reasons),
}

impl<'l> EdgeVisitor<'l> {
    /// Creates a visitor for `transactions` transactions that passes on only `allowed` edges.
    pub(super) fn new(
        transactions: u32,
        allowed: Reasons,
        visit: &'l mut dyn FnMut(u32, u32, Reasons),
    ) -> Self {
        EdgeVisitor {
            nodes: transactions,
            allowed,
            visit,
        }
    }

    /// Returns the number of transactions and gates so far.
    pub(super) fn node_count(&self) -> usize {
        self.nodes as usize
    }

    /// Returns true if edges with any of the reasons in `reasons` are passed on.
    pub(super) fn wants(&self, reasons: Reasons) -> bool {
        self.allowed.intersects(reasons)
    }

    /// Creates and returns a gate: an auxiliary node that stands for an edge from each of its
    /// predecessors to each of its successors.
    pub(super) fn gate(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    pub(super) fn connect(&mut self, from: u32, to: u32, reasons: Reasons) {
        if from != to && reasons.intersects(self.allowed) {
            (self.visit)(from, to, reasons);
        }
    }

    /// Adds an `rw` edge from each of `readers` to each of `writers`, except for self-loops.
    ///
    /// Both slices must be sorted and free of duplicates.
    pub(super) fn connect_missed(&mut self, readers: &[u32], writers: &[u32]) {
        if readers.len() <= 1 || writers.len() <= 1 {
            for reader in readers {
                self.connect_each(*reader, writers, Reasons::RW);
            }
            return;
        }
        // A node that is in both slices must not reach itself through the gate.
        let is_both = |reader: &&u32| writers.binary_search(reader).is_ok();
        let gate = self.gate();
        for reader in readers.iter().filter(|reader| !is_both(reader)) {
            self.connect(*reader, gate, Reasons::RW);
        }
        self.connect_each(gate, writers, Reasons::RW);
        // Any two such nodes precede each other. One cycle through each of them is sufficient.
        let mut both = readers.iter().filter(is_both);
        if let Some(first) = both.next() {
            self.connect_each(*first, writers, Reasons::RW);
            both.for_each(|other| self.connect(*other, *first, Reasons::RW));
        }
    }

    pub(super) fn connect_each(&mut self, from: u32, to: &[u32], reasons: Reasons) {
        to.iter().for_each(|to| self.connect(from, *to, reasons));
    }
}
