//! Finds cycles in which no two `rw` edges are adjacent.
//!
//! ```text
//!   T1 ─rw─▶ T2 ─wr─▶ T3 ─rw─▶ T4 ─wr─▶ T1       long fork: violates snapshot isolation
//!   T1 ─rw─▶ T2 ─rw─▶ T1                         write skew: allowed by snapshot isolation
//! ```
//!
//! Snapshot isolation holds exactly if there is no such cycle (Cerone and Gotsman 2018, "Analysing
//! Snapshot Isolation", section 4). Elle calls this anomaly G-nonadjacent.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::Cycle;
use crate::transaction::effort::Effort;
use crate::transaction::graph::Graph;
use crate::transaction::reason::Reasons;

/// A node, and whether it was reached through an `rw` edge.
type Arrival = (u32, bool);

/// Returns a short cycle without adjacent `rw` edges, whose nodes satisfy `is_in_component`. There
/// must be a closed walk of that form that starts with an `rw` edge from `start`.
pub(super) fn cycle_from(
    graph: &Graph,
    start: u32,
    allowed: Reasons,
    is_in_component: &dyn Fn(u32) -> bool,
    effort: &Effort,
) -> Cycle {
    let mut from: FxHashMap<Arrival, (Arrival, Reasons)> = FxHashMap::default();
    let begin = (start, false);
    let rest = allowed.without(Reasons::ANTI_DEPENDENCY);
    let mut queue = VecDeque::from([begin]);
    while let Some(at @ (node, by_rw)) = queue.pop_front() {
        // The verdict needs this cycle, so the search ignores the budget.
        effort.visit();
        let allowed = if at == begin {
            allowed.without(rest)
        } else if by_rw && graph.is_transaction(node) {
            rest
        } else {
            allowed
        };
        for (to, reason) in graph.successors(node) {
            let is_rw = reason.intersects(Reasons::ANTI_DEPENDENCY);
            // A node that was reached through another edge can be left through every edge.
            if !reason.intersects(allowed)
                || !is_in_component(to)
                || from.contains_key(&(to, false))
            {
                continue;
            }
            if (to, is_rw) == begin {
                return innermost(walk(graph, &from, at, reason));
            }
            from.entry((to, is_rw)).or_insert_with(|| {
                if graph.is_transaction(to) {
                    queue.push_back((to, is_rw));
                } else {
                    queue.push_front((to, is_rw));
                }
                (at, reason)
            });
        }
    }
    unreachable!("every edge within a strongly connected component is on a cycle")
}

/// Returns the first part of `walk` that is a cycle. A walk may enter a transaction through an `rw`
/// edge and later through another edge. The part in between also has no adjacent `rw` edges.
fn innermost(walk: Cycle) -> Cycle {
    let mut positions: FxHashMap<u32, usize> = FxHashMap::default();
    // The walk ends at its first transaction, so that one is visited last.
    for (at, (node, _)) in walk
        .iter()
        .enumerate()
        .chain([(walk.len(), &walk[0])])
        .skip(1)
    {
        if let Some(first) = positions.insert(*node, at) {
            return walk[first..at].to_vec();
        }
    }
    walk
}

/// Returns the closed walk that consists of the path to `last` and an edge back to the start.
fn walk(
    graph: &Graph,
    from: &FxHashMap<Arrival, (Arrival, Reasons)>,
    last: Arrival,
    reasons: Reasons,
) -> Cycle {
    let mut cycle = vec![(last.0, reasons)];
    let mut at = last;
    while let Some((before, reasons)) = from.get(&at) {
        cycle.push((before.0, *reasons));
        at = *before;
    }
    cycle.reverse();
    cycle.retain(|(node, _)| graph.is_transaction(*node));
    cycle
}
