//! The sink for models that are checked by searching for an order. It stores operations by key.

mod case;
mod failed;
mod levels;
mod order;
mod packed;
mod record;
mod sequential;
mod view;

use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;

use super::facts::DuplicateElements;
use super::file_state::FileState;
use super::initial::Initial;
use super::level::Level;
use super::models::{FileModel, ParseError};
use super::reading::{ANOTHER_KEY, InputError, event_error, key_of};
use super::source::SourcePosition;
use super::{CheckResult, EventError, EventSink};
use crate::budget::Budget;
use crate::finding::Anomaly;
use crate::history::{Event, EventKind, Process};
use crate::indirect::IndirectMap;
use crate::linearizability::facts::CitedOperation;
use crate::model::{Model, WithNames};
use failed::FailedOperations;
use packed::{Invocation, PackedOperations};
use record::ObjectRecord;

/// The maximum number of duplicate elements to report for one read.
const DUPLICATES_MAX: usize = 3;

/// An invocation that has not completed yet.
struct Pending<O> {
    /// A hash of the function name, which avoids copying the string.
    function: u64,
    key: String,
    invocation: Invocation<O>,
    is_final: bool,
}

fn is_final(event: &Event) -> bool {
    event.phase.as_deref() == Some("final")
}

fn function_hash(event: &Event) -> u64 {
    FxBuildHasher.hash_one(&event.f)
}

/// A read that returned some elements more than once, which is wrong in any order.
struct DuplicateRead<O> {
    key: String,
    invocation: Invocation<O>,
    completion: SourcePosition,
    /// The first [`DUPLICATES_MAX`] duplicated elements.
    elements: Vec<i64>,
    /// The total number of duplicated elements.
    count: usize,
}

/// The operations of a history that have been read so far.
pub(super) struct ObjectSink<M: Model> {
    model: M,
    keys: IndirectMap<String, PackedOperations<M::Op, M::Ret>>,
    failed: FailedOperations<M>,
    pending: IndirectMap<Process, Pending<M::Op>>,
    duplicate_reads: Vec<DuplicateRead<M::Op>>,
    /// The event numbers of the invocations whose operations belong to the final phase.
    finals: Vec<u64>,
    /// The level that the functions select if none was requested.
    default_level: Option<Level>,
}

impl<M: FileModel> EventSink for ObjectSink<M> {
    fn record(
        &mut self,
        file: &mut FileState,
        line: usize,
        event: &Event,
    ) -> Result<(), EventError> {
        if event.kind == EventKind::Invoke {
            return self.invoke(file, line, event);
        }
        let pending = self.pending.remove(&event.process);
        let ret = match &pending {
            Some(pending) => self.parse_result(file, pending, event),
            None => Ok(None),
        };
        let ret = ret.map_err(|error| event_error(line, event, &error.message(file, event)))?;
        file.clients.complete(line, event)?;
        let at = file.source.read(line, event);
        let Some(pending) = pending else {
            return Ok(());
        };
        match event.kind {
            EventKind::Ok => {
                if pending.is_final || is_final(event) {
                    self.finals.push(pending.invocation.at.event);
                }
                self.record_duplicates(&pending, event, at);
                self.store(file, pending, ret.map(|ret| (at, ret)).as_ref());
            }
            EventKind::Info => self.store(file, pending, None),
            _ if self.model.is_read(&pending.invocation.op, None) => {}
            // Keep a failed write, in case a later read shows that it took effect.
            _ => self.failed.push(pending.key, &pending.invocation, at),
        }
        Ok(())
    }

    fn set_initial(&mut self, initial: &Initial) -> Result<(), InputError> {
        for value in initial.values() {
            M::setup(value)?;
        }
        Ok(())
    }

    fn unused_keys(&self, initial: &Initial) -> Vec<String> {
        initial.unused_keys(self.keys.keys())
    }

    fn finish(mut self: Box<Self>, file: &mut FileState, budget: &Budget) -> CheckResult {
        // Operations that never completed are indeterminate.
        for (_, pending) in self.pending.take_all() {
            self.store(file, pending, None);
        }
        if M::HAS_OWNERS {
            file.initial.resolve_holders(&mut file.names);
        }
        file.source.is_clock_unusable |= file.clients.set_back().is_some();
        self.finals.sort_unstable();
        let level = file.level.or(self.default_level);
        let reads = self.duplicate_reads.iter().filter(|read| {
            let is_final = self.finals.binary_search(&read.invocation.at.event).is_ok();
            is_final || level != Some(Level::Eventual)
        });
        let duplicates = reads.map(|read| self.anomaly(file, read)).collect();
        let record = ObjectRecord {
            keys: self.keys.take_all(),
            model: WithNames {
                model: &self.model,
                names: file.names(),
            },
            failed: self.failed,
            file,
        };
        record.check(level, &self.finals, duplicates, budget)
    }
}

