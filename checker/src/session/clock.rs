//! A vector clock whose copies share memory.
//!
//! A history can have tens of thousands of processes, of which few are active at a time. The
//! entries are therefore the leaves of a persistent tree, and a merge skips shared subtrees.

use std::rc::Rc;

const BITS: u32 = 4;
const WIDTH: usize = 1 << BITS;

#[derive(Clone, PartialEq)]
enum Node {
    Leaf([usize; WIDTH]),
    Inner([Clock; WIDTH]),
}

/// A number for each process, initially 0. All clocks that are merged must have the same depth.
#[derive(Clone, Default)]
pub(crate) struct Clock(Option<Rc<Node>>);

/// Compares identities, which is enough to reuse a node.
impl PartialEq for Clock {
    fn eq(&self, other: &Clock) -> bool {
        self.address() == other.address()
    }
}

fn digit(process: usize, depth: u32) -> usize {
    (process >> (BITS * depth)) % WIDTH
}

impl Clock {
    /// Returns the number of inner levels of a clock for `processes` processes.
    pub(crate) fn depth(processes: usize) -> u32 {
        processes.saturating_sub(1).max(1).ilog2() / BITS
    }

    /// Returns the memory that setting an entry of a shared clock takes, in bytes.
    pub(crate) fn bytes(depth: u32) -> usize {
        (depth as usize + 1) * size_of::<Node>()
    }

    fn address(&self) -> Option<*const Node> {
        self.0.as_ref().map(Rc::as_ptr)
    }

    pub(crate) fn get(&self, process: usize, depth: u32) -> usize {
        match self.0.as_deref() {
            None => 0,
            Some(Node::Leaf(entries)) => entries[digit(process, 0)],
            Some(Node::Inner(children)) => children[digit(process, depth)].get(process, depth - 1),
        }
    }

    pub(crate) fn set(&mut self, process: usize, depth: u32, entry: usize) {
        let node = self.0.get_or_insert_with(|| match depth {
            0 => Rc::new(Node::Leaf([0; WIDTH])),
            _ => Rc::new(Node::Inner(Default::default())),
        });
        match Rc::make_mut(node) {
            Node::Leaf(entries) => entries[digit(process, 0)] = entry,
            Node::Inner(children) => children[digit(process, depth)].set(process, depth - 1, entry),
        }
    }

    /// Returns the maximum of both clocks in every entry.
    pub(crate) fn merged(&self, other: &Clock) -> Clock {
        let node = match (self.0.as_deref(), other.0.as_deref()) {
            _ if self == other => return self.clone(),
            (Some(Node::Leaf(a)), Some(Node::Leaf(b))) => {
                Node::Leaf(std::array::from_fn(|at| a[at].max(b[at])))
            }
            (Some(Node::Inner(a)), Some(Node::Inner(b))) => {
                Node::Inner(std::array::from_fn(|at| a[at].merged(&b[at])))
            }
            (None, _) => return other.clone(),
            _ => return self.clone(),
        };
        // All clocks prefer the same one of two equal nodes, so that they come to share it.
        let equal = [self, other].into_iter();
        let equal = equal.filter(|clock| clock.0.as_deref() == Some(&node));
        let shared = equal.min_by_key(|clock| clock.address()).cloned();
        shared.unwrap_or_else(|| Clock(Some(Rc::new(node))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_takes_maximum_and_leaves_copies_unchanged() {
        for processes in [2, 16, 17, 256, 257, 5_000] {
            let depth = Clock::depth(processes);
            let (mut rising, mut falling) = (Clock::default(), Clock::default());
            for process in 0..processes {
                rising.set(process, depth, process);
                falling.set(process, depth, processes - process);
            }
            let mut merged = rising.merged(&falling);
            merged.set(0, depth, processes);
            for process in 0..processes {
                assert_eq!(merged.get(process, depth), process.max(processes - process));
                assert_eq!(rising.get(process, depth), process);
            }
        }
    }
}
