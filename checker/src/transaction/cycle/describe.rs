//! Classifies a dependency cycle, and finds the evidence for each of its edges.

use super::super::describe::{Describer, TRANSACTIONS_MAX};
use super::super::facts::{Dependency, Edge, EdgeReason, Evidence};
use super::super::level::{Base, Level, Precedence};
use super::super::object::ObjectHistories;
use super::super::reason::Reasons;
use super::super::{Kind, list, register};
use super::Cycle;
use serde_json::Value;

/// Returns the kind of anomaly that the edges of `cycle` imply, such as `G-single` or
/// `G2-item-realtime`, and the weakest level that it violates.
pub(super) fn classify(cycle: &Cycle) -> (String, Level) {
    let count = |wanted: Reasons| {
        cycle
            .iter()
            .filter(|(_, edge)| edge.intersects(wanted))
            .count()
    };
    let is_rw = |edge: &Reasons| edge.intersects(Reasons::ANTI_DEPENDENCY);
    let mut pairs = cycle.iter().zip(cycle.iter().cycle().skip(1));
    let has_adjacent_rw = pairs.any(|((_, edge), (_, next))| is_rw(edge) && is_rw(next));
    let missed = count(Reasons::ANTI_DEPENDENCY);
    let (reads, sessions) = (count(Reasons::WR), count(Reasons::PROCESS));
    let kind = match (missed, reads) {
        (0, 0) => "G0",
        (0, _) => "G1c",
        (1, _) => "G-single",
        _ if has_adjacent_rw => "G2-item",
        _ => "G-nonadjacent",
    };
    // A transaction that misses a write that it must see also violates a weaker level.
    let is_visible = missed == 1 && reads + sessions + 1 == cycle.len();
    let mut base = Level::forbidding(match (reads, sessions) {
        _ if !is_visible => kind,
        (1, 0) => "fractured-read",
        (0, _) => "missed-own-write",
        _ => "causal-violation",
    })
    .base();
    if count(Reasons::OVERWRITTEN) > 0 {
        base = base.max(Base::SnapshotIsolation);
    }
    let order = match (count(Reasons::REAL_TIME), sessions) {
        (0, 0) => Precedence::None,
        (0, _) => Precedence::Process,
        _ => Precedence::RealTime,
    };
    ([kind, order.suffix()].concat(), Level::of(base, order))
}

/// Returns the edges of `cycle`. Of a long cycle, returns the first few and the one that closes it.
pub(super) fn evidence(
    objects: &ObjectHistories<'_>,
    describer: Describer<'_>,
    cycle: &Cycle,
) -> Evidence {
    let listed = (0..cycle.len()).filter(|at| *at < TRANSACTIONS_MAX || at + 1 == cycle.len());
    let edges = listed.map(|from| {
        let (to, reasons) = ((from + 1) % cycle.len(), cycle[from].1);
        let (key, reason) = explain_edge(objects, describer, (cycle[from].0, cycle[to].0), reasons);
        let dependency = match reasons {
            Reasons::WW | Reasons::OVERWRITTEN => Dependency::Ww,
            Reasons::WR => Dependency::Wr,
            Reasons::PROCESS => Dependency::Process,
            Reasons::TIME => Dependency::Realtime,
            _ => Dependency::Rw,
        };
        Edge {
            from,
            to,
            dependency,
            key,
            reason,
        }
    });
    Evidence::Cycle {
        edges: edges.collect(),
    }
}

/// Returns the key, if any, and the observations that imply the edge between two log indices.
fn explain_edge(
    objects: &ObjectHistories<'_>,
    describer: Describer<'_>,
    (from, to): (u32, u32),
    reasons: Reasons,
) -> (Option<Value>, EdgeReason) {
    let log = objects.log;
    if reasons == Reasons::PROCESS {
        return (None, EdgeReason::SameProcess);
    }
    if reasons == Reasons::TIME {
        let completed = log.returned(from).and_then(|time| describer.time(time));
        let invoked = describer.time(log.invoked(to));
        return (None, EdgeReason::RealTime { completed, invoked });
    }
    let explain = match log.kind() {
        Kind::ListAppend => list::explain_edge,
        Kind::RwRegister => register::explain_edge,
    };
    let explanation = log.logged_steps(to).into_iter().find_map(|step| {
        let object = objects.get(step.object)?;
        let reason = explain(object, describer, (from, to), reasons)?;
        Some((Some(object.key()), reason))
    });
    explanation.unwrap_or((None, EdgeReason::Unexplained))
}
