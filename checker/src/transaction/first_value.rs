//! Somebody writes again what an object held at first: which of the two a read saw is not known.
//!
//! ```text
//!   T1  ├ read x 0 ┤                             it was over before T2 asked: it saw the first 0
//!   T2                ├ write x 0 ┤              T1 may have written it, too: it had read before
//!   T3                               ├ read x 0 ┤     the first 0, or that of T2
//! ```
//!
//! Such a read condemns nothing; nor does that of a 0 that somebody wrote, where one was asked for
//! before any write was acknowledged and nothing tells what the register held at first: most begin
//! with 0. The object is left out, and then judged from both sides:
//!
//! - [`told_apart`] gives each write of a first value one of its own, and each read what it may
//!   have seen. What explains that explains what was read, whatever was assumed of who saw what. Of
//!   a list, whose first elements must be declared, no assumption is needed, for it only grows: the
//!   first of equal elements is the one that was there.
//! - [`without_ambiguous_reads`] forgets what those reads of registers returned. What is wrong
//!   without them is wrong with them.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use super::log::{OutcomeKind, TransactionLog};
use super::object::{ExternalRead, ObjectHistories, ObjectHistory};
use super::{Elements, Kind, Name, Step};

/// Whom a read saw that may have seen several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Assumption {
    /// The last who had asked before the read was over.
    LastAsked,
    /// The last who was over before the read was asked for.
    LastOver,
}

impl Assumption {
    pub(super) const ALL: [Assumption; 2] = [Assumption::LastAsked, Assumption::LastOver];
}

/// Finds the objects whose first value was written again, and leaves them out.
pub(super) fn mark(objects: &mut ObjectHistories<'_>) {
    let log = objects.log;
    for object in &mut objects.all {
        object.first_again = match (object.declared, log.kind()) {
            (Some(declared), kind) => {
                let is_read = |value: &i64| kind == Kind::ListAppend || object.is_read(*value);
                let again = declared.iter().filter(|value| object.is_written(*value));
                again.filter(is_read).collect()
            }
            (None, Kind::RwRegister) => object.first_of_register().into_iter().collect(),
            (None, Kind::ListAppend) => Vec::new(),
        };
        object.is_zero_open = log.kind() == Kind::RwRegister
            && object.declared.is_none()
            && object.is_written(0)
            && object.is_read_before_any_commit(0)
            && !object.has_unwritten();
        object.is_ambiguous |= object.is_first_open();
    }
}

/// True where the one was over before the other can have written: also where they are one, which
/// read first.
fn precedes(log: &TransactionLog, reader: u32, writer: u32) -> bool {
    let is_same = log.process(reader) == log.process(writer);
    is_same && reader <= writer || log.returned(reader) < Some(log.invoked(writer))
}

impl ObjectHistory<'_> {
    /// All writes of that value.
    fn writes_with(&self, value: i64) -> &[u32] {
        let begin = self.by_value.partition_point(|at| self.value(*at) < value);
        let end = self.by_value.partition_point(|at| self.value(*at) <= value);
        &self.by_value[begin..end]
    }

    /// Some read may have seen the first value, or the same written later.
    pub(super) fn is_first_open(&self) -> bool {
        self.is_zero_open || !self.first_again.is_empty()
    }

    /// Somebody read what nobody wrote: that was the first.
    fn has_unwritten(&self) -> bool {
        let again = self.read_again.iter().map(|(_, value)| Some(*value));
        let mut seen = self.reads.iter().map(ExternalRead::value).chain(again);
        seen.any(|seen| seen.is_none_or(|value| !self.is_written(value)))
    }

    fn is_written(&self, value: i64) -> bool {
        self.write_of(value).is_some()
    }

    fn is_read(&self, value: i64) -> bool {
        self.values_read().any(|(_, seen)| seen == value)
    }

    /// True where everybody who wrote that value did so later.
    fn is_read_first(&self, reader: u32, value: i64) -> bool {
        let mut writes = self.writes_with(value).iter();
        writes.all(|write| precedes(self.log, reader, self.writer(*write)))
    }

    /// True where somebody read that value who had asked before any write was acknowledged.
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

    /// The values that were written to a register, and that it may have held at first.
    fn ambiguous_values(&self) -> BTreeSet<i64> {
        let mut values = BTreeSet::from_iter(self.first_again.iter().copied());
        values.extend(self.is_zero_open.then_some(0));
        if self.declared.is_none() {
            values.extend(self.values_read_first());
        }
        values
    }

    /// What a register held at first and is written again.
    fn first_of_register(&self) -> Option<i64> {
        if self.has_unwritten() {
            return None;
        }
        self.values_read_first().next()
    }

    /// The values of a register that were read before anybody wrote them.
    fn values_read_first(&self) -> impl Iterator<Item = i64> {
        let seen = self.values_read();
        let early = seen.filter(|(reader, value)| self.is_read_first(*reader, *value));
        early.map(|(_, value)| value)
    }

    /// Who read which values of a register.
    fn values_read(&self) -> impl Iterator<Item = (u32, i64)> {
        let reads = self.reads.iter();
        let reads = reads.filter_map(|read| Some((read.reader, read.value()?)));
        reads.chain(self.read_again.iter().copied())
    }
}

