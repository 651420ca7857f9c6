//! What transactions did to each list or register, gathered object by object.
//!
//! ```text
//!   T1   append x 1, append y 1          x   writes   1 by T1, 2 by T2
//!   T2   read x [1], append x 2   ──▶        reads    [1] by T2, [1 2] by T3
//!   T3   read x [1 2]                    y   writes   1 by T1
//! ```
//!
//! On the way each transaction is held against itself: after its first read of an object, or its
//! first write to a register, it must read what it had read and written there itself. That holds
//! in every serial order, for nobody else does anything meanwhile. Only the first read tells of
//! others, and of a list that the transaction had appended to before only the part before that.

use super::describe::{self, in_brackets, or_nil};
use super::effort::Effort;
use super::first_value;
use super::level::Level;
use super::log::{LoggedStep, MicroOp, ObservedValue, OutcomeKind, TransactionLog};
use super::versions::{Version, Versions};
use super::violations::Violations;
use super::{Elements, Kind, Name};

/// In the place of an index where there is none.
pub(super) const NONE: u32 = u32::MAX;

/// A value, and the transaction that wrote it, by its index in the log.
pub(super) struct Write {
    pub(super) value: i64,
    pub(super) writer: u32,
}

/// The first read of an object by a transaction, which shows what others had written.
pub(super) struct ExternalRead {
    pub(super) reader: u32,
    /// So many of a list's last elements the reader had appended itself.
    pub(super) own: u32,
    /// How much of a list's order it saw, without its own; [`NONE`] where it fits no order. Of a
    /// register one value or none.
    pub(super) length: u32,
    /// Which version of a list, or which value of a register, in as few bytes as that takes.
    seen: [u8; 8],
}

/// One list or register.
pub(super) struct ObjectHistory<'h> {
    pub(super) name: &'h Name,
    pub(super) log: &'h TransactionLog,
    /// By which the log knows it.
    pub(super) number: u32,
    /// In the order of transactions, and of their steps.
    pub(super) writes: Vec<Write>,
    /// In the order of transactions.
    pub(super) reads: Vec<ExternalRead>,
    /// The writes by their values; of equal ones those that may have happened come last.
    pub(super) by_value: Vec<u32>,
    /// Of a list: the writes in the order of its longest read, [`NONE`] for what nobody wrote.
    pub(super) order: Vec<u32>,
    /// Two writes of one value may both have happened: who wrote what was read is not known.
    pub(super) is_ambiguous: bool,
    /// What it held at first and somebody wrote again: then neither is it known.
    pub(super) first_again: Vec<i64>,
    /// A 0 that was read may be the first value, as it often is, or that which somebody wrote.
    pub(super) is_zero_open: bool,
    /// What it held at first, where the user said so.
    pub(super) declared: Option<&'h Elements>,
    /// What a register held at first, if that is known: nil or a value that nobody wrote.
    pub(super) initial: Option<Option<i64>>,
    /// Of a register: who had read something else there before, and what was read then.
    pub(super) read_again: Vec<(u32, i64)>,
    /// A read shows one element twice: its order says nothing.
    pub(super) is_doubled: bool,
    own_accesses: OwnAccesses,
}

/// What the transaction that is being gathered did to an object itself: its later reads must agree.
#[derive(Default)]
struct OwnAccesses {
    index: Option<u32>,
    read: Option<ObservedValue>,
    /// What it wrote since.
    written: Vec<i64>,
}

/// All of them, and what is known of the transactions by then.
pub(super) struct ObjectHistories<'h> {
    pub(super) log: &'h TransactionLog,
    /// In the order in which they come up.
    pub(super) all: Vec<ObjectHistory<'h>>,
    /// By the number that the log gives an object, its index in `all`; [`NONE`] before it comes up.
    indices: Vec<u32>,
    /// True for each transaction that certainly happened: it was acknowledged, or somebody saw it.
    pub(super) happened: Vec<bool>,
    /// A transaction with a step that such objects do not have.
    pub(super) foreign: Option<u32>,
}

impl ExternalRead {
    /// Of a list.
    pub(super) fn version(&self) -> Version {
        Version::unpacked(self.seen)
    }

    /// Of a register.
    pub(super) fn value(&self) -> Option<i64> {
        (self.length > 0).then(|| i64::from_le_bytes(self.seen))
    }
}

