//! Finds short dependency cycles, and reports the most severe one in each component.
//!
//! ```text
//!   all edges        ( T1 ⇄ T2 ⇄ T3 )      ( T7 → T8 → T9 → T7 )      each component has a cycle
//!   ww               ( T1 ⇄ T2 )                                      G0
//!   ww wr            ( T1 ⇄ T2 )                                      already reported
//!   ww wr rw         ( T1 ⇄ T2 ⇄ T3 )      ( T7 → T8 → T9 → T7 )      otherwise G-single or G2
//!   + process, + time …
//! ```
//!
//! Every cycle lies within a strongly connected component. The search goes from the most severe
//! anomaly to the least (Adya 1999; Kingsbury and Alvaro 2020), by computing components for growing
//! sets of edge types. It reports one short cycle for each component, unless it has already
//! reported a smaller component within it.
//!
//! A breadth-first search finds the shortest cycle through one transaction. Repeating it from every
//! transaction finds the shortest cycle overall, or the shortest so far if the budget runs out.
//! Cycles with a single `rw` edge are preferred, and then cycles without two adjacent `rw` edges.

mod describe;
mod nonadjacent;

use std::collections::VecDeque;

use super::effort::{BudgetExhausted, Effort};
use super::graph::{Graph, Subgraph};
use super::level::Level;
use super::log::OutcomeKind;
use super::object::{NONE, ObjectHistories};
use super::reason::Reasons;
use super::violations::Violations;
use describe::{anomaly_kind, evidence};

/// The maximum number of components whose cycles are reported.
const COMPONENTS_MAX: usize = 16;
/// The maximum number of nodes that the search for a shorter cycle visits in one component.
const VISITS_MAX: u64 = 1_000_000;

/// The edge types to search with: data dependencies, then also process order, then also real time.
const ORDERS: [Reasons; 3] = [
    Level::Serializable.reasons(),
    Level::StrongSessionSerializable.reasons(),
    Level::StrictSerializable.reasons(),
];
/// The edge types to exclude when searching for G0 and for G1c. An `OVERWRITTEN` edge is inferred
/// from a third transaction's read, so a cycle that includes that read is more informative.
const EXCLUDED: [Reasons; 2] = [
    Reasons::WR
        .and(Reasons::ANTI_DEPENDENCY)
        .and(Reasons::OVERWRITTEN),
    Reasons::ANTI_DEPENDENCY.and(Reasons::OVERWRITTEN),
];

/// The transactions of a cycle, as nodes or log indices, each with the reason that it precedes the
/// next. The last precedes the first.
type Cycle = Vec<(u32, Reasons)>;

/// Reports cycles to `violations`, and returns the number of components whose cycles were not
/// reported. Returns `None` if the budget ran out before the components were known.
pub(super) fn find(
    graph: &Graph,
    objects: &ObjectHistories<'_>,
    effort: &Effort,
    violations: &mut Violations,
) -> Option<usize> {
    let nodes: Vec<u32> = (0..).take(graph.node_count()).collect();
    let all = Subgraph {
        graph,
        nodes: &nodes,
        allowed: Reasons::ANY,
        component: &[],
        effort,
    };
    let components = all.components()?;
    if components.is_empty() {
        return Some(0);
    }
    let mut search = CycleSearch::new(graph, objects, effort);
    let inner = component_ids(&components, graph);
    for allowed in ORDERS {
        let nodes: Vec<u32> = components.iter().flatten().copied().collect();
        let view = Subgraph {
            nodes: &nodes,
            allowed,
            component: &inner,
            ..all
        };
        let Some(parents) = view.components() else {
            break;
        };
        let nodes: Vec<u32> = parents.iter().flatten().copied().collect();
        let inner = component_ids(&parents, graph);
        for excluded in EXCLUDED {
            let view = Subgraph {
                nodes: &nodes,
                allowed: allowed.without(excluded),
                component: &inner,
                ..all
            };
            for component in view.components().into_iter().flatten() {
                search.report(&component, view.allowed, violations);
            }
        }
        for parent in &parents {
            search.report(parent, allowed, violations);
        }
    }
    // A component has a cycle even if the budget ran out before it could be classified.
    for parent in &components {
        search.report(parent, Reasons::ANY, violations);
    }
    Some(search.unreported)
}

/// Returns the index in `components` of each node's component, or [`NONE`] if it is in none.
fn component_ids(components: &[Vec<u32>], graph: &Graph) -> Vec<u32> {
    let mut component = vec![NONE; graph.node_count()];
    for (number, nodes) in (0..).zip(components) {
        for node in nodes {
            component[*node as usize] = number;
        }
    }
    component
}

