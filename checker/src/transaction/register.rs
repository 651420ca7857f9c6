//! What the reads of one register tell.
//!
//! ```text
//!   T1   write x 1                     wr   T1 → T2, T1 → T3    who wrote what was read
//!   T2   read x 1, write x 2           ww   T1 → T2             T2 overwrote what it had read
//!   T3   read x 1                      rw   T3 → T2             T3 read what T2 overwrote
//!   T4   read x 0                      rw   T4 → T1, T4 → T2    nobody wrote the 0: T4 was first
//! ```
//!
//! After Kingsbury and Alvaro 2020 (Elle), section 4: a register is *recoverable*, each version
//! tells who wrote it, and its order comes of the first version and of writes that follow reads.
//! The argument: whoever reads a value and then writes does both at once in a serial order,
//! so that its value comes directly after the one that it read. Which of two other writes was first
//! real time may tell (`register/clock.rs`), or else whether there is any order at all
//! (`order_search.rs`).
//!
//! **A value that nobody wrote** is what the register held at first, nil or another, and whoever
//! read it looked before every write (`first_value.rs` has those that somebody writes again). Only
//! one value can be there at first; two of them, of which nil may be one, are a `garbage-read`.

mod clock;

use std::collections::BTreeMap;

use super::describe::{NamedEdge, or_nil};
use super::edge_visitor::EdgeVisitor;
use super::effort::Effort;
use super::log::OutcomeKind;
use super::object::ObjectHistory;
use super::reason::Reasons;
use super::violations::Violations;

/// Finds the anomalies of reads alone, and what was there at first; marks the transactions that
/// certainly happened. True where only reads show what was there at first, and it is not nil.
pub(super) fn compare_reads(
    object: &mut ObjectHistory<'_>,
    happened: &mut [bool],
    effort: &Effort,
    violations: &mut Violations,
) -> bool {
    let name = object.name;
    // By the value that nobody wrote, its first reader; nil is one.
    let mut unwritten: BTreeMap<Option<i64>, u32> = BTreeMap::new();
    for read in &object.reads {
        effort.tick();
        let (reader, seen) = (read.reader, read.value());
        let Some((value, write)) = seen.and_then(|value| Some((value, object.write_of(value)?)))
        else {
            unwritten.entry(seen).or_insert(reader);
            continue;
        };
        let writer = object.writer(write);
        if object.has_failed(write) {
            violations.push("G1a", || {
                let message = format!("T2 read {value} from {name}, which T1 wrote, and T1 failed");
                (vec![writer, reader], message)
            });
            if object.is_written_by(reader) {
                violations.push("dirty-update", || {
                    let message = format!("T2 overwrote the {value} in {name} of T1, which failed");
                    (vec![writer, reader], message)
                });
            }
            continue;
        }
        happened[writer as usize] = true;
        if writer == reader {
            violations.push("internal", || {
                let message = format!("T1 read {value} from {name} before it wrote that itself");
                (vec![reader], message)
            });
        } else if !object.is_last(write) {
            violations.push("G1b", || {
                let message = format!("T2 read the {value} from {name} that T1 itself overwrote");
                (vec![writer, reader], message)
            });
        }
    }
    let declared = object.declared.map(|held| held.iter().next());
    match declared {
        Some(first) => unexpected(object, first, &unwritten, violations),
        None => garbage(object, &unwritten, violations),
    }
    object.initial = declared.or(unwritten.keys().next().copied());
    lost_updates(object, violations);
    let mut again = object.read_again.iter();
    let is_read = unwritten.keys().any(Option::is_some)
        || again.any(|(_, value)| object.write_of(*value).is_none());
    declared.is_none() && is_read
}

/// Nothing was there at first but what somebody said.
fn unexpected(
    object: &ObjectHistory<'_>,
    first: Option<i64>,
    unwritten: &BTreeMap<Option<i64>, u32>,
    violations: &mut Violations,
) {
    for (seen, reader) in unwritten.iter().filter(|(seen, _)| **seen != first) {
        violations.push("garbage-read", || {
            let name = object.name;
            let (seen, first) = (or_nil(*seen), or_nil(first));
            let message = format!("T1 read {seen} from {name}: it held {first} at first");
            (vec![*reader], message)
        });
    }
}

/// At most one value can have been there at first.
fn garbage(
    object: &ObjectHistory<'_>,
    unwritten: &BTreeMap<Option<i64>, u32>,
    violations: &mut Violations,
) {
    let mut values = unwritten.iter();
    let (Some((first, one)), name) = (values.next(), object.name) else {
        return;
    };
    for (second, other) in values {
        violations.push("garbage-read", || {
            let (first, second) = (or_nil(*first), or_nil(*second));
            let message = format!(
                "T1 read {first} and T2 {second} from {name}: nobody wrote either, and \
                 only one can have been there at first"
            );
            (vec![*one, *other], message)
        });
    }
}

