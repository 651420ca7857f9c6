//! Explains a contradiction as a cycle in the precedence graph of its operations.
//!
//! ```text
//!   write 2 ──────────── in real time ────────────▸ read → 1
//!   write 2 ◂── otherwise the read would return 2 ── read → 1
//! ```
//!
//! One rule gives the edges for every model. A precedes B if it does so in real time, or if some
//! operation, the *witness*, can return its result in a valid partial order, but in none that puts
//! B before A. If real time itself puts B before A, the first search lifts that one constraint.
//!
//! **Sound.** A linearization with B before A would have a prefix that ends with the witness. The
//! search finds every such prefix, because it only relaxes the operations outside the graph: they
//! are optional, their results are ignored, only their order relative to the nodes is kept, and
//! most may take effect repeatedly. If it exceeds its limits, it adds no edge.

use std::cmp::Reverse;
use std::collections::VecDeque;

use petgraph::algo::astar;
use petgraph::graph::{DiGraph, NodeIndex};
use petgraph::visit::EdgeRef;
use rustc_hash::{FxHashMap, FxHashSet};

use super::core::keep_writes;
use super::projection::project_onto;
use crate::history::{OperationId, Relaxation};
use crate::indirect::SortIndirectly;
use crate::linearizability::Contradiction;
use crate::linearizability::facts::{CycleEdge, CycleOperation, CycleReason, Locator};
use crate::linearizability::object::{Fact, Modelled, Object, States};
use crate::model::{QueueStep, RegisterStep};

/// The maximum number of completed operations in the graph. A larger contradiction keeps its last.
const NODES_MAX: usize = 8;
/// The number of operations outside the graph that take effect at most once.
const ONCE_MAX: usize = 8;
/// The work limit for one graph. A unit is an attempt to apply an operation.
const WORK_MAX: usize = 1_000_000;
/// The work units charged for a new transition or configuration.
const STEP_WORK: usize = 40;
/// The memory limit for the states of one graph, in bytes.
const BYTES_MAX: usize = 4 << 20;

/// Returns a cycle among the operations of `contradiction`, or nothing if none is found.
pub(crate) fn cycle(
    object: &dyn Object,
    contradiction: &Contradiction,
    locator: Locator<'_>,
) -> Vec<CycleEdge> {
    let prefix = &contradiction.prefix;
    let mut known = Vec::from_iter(&contradiction.minimal);
    if known.is_empty() {
        known.extend((prefix.writer.iter()).chain(prefix.stuck.first().map(|it| &it.telling)));
    }
    let steps = contradiction.steps.iter().map(|step| &step.telling);
    let cited = known
        .iter()
        .copied()
        .chain(steps)
        .chain(&contradiction.late);
    let cited = cited.map(|one| one.operation).collect();
    known.retain(|one| one.returned.is_some_and(|at| at <= contradiction.until));
    if known.len() + usize::from(contradiction.late.is_some()) < 2 {
        return Vec::new();
    }
    let known = known.iter().rev().take(NODES_MAX).map(|one| one.operation);
    let late = contradiction.late.as_ref().map(|late| late.operation);
    let known = known.collect();
    let cast = Cast { known, late, cited };
    let mut parts = project_onto(object, &indices(object, |id| cast.cited.contains(&id)));
    let projected = parts.find_map(|part| {
        let operations = Vec::from_iter(&part.operations);
        cast.cycle(&Modelled::new(&part.model, &operations), locator)
    });
    (projected.or_else(|| cast.cycle(object, locator))).unwrap_or_default()
}

fn indices(object: &dyn Object, is_chosen: impl Fn(OperationId) -> bool) -> Vec<u32> {
    Vec::from_iter((0..object.count()).filter(|index| is_chosen(object.id(*index))))
}

/// The roles of the operations in a contradiction.
struct Cast {
    /// The nodes that certainly took effect, with their recorded results.
    known: Vec<OperationId>,
    /// One more node, which began too late to explain the others.
    late: Option<OperationId>,
    /// Every operation that the contradiction mentions.
    cited: FxHashSet<OperationId>,
}

impl Cast {
    /// Returns the nodes, followed by the other operations that can affect the `known` ones.
    fn facts(&self, object: &dyn Object, known: &[u32]) -> Option<(Vec<Fact>, usize)> {
        let until = known.iter().filter_map(|at| object.returned(*at)).max()?;
        let mut facts = Vec::from_iter(known.iter().map(|at| (*at, Relaxation::Known)));
        let helps = object.helps(known);
        let mut others = Vec::from_iter((0..object.count()).filter(|at| {
            let counts = !known.contains(at) && object.counts((*at, Relaxation::Forgotten));
            counts && object.invoked(*at) <= until && helps(*at)
        }));
        keep_writes(object, &facts, &mut others);
        keep_values(object, known, &mut others);
        others.sort_indirectly(|at| (!self.cited.contains(&object.id(*at)), Reverse(*at)));
        let late = indices(object, |id| self.late == Some(id));
        facts.extend(late.iter().map(|at| (*at, Relaxation::Known)));
        let nodes = facts.len();
        facts.extend(others.iter().map(|at| (*at, Relaxation::Forgotten)));
        Some((facts, nodes))
    }

