//! Leaves only those who can be in a cycle, without a graph of all.
//!
//! ```text
//!   T1 ─▶ T2 ─▶ T3 ⇄ T4 ─▶ T5 ─▶ T6
//!   ╳     ╳                               nobody is left who came before: never in a cycle
//!                          ╳     ╳        nor whom nobody is left to come after
//!               T3 ⇄ T4                   what lies on a cycle, or between two
//! ```
//!
//! Kahn 1962, "Topological Sorting of Large Networks", from both ends. Where nobody is left there
//! is no cycle. It takes four bytes an edge and nine a node, one direction after the other, and of
//! a right history nothing more is ever needed.

use petgraph::Direction;

use super::adjacency::Adjacency;
use super::edges::visit_edges;
use super::effort::Effort;
use super::object::ObjectHistories;
use super::reason::Reasons;

/// Who is left by edges that have such a reason, by node, and how many of those there are; `None`
/// where the effort was spent before.
pub(super) fn peel(
    objects: &ObjectHistories<'_>,
    allowed: Reasons,
    effort: &Effort,
) -> Option<(Vec<bool>, usize)> {
    let mut edges = 0;
    let nodes = visit_edges(objects, allowed, effort, &mut |_, _, _| edges += 1);
    let mut left = vec![true; nodes];
    for direction in [Direction::Outgoing, Direction::Incoming] {
        let rows = Adjacency::gather(nodes, direction, effort, |rows| {
            visit_edges(objects, allowed, effort, &mut |from, to, _| {
                if left[from as usize] && left[to as usize] {
                    rows.add(from, to);
                }
            });
        })?;
        take_out(&rows, &mut left);
        effort.release(rows.size());
        if !left.contains(&true) {
            break;
        }
    }
    effort.check_clock().then_some((left, edges))
}

/// Takes out whom nobody leads to who is left.
pub(super) fn take_out(rows: &Adjacency, left: &mut [bool]) {
    let mut leading = rows.leading();
    let mut out: Vec<u32> = (0..)
        .zip(&leading)
        .filter(|(node, leading)| **leading == 0 && left[*node as usize])
        .map(|(node, _)| node)
        .collect();
    while let Some(node) = out.pop() {
        left[node as usize] = false;
        for to in rows.row(node) {
            leading[*to as usize] -= 1;
            if leading[*to as usize] == 0 {
                out.push(*to);
            }
        }
    }
}
