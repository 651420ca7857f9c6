//! Finds the points that are on a cycle, without building the graph of the reasons for each edge.
//!
//! ```text
//!   T1 ─▶ T2 ─▶ T3 ⇄ T4 ─▶ T5 ─▶ T6
//!   ╳     ╳                               no remaining predecessor
//!                          ╳     ╳        in no strongly connected component
//!               T3 ⇄ T4                   on a cycle
//! ```
//!
//! The first step is Kahn's algorithm ("Topological Sorting of Large Networks", 1962). It needs
//! four bytes per edge and nine per point. If no point remains, there is no cycle, so a correct
//! history needs nothing else.

use super::adjacency::Adjacency;
use super::components::components;
use super::edges::{count_points, visit_point_edges};
use super::effort::Effort;
use super::level::Level;
use super::object::ObjectHistories;

/// Returns whether each point is on a cycle that `level` forbids, and the total number of edges.
/// Returns `None` if the budget runs out.
pub(super) fn peel(
    objects: &ObjectHistories<'_>,
    level: Level,
    effort: &Effort,
) -> Option<(Vec<bool>, usize)> {
    let count = count_points(objects, level, effort);
    let rows = Adjacency::gather(count, effort, |rows| {
        visit_point_edges(objects, level, effort, |from, to| rows.add(from, to));
    })?;
    let mut remaining = without_sources(&rows);
    if remaining.contains(&true) {
        let cyclic = components(count, effort, |point, cursor| {
            *cursor += 1;
            rows.row(point).get(*cursor as usize - 1).copied()
        })?;
        remaining.fill(false);
        for point in cyclic.iter().flatten() {
            remaining[*point as usize] = true;
        }
    }
    effort.release(rows.size());
    effort
        .check_clock()
        .then_some((remaining, rows.edge_count()))
}

/// Repeatedly removes the nodes that have no incoming edge, and returns whether each node remains.
pub(super) fn without_sources(rows: &Adjacency) -> Vec<bool> {
    let mut in_degrees = rows.in_degrees();
    let mut sources: Vec<u32> = (0..)
        .zip(&in_degrees)
        .filter(|(_, in_degree)| **in_degree == 0)
        .map(|(node, _)| node)
        .collect();
    while let Some(node) = sources.pop() {
        for to in rows.row(node) {
            in_degrees[*to as usize] -= 1;
            if in_degrees[*to as usize] == 0 {
                sources.push(*to);
            }
        }
    }
    in_degrees.iter().map(|in_degree| *in_degree > 0).collect()
}
