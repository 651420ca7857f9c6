//! Integers grouped by row, stored in two vectors (compressed sparse rows).
//!
//! ```text
//!   pairs    (1, 7) (0, 5) (1, 9)        begins   0  1     3
//!                                        items    5  7  9
//! ```

/// The items of each row, in insertion order.
pub(super) struct Rows {
    /// The offset of each row in `items`, followed by the total length.
    begins: Vec<u32>,
    items: Vec<u32>,
}

impl Rows {
    /// Creates `count` rows from (row, item) pairs.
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
