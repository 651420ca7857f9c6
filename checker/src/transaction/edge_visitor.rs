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

    /// Adds an edge from each node in `before` to each node in `after`, except for self-loops.
    ///
    /// Both slices must be sorted and free of duplicates.
    pub(super) fn connect_all(&mut self, before: &[(u32, Reasons)], after: &[u32]) {
        if before.len() <= 1 || after.len() <= 1 {
            for (from, reasons) in before {
                after
                    .iter()
                    .for_each(|to| self.connect(*from, *to, *reasons));
            }
            return;
        }
        // A node that is in both slices must not reach itself through the gate.
        let is_both = |from: u32| after.binary_search(&from).is_ok();
        let both: Vec<_> = before.iter().filter(|(from, _)| is_both(*from)).collect();
        let gate = self.gate();
        for (from, reasons) in before.iter().filter(|(from, _)| !is_both(*from)) {
            self.connect(*from, gate, *reasons);
        }
        for to in after {
            self.connect(gate, *to, Reasons::ANY);
        }
        // Any two such nodes precede each other. One cycle through each of them is sufficient.
        if let Some((first, reasons)) = both.first() {
            after
                .iter()
                .for_each(|to| self.connect(*first, *to, *reasons));
        }
        for (other, reasons) in both.iter().skip(1) {
            self.connect(*other, both[0].0, *reasons);
        }
    }
}