struct CycleSearch<'a, 'h> {
    graph: &'a Graph,
    objects: &'a ObjectHistories<'h>,
    effort: &'a Effort,
    /// True for each node in a reported cycle, and for one node of each unreported component.
    is_reported: Vec<bool>,
    reported: usize,
    unreported: usize,
    /// For each node, the number of the last searched component that contains it.
    component: Vec<u32>,
    /// The number of the component that is being searched.
    components: u32,
    /// How each node was reached. An entry is valid only if its `search` equals `searches`.
    reached: Vec<SearchNode>,
    searches: u32,
}

#[derive(Clone, Copy)]
struct SearchNode {
    search: u32,
    from: u32,
    reasons: Reasons,
    /// The number of transactions on the path, including this node.
    length: u32,
}

impl<'a, 'h> CycleSearch<'a, 'h> {
    fn new(graph: &'a Graph, objects: &'a ObjectHistories<'h>, effort: &'a Effort) -> Self {
        let nodes = graph.node_count();
        effort.reserve(nodes * (size_of::<SearchNode>() + 5));
        let reached = SearchNode {
            search: 0,
            from: NONE,
            reasons: Reasons::ANY,
            length: 0,
        };
        CycleSearch {
            graph,
            objects,
            effort,
            is_reported: vec![false; nodes],
            reported: 0,
            unreported: 0,
            component: vec![NONE; nodes],
            components: 0,
            reached: vec![reached; nodes],
            searches: 0,
        }
    }

    /// Reports a cycle of `allowed` edges in `component`, unless it already contains a reported
    /// one.
    fn report(&mut self, component: &[u32], allowed: Reasons, violations: &mut Violations) {
        if component
            .iter()
            .any(|node| self.is_reported[*node as usize])
        {
            return;
        }
        if self.reported == COMPONENTS_MAX {
            self.unreported += 1;
            self.is_reported[component[0] as usize] = true;
            return;
        }
        self.components += 1;
        for node in component {
            self.component[*node as usize] = self.components;
        }
        let cycle = self.shortest(component, allowed);
        for (node, _) in &cycle {
            self.is_reported[*node as usize] = true;
        }
        let steps = cycle.into_iter();
        let cycle: Cycle = steps
            .map(|(node, reasons)| (self.graph.index(node), reasons))
            .collect();
        let indices: Vec<u32> = cycle.iter().map(|(index, _)| *index).collect();
        // These two transactions have already been reported as a lost update.
        if violations.is_lost_update(&indices) {
            return;
        }
        self.reported += 1;
        let kind = anomaly_kind(&cycle);
        // Read uncommitted orders only the transactions that are known to have committed.
        let is_known = |index: &u32| self.objects.log.outcome(*index) == OutcomeKind::Ok;
        let is_weak =
            kind == "G0" && violations.has_intermediate_read() | !indices.iter().all(is_known);
        let level = if is_weak {
            Level::ReadCommitted
        } else {
            Level::ruled_out_by(&kind)
        };
        violations.push_at(&kind, level, |describer| {
            (indices, evidence(self.objects, describer, &cycle))
        });
    }

    /// Returns the shortest cycle of the most severe kind that can be found within the budget.
    fn shortest(&mut self, component: &[u32], allowed: Reasons) -> Cycle {
        let mut starts = if allowed.intersects(Reasons::ANTI_DEPENDENCY) {
            self.readers(component)
        } else {
            Vec::new()
        };
        let first = if starts.is_empty() {
            allowed
        } else {
            Reasons::ANTI_DEPENDENCY
        };
        // A component that was never classified by edge type may have no `rw` edge.
        if starts.is_empty() {
            let nodes = component.iter().copied();
            starts = nodes
                .filter(|node| self.graph.is_transaction(*node))
                .collect();
        }
        let visits_max = self.effort.states() + VISITS_MAX;
        let mut is_exhausted = false;
        let mut kinds = vec![(first, allowed)];
        if first == Reasons::ANTI_DEPENDENCY {
            kinds.insert(0, (first, allowed.without(Reasons::ANTI_DEPENDENCY)));
        }
        for (first, later) in kinds {
            if first == Reasons::ANTI_DEPENDENCY
                && later == allowed
                && let Some(nonadjacent) = self.nonadjacent(&starts, allowed)
            {
                return nonadjacent;
            }
            let mut best: Option<Cycle> = None;
            for start in &starts {
                // The verdict needs one cycle, so the first search ignores the budget.
                let is_required = later == allowed && best.is_none();
                if !is_required && (is_exhausted || self.effort.states() >= visits_max) {
                    break;
                }
                let bound = best.as_ref().map_or(usize::MAX, Vec::len);
                let found = self.cycle_through(*start, (first, later), bound, is_required);
                is_exhausted = found.is_err();
                best = found.ok().flatten().or(best);
                if best.as_ref().is_some_and(|best| best.len() == 2) {
                    break; // No cycle is shorter.
                }
            }
            if let Some(best) = best {
                return best;
            }
        }
        unreachable!("every node of a strongly connected component is on a cycle")
    }

