//! Handles objects whose initial value is written again, which makes reads of that value ambiguous.
//!
//! ```text
//!   T1  ├ read x 0 ┤                             completed before T2 began: the initial 0
//!   T2                ├ write x 0 ┤              (likewise if T1 itself writes 0 after its read)
//!   T3                               ├ read x 0 ┤     either the initial 0 or T2's
//! ```
//!
//! An ambiguous read must never be the reason for a violation. Most registers start at 0, so a read
//! of a written 0 is also ambiguous if the initial value is unknown and some read of 0 began before
//! any write was acknowledged. The first analysis skips such objects. More analyses then bound
//! the result from both sides:
//!
//! - [`disambiguate`] gives each write of an initial value a unique value, and assigns each read to
//!   a write that it may have observed. An order that explains the rewritten history also explains
//!   the original, whichever assignment was assumed. A list needs no assumption, because it only
//!   grows: of several equal elements, the first is the declared initial one.
//! - [`without_ambiguous_reads`] discards the results of the ambiguous register reads. A violation
//!   that exists without them also exists with them.

use std::cell::Cell;
use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::log::{OutcomeKind, TransactionLog};
use super::object::{ObjectHistories, ObjectHistory};
use super::{Elements, Kind, Name, Step};

/// A rule for choosing the write that an ambiguous read observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Assumption {
    /// The last write that was invoked before the read completed.
    LastInvoked,
    /// The last write that completed before the read was invoked.
    LastCompleted,
    /// The last write, even if it was invoked later. Only levels that ignore time allow that.
    Last,
}

impl Assumption {
    pub(super) const ALL: [Assumption; 3] = [
        Assumption::LastInvoked,
        Assumption::LastCompleted,
        Assumption::Last,
    ];
}

/// Marks the objects whose initial value may have been written again as ambiguous.
pub(super) fn mark(objects: &mut ObjectHistories<'_>) {
    let log = objects.log;
    for object in &mut objects.all {
        object.rewritten_initial = match (object.declared, log.kind()) {
            (Some(declared), kind) => {
                let is_read = |value: &i64| kind == Kind::ListAppend || object.is_read(*value);
                let rewritten = declared.iter().filter(|value| object.is_written(*value));
                rewritten.filter(is_read).collect()
            }
            (None, Kind::RwRegister) => object.rewritten_initial_value().into_iter().collect(),
            (None, Kind::ListAppend) => Vec::new(),
        };
        object.is_zero_ambiguous = log.kind() == Kind::RwRegister
            && object.declared.is_none()
            && object.is_written(0)
            && object.is_read_before_any_commit(0)
            && !object.has_unwritten();
        object.is_ambiguous |= object.has_ambiguous_initial();
    }
}

/// Returns true if the read by `reader` cannot have observed the write by `writer`, because it came
/// first. This includes `reader == writer`, whose external read comes before its writes.
fn precedes(log: &TransactionLog, reader: u32, writer: u32) -> bool {
    let is_same = log.process(reader) == log.process(writer);
    is_same && reader <= writer || log.returned(reader) < Some(log.invoked(writer))
}

