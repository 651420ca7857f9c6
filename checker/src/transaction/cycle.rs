//! Short cycles of dependencies, and what they are called.
//!
//! ```text
//!   all edges        ( T1 ⇄ T2 ⇄ T3 )      ( T7 → T8 → T9 → T7 )      components: a cycle in each
//!   ww               ( T1 ⇄ T2 )                                      G0
//!   ww wr            ( T1 ⇄ T2 )                                      reported above
//!   ww wr rw         ( T1 ⇄ T2 ⇄ T3 )      ( T7 → T8 → T9 → T7 )      or else: G-single or G2
//!   + process, + time …
//! ```
//!
//! Every cycle lies within a strongly connected component, and where there is none, there is no
//! cycle. In those that there are the search goes from the strongest anomaly to the weakest (Adya
//! 1999; Kingsbury and Alvaro 2020, Elle): components by fewer kinds of edges first. Of each
//! one short cycle is reported, unless a component within it was reported by then.
//! In one breadth-first search finds the shortest cycle through a given transaction; over all
//! starting points it is the shortest of all, as long as there is effort left, and otherwise the
//! shortest yet. One with a single `rw` is looked for before others, and then one in which none
//! follows another.

mod describe;
mod nonadjacent;

use std::collections::VecDeque;

use super::effort::{BudgetSpent, Effort};
use super::graph::{Graph, Subgraph};
use super::level::Level;
use super::log::OutcomeKind;
use super::object::{NONE, ObjectHistories};
use super::reason::Reasons;
use super::violations::Violations;
use describe::{anomaly_name, describe};

/// So many components are reported.
const COMPONENTS_MAX: usize = 16;
/// Transactions that a search for shorter cycles may come across, in each component.
const VISITS_MAX: u64 = 1_000_000;

/// Without and with the order of each process, and of time.
const ORDERS: [Reasons; 3] = [
    Level::Serializable.reasons(),
    Level::StrongSessionSerializable.reasons(),
    Level::StrictSerializable.reasons(),
];
/// What is left out for G0, and for G1c. What was overwritten is only known by somebody's read: if
/// that is a part of it, it tells more.
const WITHOUT: [Reasons; 2] = [
    Reasons::WR.and(Reasons::UNSEEN).and(Reasons::OVER),
    Reasons::UNSEEN.and(Reasons::OVER),
];

/// Transactions, by their nodes or indices, and why each came before the next; the last before the
/// first.
type Cycle = Vec<(u32, Reasons)>;

/// Reports cycles; gives the number of components with one that is not reported, `None` where the
/// effort was spent before it was known whether there are any.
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
    let inner = within(&components, graph);
    for allowed in ORDERS {
        let nodes: Vec<u32> = components.iter().flatten().copied().collect();
        let view = Subgraph {
            nodes: &nodes,
            allowed,
            component: &inner,
            ..all
        };
        let Some(wholes) = view.components() else {
            break;
        };
        let nodes: Vec<u32> = wholes.iter().flatten().copied().collect();
        let inner = within(&wholes, graph);
        for left_out in WITHOUT {
            let view = Subgraph {
                nodes: &nodes,
                allowed: allowed.without(left_out),
                component: &inner,
                ..all
            };
            for component in view.components().into_iter().flatten() {
                search.report(&component, view.allowed, violations);
            }
        }
        for whole in &wholes {
            search.report(whole, allowed, violations);
        }
    }
    // What the effort did not suffice to name has a cycle nevertheless.
    for whole in &components {
        search.report(whole, Reasons::ANY, violations);
    }
    Some(search.unreported)
}

/// The number of the component that each node is in.
fn within(components: &[Vec<u32>], graph: &Graph) -> Vec<u32> {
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
    /// True for transactions in a cycle that was reported, and for one of each component beyond
    /// that.
    is_reported: Vec<bool>,
    reported: usize,
    unreported: usize,
    /// By node, the number of its component, if that was searched.
    component: Vec<u32>,
    components: u32,
    /// How each node was reached, if it was in this search.
    reached: Vec<SearchNode>,
    searches: u32,
}

#[derive(Clone, Copy)]
struct SearchNode {
    search: u32,
    from: u32,
    why: Reasons,
    /// How many transactions there are up to this one.
    length: u32,
}

