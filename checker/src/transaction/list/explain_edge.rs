//! Why one transaction must come before another by what they did to one list, in words.

use super::super::describe::{NamedEdge, in_brackets};
use super::super::object::{NONE, ObjectHistory};
use super::super::reason::Reasons;

/// Why the one transaction came before the other by what they did to this list, in words.
pub(in super::super) fn explain_edge(
    object: &ObjectHistory<'_>,
    edge: NamedEdge<'_>,
) -> Option<String> {
    let ((from, to), (t, u), name) = (edge.indices, edge.names, object.name);
    let position = |write: u32| object.order.iter().position(|other| *other == write);
    let usable = |write: &&u32| **write != NONE && !object.has_failed(**write);
    let next = |length: usize| object.order[length..].iter().find(usable).copied();
    let is_unseen = |write: &u32| position(*write).is_none();
    let mut theirs = object.writes_of(to);
    if edge.why == Reasons::WW {
        return object.writes_of(from).find_map(|write| {
            let one = object.value(write);
            let after = position(write)? + 1;
            let Some(second) = next(after) else {
                let lost = object.value(object.writes_of(to).find(is_unseen)?);
                return Some(format!(
                    "{t} appended {one} to {name}, the last element that any read shows, and {u} \
                     appended {lost}, which none shows"
                ));
            };
            (object.writer(second) == to).then(|| {
                let (two, at) = (object.value(second), position(second).unwrap_or(after));
                let saw = object.read_at(at).map_or(String::new(), |read| {
                    let who = object.log.process(read.reader);
                    format!(": {who} read it as {}", in_brackets(&object.seen(read)))
                });
                format!("{t} appended {one} to {name}, and {u} then {two}{saw}")
            })
        });
    }
    if edge.why == Reasons::WR {
        let read = object.read_of(to).filter(|read| read.length != NONE)?;
        let last = *object.order.get((read.length as usize).checked_sub(1)?)?;
        let is_theirs = last != NONE && object.writer(last) == from;
        return is_theirs.then(|| {
            let (one, seen) = (object.value(last), in_brackets(&object.seen(read)));
            format!("{t} appended {one} to {name}, and {u} read it as {seen}")
        });
    }
    let read = object.read_of(from).filter(|read| read.length != NONE)?;
    let seen = in_brackets(&object.seen(read));
    match next(read.length as usize) {
        Some(next) if object.writer(next) == to => {
            let one = object.value(next);
            Some(format!(
                "{t} read {name} as {seen}, without the {one} that {u} appended"
            ))
        }
        Some(_) => None,
        None => theirs.find(is_unseen).map(|lost| {
            let lost = object.value(lost);
            format!(
                "{t} read {name} as {seen}, without the {lost} that {u} appended and that no read \
                 shows"
            )
        }),
    }
}
