//! Adjacency lists in compressed sparse row form, at four bytes per edge.
//!
//! ```text
//!   starts   0     2  3  3        the edges of node 0 start at 0, and those of node 1 at 2
//!   to       1  2  0              contiguous in memory, in the order that a traversal reads them
//! ```

use super::effort::Effort;

/// A row of entries for each node, such as its successors.
pub(super) struct Adjacency<E = u32> {
    /// The offset in `to` of each node's row. A row ends at the start of the next.
    starts: Vec<u32>,
    to: Vec<E>,
}

/// Builds an [`Adjacency`] in two passes over the edges: one to count them, and one to fill the
/// rows.
pub(super) struct RowWriter<E = u32> {
    rows: Adjacency<E>,
    is_counted: bool,
}

impl<E> RowWriter<E> {
    #[inline]
    pub(super) fn add(&mut self, row: u32, entry: E) {
        let start = &mut self.rows.starts[row as usize];
        if self.is_counted {
            // Rows are filled backward, so that `start` ends up at the start of its row.
            *start -= 1;
            self.rows.to[*start as usize] = entry;
        } else {
            *start += 1;
        }
    }
}

impl<E: Copy + Default + Ord> Adjacency<E> {
    /// Builds the adjacency lists of `nodes` nodes, or returns `None` if the budget runs out.
    /// `edges` is called twice, and must add the same edges both times.
    pub(super) fn gather(
        nodes: usize,
        effort: &Effort,
        edges: impl Fn(&mut RowWriter<E>),
    ) -> Option<Self> {
        // Once the budget has run out, `nodes` may not include all gates.
        if effort.is_exhausted() {
            return None;
        }
        let (starts, to) = (vec![0; nodes + 1], Vec::new());
        let mut writer = RowWriter {
            rows: Adjacency { starts, to },
            is_counted: false,
        };
        edges(&mut writer);
        let rows = &mut writer.rows;
        let mut count = 0_u32;
        for start in &mut rows.starts {
            count = count
                .checked_add(*start)
                .expect("there are fewer than 2^32 edges");
            *start = count;
        }
        if !effort.reserve(rows.size() + size_of::<E>() * count as usize) || !effort.check_clock() {
            return None;
        }
        rows.to = vec![E::default(); count as usize];
        writer.is_counted = true;
        edges(&mut writer);
        effort.check_clock().then_some(writer.rows)
    }

    pub(super) fn row(&self, node: u32) -> &[E] {
        let [from, to] = [node as usize, node as usize + 1].map(|at| self.starts[at] as usize);
        &self.to[from..to]
    }

    pub(super) fn sort_rows(&mut self) {
        for [from, to] in self.starts.array_windows() {
            self.to[*from as usize..*to as usize].sort_unstable();
        }
    }

    pub(super) fn node_count(&self) -> usize {
        self.starts.len() - 1
    }

    pub(super) fn edge_count(&self) -> usize {
        self.to.len()
    }

    /// Returns the size in bytes, including the vector that [`Adjacency::in_degrees`] allocates.
    pub(super) fn size(&self) -> usize {
        size_of::<u32>() * 2 * self.starts.len() + size_of::<E>() * self.to.len()
    }
}

impl Adjacency {
    /// Returns the number of rows that contain each node.
    pub(super) fn in_degrees(&self) -> Vec<u32> {
        let mut in_degrees = vec![0_u32; self.node_count()];
        self.to.iter().for_each(|to| in_degrees[*to as usize] += 1);
        in_degrees
    }

    /// Returns the predecessors of each node, or `None` if the budget runs out.
    pub(super) fn reversed(&self, effort: &Effort) -> Option<Self> {
        Adjacency::gather(self.node_count(), effort, |rows| {
            for from in (0..).take(self.node_count()) {
                self.row(from).iter().for_each(|to| rows.add(*to, from));
            }
        })
    }
}