impl<'h> ObjectHistories<'h> {
    /// As far as the effort goes; see [`Effort::is_spent`].
    pub(super) fn gather(
        log: &'h TransactionLog,
        effort: &Effort,
        violations: &mut Violations,
    ) -> Self {
        let mut objects = ObjectHistories {
            log,
            all: Vec::new(),
            indices: vec![NONE; log.names().len()],
            happened: Vec::new(),
            foreign: None,
        };
        effort.hold(log.len());
        effort.check_clock();
        for index in log.indices() {
            if !effort.tick() {
                return objects;
            }
            objects.happened.push(log.outcome(index) == OutcomeKind::Ok);
            for step in log.logged_steps(index) {
                objects.add_step(index, step, effort, violations);
            }
        }
        for object in &mut objects.all {
            effort.hold(size_of::<u32>() * object.writes.len());
            effort.tick();
            object.own_accesses = OwnAccesses::default();
            object.index();
        }
        if !log.is_apart() {
            first_value::mark(&mut objects);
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
                self.foreign = self.foreign.or(Some(index));
            }
            (_, MicroOp::Append(value) | MicroOp::Write(value)) => {
                effort.hold(size_of::<Write>());
                let object = self.object(number, effort);
                object.writes.push(Write {
                    value,
                    writer: index,
                });
                object.own_accesses_of(index).written.push(value);
            }
            (_, MicroOp::Read(seen)) if log.outcome(index) == OutcomeKind::Ok => {
                effort.hold(size_of::<ExternalRead>());
                let object = self.object(number, effort);
                let fits = match seen {
                    ObservedValue::List(version) => object.list_read(index, version),
                    ObservedValue::Value(value) => object.register_read(index, value),
                };
                if let Err((did, level)) = fits {
                    violations.push_at("internal", level, || {
                        let name = log.name(number);
                        let seen = describe::seen(log, number, seen);
                        let message = format!("T1 {did} {name}, and then read it as {seen}");
                        (vec![index], message)
                    });
                }
            }
            (_, MicroOp::Read(_) | MicroOp::UnansweredRead) => {}
        }
    }

    fn object(&mut self, number: u32, effort: &Effort) -> &mut ObjectHistory<'h> {
        let index = &mut self.indices[number as usize];
        if *index == NONE {
            *index = u32::try_from(self.all.len()).expect("objects are numbered by u32");
            effort.hold(size_of::<ObjectHistory>() + size_of::<u32>());
            self.all.push(ObjectHistory {
                name: self.log.name(number),
                log: self.log,
                number,
                writes: Vec::new(),
                reads: Vec::new(),
                by_value: Vec::new(),
                order: Vec::new(),
                is_ambiguous: false,
                first_again: Vec::new(),
                is_zero_open: false,
                declared: self.log.initial(number),
                initial: None,
                read_again: Vec::new(),
                is_doubled: false,
                own_accesses: OwnAccesses::default(),
            });
        }
        &mut self.all[*index as usize]
    }

    /// The object to which the log gives that number, if it was looked at.
    pub(super) fn numbered(&self, number: u32) -> Option<&ObjectHistory<'h>> {
        self.all.get(self.indices[number as usize] as usize)
    }

    /// The same, unless nobody can tell who wrote what was read of it.
    pub(super) fn judged(&self, number: u32) -> Option<&ObjectHistory<'h>> {
        self.numbered(number).filter(|object| !object.is_ambiguous)
    }
}

impl<'h> ObjectHistory<'h> {
    fn own_accesses_of(&mut self, index: u32) -> &mut OwnAccesses {
        let own = &mut self.own_accesses;
        if own.index != Some(index) {
            own.index = Some(index);
            own.read = None;
            own.written.clear();
        }
        own
    }

    /// An error where the read contradicts what the transaction itself had done before: that in
    /// words, and the weakest level at which they must agree.
    fn list_read(&mut self, index: u32, seen: Version) -> Result<(), (String, Level)> {
        let own = self.own_accesses_of(index);
        let before = match own.read.replace(ObservedValue::List(seen)) {
            Some(ObservedValue::List(before)) => Some(before),
            _ => None,
        };
        let written = std::mem::take(&mut own.written);
        let fits = match (before, written.len()) {
            (None, 0) => Ok(()),
            (Some(before), 0) if before == seen => Ok(()),
            _ => self.continues(before, &written, seen),
        };
        if before.is_none() && fits.is_ok() {
            self.read(index, written.len(), NONE, seen.packed());
        }
        fits
    }