    /// Returns a cycle without two adjacent `rw` edges, if one is found within [`VISITS_MAX`].
    fn nonadjacent(&self, starts: &[u32], allowed: Reasons) -> Option<Cycle> {
        let visits_max = self.effort.states() + VISITS_MAX;
        let is_in_component = |node: u32| self.component[node as usize] == self.components;
        for start in starts {
            let found = nonadjacent::cycle_through(
                self.graph,
                *start,
                allowed,
                &is_in_component,
                self.effort,
            );
            match found {
                Ok(Some(cycle)) => return Some(cycle),
                Ok(None) if self.effort.states() < visits_max => {}
                _ => return None,
            }
        }
        None
    }

    /// Returns the transactions that have an `rw` edge within `component`. Those that missed the
    /// oldest write come first, because they are the most likely to be in a short cycle.
    fn readers(&self, component: &[u32]) -> Vec<u32> {
        let oldest_missed = |node: u32| {
            let edges = self.graph.successors(node);
            let component_ids = edges.filter(|(to, reasons)| {
                reasons.intersects(Reasons::ANTI_DEPENDENCY)
                    && self.component[*to as usize] == self.components
            });
            // The successors of a gate are sorted, so the first one is the oldest.
            let oldest = component_ids.filter_map(|(to, _)| {
                if self.graph.is_transaction(to) {
                    Some(to)
                } else {
                    self.graph.successors(to).next().map(|(first, _)| first)
                }
            });
            oldest.min()
        };
        let nodes = component
            .iter()
            .filter(|node| self.graph.is_transaction(**node));
        let mut readers: Vec<_> = nodes
            .filter_map(|node| {
                let missed = oldest_missed(*node)?;
                let [missed, index] = [missed, *node].map(|node| i64::from(self.graph.index(node)));
                Some((missed - index, *node))
            })
            .collect();
        readers.sort_unstable();
        readers.into_iter().map(|(_, reader)| reader).collect()
    }

    /// Returns the shortest cycle through `start` that has fewer than `bound` transactions, starts
    /// with an edge in `first`, and continues with edges in `later`. Fails if the budget runs out,
    /// unless `is_required` is true.
    fn cycle_through(
        &mut self,
        start: u32,
        (first, later): (Reasons, Reasons),
        bound: usize,
        is_required: bool,
    ) -> Result<Option<Cycle>, BudgetExhausted> {
        self.searches += 1;
        let bound = u32::try_from(bound).unwrap_or(u32::MAX);
        self.reach(start, NONE, Reasons::ANY, 1);
        // Gates are auxiliary nodes that do not add to the length of a cycle, so they go to the
        // front of the queue.
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            if !self.effort.visit() && !is_required {
                return Err(BudgetExhausted);
            }
            let length = self.reached[node as usize].length;
            let allowed = if node == start { first } else { later };
            for (to, reasons) in self.graph.successors(node) {
                let Some(reasons) = reasons.best(allowed) else {
                    continue;
                };
                if to == start {
                    return Ok(Some(self.cycle(node, reasons)));
                }
                let is_transaction = self.graph.is_transaction(to);
                let length = length + u32::from(is_transaction);
                let is_out = self.component[to as usize] != self.components;
                if is_out || length >= bound || self.reached[to as usize].search == self.searches {
                    continue;
                }
                self.reach(to, node, reasons, length);
                if is_transaction {
                    queue.push_back(to);
                } else {
                    queue.push_front(to);
                }
            }
        }
        Ok(None)
    }

    fn reach(&mut self, node: u32, from: u32, reasons: Reasons, length: u32) {
        self.reached[node as usize] = SearchNode {
            search: self.searches,
            from,
            reasons,
            length,
        };
    }

    /// Returns the cycle that consists of the path to `last` and an edge back to the start.
    fn cycle(&self, last: u32, reasons: Reasons) -> Cycle {
        let mut cycle = vec![(last, reasons)];
        let mut at = last;
        while self.reached[at as usize].from != NONE {
            let reached = self.reached[at as usize];
            cycle.push((reached.from, reached.reasons));
            at = reached.from;
        }
        cycle.reverse();
        // The reason for an edge into a gate also applies to the edge out of it.
        cycle.retain(|(node, _)| self.graph.is_transaction(*node));
        cycle
    }
}
