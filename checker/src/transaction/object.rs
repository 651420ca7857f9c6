//! Groups the reads and writes of all transactions by list or register.
//!
//! ```text
//!   T1   append x 1, append y 1          x   writes   1 by T1, 2 by T2
//!   T2   read x [1], append x 2   ──▶        reads    [1] by T2, [1 2] by T3
//!   T3   read x [1 2]                    y   writes   1 by T1
//! ```
//!
//! The same pass checks each transaction for [`internal`] consistency.

mod internal;

use serde_json::Value;

use super::describe::Describer;
use super::effort::Effort;
use super::facts::{Evidence, KeyAnomaly};
use super::log::{LoggedStep, MicroOp, ObservedValue, OutcomeKind, TransactionLog};
use super::versions::{Version, Versions};
use super::violations::Violations;
use super::{Elements, Kind, Name};
use crate::indirect::SortIndirectly;
use internal::OwnAccesses;

/// The sentinel for a missing index.
pub(super) const NONE: u32 = u32::MAX;

/// A written value and the log index of its writer.
pub(super) struct Write {
    pub(super) value: i64,
    pub(super) writer: u32,
}

/// A transaction's first read of an object, which reveals the writes of other transactions.
pub(super) struct ExternalRead {
    pub(super) reader: u32,
    /// The number of elements at the end of the list that the reader had appended itself.
    pub(super) own: u32,
    /// For a list, the number of elements that were read, excluding `own`, or [`NONE`] if the read
    /// is not a prefix of the longest. For a register, 1 if a value was read and 0 for nil.
    pub(super) length: u32,
    /// The encoded [`Version`] of a list, or the value of a register.
    seen: [u8; 8],
}

/// The reads and writes of one list or register.
pub(super) struct ObjectHistory<'h> {
    pub(super) name: &'h Name,
    pub(super) log: &'h TransactionLog,
    /// The number of the object in the log.
    pub(super) number: u32,
    /// The writes, ordered by transaction and then by step.
    pub(super) writes: Vec<Write>,
    /// The external reads, ordered by transaction.
    pub(super) reads: Vec<ExternalRead>,
    /// Indices into `writes`, sorted by value. Among equal values, failed writes come first.
    pub(super) by_value: Vec<u32>,
    /// For a list, the write of each element of the longest read, or [`NONE`] if it has none.
    pub(super) order: Vec<u32>,
    /// Whether a value may have been written twice, so that a read does not identify its writer.
    pub(super) is_ambiguous: bool,
    /// The initial values that were written again, which also makes their reads ambiguous.
    pub(super) rewritten_initial: Vec<i64>,
    /// Whether a read of 0 may have observed either a write or an undeclared initial value of 0.
    pub(super) is_zero_ambiguous: bool,
    /// The initial contents, if the user declared them.
    pub(super) declared: Option<&'h Elements>,
    /// The initial value of a register, if known: nil, or a value that was never written.
    pub(super) initial: Option<Option<i64>>,
    /// The reader and value of each register read that contradicts an earlier step of its reader,
    /// and did not return an earlier write of that reader.
    pub(super) changed_reads: Vec<(u32, Option<i64>)>,
    /// Whether the longest read contains a duplicate, in which case it implies no order.
    pub(super) has_duplicate: bool,
    own_accesses: OwnAccesses,
}

/// The histories of all objects.
pub(super) struct ObjectHistories<'h> {
    pub(super) log: &'h TransactionLog,
    /// The objects, in the order of their first access.
    pub(super) all: Vec<ObjectHistory<'h>>,
    /// The index in `all` for each object number, or [`NONE`] if the object has not been accessed.
    indices: Vec<u32>,
    /// True for each transaction that is known to have committed, because it was acknowledged or
    /// one of its writes was read.
    pub(super) committed: Vec<bool>,
    /// The first transaction with a step that the data type does not support.
    pub(super) unsupported: Option<u32>,
}

impl ExternalRead {
    /// Returns the version that was read from a list.
    pub(super) fn version(&self) -> Version {
        Version::from_bytes(self.seen)
    }

