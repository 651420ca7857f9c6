//! A list of indices with constant-time removal and undo (Knuth's dancing links).

/// A doubly linked list of indices. Removals must be undone in reverse order.
pub(crate) struct DancingLinks {
    next: Vec<u32>,
    previous: Vec<u32>,
    end: u32,
}

impl DancingLinks {
    /// Creates a list of `indices`, all of which must be less than `total`.
    pub(crate) fn new(indices: impl Iterator<Item = u32>, total: u32) -> Self {
        let mut list = DancingLinks {
            next: vec![total; total as usize + 1],
            previous: vec![total; total as usize + 1],
            end: total,
        };
        let mut last = total;
        for index in indices {
            list.next[last as usize] = index;
            list.previous[index as usize] = last;
            last = index;
        }
        list.previous[total as usize] = last;
        list
    }

    /// Returns the successor of `index`, which must be in the list, or the first index if `index`
    /// is `None`. Returns `None` at the end.
    pub(crate) fn after(&self, index: Option<u32>) -> Option<u32> {
        let next = self.next[index.unwrap_or(self.end) as usize];
        (next != self.end).then_some(next)
    }

    /// Iterates over the indices in the list.
    pub(crate) fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        std::iter::successors(self.after(None), |index| self.after(Some(*index)))
    }

    pub(crate) fn remove(&mut self, index: u32) {
        let (previous, next) = (self.previous[index as usize], self.next[index as usize]);
        self.next[previous as usize] = next;
        self.previous[next as usize] = previous;
    }

    /// Reinserts `index`, which must be the most recently removed index.
    pub(crate) fn restore(&mut self, index: u32) {
        let (previous, next) = (self.previous[index as usize], self.next[index as usize]);
        self.next[previous as usize] = index;
        self.previous[next as usize] = index;
    }
}