/// The same transactions, where each write of a first value has a value of its own, and each read
/// what it may have seen; nothing where no values are left for that.
pub(super) fn told_apart(
    objects: &ObjectHistories<'_>,
    assumption: Assumption,
) -> Option<TransactionLog> {
    let again = objects.all.iter().filter(|one| !one.first_again.is_empty());
    let apart = StepsApart {
        objects: again.map(|one| (one.name, one)).collect(),
        assumption,
        are_free: Cell::new(true),
    };
    let log = objects
        .log
        .with_steps(|index, steps| apart.steps(index, steps));
    apart.are_free.get().then_some(log)
}

/// The same transactions on registers, where a read that may be of a first value or of a later
/// write has no result.
pub(super) fn without_ambiguous_reads(objects: &ObjectHistories<'_>) -> TransactionLog {
    let open = objects.all.iter().filter(|one| one.is_first_open());
    let open = open.map(|one| (one.name, one.ambiguous_values()));
    let ambiguous: BTreeMap<&Name, BTreeSet<i64>> = open.collect();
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

/// What the write of that index has in the place of a first value.
fn own_value(write: usize) -> i64 {
    i64::MAX - i64::try_from(write).expect("there are fewer than 2^32 writes")
}

struct StepsApart<'a, 'h> {
    /// Those whose first value was written again.
    objects: BTreeMap<&'h Name, &'a ObjectHistory<'h>>,
    assumption: Assumption,
    /// Nobody used what is to tell writes apart.
    are_free: Cell<bool>,
}

impl StepsApart<'_, '_> {
    /// Those of that transaction.
    fn steps(&self, index: u32, steps: Vec<Step>) -> Vec<Step> {
        // By object, the writes of this transaction so far.
        let mut written: BTreeMap<Name, Vec<usize>> = BTreeMap::new();
        let apart = steps.into_iter().map(|step| {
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
                        Kind::ListAppend => object.list_apart(&seen),
                        Kind::RwRegister => {
                            let values = seen.iter();
                            let values = values.map(|value| self.seen(object, index, value, own));
                            values.collect()
                        }
                    };
                    Step::Read(name, Some(seen))
                }
                unanswered @ Step::Read(_, None) => unanswered,
            }
        });
        apart.collect()
    }

    /// Takes note where a value of the history is one of those that tell writes apart.
    fn check_free(&self, object: &ObjectHistory<'_>, value: i64) {
        let is_free = value < own_value(object.writes.len());
        self.are_free.set(self.are_free.get() && is_free);
    }

    /// What is written there in the place of that value.
    fn written(
        &self,
        object: &ObjectHistory<'_>,
        index: u32,
        value: i64,
        own: &mut Vec<usize>,
    ) -> i64 {
        self.check_free(object, value);
        let write = object.writes_of(index).nth(own.len());
        let write = write.expect("all were gathered") as usize;
        own.push(write);
        object.apart(value, Some(write))
    }

    /// What is read of a register in the place of that value.
    fn seen(&self, object: &ObjectHistory<'_>, reader: u32, value: i64, own: &[usize]) -> i64 {
        let own = own.last().copied();
        let own = own.filter(|own| object.writes[*own].value == value);
        let write = own.or_else(|| object.seen_by(reader, value, self.assumption));
        object.apart(value, write)
    }
}

impl ObjectHistory<'_> {
    /// A value that this write left there, or that was there at first.
    fn apart(&self, value: i64, write: Option<usize>) -> i64 {
        let write = write.filter(|_| self.first_again.contains(&value));
        write.map_or(value, own_value)
    }

    /// Whose write of a first value that transaction saw; nobody's where it was the first.
    fn seen_by(&self, reader: u32, value: i64, assumption: Assumption) -> Option<usize> {
        let log = self.log;
        let can_be_seen = |write: &&u32| {
            let writer = self.writer(**write);
            let is_seen = match assumption {
                Assumption::LastAsked => !precedes(log, reader, writer),
                Assumption::LastOver => log
                    .returned(writer)
                    .is_some_and(|at| at <= log.invoked(reader)),
            };
            is_seen && writer != reader && !self.has_failed(**write)
        };
        let writes = self.writes_with(value).iter();
        let last = writes.filter(can_be_seen).max_by_key(|write| **write);
        last.map(|write| *write as usize)
    }

    /// Of equal elements the first was there, and the others were appended.
    fn list_apart(&self, seen: &Elements) -> Elements {
        let mut met: BTreeMap<i64, usize> = BTreeMap::new();
        let apart = seen.iter().map(|value| {
            let nth = met.entry(value).or_default();
            let appended = nth.checked_sub(1);
            *nth += 1;
            let write = appended.and_then(|nth| self.writes_with(value).get(nth));
            self.apart(value, write.map(|write| *write as usize))
        });
        apart.collect()
    }
}