    /// Returns the value that was read from a register.
    pub(super) fn value(&self) -> Option<i64> {
        (self.length > 0).then(|| i64::from_le_bytes(self.seen))
    }
}

impl<'h> ObjectHistories<'h> {
    /// Groups the steps of `log` by object. The result is incomplete if the budget runs out, which
    /// the caller must check with [`Effort::is_exhausted`].
    pub(super) fn gather(
        log: &'h TransactionLog,
        effort: &Effort,
        violations: &mut Violations,
    ) -> Self {
        let mut objects = ObjectHistories {
            log,
            all: Vec::new(),
            indices: vec![NONE; log.names().len()],
            committed: Vec::new(),
            unsupported: None,
        };
        effort.reserve(log.len());
        effort.check_clock();
        for index in log.indices() {
            if !effort.tick() {
                return objects;
            }
            objects
                .committed
                .push(log.outcome(index) == OutcomeKind::Ok);
            for step in log.logged_steps(index) {
                objects.add_step(index, step, effort, violations);
            }
        }
        for object in &mut objects.all {
            effort.reserve(size_of::<u32>() * object.writes.len());
            effort.tick();
            object.own_accesses = OwnAccesses::default();
            object.index();
        }
        objects
    }

    fn add_step(
        &mut self,
        index: u32,
        step: LoggedStep,
        effort: &Effort,
        violations: &mut Violations,
    ) {
        let (log, LoggedStep { object: number, op }) = (self.log, step);
        match (log.kind(), op) {
            (Kind::ListAppend, MicroOp::Write(_) | MicroOp::Read(ObservedValue::Value(_)))
            | (Kind::RwRegister, MicroOp::Append(_) | MicroOp::Read(ObservedValue::List(_))) => {
                self.unsupported = self.unsupported.or(Some(index));
            }
            (_, MicroOp::Append(value) | MicroOp::Write(value)) => {
                effort.reserve(size_of::<Write>());
                let object = self.object(number, effort);
                object.writes.push(Write {
                    value,
                    writer: index,
                });
                object.own_accesses_of(index).written.push(value);
            }
            (_, MicroOp::Read(seen)) if log.outcome(index) == OutcomeKind::Ok => {
                effort.reserve(size_of::<ExternalRead>());
                let object = self.object(number, effort);
                let result = match seen {
                    ObservedValue::List(version) => object.add_list_read(index, version),
                    ObservedValue::Value(value) => object.add_register_read(index, value),
                };
                if let Err(contradiction) = result {
                    violations.push("internal", |describer| {
                        let anomaly = contradiction.describe(describer, number, seen);
                        (vec![index], object.evidence(anomaly))
                    });
                }
            }
            (_, MicroOp::Read(_) | MicroOp::ReadWithoutResult) => {}
        }
    }

    fn object(&mut self, number: u32, effort: &Effort) -> &mut ObjectHistory<'h> {
        let index = &mut self.indices[number as usize];
        if *index == NONE {
            *index = u32::try_from(self.all.len()).expect("objects are numbered by u32");
            effort.reserve(size_of::<ObjectHistory>() + size_of::<u32>());
            self.all.push(ObjectHistory {
                name: self.log.name(number),
                log: self.log,
                number,
                writes: Vec::new(),
                reads: Vec::new(),
                by_value: Vec::new(),
                order: Vec::new(),
                is_ambiguous: false,
                rewritten_initial: Vec::new(),
                is_zero_ambiguous: false,
                declared: self.log.initial(number),
                initial: None,
                changed_reads: Vec::new(),
                has_duplicate: false,
                own_accesses: OwnAccesses::default(),
            });
        }
        &mut self.all[*index as usize]
    }

    /// Returns the object with this `number` in the log, if it has been gathered.
    pub(super) fn get(&self, number: u32) -> Option<&ObjectHistory<'h>> {
        self.all.get(self.indices[number as usize] as usize)
    }

    /// Returns the object with this `number` in the log, unless its reads are ambiguous.
    pub(super) fn checkable(&self, number: u32) -> Option<&ObjectHistory<'h>> {
        self.get(number).filter(|object| !object.is_ambiguous)
    }
}

