//! Where each node leads, in four bytes an edge.
//!
//! ```text
//!   starts   0     2  3  3        the edges of node 0 begin at 0, those of node 1 at 2
//!   to       1  2  0              one after the other in memory, as a walk reads them
//! ```

use petgraph::Direction;

use super::effort::Effort;

/// Where each node leads, or from where one comes to it.
pub(super) struct Adjacency {
    /// Where the row of each begins; that of the next is where it ends.
    starts: Vec<u32>,
    to: Vec<u32>,
}

/// Takes all edges twice: first to count them, and then to put each into its row.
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
            // Each row is filled from its end, so that its start is where it belongs in the end.
            *start -= 1;
            self.rows.to[*start as usize] = other;
        } else {
            *start += 1;
        }
    }
}

impl Adjacency {
    /// The edges between so many nodes, if there is room for them. `edges` is called twice, and
    /// adds the same each time.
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
        if !effort.hold(rows.size() + size_of::<u32>() * count as usize) || !effort.check_clock() {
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

    /// How many lead to each node.
    pub(super) fn leading(&self) -> Vec<u32> {
        let mut leading = vec![0_u32; self.starts.len() - 1];
        self.to.iter().for_each(|to| leading[*to as usize] += 1);
        leading
    }

    /// In bytes, with what [`Adjacency::leading`] takes.
    pub(super) fn size(&self) -> usize {
        size_of::<u32>() * (2 * self.starts.len() + self.to.len())
    }
}