impl<'a, 'h> CycleSearch<'a, 'h> {
    fn new(graph: &'a Graph, objects: &'a ObjectHistories<'h>, effort: &'a Effort) -> Self {
        let nodes = graph.node_count();
        effort.hold(nodes * (size_of::<SearchNode>() + 5));
        let reached = SearchNode {
            search: 0,
            from: NONE,
            why: Reasons::ANY,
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

    /// Reports one cycle of that component by those edges, unless it has one that is reported.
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
            .map(|(node, why)| (self.graph.index(node), why))
            .collect();
        let indices: Vec<u32> = cycle.iter().map(|(index, _)| *index).collect();
        // Reported as a lost update of the same two transactions.
        if violations.is_lost_update(&indices) {
            return;
        }
        self.reported += 1;
        let kind = anomaly_name(&cycle);
        // Whoever is not known to have committed need not be in order at the weakest level.
        let is_known = |index: &u32| self.objects.log.outcome(*index) == OutcomeKind::Ok;
        let is_weak = kind == "G0" && violations.is_dirty() | !indices.iter().all(is_known);
        let level = if is_weak {
            Level::ReadCommitted
        } else {
            Level::ruled_out_by(&kind)
        };
        violations.push_at(&kind, level, || (indices, describe(self.objects, &cycle)));
    }

    /// The shortest cycle that there is effort to find, of the strongest kind.
    fn shortest(&mut self, component: &[u32], allowed: Reasons) -> Cycle {
        let mut starts = if allowed.meets(Reasons::UNSEEN) {
            self.readers(component)
        } else {
            Vec::new()
        };
        let first = if starts.is_empty() {
            allowed
        } else {
            Reasons::UNSEEN
        };
        // In a component that was not named by its edges there may be no `rw`.
        if starts.is_empty() {
            let nodes = component.iter().copied();
            starts = nodes
                .filter(|node| self.graph.is_transaction(*node))
                .collect();
        }
        let visits_max = self.effort.states() + VISITS_MAX;
        let mut is_over = false;
        let mut kinds = vec![(first, allowed)];
        if first == Reasons::UNSEEN {
            kinds.insert(0, (first, allowed.without(Reasons::UNSEEN)));
        }
        for (first, later) in kinds {
            if first == Reasons::UNSEEN
                && later == allowed
                && let Some(nonadjacent) = self.nonadjacent(&starts, allowed)
            {
                return nonadjacent;
            }
            let mut best: Option<Cycle> = None;
            for start in &starts {
                // The first is owed: it is what the verdict rests on.
                let is_owed = later == allowed && best.is_none();
                if !is_owed && (is_over || self.effort.states() >= visits_max) {
                    break;
                }
                let bound = best.as_ref().map_or(usize::MAX, Vec::len);
                let found = self.through(*start, (first, later), bound, is_owed);
                is_over = found.is_err();
                best = found.ok().flatten().or(best);
                if best.as_ref().is_some_and(|best| best.len() == 2) {
                    break; // there is no shorter one
                }
            }
            if let Some(best) = best {
                return best;
            }
        }
        unreachable!("in a strongly connected component everyone leads back to themselves")
    }

    /// A cycle in which no `rw` follows another, if there is one that is found soon.
    fn nonadjacent(&self, starts: &[u32], allowed: Reasons) -> Option<Cycle> {
        let visits_max = self.effort.states() + VISITS_MAX;
        let is_among = |node: u32| self.component[node as usize] == self.components;
        for start in starts {
            let found = nonadjacent::through(self.graph, *start, allowed, &is_among, self.effort);
            match found {
                Ok(Some(cycle)) => return Some(cycle),
                Ok(None) if self.effort.states() < visits_max => {}
                _ => return None,
            }
        }
        None
    }

    /// The transactions of a component that read what another there overwrote. Whoever missed what
    /// was written longest ago comes first: that is the likeliest to be in a short cycle.
    fn readers(&self, component: &[u32]) -> Vec<u32> {
        let oldest_missed = |node: u32| {
            let edges = self.graph.after(node);
            let within = edges.filter(|(to, why)| {
                why.meets(Reasons::UNSEEN) && self.component[*to as usize] == self.components
            });
            // Behind a gate they are in order.
            let oldest = within.filter_map(|(to, _)| {
                if self.graph.is_transaction(to) {
                    Some(to)
                } else {
                    self.graph.after(to).next().map(|(first, _)| first)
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

    /// The shortest cycle through `start` that has fewer transactions than `bound`, by such edges
    /// first and such edges later. An error where the effort was spent before, unless it is owed.
    fn through(
        &mut self,
        start: u32,
        (first, later): (Reasons, Reasons),
        bound: usize,
        is_owed: bool,
    ) -> Result<Option<Cycle>, BudgetSpent> {
        self.searches += 1;
        let bound = u32::try_from(bound).unwrap_or(u32::MAX);
        self.reach(start, NONE, Reasons::ANY, 1);
        // Gates are no transactions: what is behind them is no farther away.
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            if !self.effort.visit() && !is_owed {
                return Err(BudgetSpent);
            }
            let length = self.reached[node as usize].length;
            let allowed = if node == start { first } else { later };
            for (to, why) in self.graph.after(node) {
                let Some(why) = why.best(allowed) else {
                    continue;
                };
                if to == start {
                    return Ok(Some(self.cycle(node, why)));
                }
                let is_transaction = self.graph.is_transaction(to);
                let length = length + u32::from(is_transaction);
                let is_out = self.component[to as usize] != self.components;
                if is_out || length >= bound || self.reached[to as usize].search == self.searches {
                    continue;
                }
                self.reach(to, node, why, length);
                if is_transaction {
                    queue.push_back(to);
                } else {
                    queue.push_front(to);
                }
            }
        }
        Ok(None)
    }

    fn reach(&mut self, node: u32, from: u32, why: Reasons, length: u32) {
        self.reached[node as usize] = SearchNode {
            search: self.searches,
            from,
            why,
            length,
        };
    }

    /// The path to `last`, and from there back to the start.
    fn cycle(&self, last: u32, why: Reasons) -> Cycle {
        let mut cycle = vec![(last, why)];
        let mut at = last;
        while self.reached[at as usize].from != NONE {
            let reached = self.reached[at as usize];
            cycle.push((reached.from, reached.why));
            at = reached.from;
        }
        cycle.reverse();
        // What leads to a gate is the reason for what the gate leads to.
        cycle.retain(|(node, _)| self.graph.is_transaction(*node));
        cycle
    }
}
