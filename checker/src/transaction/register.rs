//! Derives the dependencies that the reads of one register imply.
//!
//! ```text
//!   T1   write x 1                     wr   T1 → T2, T1 → T3    T2 and T3 read T1's value
//!   T2   read x 1, write x 2           ww   T1 → T2             T2 overwrote the value it read
//!   T3   read x 1                      rw   T3 → T2             T2 overwrote the value T3 read
//!   T4   read x 0                      rw   T4 → T1, T4 → T2    0 is unwritten, so it is initial
//! ```
//!
//! A register is *recoverable*: each version identifies its writer (Kingsbury and Alvaro 2020,
//! section 4). The version order is known only from the initial version and from writes that follow
//! reads. In a serial order, a transaction that reads a value and then writes does both atomically,
//! so its value directly follows the one that it read. Other writes are ordered by real time
//! (`register/clock.rs`) or by a search (`order_search.rs`).
//!
//! A value that was never written, including nil, is the initial value, and its readers precede
//! every write. A register has only one initial value, so two different unwritten values are a
//! `garbage-read`. `initial_value.rs` handles initial values that are written again.

mod clock;

use std::collections::BTreeMap;

use super::describe::Describer;
use super::edge_visitor::EdgeVisitor;
use super::effort::Effort;
use super::facts::{EdgeReason, KeyAnomaly};
use super::log::OutcomeKind;
use super::object::ObjectHistory;
use super::reason::Reasons;
use super::violations::Violations;

/// Infers the initial value of a register, reports the anomalies that need no cycle, and marks the
/// writers of observed values in `committed`. Returns true if an initial value other than nil was
/// inferred from reads.
pub(super) fn compare_reads(
    object: &mut ObjectHistory<'_>,
    committed: &mut [bool],
    effort: &Effort,
    violations: &mut Violations,
) -> bool {
    // The first reader of each value that was never written, including nil.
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
            violations.push("G1a", |describer| {
                object.dirty_read(describer, write, reader)
            });
            if let Some(update) = object.writes_of(reader).next() {
                violations.push("dirty-update", |describer| {
                    let anomaly = KeyAnomaly::DirtyUpdate {
                        aborted: describer.value(value),
                        written: describer.value(object.value(update)),
                    };
                    (vec![reader, writer], object.evidence(anomaly))
                });
            }
            continue;
        }
        committed[writer as usize] = true;
        if writer == reader {
            violations.push("future-read", |describer| {
                let value = describer.value(value);
                (
                    vec![reader],
                    object.evidence(KeyAnomaly::FutureRead { value }),
                )
            });
        } else if !object.is_last(write) {
            violations.push("G1b", |describer| {
                object.dirty_read(describer, write, reader)
            });
        }
    }
    let declared = object.declared.map(|held| held.iter().next());
    match declared {
        Some(first) => report_wrong_initial(object, first, &unwritten, violations),
        None => report_conflicting_initial(object, &unwritten, violations),
    }
    object.initial = declared.or(unwritten.keys().next().copied());
    lost_updates(object, violations);
    let mut seen = object.register_reads().filter_map(|(_, seen)| seen);
    declared.is_none() && seen.any(|value| object.write_of(value).is_none())
}

/// Reports the `unwritten` values that differ from the declared initial value, `first`.
fn report_wrong_initial(
    object: &ObjectHistory<'_>,
    first: Option<i64>,
    unwritten: &BTreeMap<Option<i64>, u32>,
    violations: &mut Violations,
) {
    for (seen, reader) in unwritten.iter().filter(|(seen, _)| **seen != first) {
        violations.push("garbage-read", |describer| {
            let anomaly = KeyAnomaly::WrongInitialValue {
                read: describer.register(*seen),
                initial: describer.register(first),
                difference: None,
            };
            (vec![*reader], object.evidence(anomaly))
        });
    }
}

/// Reports all `unwritten` values except one, because only one can be the initial value.
fn report_conflicting_initial(
    object: &ObjectHistory<'_>,
    unwritten: &BTreeMap<Option<i64>, u32>,
    violations: &mut Violations,
) {
    let mut values = unwritten.iter();
    let Some((first, one)) = values.next() else {
        return;
    };
    for (second, other) in values {
        violations.push("garbage-read", |describer| {
            let anomaly = KeyAnomaly::ConflictingInitialValues {
                read: describer.register(*first),
                other: describer.register(*second),
                difference: None,
            };
            (vec![*one, *other], object.evidence(anomaly))
        });
    }
}

/// Returns, for each value, the transactions that read it and then wrote, in log order. Omits
/// garbage values and the values of failed transactions.
fn updates(object: &ObjectHistory<'_>) -> BTreeMap<Option<i64>, Vec<u32>> {
    let mut updates: BTreeMap<Option<i64>, Vec<u32>> = BTreeMap::new();
    for read in &object.reads {
        let seen = read.value();
        if origin_of(object, seen) != ValueOrigin::Invalid && object.is_written_by(read.reader) {
            updates.entry(seen).or_default().push(read.reader);
        }
    }
    updates
}