/// Who read each value, or what was there at first, and then wrote; in the order of transactions. A
/// value is left out that came from nowhere, or whose writer failed.
fn updates(object: &ObjectHistory<'_>) -> BTreeMap<Option<i64>, Vec<u32>> {
    let mut updates: BTreeMap<Option<i64>, Vec<u32>> = BTreeMap::new();
    for read in &object.reads {
        let seen = read.value();
        if origin_of(object, seen) != ValueOrigin::Nobody && object.is_written_by(read.reader) {
            updates.entry(seen).or_default().push(read.reader);
        }
    }
    updates
}

/// Where a value came from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueOrigin {
    /// It was there at first.
    Start,
    Writer(u32),
    /// Nobody who is known, or who can have.
    Nobody,
}

fn origin_of(object: &ObjectHistory<'_>, seen: Option<i64>) -> ValueOrigin {
    if object.initial == Some(seen) {
        return ValueOrigin::Start;
    }
    match seen.and_then(|value| object.write_of(value)) {
        Some(write) if !object.has_failed(write) => ValueOrigin::Writer(object.writer(write)),
        _ => ValueOrigin::Nobody,
    }
}

fn lost_updates(object: &ObjectHistory<'_>, violations: &mut Violations) {
    let name = object.name;
    for (seen, updaters) in updates(object) {
        for pair in updaters.windows(2) {
            violations.push("lost-update", || {
                let seen = or_nil(seen);
                let message = format!(
                    "Both wrote to {name} when it was {seen}: neither saw what the other did"
                );
                (pair.to_vec(), message)
            });
        }
    }
}

/// The edges of one register.
pub(super) fn edges(
    object: &ObjectHistory<'_>,
    happened: &[bool],
    effort: &Effort,
    edges: &mut EdgeVisitor<'_>,
) {
    let updates = updates(object);
    let mut at_start = Vec::new();
    for read in &object.reads {
        effort.tick();
        let (reader, seen) = (read.reader, read.value());
        match origin_of(object, seen) {
            ValueOrigin::Nobody => continue,
            ValueOrigin::Start => at_start.push((reader, Reasons::RW)),
            ValueOrigin::Writer(writer) => {
                edges.connect(writer, reader, Reasons::WR);
                if object.is_written_by(reader) {
                    edges.connect(writer, reader, Reasons::WW);
                }
            }
        }
        if let Some((first, others)) = updates.get(&seen).and_then(|all| all.split_first()) {
            // Of several updates one is lost: a cycle of each with the first says all of it.
            edges.connect(reader, *first, Reasons::RW);
            if reader == *first {
                for other in others {
                    edges.connect(reader, *other, Reasons::RW);
                }
            }
        }
    }
    edges.connect_all(&at_start, &writers(object, happened));
    if edges.wants(Reasons::OVER) {
        clock::edges(object, happened, edges);
    }
}

/// Who read what somebody wrote, and who that was.
pub(super) fn read_versions(object: &ObjectHistory<'_>) -> impl Iterator<Item = (u32, u32)> {
    object.reads.iter().filter_map(|read| {
        let ValueOrigin::Writer(writer) = origin_of(object, read.value()) else {
            return None;
        };
        (writer != read.reader).then_some((read.reader, writer))
    })
}

/// Who certainly wrote to it, each once, in order of invocation.
pub(super) fn writers(object: &ObjectHistory<'_>, happened: &[bool]) -> Vec<u32> {
    let mut writers: Vec<u32> = object.writes.iter().map(|write| write.writer).collect();
    writers.dedup();
    let log = object.log;
    writers.retain(|index| happened[*index as usize] && log.outcome(*index) != OutcomeKind::Fail);
    writers
}

/// Why the one transaction came before the other by what they did to this register, in words.
pub(super) fn explain_edge(object: &ObjectHistory<'_>, edge: NamedEdge<'_>) -> Option<String> {
    let why = edge.why;
    if why == Reasons::OVER || why == Reasons::MISSED {
        return clock::explain_edge(object, edge);
    }
    let ((from, to), (t, u), name) = (edge.indices, edge.names, object.name);
    let seen = |index: u32| Some(object.read_of(index)?.value());
    let written = object.writes_of(to).next();
    if why == Reasons::WW || why == Reasons::WR {
        let read = seen(to)??;
        let is_theirs = object.writer(object.write_of(read)?) == from;
        return is_theirs.then(|| match written {
            Some(write) if why == Reasons::WW => {
                let two = object.value(write);
                format!("{t} wrote {read} to {name}, which {u} read and overwrote with {two}")
            }
            _ => format!("{t} wrote {read} to {name}, and {u} read it"),
        });
    }
    let two = object.value(written?);
    match (seen(from)?, seen(to)) {
        (None, _) => Some(format!("{t} read {name} as nil, and {u} wrote {two} to it")),
        (Some(one), Some(Some(other))) if one == other => Some(format!(
            "{t} read {name} as {one}, which {u} read too and overwrote with {two}"
        )),
        (Some(one), _) if object.initial == Some(Some(one)) => Some(format!(
            "{t} read {name} as {one}, which nobody wrote and which was there at first, and {u} \
             wrote {two} to it"
        )),
        _ => None,
    }
}
