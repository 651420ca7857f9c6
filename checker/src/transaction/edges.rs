//! Enumerates all dependencies between transactions without storing them.
//!
//! Deriving the edges repeatedly is cheaper than storing them. Most are only counted, and most of
//! the rest belong to transactions that cannot be in a cycle ([`peel`]).
//!
//! [`peel`]: super::peel

use super::edge_visitor::EdgeVisitor;
use super::effort::Effort;
use super::object::ObjectHistories;
use super::reason::Reasons;
use super::{Kind, list, order, register};

/// Calls `visit` for each `allowed` edge, in a deterministic order, until the budget runs out.
/// Returns the number of nodes, including gates.
pub(super) fn visit_edges(
    objects: &ObjectHistories<'_>,
    allowed: Reasons,
    effort: &Effort,
    visit: &mut dyn FnMut(u32, u32, Reasons),
) -> usize {
    let (log, committed) = (objects.log, &objects.committed);
    let mut edges = EdgeVisitor::new(log.indices().end, allowed, visit);
    for object in objects.all.iter().filter(|object| !object.is_ambiguous) {
        if !effort.tick() {
            break;
        }
        match log.kind() {
            Kind::ListAppend => list::edges(object, committed, effort, &mut edges),
            Kind::RwRegister => register::edges(object, committed, effort, &mut edges),
        }
    }
    if allowed.intersects(Reasons::PROCESS) {
        order::processes(&mut edges, log);
    }
    if allowed.intersects(Reasons::TIME) {
        order::time(&mut edges, log);
    }
    edges.node_count()
}