impl ObjectHistory<'_> {
    /// Returns all writes of `value`.
    fn writes_with(&self, value: i64) -> &[u32] {
        let begin = self.by_value.partition_point(|at| self.value(*at) < value);
        let end = self.by_value.partition_point(|at| self.value(*at) <= value);
        &self.by_value[begin..end]
    }

    /// Returns true if some read may have observed either the initial value or a later write of it.
    pub(super) fn has_ambiguous_initial(&self) -> bool {
        self.is_zero_ambiguous || !self.rewritten_initial.is_empty()
    }

    /// Returns true if a read returned nil or an unwritten value, which identifies the initial
    /// value.
    fn has_unwritten(&self) -> bool {
        let mut seen = self.register_reads();
        seen.any(|(_, seen)| seen.is_none_or(|value| !self.is_written(value)))
    }

    fn is_written(&self, value: i64) -> bool {
        self.write_of(value).is_some()
    }

    fn is_read(&self, value: i64) -> bool {
        self.values_read().any(|(_, seen)| seen == value)
    }

    /// Returns true if the read by `reader` precedes every write of `value`.
    fn precedes_all_writes(&self, reader: u32, value: i64) -> bool {
        let mut writes = self.writes_with(value).iter();
        writes.all(|write| precedes(self.log, reader, self.writer(*write)))
    }

    /// Returns true if a read that began before any write was acknowledged returned `value`.
    fn is_read_before_any_commit(&self, value: i64) -> bool {
        let log = self.log;
        let writers = self.writes.iter().map(|write| write.writer);
        let committed = writers.filter(|writer| log.outcome(*writer) == OutcomeKind::Ok);
        let first = committed.min_by_key(|writer| log.returned(*writer));
        let is_early =
            |reader| first.is_none_or(|first| first == reader || !precedes(log, first, reader));
        self.values_read()
            .any(|(reader, seen)| seen == value && is_early(reader))
    }

    /// Returns the values that were written to this register and may also be its initial value.
    fn ambiguous_values(&self) -> BTreeSet<i64> {
        let mut values = BTreeSet::from_iter(self.rewritten_initial.iter().copied());
        values.extend(self.is_zero_ambiguous.then_some(0));
        if self.declared.is_none() {
            values.extend(self.values_read_before_written());
        }
        values
    }

    /// Infers the initial value of a register, if that value is also written later.
    fn rewritten_initial_value(&self) -> Option<i64> {
        if self.has_unwritten() {
            return None;
        }
        self.values_read_before_written().next()
    }

    /// Returns the values that were read from this register before any transaction wrote them.
    fn values_read_before_written(&self) -> impl Iterator<Item = i64> {
        let seen = self.values_read();
        let early = seen.filter(|(reader, value)| self.precedes_all_writes(*reader, *value));
        early.map(|(_, value)| value)
    }

    /// Returns the reader and the value of each external read of this register that is not nil.
    fn values_read(&self) -> impl Iterator<Item = (u32, i64)> {
        let reads = self.register_reads();
        reads.filter_map(|(reader, seen)| Some((reader, seen?)))
    }

    /// Returns the reader and the result of each read that its reader's own steps do not explain.
    pub(super) fn register_reads(&self) -> impl Iterator<Item = (u32, Option<i64>)> {
        let reads = self.reads.iter().map(|read| (read.reader, read.value()));
        reads.chain(self.changed_reads.iter().copied())
    }
}

/// Returns a copy of the log in which each write of an initial value has a unique value, and each
/// read returns the value that `assumption` selects. Returns `None` if the history already uses the
/// values that are reserved for this purpose.
pub(super) fn disambiguate(
    objects: &ObjectHistories<'_>,
    assumption: Assumption,
) -> Option<TransactionLog> {
    let rewritten = objects
        .all
        .iter()
        .filter(|one| !one.rewritten_initial.is_empty());
    let rewrite = Disambiguator {
        objects: rewritten.map(|one| (one.name, one)).collect(),
        assumption,
        is_range_free: Cell::new(true),
    };
    let log = objects
        .log
        .with_steps(|index, steps| rewrite.steps(index, steps));
    rewrite.is_range_free.get().then_some(log)
}

/// Returns a copy of a register log in which the ambiguous reads have no result.
pub(super) fn without_ambiguous_reads(objects: &ObjectHistories<'_>) -> TransactionLog {
    let affected = objects.all.iter().filter(|one| one.has_ambiguous_initial());
    let affected = affected.map(|one| (one.name, one.ambiguous_values()));
    let ambiguous: FxHashMap<&Name, BTreeSet<i64>> = affected.collect();
    objects.log.with_steps(|_, mut steps| {
        for step in &mut steps {
            if let Step::Read(name, seen) = step
                && let Some(values) = ambiguous.get(name)
            {
                seen.take_if(|seen| seen.iter().any(|value| values.contains(&value)));
            }
        }
        steps
    })
}

/// Returns the reserved value that replaces the initial value in the write at index `write`.
fn reserved_value(write: usize) -> i64 {
    i64::MAX - i64::try_from(write).expect("there are fewer than 2^32 writes")
}

/// Rewrites steps so that writes of an initial value are distinct from that value.
struct Disambiguator<'a, 'h> {
    /// The objects whose initial value was written again.
    objects: FxHashMap<&'h Name, &'a ObjectHistory<'h>>,
    assumption: Assumption,
    /// False once a value of the history has been found in the reserved range.
    is_range_free: Cell<bool>,
}

