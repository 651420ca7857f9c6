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
use crate::transaction::effort::{BudgetExhausted, Effort};
use crate::transaction::graph::Graph;
use crate::transaction::reason::Reasons;

/// A node, and whether it was reached through an `rw` edge.
type Arrival = (u32, bool);

/// Returns the shortest cycle without adjacent `rw` edges that starts with an `rw` edge from
/// `start` and visits only nodes that satisfy `is_in_component`. Fails if the budget runs out.
pub(super) fn cycle_through(
    graph: &Graph,
    start: u32,
    allowed: Reasons,
    is_in_component: &dyn Fn(u32) -> bool,
    effort: &Effort,
) -> Result<Option<Cycle>, BudgetExhausted> {
    let mut from: FxHashMap<Arrival, (Arrival, Reasons)> = FxHashMap::default();
    let begin = (start, false);
    let mut queue = VecDeque::from([begin]);
    while let Some(at) = queue.pop_front() {
        if !effort.visit() {
            return Err(BudgetExhausted);
        }
        let (node, by_rw) = at;
        for (to, reasons) in graph
            .successors(node)
            .filter(|(to, _)| is_in_component(*to))
        {
            let rest = allowed.without(Reasons::ANTI_DEPENDENCY);
            let reasons = match (at == begin, by_rw) {
                _ if !graph.is_transaction(node) => Some(reasons),
                (true, _) => reasons.best(allowed.without(rest)),
                (_, true) => reasons.best(rest),
                _ => reasons.best(allowed),
            };
            let Some(reasons) = reasons else { continue };
            // An edge out of a gate has the type of the edge into it.
            let is_rw = if graph.is_transaction(node) {
                reasons.intersects(Reasons::ANTI_DEPENDENCY)
            } else {
                by_rw
            };
            if to == start {
                if is_rw {
                    continue;
                }
                return Ok(Some(cycle(graph, &from, at, reasons)));
            }
            from.entry((to, is_rw)).or_insert_with(|| {
                if graph.is_transaction(to) {
                    queue.push_back((to, is_rw));
                } else {
                    queue.push_front((to, is_rw));
                }
                (at, reasons)
            });
        }
    }
    Ok(None)
}

/// Returns the cycle that consists of the path to `last` and an edge back to the start.
fn cycle(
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
