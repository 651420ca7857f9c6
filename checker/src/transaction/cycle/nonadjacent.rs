//! Cycles in which no `rw` comes right after another.
//!
//! ```text
//!   T1 ─rw─▶ T2 ─wr─▶ T3 ─rw─▶ T4 ─wr─▶ T1       long fork: no snapshots explain that
//!   T1 ─rw─▶ T2 ─rw─▶ T1                         write skew: snapshots do
//! ```
//!
//! Cerone and Gotsman 2018, "Analysing Snapshot Isolation" (section 4): snapshot isolation is
//! exactly that there is no such cycle. Elle calls one G-nonadjacent.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::Cycle;
use crate::transaction::effort::{BudgetSpent, Effort};
use crate::transaction::graph::Graph;
use crate::transaction::reason::Reasons;

/// A node, and whether an `rw` led there.
type Arrival = (u32, bool);

/// The shortest such cycle that begins with an `rw` of `start` and stays among those nodes; an
/// error where the effort was spent before.
pub(super) fn through(
    graph: &Graph,
    start: u32,
    allowed: Reasons,
    is_among: &dyn Fn(u32) -> bool,
    effort: &Effort,
) -> Result<Option<Cycle>, BudgetSpent> {
    let mut from: FxHashMap<Arrival, (Arrival, Reasons)> = FxHashMap::default();
    let begin = (start, false);
    let mut queue = VecDeque::from([begin]);
    while let Some(at) = queue.pop_front() {
        if !effort.visit() {
            return Err(BudgetSpent);
        }
        let (node, by_rw) = at;
        for (to, why) in graph.after(node).filter(|(to, _)| is_among(*to)) {
            let rest = allowed.without(Reasons::UNSEEN);
            let why = match (at == begin, by_rw) {
                _ if !graph.is_transaction(node) => Some(why),
                (true, _) => why.best(allowed.without(rest)),
                (_, true) => why.best(rest),
                _ => why.best(allowed),
            };
            let Some(why) = why else { continue };
            // A gate hands on what led to it.
            let is_rw = if graph.is_transaction(node) {
                why.meets(Reasons::UNSEEN)
            } else {
                by_rw
            };
            if to == start {
                if is_rw {
                    continue;
                }
                return Ok(Some(cycle(graph, &from, at, why)));
            }
            from.entry((to, is_rw)).or_insert_with(|| {
                if graph.is_transaction(to) {
                    queue.push_back((to, is_rw));
                } else {
                    queue.push_front((to, is_rw));
                }
                (at, why)
            });
        }
    }
    Ok(None)
}

/// The path to `last`, and from there back to the start.
fn cycle(
    graph: &Graph,
    from: &FxHashMap<Arrival, (Arrival, Reasons)>,
    last: Arrival,
    why: Reasons,
) -> Cycle {
    let mut cycle = vec![(last.0, why)];
    let mut at = last;
    while let Some((before, why)) = from.get(&at) {
        cycle.push((before.0, *why));
        at = *before;
    }
    cycle.reverse();
    cycle.retain(|(node, _)| graph.is_transaction(*node));
    cycle
}
