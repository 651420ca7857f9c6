//! Finds strongly connected components (Tarjan 1972, "Depth-First Search and Linear Graph
//! Algorithms").
//!
//! The search is iterative, because a chain of a million transactions must not overflow the stack.
//! Unlike petgraph's, it needs no backward edges, which matters for the graph of a whole history.

use super::effort::Effort;
use crate::indirect::SortIndirectly;

/// The mark of a node whose component is known. It is greater than every position.
const FINISHED: u32 = u32::MAX;

/// A node on the path of the depth-first search.
struct Frame {
    node: u32,
    /// The state of the iteration over its successors.
    cursor: u32,
    /// The lowest position of an unfinished node that it is known to reach.
    lowest: u32,
}

/// Returns the components that have more than one node, sorted, or `None` if the budget runs out.
///
/// `successor` returns the next successor of a node and advances a cursor, which starts at 0.
pub(super) fn components(
    nodes: usize,
    effort: &Effort,
    successor: impl Fn(u32, &mut u32) -> Option<u32>,
) -> Option<Vec<Vec<u32>>> {
    let bytes = nodes * (2 * size_of::<u32>() + size_of::<Frame>());
    if !effort.reserve(bytes) {
        return None;
    }
    // The position of each node in `open`, starting at 1, or 0 if it has not been visited.
    let mut positions = vec![0_u32; nodes];
    let (mut open, mut path, mut found) = (Vec::new(), Vec::<Frame>::new(), Vec::new());
    for root in (0..).take(nodes) {
        let mut entered = (positions[root as usize] == 0).then_some(root);
        loop {
            if let Some(node) = entered.take() {
                if !effort.tick() {
                    return None;
                }
                open.push(node);
                let lowest = u32::try_from(open.len()).expect("nodes are numbered by u32");
                positions[node as usize] = lowest;
                let cursor = 0;
                path.push(Frame {
                    node,
                    cursor,
                    lowest,
                });
            }
            let Some(frame) = path.last_mut() else { break };
            if let Some(next) = successor(frame.node, &mut frame.cursor) {
                match positions[next as usize] {
                    0 => entered = Some(next),
                    position => frame.lowest = frame.lowest.min(position),
                }
                continue;
            }
            let (lowest, position) = (frame.lowest, positions[frame.node as usize]);
            path.pop();
            if let Some(parent) = path.last_mut() {
                parent.lowest = parent.lowest.min(lowest);
            }
            if lowest == position {
                let component = &mut open[position as usize - 1..];
                for node in &*component {
                    positions[*node as usize] = FINISHED;
                }
                if component.len() > 1 {
                    component.sort_unstable();
                    found.push(component.to_vec());
                }
                open.truncate(position as usize - 1);
            }
        }
    }
    effort.release(bytes);
    found.sort_indirectly(|component| component[0]);
    Some(found)
}
