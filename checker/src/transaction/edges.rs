//! All dependencies between transactions, edge by edge; a callback decides what to keep.
//!
//! To derive all edges anew costs less time than it would cost memory to keep them: most are only
//! counted, and most of the others are of transactions that cannot be in a cycle ([`peel`]).
//!
//! [`peel`]: super::peel

use super::edge_visitor::EdgeVisitor;
use super::effort::Effort;
use super::object::ObjectHistories;
use super::reason::Reasons;
use super::{Kind, list, order, register};

/// The edges that have such a reason, in the same order each time, as far as the effort goes; gives
/// the number of nodes.
pub(super) fn visit_edges(
    objects: &ObjectHistories<'_>,
    allowed: Reasons,
    effort: &Effort,
    visit: &mut dyn FnMut(u32, u32, Reasons),
) -> usize {
    let (log, happened) = (objects.log, &objects.happened);
    let mut edges = EdgeVisitor::new(log.indices().end, allowed, visit);
    for object in objects.all.iter().filter(|object| !object.is_ambiguous) {
        if !effort.tick() {
            break;
        }
        match log.kind() {
            Kind::ListAppend => list::edges(object, happened, effort, &mut edges),
            Kind::RwRegister => register::edges(object, happened, effort, &mut edges),
        }
    }
    if allowed.meets(Reasons::PROCESS) {
        order::processes(&mut edges, log);
    }
    if allowed.meets(Reasons::TIME) {
        order::time(&mut edges, log);
    }
    edges.node_count()
}
