//! The operations on an object, or on one under each key, packed as they come; and the verdict.

mod order;

use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;

use super::clients::SetBack;
use super::clock::EventOrder;
use super::initial::Initial;
use super::level::Level;
use super::models::FileModel;
use super::object_record::{JudgeSettings, ObjectRecord};
use super::packed::{Invocation, PackedOperations};
use super::reading::{ANOTHER_KEY, InputError, event_error, key_of};
use super::source::SourcePosition;
use super::{EventSink, Judged, Unjudgeable};
use crate::budget::Budget;
use crate::history::{Event, EventKind, Process};
use crate::indirect::IndirectMap;
use crate::model::{Model, describe_op};
use crate::verdict::Anomaly;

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

type OperationsByKey<M> =
    IndirectMap<String, PackedOperations<<M as Model>::Op, <M as Model>::Ret>>;

/// What was read so far.
pub(super) struct ObjectSink<M: Model> {
    record: ObjectRecord<M>,
    keys: OperationsByKey<M>,
    /// What each process waits for.
    open: IndirectMap<Process, Pending<M::Op>>,
    order: EventOrder,
    /// What no object answers.
    flaws: Vec<Anomaly>,
    /// Time counts only within a process.
    is_sequential: bool,
}

impl JudgeSettings {
    /// One in all, or one under each key, as the model is and its keys are told.
    pub(super) fn sink<M: FileModel>(self, model: M) -> Box<dyn EventSink> {
        Box::new(ObjectSink {
            is_sequential: self.level == Some(Level::Sequential),
            record: ObjectRecord::new(self, model),
            keys: IndirectMap::new(),
            open: IndirectMap::new(),
            order: EventOrder::Times,
            flaws: Vec::new(),
        })
    }
}

impl<M: FileModel> EventSink for ObjectSink<M> {
    fn see(&mut self, line: usize, event: &Event) -> Result<(), Unjudgeable> {
        let process = event.process;
        let refused = |what: InputError| event_error(line, event, &what);
        if event.kind == EventKind::Invoke {
            let op = M::op(event).map_err(refused)?;
            if M::HAS_OWNERS && !self.record.clients.is_own_number(process) {
                let (number, limit) = (process.0, Process::LIFE);
                let what = format!(
                    "its process has the number {number}, and the clients of a lock are told apart \
                     by numbers below {limit}"
                );
                return Err(refused(what).into());
            }
            self.record.clients.invoke(line, event, 0)?;
            let at = self.record.source.read(line, event);
            *self.open.slot(process) = Some(Pending {
                function: function_hash(event),
                key: key_of(event),
                invocation: Invocation { process, op, at },
            });
            return Ok(());
        }
        let pending = self.open.remove(&process);
        let ret = match &pending {
            Some(pending) => self.result(pending, event).map_err(refused)?,
            None => None,
        };
        self.record.clients.complete(line, event)?;
        let at = self.record.source.read(line, event);
        let Some(pending) = pending else {
            return Ok(());
        };
        match event.kind {
            EventKind::Ok => {
                self.look_for_flaws(&pending, event, at);
                self.pack(pending, ret.map(|ret| (at, ret)).as_ref());
            }
            EventKind::Info => self.pack(pending, None),
            _ if self.record.model.is_read(&pending.invocation.op, None) => {}
            // What did not happen may be what was seen.
            _ => self
                .record
                .failed
                .note(pending.key, &pending.invocation, at),
        }
        Ok(())
    }

    fn begin_with(&mut self, initial: &Initial) -> Result<(), InputError> {
        for value in initial.values() {
            M::setup(value)?;
        }
        self.record.initial = initial.clone();
        Ok(())
    }

    fn order_by(&mut self, order: EventOrder, is_still: bool) {
        self.order = order;
        if is_still {
            self.record.source.stand_still();
        }
    }

    fn set_back(&self) -> Option<SetBack> {
        self.record.clients.set_back()
    }

    fn name_clients(&mut self, names: &[String]) -> Vec<String> {
        let mut names = names.to_vec();
        if M::HAS_OWNERS {
            self.record.initial.number_clients(&mut names);
            self.record.holders.clone_from(&names);
        }
        names
    }

    fn unused_keys(&self) -> Vec<String> {
        self.record.initial.unused_keys(self.keys.keys())
    }

    /// What is open still stays so.
    fn finish(mut self: Box<Self>, budget: &Budget) -> Judged {
        for (_, pending) in self.open.take_all() {
            self.pack(pending, None);
        }
        let keys = self.keys.take_all();
        let flaws = std::mem::take(&mut self.flaws);
        if self.record.clients.set_back().is_some() {
            self.record.source.stand_still();
        }
        self.judged(&keys, flaws, budget)
    }
}

impl<M: FileModel> ObjectSink<M> {
    /// The result in a completion, if it has one.
    fn result(&self, asked: &Pending<M::Op>, event: &Event) -> Result<Option<M::Ret>, InputError> {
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
            let [again, op] = [&again, op].map(|op| describe_op(&self.record.model, op));
            let what = format!("answers {again}, and {op} was asked");
            return Err(self.record.values.restored_text(what));
        }
        match event.key.is_none() && !asked.key.is_empty() {
            true => M::ret_without_key(op, event).map(Some),
            false => M::ret(op, event).map(Some),
        }
    }

    fn pack(&mut self, pending: Pending<M::Op>, end: Option<&(SourcePosition, M::Ret)>) {
        // Nobody knows its answer, and it changed nothing.
        if end.is_none() && self.record.model.is_read(&pending.invocation.op, None) {
            return;
        }
        let packed = self.keys.slot(pending.key).get_or_insert_default();
        packed.push(&pending.invocation, end);
    }

    fn look_for_flaws(&mut self, pending: &Pending<M::Op>, event: &Event, at: SourcePosition) {
        let Some(what) = M::flaw(event) else {
            return;
        };
        let invocation = &pending.invocation;
        let span = self.record.source.span(&invocation.span(at));
        let op = describe_op(&self.record.model, &invocation.op);
        self.flaws.push(Anomaly {
            kind: "duplicate-element".to_owned(),
            key: (self.record.words)(&pending.key).filter(|key| !key.is_empty()),
            message: format!("{}'s {op} ({span}) {what}.", event.process),
            events: vec![invocation.at.index],
            lines: vec![invocation.at.line],
        });
    }
}