impl Disambiguator<'_, '_> {
    /// Rewrites the `steps` of the transaction at `index`.
    fn steps(&self, index: u32, steps: Vec<Step>) -> Vec<Step> {
        // The writes of this transaction so far, by object.
        let mut written: FxHashMap<Name, Vec<usize>> = FxHashMap::default();
        let rewrite = steps.into_iter().map(|step| {
            let Some(object) = self.objects.get(step.name()) else {
                return step;
            };
            let own = written.entry(step.name().clone()).or_default();
            match step {
                Step::Write(name, value) => {
                    Step::Write(name, self.written(object, index, value, own))
                }
                Step::Append(name, value) => {
                    Step::Append(name, self.written(object, index, value, own))
                }
                Step::Read(name, Some(seen)) => {
                    seen.iter().for_each(|value| self.check_free(object, value));
                    let seen = match object.log.kind() {
                        Kind::ListAppend => object.rewrite_list(&seen),
                        Kind::RwRegister => {
                            let values = seen.iter();
                            let values = values.map(|value| self.seen(object, index, value, own));
                            values.collect()
                        }
                    };
                    Step::Read(name, Some(seen))
                }
                without_result @ Step::Read(_, None) => without_result,
            }
        });
        rewrite.collect()
    }

    /// Clears `is_range_free` if `value` collides with the values reserved for rewriting `object`.
    fn check_free(&self, object: &ObjectHistory<'_>, value: i64) {
        let is_free = value < reserved_value(object.writes.len());
        self.is_range_free.set(self.is_range_free.get() && is_free);
    }

    /// Returns the replacement for a written `value`, and adds the write to `own`.
    fn written(
        &self,
        object: &ObjectHistory<'_>,
        index: u32,
        value: i64,
        own: &mut Vec<usize>,
    ) -> i64 {
        self.check_free(object, value);
        let write = object.writes_of(index).nth(own.len());
        let write = write.expect("every write was gathered") as usize;
        own.push(write);
        object.rewrite(value, Some(write))
    }

    /// Returns the replacement for a `value` that `reader` read from a register. `own` holds the
    /// reader's earlier writes to that register.
    fn seen(&self, object: &ObjectHistory<'_>, reader: u32, value: i64, own: &[usize]) -> i64 {
        let own = own.last().copied();
        let own = own.filter(|own| object.writes[*own].value == value);
        let write = own.or_else(|| object.seen_by(reader, value, self.assumption));
        object.rewrite(value, write)
    }
}

impl ObjectHistory<'_> {
    /// Returns the reserved value of `write` if it rewrote an initial value, and `value` otherwise.
    fn rewrite(&self, value: i64, write: Option<usize>) -> i64 {
        let write = write.filter(|_| self.rewritten_initial.contains(&value));
        write.map_or(value, reserved_value)
    }

    /// Returns the write of `value` that `reader` is assumed to have observed, or `None` if it
    /// observed the initial value.
    fn seen_by(&self, reader: u32, value: i64, assumption: Assumption) -> Option<usize> {
        let log = self.log;
        let can_be_seen = |write: &&u32| {
            let writer = self.writer(**write);
            let is_seen = match assumption {
                Assumption::LastInvoked => !precedes(log, reader, writer),
                Assumption::LastCompleted => log
                    .returned(writer)
                    .is_some_and(|at| at <= log.invoked(reader)),
                Assumption::Last => true,
            };
            is_seen && writer != reader && !self.has_failed(**write)
        };
        let writes = self.writes_with(value).iter();
        let last = writes.filter(can_be_seen).max_by_key(|write| **write);
        last.map(|write| *write as usize)
    }

    /// Rewrites a read of a list. Of several equal elements, the first is the initial one and the
    /// others were appended.
    fn rewrite_list(&self, seen: &Elements) -> Elements {
        let mut occurrences: FxHashMap<i64, usize> = FxHashMap::default();
        let rewrite = seen.iter().map(|value| {
            let nth = occurrences.entry(value).or_default();
            let appended = nth.checked_sub(1);
            *nth += 1;
            let write = appended.and_then(|nth| self.writes_with(value).get(nth));
            self.rewrite(value, write.map(|write| *write as usize))
        });
        rewrite.collect()
    }
}
