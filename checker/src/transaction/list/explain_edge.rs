//! Finds the appends and reads of one list that imply a dependency between two transactions.

use super::super::describe::Describer;
use super::super::facts::{EdgeReason, Witness};
use super::super::object::{NONE, ObjectHistory};
use super::super::reason::Reasons;

/// Returns the evidence for the edge between the log indices `from` and `to`, or `None` if the
/// list `object` does not imply that edge.
pub(in super::super) fn explain_edge(
    object: &ObjectHistory<'_>,
    describer: Describer<'_>,
    (from, to): (u32, u32),
    reasons: Reasons,
) -> Option<EdgeReason> {
    let position = |write: u32| object.order.iter().position(|other| *other == write);
    let is_usable = |write: &&u32| **write != NONE && !object.has_failed(**write);
    let next = |length: usize| object.order[length..].iter().find(is_usable).copied();
    let unread = || {
        object
            .writes_of(to)
            .find(|write| position(*write).is_none())
    };
    let value = |write: u32| describer.value(object.value(write));
    if reasons == Reasons::WW {
        return object.writes_of(from).find_map(|write| {
            let after = position(write)? + 1;
            let Some(later) = next(after) else {
                return Some(EdgeReason::UnreadAppend {
                    last_read: value(write),
                    unread: value(unread()?),
                });
            };
            (object.writer(later) == to).then(|| {
                let read = object.read_at(position(later).unwrap_or(after));
                EdgeReason::AppendOrder {
                    earlier: value(write),
                    later: value(later),
                    witness: read.map(|read| Witness {
                        process: describer.process(read.reader),
                        read: describer.list(&object.seen(read)),
                    }),
                }
            })
        });
    }
    if reasons == Reasons::WR {
        let read = object.read_of(to).filter(|read| read.length != NONE)?;
        let last = *object.order.get((read.length as usize).checked_sub(1)?)?;
        return (last != NONE && object.writer(last) == from).then(|| EdgeReason::ReadAppend {
            element: value(last),
            read: describer.list(&object.seen(read)),
        });
    }
    let read = object.read_of(from).filter(|read| read.length != NONE)?;
    let (missed, is_unread) = match next(read.length as usize) {
        Some(next) if object.writer(next) == to => (next, false),
        Some(_) => return None,
        None => (unread()?, true),
    };
    Some(EdgeReason::MissedAppend {
        read: describer.list(&object.seen(read)),
        element: value(missed),
        is_unread,
    })
}
