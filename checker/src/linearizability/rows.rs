//! Numbers grouped by row, in two vectors however many rows there are (compressed sparse rows).
//!
//! ```text
//!   pairs    (1, 7) (0, 5) (1, 9)        begins   0  1     3
//!                                        items    5  7  9
//! ```

/// For each row its items, in the order in which they were given.
pub(super) struct Rows {
    /// Where each row begins in `items`, and the end.
    begins: Vec<u32>,
    items: Vec<u32>,
}

impl Rows {
    /// So many rows, from pairs of a row and an item.
    pub(super) fn new(count: usize, pairs: impl Iterator<Item = (u32, u32)> + Clone) -> Self {
        let mut begins = vec![0_u32; count + 1];
        for (row, _) in pairs.clone() {
            begins[row as usize + 1] += 1;
        }
        for row in 0..count {
            begins[row + 1] += begins[row];
        }
        let mut next = begins.clone();
        let mut items = vec![0; begins[count] as usize];
        for (row, item) in pairs {
            items[next[row as usize] as usize] = item;
            next[row as usize] += 1;
        }
        Rows { begins, items }
    }

    pub(super) fn of(&self, row: u32) -> &[u32] {
        let (from, to) = (self.begins[row as usize], self.begins[row as usize + 1]);
        &self.items[from as usize..to as usize]
    }
}