    fn cycle(&self, object: &dyn Object, locator: Locator<'_>) -> Option<Vec<CycleEdge>> {
        // If a result is impossible for two reasons, lifting one constraint shows neither. Fewer
        // nodes have fewer constraints.
        let all = indices(object, |id| self.known.contains(&id));
        let halve = |count: &usize| (*count > 2).then(|| count.div_ceil(2));
        let mut counts = std::iter::successors(Some(all.len()), halve);
        counts.find_map(|count| self.cycle_among(object, &all[all.len() - count..], locator))
    }

    fn cycle_among(
        &self,
        object: &dyn Object,
        known: &[u32],
        locator: Locator<'_>,
    ) -> Option<Vec<CycleEdge>> {
        let (facts, nodes) = self.facts(object, known)?;
        let relaxed = object.relaxation(&facts);
        let mut orders = Orders::new(object, &*relaxed, &facts, known, nodes);
        let mut graph = PrecedenceGraph::new();
        for (index, _) in &facts[..nodes] {
            graph.add_node(CycleOperation::from(locator.cite(&object.summary(*index))));
        }
        let recorded = orders.explore()?;
        // If the limits are reached, the latest operations are the most likely to be on a cycle.
        let all = || (0..nodes).rev();
        for (a, b) in all().flat_map(|a| all().map(move |b| (a, b))) {
            let edge = if orders.moves[b].after >> a & 1 == 1 {
                Some((1, CycleReason::RealTime))
            } else if a != b && b < known.len() {
                orders.edge(object, &graph, &recorded[..known.len()], (a, b))
            } else {
                None
            };
            if let Some(edge) = edge {
                graph.add_edge(NodeIndex::new(a), NodeIndex::new(b), edge);
            }
        }
        cheapest_cycle(&graph)
    }
}

/// For a queue, keeps only those of `others` that may involve a value of the `known` operations.
/// Removing all operations on a value leaves a queue's history valid.
fn keep_values(object: &dyn Object, known: &[u32], others: &mut Vec<u32>) {
    let is_queued = |at: u32| object.as_queue(at).is_some() || object.returned(at).is_none();
    let value = |at: &u32| match object.as_queue(*at)? {
        QueueStep::Put(value) | QueueStep::Taken(value) => Some(Some(value)),
        QueueStep::Empty => Some(None),
    };
    if (0..object.count()).all(is_queued) {
        let values = Vec::from_iter(known.iter().filter_map(value).flatten());
        others.retain(|at| value(at).is_none_or(|it| it.is_some_and(|it| values.contains(&it))));
    }
}

/// The edges have a cost, which is lower for a more direct reason.
type PrecedenceGraph = DiGraph<CycleOperation, (usize, CycleReason)>;

/// Returns the cycle with the lowest cost, starting with an edge of real time if it has one.
fn cheapest_cycle(graph: &PrecedenceGraph) -> Option<Vec<CycleEdge>> {
    let cycles = graph.edge_references().filter_map(|edge| {
        let (from, to, cost) = (edge.source(), edge.target(), edge.weight().0);
        let (rest, path) = astar(graph, to, |at| at == from, |it| it.weight().0, |_| 0)?;
        Some((cost + rest, cost, from, path))
    });
    let (_, _, mut from, path) = cycles.min()?;
    let edges = path.into_iter().map(|to| {
        let reason = graph[graph.find_edge(from, to)?].1.clone();
        let operation = graph[std::mem::replace(&mut from, to)].clone();
        Some(CycleEdge { operation, reason })
    });
    edges.collect()
}

/// An operation as the search sees it. Sets of operations are masks, in which node `n` is bit `n`.
struct Move {
    /// The index among the facts.
    at: u32,
    /// The operation's own bit, or 0 if it may take effect repeatedly.
    bit: u32,
    /// The nodes that must have taken effect before it.
    after: u32,
    /// The nodes that it cannot follow.
    before: u32,
}

/// The states in which a node was tried.
#[derive(Clone, Copy, Default)]
struct Attempts {
    /// A state in which it returns its result.
    possible: Option<u32>,
    /// A state in which it does not, with the number of nodes before it, which is the greatest.
    blocked: Option<(u32, u32)>,
}

/// A breadth-first search of all valid partial orders.
struct Orders<'o> {
    facts: &'o [Fact],
    nodes: usize,
    moves: Vec<Move>,
    /// The states that the search compares, in which equivalent ones are merged.
    merged: Box<dyn States + 'o>,
    transitions: FxHashMap<(u32, u32), Option<u32>>,
    /// The states that reasons describe.
    exact: Box<dyn States + 'o>,
    work: usize,
}

