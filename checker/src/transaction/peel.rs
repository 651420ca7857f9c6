//! Removes the nodes that cannot be in a cycle, without building the full graph.
//!
//! ```text
//!   T1 ─▶ T2 ─▶ T3 ⇄ T4 ─▶ T5 ─▶ T6
//!   ╳     ╳                               no remaining predecessor
//!                          ╳     ╳        no remaining successor
//!               T3 ⇄ T4                   on a cycle, or on a path between two cycles
//! ```
//!
//! This is Kahn's algorithm ("Topological Sorting of Large Networks", 1962), run in one direction
//! and then in the other. It needs four bytes per edge and nine per node. If no node remains, there
//! is no cycle, so a correct history never needs the full graph.

use petgraph::Direction;

use super::adjacency::Adjacency;
use super::edges::visit_edges;
use super::effort::Effort;
use super::object::ObjectHistories;
use super::reason::Reasons;

/// Removes the nodes that cannot be in a cycle of `allowed` edges. Returns whether each node
/// remains, and the total number of edges. Returns `None` if the budget runs out.
pub(super) fn peel(
    objects: &ObjectHistories<'_>,
    allowed: Reasons,
    effort: &Effort,
) -> Option<(Vec<bool>, usize)> {
    let mut edges = 0;
    let nodes = visit_edges(objects, allowed, effort, &mut |_, _, _| edges += 1);
    let mut remaining = vec![true; nodes];
    for direction in [Direction::Outgoing, Direction::Incoming] {
        let rows = Adjacency::gather(nodes, direction, effort, |rows| {
            visit_edges(objects, allowed, effort, &mut |from, to, _| {
                if remaining[from as usize] && remaining[to as usize] {
                    rows.add(from, to);
                }
            });
        })?;
        remove_sources(&rows, &mut remaining);
        effort.release(rows.size());
        if !remaining.contains(&true) {
            break;
        }
    }
    effort.check_clock().then_some((remaining, edges))
}

/// Repeatedly removes the nodes that have no incoming edge from a `remaining` node.
pub(super) fn remove_sources(rows: &Adjacency, remaining: &mut [bool]) {
    let mut in_degrees = rows.in_degrees();
    let mut sources: Vec<u32> = (0..)
        .zip(&in_degrees)
        .filter(|(node, in_degrees)| **in_degrees == 0 && remaining[*node as usize])
        .map(|(node, _)| node)
        .collect();
    while let Some(node) = sources.pop() {
        remaining[node as usize] = false;
        for to in rows.row(node) {
            in_degrees[*to as usize] -= 1;
            if in_degrees[*to as usize] == 0 {
                sources.push(*to);
            }
        }
    }
}
