//! Adjacency lists in compressed sparse row form, at four bytes per edge.
//!
//! ```text
//!   starts   0     2  3  3        the edges of node 0 start at 0, and those of node 1 at 2
//!   to       1  2  0              contiguous in memory, in the order that a traversal reads them
//! ```

use petgraph::Direction;

use super::effort::Effort;

/// The successors or the predecessors of each node, depending on the direction that it was built
/// for.
pub(super) struct Adjacency {
    /// The offset in `to` of each node's row. A row ends at the start of the next.
    starts: Vec<u32>,
    to: Vec<u32>,
}

/// Builds an [`Adjacency`] in two passes over the edges: one to count them, and one to fill the
/// rows.
pub(super) struct RowWriter {
    rows: Adjacency,
    direction: Direction,
    is_counted: bool,
}

impl RowWriter {
    #[inline]
    pub(super) fn add(&mut self, from: u32, to: u32) {
        let (row, other) = match self.direction {
            Direction::Outgoing => (from, to),
            Direction::Incoming => (to, from),
        };
        let start = &mut self.rows.starts[row as usize];
        if self.is_counted {
            // Rows are filled backward, so that `start` ends up at the start of its row.
            *start -= 1;
            self.rows.to[*start as usize] = other;
        } else {
            *start += 1;
        }
    }
}

impl Adjacency {
    /// Builds the adjacency lists of `nodes` nodes, or returns `None` if the budget runs out.
    /// `edges` is called twice, and must add the same edges both times.
    pub(super) fn gather(
        nodes: usize,
        direction: Direction,
        effort: &Effort,
        edges: impl Fn(&mut RowWriter),
    ) -> Option<Self> {
        let (starts, to) = (vec![0; nodes + 1], Vec::new());
        let mut writer = RowWriter {
            rows: Adjacency { starts, to },
            direction,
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
        if !effort.reserve(rows.size() + size_of::<u32>() * count as usize) || !effort.check_clock()
        {
            return None;
        }
        rows.to = vec![0; count as usize];
        writer.is_counted = true;
        edges(&mut writer);
        effort.check_clock().then_some(writer.rows)
    }

    pub(super) fn row(&self, node: u32) -> &[u32] {
        let [from, to] = [node as usize, node as usize + 1].map(|at| self.starts[at] as usize);
        &self.to[from..to]
    }

    /// Returns the number of rows that contain each node.
    pub(super) fn in_degrees(&self) -> Vec<u32> {
        let mut in_degrees = vec![0_u32; self.starts.len() - 1];
        self.to.iter().for_each(|to| in_degrees[*to as usize] += 1);
        in_degrees
    }

    /// Returns the size in bytes, including the vector that [`Adjacency::in_degrees`] allocates.
    pub(super) fn size(&self) -> usize {
        size_of::<u32>() * (2 * self.starts.len() + self.to.len())
    }
}