impl<'o> Orders<'o> {
    fn new(
        object: &'o dyn Object,
        relaxed: &'o dyn Object,
        facts: &'o [Fact],
        known: &[u32],
        nodes: usize,
    ) -> Self {
        let precedes = |a: u32, b: u32| object.returned(a).is_some_and(|at| at < object.invoked(b));
        let mask = |is_in: &dyn Fn(u32) -> bool| {
            let bits = known.iter().enumerate();
            bits.map(|(n, node)| u32::from(is_in(*node)) << n).sum()
        };
        let classes = relaxed.kinds().class;
        let mut repeated = FxHashSet::default();
        let moves = (0_u32..).zip(facts).filter_map(|(at, &(index, _))| {
            let (is_node, is_once) = ((at as usize) < nodes, (at as usize) < nodes + ONCE_MAX);
            let after = mask(&|node| precedes(node, index));
            let before = mask(&|node| !is_node && precedes(index, node));
            let is_new = is_once || repeated.insert((classes[at as usize], after, before));
            is_new.then(|| Move {
                at,
                bit: if is_once { 1 << at } else { 0 },
                after,
                before,
            })
        });
        Orders {
            facts,
            nodes,
            moves: moves.collect(),
            merged: relaxed.states(),
            transitions: FxHashMap::default(),
            exact: object.states(),
            work: 0,
        }
    }

    /// Tries every node at the end of every valid partial order. Returns `None` at the limits.
    fn explore(&mut self) -> Option<Vec<Attempts>> {
        let mut attempts = vec![Attempts::default(); self.nodes];
        let nodes = (1_u32 << self.nodes) - 1;
        let mut seen: FxHashMap<(u32, u32), Vec<u32>> = FxHashMap::default();
        let mut queue = VecDeque::from([(0_u32, self.merged.init(), self.exact.init())]);
        while let Some((done, state, exact)) = queue.pop_front() {
            self.work += STEP_WORK + self.moves.len();
            let is_allowed =
                |one: &&Move| one.after & !done == 0 && (one.bit | one.before) & done == 0;
            for one in self.moves.iter().filter(is_allowed) {
                if self.work > WORK_MAX || self.merged.bytes() + self.exact.bytes() > BYTES_MAX {
                    return None;
                }
                let next = *self.transitions.entry((state, one.at)).or_insert_with(|| {
                    // `Model::fold` may examine every operation.
                    self.work += STEP_WORK + self.facts.len() / 64;
                    self.merged.step(state, one.at)
                });
                match (attempts.get_mut(one.at as usize), next) {
                    (Some(it), Some(_)) => it.possible = it.possible.or(Some(exact)),
                    (Some(it), None) => {
                        let count = (done & nodes).count_ones();
                        let best = it.blocked.filter(|(most, _)| *most >= count);
                        it.blocked = best.or(Some((count, exact)));
                    }
                    (None, _) => {}
                }
                let (Some(next), done) = (next, done | one.bit) else {
                    continue;
                };
                // A configuration that has used up fewer operations can do everything this one can.
                let rivals = seen.entry((done & nodes, next)).or_default();
                if rivals.iter().all(|rival| rival & !done != 0) {
                    rivals.push(done);
                    let exact = self.exact.step_by(exact, self.facts[one.at as usize])?;
                    queue.push_back((done, next, exact));
                }
            }
        }
        Some(attempts)
    }

    /// Returns the cost and the reason of the edge from `a` to `b`, if there is one. `recorded` has
    /// the attempts of the known nodes under all constraints of real time.
    fn edge(
        &mut self,
        object: &dyn Object,
        graph: &PrecedenceGraph,
        recorded: &[Attempts],
        (a, b): (usize, usize),
    ) -> Option<(usize, CycleReason)> {
        let is_lifted = self.moves[a].after >> b & 1 == 1;
        self.moves[a].after ^= 1 << b;
        let changed = self.explore();
        self.moves[a].after ^= 1 << b;
        let changed = &changed?[..recorded.len()];
        let (free, b_first) = if is_lifted {
            (changed, recorded)
        } else {
            (recorded, changed)
        };
        let mut witnesses = [a, b].into_iter().chain(0..self.nodes).enumerate();
        let (rank, witness, possible, blocked) = witnesses.find_map(|(rank, at)| {
            let possible = free.get(at)?.possible?;
            let (_, blocked) = b_first[at].blocked?;
            (b_first[at].possible.is_none()).then_some((rank, at, possible, blocked))
        })?;
        let register = |node: usize| object.as_register(self.facts[node].0);
        let swaps = |step| {
            matches!(
                step,
                Some(RegisterStep::Cas {
                    swapped: Some(true),
                    ..
                })
            )
        };
        let observes = matches!(register(a), Some(RegisterStep::Read(_))) || swaps(register(a));
        let writes = matches!(register(b), Some(RegisterStep::Write(_))) || swaps(register(b));
        let reason = if witness == a && observes && writes {
            let value = self.exact.describe(possible);
            CycleReason::Overwritten { value }
        } else {
            CycleReason::Result {
                witness: graph[NodeIndex::new(witness)].clone(),
                instead: self.exact.instead(blocked, self.facts[witness].0),
                state: self.exact.describe(blocked),
            }
        };
        let is_late = a >= recorded.len();
        Some((2 + if is_late { 3 } else { rank.min(2) }, reason))
    }
}