impl<M: FileModel> ObjectSink<M> {
    /// Creates an empty sink with one instance of `model` for each key.
    pub(super) fn boxed(model: M) -> Box<dyn EventSink> {
        Box::new(ObjectSink {
            model,
            keys: IndirectMap::new(),
            failed: FailedOperations::default(),
            pending: IndirectMap::new(),
            duplicate_reads: Vec::new(),
            finals: Vec::new(),
            default_level: None,
        })
    }

    fn invoke(
        &mut self,
        file: &mut FileState,
        line: usize,
        event: &Event,
    ) -> Result<(), EventError> {
        let process = event.process;
        let op = M::op(event);
        let op = op.map_err(|error| event_error(line, event, &error.message(file, event)))?;
        if M::HAS_OWNERS && !file.clients.is_unambiguous(process) {
            let (number, limit) = (process.0, Process::INCARNATION);
            let message = format!("lock models need process numbers below {limit}, found {number}");
            return Err(event_error(line, event, &message).into());
        }
        file.clients.invoke(line, event)?;
        let at = file.source.read(line, event);
        *self.pending.slot(process) = Some(Pending {
            function: function_hash(event),
            key: key_of(event),
            invocation: Invocation { process, op, at },
            is_final: is_final(event),
        });
        self.default_level = self.default_level.or_else(|| M::default_level(event));
        Ok(())
    }

    /// Checks that the completion `event` matches `pending`, and returns its result if it has one.
    fn parse_result(
        &self,
        file: &FileState,
        pending: &Pending<M::Op>,
        event: &Event,
    ) -> Result<Option<M::Ret>, ParseError> {
        let op = &pending.invocation.op;
        let describe = |op| self.model.invocation(op, file.names());
        if pending.function != function_hash(event) {
            return Err(format!("the process's pending invocation is `{}`", describe(op)).into());
        }
        if event.key.is_some() && pending.key != key_of(event) {
            return Err(ANOTHER_KEY.to_owned().into());
        }
        if event.kind != EventKind::Ok || M::lacks_result(event) {
            return Ok(None);
        }
        // A completion may omit the arguments or replace them with a result. If it does repeat
        // them, they must match.
        if !event.value.is_null()
            && let Ok(repeated) = M::op(event)
            && repeated != *op
        {
            let (repeated, op) = (self.model.invocation(&repeated, file.names()), describe(op));
            return Err(
                format!("the completion is `{repeated}`, but the invocation is `{op}`").into(),
            );
        }
        M::ret(op, event).map(Some)
    }

    fn store(
        &mut self,
        file: &FileState,
        pending: Pending<M::Op>,
        end: Option<&(SourcePosition, M::Ret)>,
    ) {
        // An indeterminate read has no result and no effect. Nor has swapping a value for itself,
        // unless a stale replica can do it.
        let op = &pending.invocation.op;
        let is_weak = |level: Level| !level.implies(Level::Sequential);
        let may_rewrite =
            || file.level.is_some_and(is_weak) && self.model.as_register(op, None).is_some();
        if end.is_none() && self.model.is_read(op, None) && !may_rewrite() {
            return;
        }
        let packed = self.keys.slot(pending.key).get_or_insert_default();
        packed.push(&pending.invocation, end);
    }

    fn record_duplicates(&mut self, pending: &Pending<M::Op>, event: &Event, at: SourcePosition) {
        let elements = M::duplicate_elements(event);
        if !elements.is_empty() {
            self.duplicate_reads.push(DuplicateRead {
                key: pending.key.clone(),
                invocation: pending.invocation.clone(),
                completion: at,
                count: elements.len(),
                elements: elements.iter().take(DUPLICATES_MAX).copied().collect(),
            });
        }
    }

    fn anomaly(&self, file: &FileState, read: &DuplicateRead<M::Op>) -> Anomaly {
        let (invocation, names) = (&read.invocation, file.names());
        let description = self.model.invocation(&invocation.op, names);
        let location = file.source.location(&invocation.span(read.completion));
        let facts = DuplicateElements {
            read: CitedOperation::new(names, invocation.process, description, location),
            elements: read.elements.iter().map(|e| names.value(*e)).collect(),
            count: read.count,
        };
        let mut anomaly = Anomaly::new("duplicate-element", &facts)
            .with_key((file.format_key)(&read.key).filter(|key| !key.is_empty()))
            .with_events([invocation.at.index]);
        anomaly.lines = vec![invocation.at.line];
        anomaly
    }
}