/// The source of a value that was read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueOrigin {
    /// It is the initial value.
    Initial,
    Writer(u32),
    /// It was never written, or its writer failed.
    Invalid,
}

fn origin_of(object: &ObjectHistory<'_>, seen: Option<i64>) -> ValueOrigin {
    if object.initial == Some(seen) {
        return ValueOrigin::Initial;
    }
    match seen.and_then(|value| object.write_of(value)) {
        Some(write) if !object.has_failed(write) => ValueOrigin::Writer(object.writer(write)),
        _ => ValueOrigin::Invalid,
    }
}

fn lost_updates(object: &ObjectHistory<'_>, violations: &mut Violations) {
    for (seen, updaters) in updates(object) {
        for pair in updaters.array_windows() {
            violations.push_lost_update(*pair, |describer| {
                let read = describer.register(seen);
                object.evidence(KeyAnomaly::LostUpdate { read })
            });
        }
    }
}

/// Adds the dependencies that one register implies to `edges`.
pub(super) fn edges(
    object: &ObjectHistory<'_>,
    committed: &[bool],
    effort: &Effort,
    edges: &mut EdgeVisitor<'_>,
) {
    let updates = updates(object);
    let mut initial_readers = Vec::new();
    for read in &object.reads {
        effort.tick();
        let (reader, seen) = (read.reader, read.value());
        match origin_of(object, seen) {
            ValueOrigin::Invalid => continue,
            ValueOrigin::Initial => initial_readers.push(reader),
            ValueOrigin::Writer(writer) => {
                edges.connect(writer, reader, Reasons::WR);
                if object.is_written_by(reader) {
                    edges.connect(writer, reader, Reasons::WW);
                }
            }
        }
        if let Some((first, others)) = updates.get(&seen).and_then(|all| all.split_first()) {
            // Several updates of one version conflict. One cycle between the first and each other
            // update is sufficient.
            edges.connect(reader, *first, Reasons::RW);
            if reader == *first {
                for other in others {
                    edges.connect(reader, *other, Reasons::RW);
                }
            }
        }
    }
    edges.connect_missed(&initial_readers, &writers(object, committed));
    if edges.wants(Reasons::OVERWRITTEN) {
        clock::edges(object, committed, edges);
    }
}

/// Returns the reader and the writer of each read of another transaction's value.
pub(super) fn read_versions(object: &ObjectHistory<'_>) -> impl Iterator<Item = (u32, u32)> {
    object.reads.iter().filter_map(|read| {
        let ValueOrigin::Writer(writer) = origin_of(object, read.value()) else {
            return None;
        };
        (writer != read.reader).then_some((read.reader, writer))
    })
}

/// Returns the committed writers of the register, in invocation order and without duplicates.
pub(super) fn writers(object: &ObjectHistory<'_>, committed: &[bool]) -> Vec<u32> {
    let mut writers: Vec<u32> = object.writes.iter().map(|write| write.writer).collect();
    writers.dedup();
    let log = object.log;
    writers.retain(|index| committed[*index as usize] && log.outcome(*index) != OutcomeKind::Fail);
    writers
}

/// Returns the evidence for the edge between the log indices `from` and `to`, or `None` if the
/// register `object` does not imply that edge.
pub(super) fn explain_edge(
    object: &ObjectHistory<'_>,
    describer: Describer<'_>,
    (from, to): (u32, u32),
    reasons: Reasons,
) -> Option<EdgeReason> {
    if reasons == Reasons::OVERWRITTEN || reasons == Reasons::MISSED {
        return clock::explain_edge(object, describer, (from, to), reasons);
    }
    let seen = |index: u32| Some(object.read_of(index)?.value());
    let written = object.writes_of(to).next();
    let written = written.map(|write| describer.value(object.value(write)));
    if reasons == Reasons::WW || reasons == Reasons::WR {
        let read = seen(to)??;
        let value = describer.value(read);
        return (object.writer(object.write_of(read)?) == from).then_some(match written {
            Some(new) if reasons == Reasons::WW => EdgeReason::Overwrite { old: value, new },
            _ => EdgeReason::ReadWrite { value },
        });
    }
    let (read, written) = (seen(from)?, written?);
    match read {
        Some(value) if seen(to) == Some(read) => Some(EdgeReason::ReadOverwritten {
            read: describer.value(value),
            written,
        }),
        _ if read.is_none() || object.initial == Some(read) => Some(EdgeReason::ReadInitial {
            initial: read.map(|value| describer.value(value)).into(),
            written,
        }),
        _ => None,
    }
}
