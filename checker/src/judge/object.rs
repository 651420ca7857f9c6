//! The operations on an object, or on one under each key, packed as they come; and the verdict.

mod case;
mod failed;
mod order;
mod packed;
mod record;
mod sequential;

use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;

use super::file_state::FileState;
use super::initial::Initial;
use super::models::FileModel;
use super::reading::{ANOTHER_KEY, InputError, event_error, key_of};
use super::source::SourcePosition;
use super::{CheckResult, EventError, EventSink};
use crate::budget::Budget;
use crate::history::{Event, EventKind, Process};
use crate::indirect::IndirectMap;
use crate::model::{Model, describe_op};
use crate::verdict::Anomaly;
use failed::FailedOperations;
use packed::{Invocation, PackedOperations};
use record::ObjectRecord;

/// An invocation that has no completion yet.
struct Pending<O> {
    function: FunctionHash,
    key: String,
    invocation: Invocation<O>,
}

/// The name of an operation, in few bytes.
type FunctionHash = u64;

fn function_hash(event: &Event) -> FunctionHash {
    FxBuildHasher.hash_one(&event.f)
}

/// What was read so far.
pub(super) struct ObjectSink<M: Model> {
    model: M,
    keys: IndirectMap<String, PackedOperations<M::Op, M::Ret>>,
    failed: FailedOperations<M>,
    /// What each process waits for.
    open: IndirectMap<Process, Pending<M::Op>>,
    /// What no object answers.
    flaws: Vec<Anomaly>,
}

impl<M: FileModel> EventSink for ObjectSink<M> {
    fn see(&mut self, file: &mut FileState, line: usize, event: &Event) -> Result<(), EventError> {
        let process = event.process;
        let refused = |what: InputError| event_error(line, event, &what);
        if event.kind == EventKind::Invoke {
            let op = M::op(event).map_err(refused)?;
            if M::HAS_OWNERS && !file.clients.is_own_number(process) {
                let (number, limit) = (process.0, Process::LIFE);
                let what = format!(
                    "its process has the number {number}, and the clients of a lock are told apart \
                     by numbers below {limit}"
                );
                return Err(refused(what).into());
            }
            file.clients.invoke(line, event)?;
            let at = file.source.read(line, event);
            *self.open.slot(process) = Some(Pending {
                function: function_hash(event),
                key: key_of(event),
                invocation: Invocation { process, op, at },
            });
            return Ok(());
        }
        let pending = self.open.remove(&process);
        let ret = match &pending {
            Some(pending) => self.result(file, pending, event).map_err(refused)?,
            None => None,
        };
        file.clients.complete(line, event)?;
        let at = file.source.read(line, event);
        let Some(pending) = pending else {
            return Ok(());
        };
        match event.kind {
            EventKind::Ok => {
                if let Some(what) = M::flaw(event) {
                    self.add_flaw(file, &pending, at, &what);
                }
                self.pack(pending, ret.map(|ret| (at, ret)).as_ref());
            }
            EventKind::Info => self.pack(pending, None),
            _ if self.model.is_read(&pending.invocation.op, None) => {}
            // What did not happen may be what was seen.
            _ => self.failed.note(pending.key, &pending.invocation, at),
        }
        Ok(())
    }

    fn begin_with(&mut self, initial: &Initial) -> Result<(), InputError> {
        for value in initial.values() {
            M::setup(value)?;
        }
        Ok(())
    }

    fn unused_keys(&self, initial: &Initial) -> Vec<String> {
        initial.unused_keys(self.keys.keys())
    }

    /// What is open still stays so.
    fn finish(mut self: Box<Self>, file: &mut FileState, budget: &Budget) -> CheckResult {
        for (_, pending) in self.open.take_all() {
            self.pack(pending, None);
        }
        if M::HAS_OWNERS {
            file.initial.number_clients(&mut file.names);
        }
        file.source.is_still |= file.clients.set_back().is_some();
        let record = ObjectRecord {
            keys: self.keys.take_all(),
            model: self.model,
            failed: self.failed,
            file,
        };
        record.judged(self.flaws, budget)
    }
}

impl<M: FileModel> ObjectSink<M> {
    /// Of one object in all, or of one under each key; nothing read of it yet.
    pub(super) fn boxed(model: M) -> Box<dyn EventSink> {
        Box::new(ObjectSink {
            model,
            keys: IndirectMap::new(),
            failed: FailedOperations::default(),
            open: IndirectMap::new(),
            flaws: Vec::new(),
        })
    }

    /// The result in a completion, if it has one.
    fn result(
        &self,
        file: &FileState,
        asked: &Pending<M::Op>,
        event: &Event,
    ) -> Result<Option<M::Ret>, InputError> {
        if asked.function != function_hash(event) {
            return Err("answers what its process did not ask".to_owned());
        }
        if event.key.is_some() && asked.key != key_of(event) {
            return Err(ANOTHER_KEY.to_owned());
        }
        if event.kind != EventKind::Ok || M::lacks_result(event) {
            return Ok(None);
        }
        // A completion need not repeat the invocation, and may have a result in its place.
        let op = &asked.invocation.op;
        if !event.value.is_null()
            && let Ok(again) = M::op(event)
            && again != *op
        {
            let [again, op] = [&again, op].map(|op| describe_op(&self.model, op));
            let what = format!("answers {again}, and {op} was asked");
            return Err(file.values.restored_text(what));
        }
        if event.key.is_none() && !asked.key.is_empty() {
            M::ret_without_key(op, event).map(Some)
        } else {
            M::ret(op, event).map(Some)
        }
    }

    fn pack(&mut self, pending: Pending<M::Op>, end: Option<&(SourcePosition, M::Ret)>) {
        // Nobody knows its answer, and it changed nothing.
        if end.is_none() && self.model.is_read(&pending.invocation.op, None) {
            return;
        }
        let packed = self.keys.slot(pending.key).get_or_insert_default();
        packed.push(&pending.invocation, end);
    }

    fn add_flaw(
        &mut self,
        file: &FileState,
        pending: &Pending<M::Op>,
        at: SourcePosition,
        what: &str,
    ) {
        let invocation = &pending.invocation;
        let span = file.source.span(&invocation.span(at));
        let op = describe_op(&self.model, &invocation.op);
        self.flaws.push(Anomaly {
            kind: "duplicate-element".to_owned(),
            key: (file.words)(&pending.key).filter(|key| !key.is_empty()),
            message: format!("{}'s {op} ({span}) {what}.", invocation.process),
            events: vec![invocation.at.index],
            lines: vec![invocation.at.line],
        });
    }
}
