//! The name of the anomaly that a cycle is, and its description in words.

use super::super::describe::{NamedEdge, TRANSACTIONS_MAX, when};
use super::super::object::ObjectHistories;
use super::super::reason::Reasons;
use super::super::{Kind, list, register};
use super::Cycle;

/// Said of an edge that no object explains, which there should not be.
const UNEXPLAINED: &str = "by what both did, though it is not clear to what";

/// `G-single`, `G2-item-realtime`: by the kinds of the edges.
pub(super) fn anomaly_name(cycle: &Cycle) -> String {
    let count = |why: Reasons| cycle.iter().filter(|(_, edge)| edge.meets(why)).count();
    let next = cycle.iter().cycle().skip(1);
    let mut pairs = cycle.iter().zip(next);
    let is_nonadjacent = !pairs
        .any(|((_, one), (_, next))| one.meets(Reasons::UNSEEN) && next.meets(Reasons::UNSEEN));
    let kind = match (count(Reasons::UNSEEN), count(Reasons::WR)) {
        (0, 0) => "G0",
        (0, _) => "G1c",
        (1, _) => "G-single",
        _ if is_nonadjacent => "G-nonadjacent",
        _ => "G2-item",
    };
    let order = match (count(Reasons::REAL_TIME), count(Reasons::PROCESS)) {
        (0, 0) => "",
        (0, _) => "-process",
        _ => "-realtime",
    };
    format!("{kind}{order}")
}

/// Why each came before the next.
pub(super) fn describe(objects: &ObjectHistories<'_>, cycle: &Cycle) -> String {
    let mut parts = Vec::new();
    for (at, (from, why)) in cycle.iter().enumerate() {
        // Of a long one its beginning, and what closes it.
        if at >= TRANSACTIONS_MAX && at + 1 < cycle.len() {
            continue;
        }
        let next = (at + 1) % cycle.len();
        let (t, u) = (format!("T{}", at + 1), format!("T{}", next + 1));
        let edge = NamedEdge {
            indices: (*from, cycle[next].0),
            names: (&t, &u),
            why: *why,
        };
        let reason = explain_edge(objects, edge);
        parts.push(format!("{t} came before {u}: {reason}"));
    }
    let chain = chain_of_names(cycle.len());
    parts.push(format!("So {chain}: no order is like that"));
    parts.join(".\n")
}

/// `T1 before T2 before T1`; of a long one its beginning and its end.
fn chain_of_names(length: usize) -> String {
    let name = |at: usize| format!("T{at}");
    let mut names: Vec<String> = (1..=length.min(TRANSACTIONS_MAX)).map(name).collect();
    if length > TRANSACTIONS_MAX {
        names.push("…".to_owned());
        names.push(name(length));
    }
    names.push(name(1));
    names.join(" before ")
}

fn explain_edge(objects: &ObjectHistories<'_>, edge: NamedEdge<'_>) -> String {
    let ((from, to), (t, u), log) = (edge.indices, edge.names, objects.log);
    if edge.why == Reasons::PROCESS {
        return format!("{} did {t} and then {u}", log.process(from));
    }
    if edge.why == Reasons::TIME {
        let completed = log.returned(from);
        let completed = completed.map_or(String::new(), |at| when(log, at));
        let invoked = when(log, log.invoked(to));
        return format!("{t} had completed{completed} before {u} was invoked{invoked}");
    }
    let touched = log.logged_steps(to).into_iter();
    let mut touched = touched.filter_map(|step| objects.numbered(step.object));
    let explanation = touched.find_map(|object| match log.kind() {
        Kind::ListAppend => list::explain_edge(object, edge),
        Kind::RwRegister => register::explain_edge(object, edge),
    });
    explanation.unwrap_or_else(|| UNEXPLAINED.to_owned())
}
