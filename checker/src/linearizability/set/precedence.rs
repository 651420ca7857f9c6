//! Propagates real-time intervals along a partial order.
//!
//! ```text
//!   a  ├───────┤            if a precedes b, then b cannot take effect before a's call,
//!   b ├────────────┤        and a cannot take effect after b's return
//! ```
//!
//! Linearization points that respect both the order and the intervals exist if and only if each
//! operation's earliest point precedes its return. The graph also has *joints*, nodes without an
//! operation, so that ordering `m` operations before `n` others takes `m + n` edges instead of `m ·
//! n`.

use crate::linearizability::rows::Rows;

/// A partial order on nodes with time intervals. The operations are numbered first, followed by the
/// joints, which are auxiliary nodes that only connect operations.
pub(super) struct Precedence {
    /// For each node, the event position after which it must take effect.
    calls: Vec<u32>,
    /// For each node, the event position before which it must take effect.
    returns: Vec<u32>,
    pairs: Vec<(u32, u32)>,
}

/// The window in which each node can take effect: after the event position `early` and before the
/// event position `late`.
pub(super) struct Windows {
    pub(super) early: Vec<u32>,
    pub(super) late: Vec<u32>,
    /// The position of each node in a topological order.
    pub(super) position: Vec<u32>,
    from: Vec<u32>,
    to: Vec<u32>,
}

impl Windows {
    /// Returns the paths that determine the window of `node`: from the call that sets its lower
    /// bound, and to the return that sets its upper bound.
    pub(super) fn paths(&self, node: u32) -> [Vec<u32>; 2] {
        let mut from: Vec<u32> = walk(&self.from, node).collect();
        from.reverse();
        [from, walk(&self.to, node).collect()]
    }
}

const NONE: u32 = u32::MAX;

impl Precedence {
    pub(super) fn new(calls: &[u32], returns: &[u32]) -> Self {
        Precedence {
            calls: calls.to_vec(),
            returns: returns.to_vec(),
            pairs: Vec::new(),
        }
    }

    /// Adds and returns a joint: an auxiliary node that orders all its predecessors before all its
    /// successors.
    pub(super) fn joint(&mut self) -> u32 {
        self.calls.push(0);
        self.returns.push(NONE);
        u32::try_from(self.calls.len() - 1).expect("no more joints than operations")
    }

    pub(super) fn put(&mut self, before: u32, after: u32) {
        self.pairs.push((before, after));
    }

    pub(super) fn len(&self) -> usize {
        self.pairs.len()
    }

    /// Keeps only the first `pairs` edges.
    pub(super) fn truncate(&mut self, pairs: usize) {
        self.pairs.truncate(pairs);
    }

    /// Computes the window of every node.
    ///
    /// # Errors
    /// A cycle, or a path from a node that is called too late to one that returns too early.
    pub(super) fn windows(&self) -> Result<Windows, Vec<u32>> {
        let successors = Rows::new(self.calls.len(), self.pairs.iter().copied());
        let (mut early, mut late) = (self.calls.clone(), self.returns.clone());
        let (mut from, mut to) = (vec![NONE; early.len()], vec![NONE; early.len()]);
        let order = self.order(&successors)?;
        for node in &order {
            for after in successors.of(*node) {
                if early[*node as usize] > early[*after as usize] {
                    early[*after as usize] = early[*node as usize];
                    from[*after as usize] = *node;
                }
            }
        }
        let mut position = vec![0; early.len()];
        for (at, node) in (0..).zip(&order) {
            position[*node as usize] = at;
        }
        for node in order.iter().rev() {
            for after in successors.of(*node) {
                if late[*after as usize] < late[*node as usize] {
                    late[*node as usize] = late[*after as usize];
                    to[*node as usize] = *after;
                }
            }
        }
        let is_late = |node: &&u32| early[**node as usize] >= late[**node as usize];
        if let Some(node) = order.iter().find(is_late) {
            let mut path: Vec<u32> = walk(&from, *node).collect();
            path.reverse();
            path.extend(walk(&to, *node).skip(1));
            return Err(path);
        }
        Ok(Windows {
            early,
            late,
            position,
            from,
            to,
        })
    }

    /// Returns a topological order (Kahn 1962), or fails with a cycle.
    fn order(&self, successors: &Rows) -> Result<Vec<u32>, Vec<u32>> {
        let mut left = vec![0_u32; self.calls.len()];
        for (_, after) in &self.pairs {
            left[*after as usize] += 1;
        }
        let count = u32::try_from(left.len()).expect("nodes are 32 bits");
        let mut order: Vec<u32> = (0..count)
            .filter(|node| left[*node as usize] == 0)
            .collect();
        let mut at = 0;
        while let Some(node) = order.get(at).copied() {
            at += 1;
            for after in successors.of(node) {
                left[*after as usize] -= 1;
                if left[*after as usize] == 0 {
                    order.push(*after);
                }
            }
        }
        let Some(stray) = (0..count).find(|node| left[*node as usize] > 0) else {
            return Ok(order);
        };
        // Every remaining node has a remaining predecessor, so walking backward reaches a cycle.
        let mut before = vec![NONE; left.len()];
        for (one, other) in &self.pairs {
            if left[*one as usize] > 0 {
                before[*other as usize] = *one;
            }
        }
        let inside = walk(&before, stray)
            .nth(left.len())
            .expect("every remaining node has a predecessor");
        let round = walk(&before, inside).skip(1);
        let mut cycle: Vec<u32> = round.take_while(|node| *node != inside).collect();
        cycle.push(inside);
        cycle.reverse();
        Err(cycle)
    }
}

/// Follows `links` from the node `from` until one is missing.
fn walk(links: &[u32], from: u32) -> impl Iterator<Item = u32> + '_ {
    std::iter::successors(Some(from), |node| {
        Some(links[*node as usize]).filter(|next| *next != NONE)
    })
}