    /// Whoever had read that before, if anything, and then appended these must see both.
    fn continues(
        &self,
        before: Option<Version>,
        written: &[i64],
        seen: Version,
    ) -> Result<(), (String, Level)> {
        let seen = self.versions().elements(seen);
        let before = before.map(|before| self.versions().elements(before));
        let kept = match &before {
            None => seen.len().saturating_sub(written.len()),
            Some(before) => before.len(),
        };
        let base = before.as_ref().unwrap_or(&seen).iter().take(kept);
        if base.chain(written.iter().copied()).eq(seen.iter()) {
            return Ok(());
        }
        let appended = in_brackets(&Elements::from(written));
        // What others did meanwhile may be seen where reads need not be of one moment.
        let is_own_there = written.iter().all(|own| seen.iter().any(|one| one == *own));
        let level = if is_own_there {
            Level::SnapshotIsolation
        } else {
            Level::ReadUncommitted
        };
        let did = match before.as_ref().map(in_brackets) {
            None => format!("appended {appended} to"),
            Some(before) if written.is_empty() => format!("had read {before} in"),
            Some(before) => format!("had read {before} in and appended {appended} to"),
        };
        Err((did, level))
    }

    fn register_read(&mut self, index: u32, seen: Option<i64>) -> Result<(), (String, Level)> {
        let own = self.own_accesses_of(index);
        let written = own.written.last().copied();
        own.written.clear();
        match (written, own.read.replace(ObservedValue::Value(seen))) {
            (Some(written), _) if Some(written) == seen => Ok(()),
            (Some(written), _) => Err((format!("wrote {written} to"), Level::ReadUncommitted)),
            (None, Some(ObservedValue::Value(before))) if before == seen => Ok(()),
            (None, Some(ObservedValue::Value(before))) => {
                self.read_again.extend(seen.map(|value| (index, value)));
                let did = format!("had read {} in", or_nil(before));
                Err((did, Level::SnapshotIsolation))
            }
            (None, _) => {
                let value = seen.unwrap_or_default().to_le_bytes();
                self.read(index, 0, u32::from(seen.is_some()), value);
                Ok(())
            }
        }
    }

    fn read(&mut self, reader: u32, own: usize, length: u32, seen: [u8; 8]) {
        let own = u32::try_from(own).expect("nobody appends 2^32 elements at once");
        self.reads.push(ExternalRead {
            reader,
            own,
            length,
            seen,
        });
    }

    /// All that was seen of a list.
    pub(super) fn versions(&self) -> &'h Versions {
        self.log.versions(self.number)
    }

    /// Sorts the writes by their values, and looks for values that were written twice.
    fn index(&mut self) {
        let count = u32::try_from(self.writes.len()).expect("there are fewer than 2^32 writes");
        let mut by_value: Vec<u32> = (0..count).collect();
        by_value.sort_by_key(|at| self.value(*at));
        let is_same = |pair: &[u32]| self.value(pair[0]) == self.value(pair[1]);
        if by_value.windows(2).any(is_same) {
            by_value.sort_by_key(|at| (self.value(*at), !self.has_failed(*at)));
            let is_twice = |pair: &[u32]| is_same(pair) && !self.has_failed(pair[0]);
            self.is_ambiguous = by_value.windows(2).any(is_twice);
        }
        self.by_value = by_value;
    }

    /// The write of that value, as an index into `writes`: of several one that may have happened.
    pub(super) fn write_of(&self, value: i64) -> Option<u32> {
        let end = self.by_value.partition_point(|at| self.value(*at) <= value);
        let last = *self.by_value.get(end.checked_sub(1)?)?;
        (self.value(last) == value).then_some(last)
    }

    /// The transaction of that write.
    pub(super) fn writer(&self, write: u32) -> u32 {
        self.writes[write as usize].writer
    }

    /// What it wrote.
    pub(super) fn value(&self, write: u32) -> i64 {
        self.writes[write as usize].value
    }

    /// True where its transaction certainly failed.
    pub(super) fn has_failed(&self, write: u32) -> bool {
        self.log.outcome(self.writer(write)) == OutcomeKind::Fail
    }

    /// True where its transaction wrote nothing more to this object.
    pub(super) fn is_last(&self, write: u32) -> bool {
        let next = self.writes.get(write as usize + 1);
        next.is_none_or(|next| next.writer != self.writer(write))
    }

    /// True where that transaction writes to this object.
    pub(super) fn is_written_by(&self, index: u32) -> bool {
        let mut indices = self.writes_of(index);
        indices.next().is_some()
    }

    /// What that transaction writes to this object, in its order.
    pub(super) fn writes_of(&self, index: u32) -> impl Iterator<Item = u32> + '_ {
        let start = self.writes.partition_point(|write| write.writer < index);
        let count = u32::try_from(self.writes.len()).expect("there are fewer than 2^32 writes");
        let start = u32::try_from(start).expect("below their count");
        (start..count).take_while(move |at| self.writer(*at) == index)
    }

    /// What that transaction saw of others here.
    pub(super) fn read_of(&self, index: u32) -> Option<&ExternalRead> {
        let at = self.reads.binary_search_by_key(&index, |read| read.reader);
        at.ok().map(|at| &self.reads[at])
    }
}
