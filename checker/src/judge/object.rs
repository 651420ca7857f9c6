//! The operations on an object, or on one under each key, packed as they come; and the verdict.

mod order;

use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;

use super::clients::SetBack;
use super::clock::EventOrder;
use super::initial::Initial;
use super::initial_rules::InitialRules;
use super::level::Level;
use super::object_record::{JudgeSettings, ObjectRecord};
use super::packed::{FileModel, Invocation, PackedOperations};
use super::reading::{ANOTHER_KEY, InputError, event_error, key_of, same};
use super::source::SourcePosition;
use super::{EventSink, Judged, Unjudgeable};
use crate::budget::Budget;
use crate::history::{Event, EventKind, Process};
use crate::indirect::IndirectMap;
use crate::model::{Keyed, Model, describe_op};
use crate::verdict::Anomaly;

/// How an invocation is read, and how a completion.
pub(super) type ReadOp<O> = fn(&Event) -> Result<O, InputError>;
pub(super) type ReadRet<O, R> = fn(&Keyed<String, O>, &Event) -> Result<R, InputError>;

/// How one kind of object is written in files.
pub(super) struct EventDecoder<O, R> {
    pub(super) op: ReadOp<O>,
    pub(super) ret: ReadRet<O, R>,
    /// What no object answers, whatever was done to it.
    pub(super) flaw: fn(&Event) -> Option<String>,
    /// True for an answer that does not tell the result: nobody knows what it was.
    pub(super) lacks_result: fn(&Event) -> bool,
    /// The number of a process says whose lock it is, in all its lives: one that is too large to be
    /// a process's own has to be that of a later life.
    pub(super) has_owners: bool,
}

/// What a process asked, and by which name.
type PendingInvocation<M> = (FunctionHash, Invocation<Keyed<String, <M as Model>::Op>>);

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
    decoder: EventDecoder<M::Op, M::Ret>,
    keys: OperationsByKey<M>,
    /// What each process waits for.
    open: IndirectMap<Process, PendingInvocation<M>>,
    order: EventOrder,
    /// What no object answers.
    flaws: Vec<Anomaly>,
    /// Time counts only within a process.
    is_sequential: bool,
}

impl JudgeSettings {
    /// One in all, or one under each key, as the model is and its keys are told.
    pub(super) fn sink<M: FileModel>(
        self,
        model: M,
        initial_rules: InitialRules<M::Op, M::Ret>,
        decoder: EventDecoder<M::Op, M::Ret>,
    ) -> Box<dyn EventSink> {
        Box::new(ObjectSink {
            is_sequential: self.level == Some(Level::Sequential),
            record: ObjectRecord::new(self, model, initial_rules),
            decoder,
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
        if event.kind == EventKind::Invoke {
            let op = (self.decoder.op)(event).map_err(|what| event_error(line, event, &what))?;
            if let Some(what) = self.refuse_number(process) {
                return Err(event_error(line, event, &what).into());
            }
            self.record.clients.invoke(line, event, 0)?;
            let invocation = Invocation {
                process,
                op: Keyed::new(key_of(event), op),
                at: self.record.source.read(line, event),
            };
            *self.open.slot(process) = Some((function_hash(event), invocation));
            return Ok(());
        }
        let invocation = match self.open.remove(&process) {
            Some((name, _)) if name != function_hash(event) => {
                let what = "answers what its process did not ask";
                return Err(event_error(line, event, what).into());
            }
            invocation => invocation.map(|(_, invocation)| invocation),
        };
        let ret = match &invocation {
            Some(invocation) => self.answer(invocation, event),
            None => Ok(None),
        };
        let ret = ret.map_err(|what| event_error(line, event, &what))?;
        self.record.clients.complete(line, event)?;
        let at = self.record.source.read(line, event);
        let Some(invocation) = invocation else {
            return Ok(());
        };
        let completion = ret.map(|ret| (at, ret));
        match event.kind {
            EventKind::Ok => {
                self.look_for_flaws(&invocation, event, at);
                self.pack(invocation, completion.as_ref());
            }
            EventKind::Info => self.pack(invocation, None),
            // It did not happen.
            EventKind::Fail | EventKind::Invoke => self.fail(invocation, at),
        }
        Ok(())
    }

    fn begin_with(&mut self, initial: &Initial) -> Result<(), InputError> {
        for value in initial.values() {
            (self.record.initial_rules.setup)(value)?;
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
        if self.decoder.has_owners {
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
        for (_, (_, invocation)) in self.open.take_all() {
            self.pack(invocation, None);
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
    /// Nothing, or why this process is none that has a life before.
    fn refuse_number(&self, process: Process) -> Option<String> {
        let is_known = self.record.clients.is_own_number(process);
        let is_refused = self.decoder.has_owners && !is_known;
        is_refused.then(|| {
            format!(
                "its process has the number {}, and the clients of a lock are told apart by \
                 numbers below {}",
                process.0,
                Process::LIFE
            )
        })
    }

    /// The result in an answer, if it has one.
    fn answer(
        &self,
        invocation: &Invocation<Keyed<String, M::Op>>,
        event: &Event,
    ) -> Result<Option<M::Ret>, InputError> {
        if event.key.is_some() && invocation.op.key != key_of(event) {
            return Err(ANOTHER_KEY.to_owned());
        }
        if event.kind != EventKind::Ok || (self.decoder.lacks_result)(event) {
            return Ok(None);
        }
        // A completion need not repeat the invocation, and may have a result in its place.
        if !event.value.is_null()
            && let Ok(again) = (self.decoder.op)(event)
        {
            let same = same(&self.record.model, &invocation.op.op, &again);
            same.map_err(|error| self.record.values.restored_text(error))?;
        }
        (self.decoder.ret)(&invocation.op, event).map(Some)
    }

    fn pack(
        &mut self,
        invocation: Invocation<Keyed<String, M::Op>>,
        completion: Option<&(SourcePosition, M::Ret)>,
    ) {
        // Nobody knows its answer, and it changed nothing.
        if completion.is_none() && self.record.model.is_read(&invocation.op.op, None) {
            return;
        }
        let (key, invocation) = unkeyed(invocation);
        self.keys
            .slot(key)
            .get_or_insert_default()
            .push(&invocation, completion);
    }

    /// What did not happen may be what was seen.
    fn fail(&mut self, invocation: Invocation<Keyed<String, M::Op>>, at: SourcePosition) {
        if !self.record.model.is_read(&invocation.op.op, None) {
            let (key, invocation) = unkeyed(invocation);
            self.record.failed.note(&key, &invocation, at);
        }
    }

    fn look_for_flaws(
        &mut self,
        invocation: &Invocation<Keyed<String, M::Op>>,
        event: &Event,
        at: SourcePosition,
    ) {
        let Some(what) = (self.decoder.flaw)(event) else {
            return;
        };
        let span = self.record.source.span(&invocation.span(at));
        let op = describe_op(&self.record.model, &invocation.op.op);
        self.flaws.push(Anomaly {
            kind: "duplicate-element".to_owned(),
            key: (self.record.words)(&invocation.op.key).filter(|key| !key.is_empty()),
            message: format!("{}'s {op} ({span}) {what}.", event.process),
            events: vec![invocation.at.index],
            lines: vec![invocation.at.line],
        });
    }
}

/// The key, and the rest.
fn unkeyed<O>(invocation: Invocation<Keyed<String, O>>) -> (String, Invocation<O>) {
    let Keyed { key, op } = invocation.op;
    let invocation = Invocation {
        process: invocation.process,
        op,
        at: invocation.at,
    };
    (key, invocation)
}
