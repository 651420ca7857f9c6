//! What is still to be done: a list from which any index can be taken out, and put back in reverse
//! order of taking, each in constant time (Knuth's dancing links).

/// Indices, in the order in which they were given.
pub(crate) struct DancingLinks {
    next: Vec<u32>,
    previous: Vec<u32>,
    end: u32,
}

impl DancingLinks {
    /// A list of those indices, of `total` that there are.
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

    /// The first, or the one after `index`, which must be in; `None` at the end.
    pub(crate) fn after(&self, index: Option<u32>) -> Option<u32> {
        let next = self.next[index.unwrap_or(self.end) as usize];
        (next != self.end).then_some(next)
    }

    /// Those that are in.
    pub(crate) fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        std::iter::successors(self.after(None), |index| self.after(Some(*index)))
    }

    pub(crate) fn remove(&mut self, index: u32) {
        let (previous, next) = (self.previous[index as usize], self.next[index as usize]);
        self.next[previous as usize] = next;
        self.previous[next as usize] = previous;
    }

    /// Puts back the last one taken.
    pub(crate) fn restore(&mut self, index: u32) {
        let (previous, next) = (self.previous[index as usize], self.next[index as usize]);
        self.next[previous as usize] = index;
        self.previous[next as usize] = index;
    }
}