impl<'h> ObjectHistory<'h> {
    pub(super) fn key(&self) -> Value {
        self.name.to_value()
    }

    /// Attributes `anomaly` to this object's key.
    pub(super) fn evidence(&self, anomaly: KeyAnomaly) -> Evidence {
        let key = self.key();
        Evidence::Key { key, anomaly }
    }

    /// Returns the transactions and evidence for a read of `write`, which must have failed (G1a) or
    /// must not be its transaction's last write to this object (G1b).
    pub(super) fn dirty_read(
        &self,
        describer: Describer<'_>,
        write: u32,
        reader: u32,
    ) -> (Vec<u32>, Evidence) {
        let value = describer.value(self.value(write));
        let anomaly = if self.has_failed(write) {
            KeyAnomaly::AbortedRead { value }
        } else {
            let next = describer.value(self.value(write + 1));
            KeyAnomaly::IntermediateRead { value, next }
        };
        (vec![reader, self.writer(write)], self.evidence(anomaly))
    }

    /// Returns all observed versions of this list.
    pub(super) fn versions(&self) -> &'h Versions {
        self.log.versions(self.number)
    }

    /// Builds `by_value`, and marks the object as ambiguous if a value may have been written twice.
    fn index(&mut self) {
        let count = u32::try_from(self.writes.len()).expect("there are fewer than 2^32 writes");
        let mut by_value: Vec<u32> = (0..count).collect();
        by_value.sort_by_key(|at| self.value(*at));
        let is_same = |pair: &[u32]| self.value(pair[0]) == self.value(pair[1]);
        if by_value.windows(2).any(is_same) {
            by_value.sort_indirectly(|at| (self.value(*at), !self.has_failed(*at)));
            let is_twice = |pair: &[u32]| is_same(pair) && !self.has_failed(pair[0]);
            self.is_ambiguous = by_value.windows(2).any(is_twice);
        }
        self.by_value = by_value;
    }

    /// Returns the index in `writes` of the write of `value`, preferring one that did not fail.
    pub(super) fn write_of(&self, value: i64) -> Option<u32> {
        let end = self.by_value.partition_point(|at| self.value(*at) <= value);
        let last = *self.by_value.get(end.checked_sub(1)?)?;
        (self.value(last) == value).then_some(last)
    }

    /// Returns the log index of the transaction that performed `write`.
    pub(super) fn writer(&self, write: u32) -> u32 {
        self.writes[write as usize].writer
    }

    pub(super) fn value(&self, write: u32) -> i64 {
        self.writes[write as usize].value
    }

    /// Returns true if the transaction that performed `write` failed.
    pub(super) fn has_failed(&self, write: u32) -> bool {
        self.log.outcome(self.writer(write)) == OutcomeKind::Fail
    }

    /// Returns true if `write` is its transaction's last write to this object.
    pub(super) fn is_last(&self, write: u32) -> bool {
        let next = self.writes.get(write as usize + 1);
        next.is_none_or(|next| next.writer != self.writer(write))
    }

    /// Returns true if the transaction at `index` writes to this object.
    pub(super) fn is_written_by(&self, index: u32) -> bool {
        let mut indices = self.writes_of(index);
        indices.next().is_some()
    }

    /// Returns the writes to this object by the transaction at `index`, in order.
    pub(super) fn writes_of(&self, index: u32) -> impl Iterator<Item = u32> + '_ {
        let start = self.writes.partition_point(|write| write.writer < index);
        let count = u32::try_from(self.writes.len()).expect("there are fewer than 2^32 writes");
        let start = u32::try_from(start).expect("there are fewer than 2^32 writes");
        (start..count).take_while(move |at| self.writer(*at) == index)
    }

    /// Returns the external read of this object by the transaction at `index`.
    pub(super) fn read_of(&self, index: u32) -> Option<&ExternalRead> {
        let at = self.reads.binary_search_by_key(&index, |read| read.reader);
        at.ok().map(|at| &self.reads[at])
    }
}
