//! Enumerates all dependencies between transactions without storing them.
//!
//! Deriving the edges repeatedly is cheaper than storing them. Most are only counted, and most of
//! the rest belong to transactions that cannot be in a cycle ([`peel`]).
//!
//! [`peel`]: super::peel

use super::edge_visitor::EdgeVisitor;
use super::effort::Effort;
use super::level::Level;
use super::object::ObjectHistories;
use super::points::Points;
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
    order::edges(&mut edges, log);
    edges.node_count()
}

/// Returns the number of [`Points`] at `level`, including gates.
pub(super) fn count_points(objects: &ObjectHistories<'_>, level: Level, effort: &Effort) -> usize {
    let nodes = visit_edges(objects, level.reasons(), effort, &mut |_, _, _| {});
    Points::of(level, objects.log.indices().end).count(nodes)
}

/// Calls `visit` for each edge between the [`Points`] at `level`, until the budget runs out.
pub(super) fn visit_point_edges(
    objects: &ObjectHistories<'_>,
    level: Level,
    effort: &Effort,
    mut visit: impl FnMut(u32, u32),
) {
    let points = Points::of(level, objects.log.indices().end);
    visit_edges(objects, level.reasons(), effort, &mut |from, to, reason| {
        let (from, to) = points.edge(from, to, reason);
        visit(from, to);
    });
    points.inner_edges().for_each(|(from, to)| visit(from, to));
}
