//! Builds a [`Trace`] one key at a time.

use rustc_hash::FxHashMap;

use super::{KeyHistory, NEVER, Object, Origin, Step, Trace, index_of};
use crate::budget::Budget;
use crate::history::{Operation, Process, Time};
use crate::model::{CasRegister, RegisterOp, RegisterRet};

/// An estimate of the memory that a condition takes in a trace and in the checks, in bytes.
const CONDITION_BYTES: u64 = 128;

pub(super) struct TraceBuilder<'a> {
    pub(super) trace: Trace,
    /// The times of each invocation and completion, which are compared once all keys are added.
    /// Until then, each step's deadline is an index into this list.
    times: Vec<(Time, Option<Time>)>,
    processes: FxHashMap<Process, usize>,
    clients: Vec<usize>,
    client_of: &'a dyn Fn(Process) -> Process,
    /// The index of the key that is being added.
    key: usize,
    /// The number of conditions that belong to earlier steps.
    assigned: usize,
    pub(super) conditions_max: usize,
    /// True if reads of sets get conditions on elements that were added after they completed.
    pub(super) keeps_future: bool,
    /// True if some read of a set returned such an element.
    pub(super) has_future_read: bool,
}

impl Trace {
    /// Builds the trace of the objects `0..keys`. Returns `None` if they are neither registers nor
    /// sets, or if the conditions on sets exceed the memory limit of `budget`.
    pub(crate) fn new(
        keys: usize,
        object: &dyn Fn(usize) -> Option<Object>,
        client_of: &dyn Fn(Process) -> Process,
        budget: &Budget,
    ) -> Option<Trace> {
        let build = |keeps_future| {
            let mut builder = TraceBuilder {
                trace: Trace::default(),
                times: Vec::new(),
                processes: FxHashMap::default(),
                clients: Vec::new(),
                client_of,
                key: 0,
                assigned: 0,
                conditions_max: usize::try_from(budget.bytes_max / CONDITION_BYTES).ok()?,
                keeps_future,
                has_future_read: false,
            };
            for key in 0..keys {
                builder.key = key;
                match object(key)? {
                    Object::Register(history) => builder.add_register(&history),
                    Object::Set(history) => builder.add_set(&history)?,
                    Object::Counter(_) | Object::Text(_) => return None,
                }
            }
            Some(builder)
        };
        let builder = build(false).filter(|builder| !builder.has_future_read);
        Some(builder.or_else(|| build(true))?.finish())
    }
}

impl TraceBuilder<'_> {
    fn add_register(&mut self, history: &KeyHistory<CasRegister>) {
        let register = self.trace.add_register();
        let mut values = FxHashMap::default();
        values.insert(history.initial, self.trace.registers[register].initial);
        for operation in &history.operations {
            let result = operation.outcome().ok();
            let is_equal = result != Some(&RegisterRet::Swapped(false));
            let (read, written) = match (*operation.op(), result) {
                (RegisterOp::Read, Some(RegisterRet::Value(seen))) => (Some(*seen), None),
                (RegisterOp::Read, _) => continue,
                (RegisterOp::Write(new), _) => (None, Some(Some(new))),
                (RegisterOp::WriteNil, _) => (None, Some(None)),
                (RegisterOp::Cas { expect, new }, _) => (Some(expect), Some(Some(new))),
                (RegisterOp::CasNil { expect }, _) => (Some(expect), Some(None)),
            };
            let mut index = |value| {
                let index = values.entry(value);
                *index.or_insert_with(|| self.trace.add_value(register))
            };
            let written = written.filter(|_| is_equal).map(&mut index);
            if let Some(read) = read.map(index) {
                self.trace.add_condition(read, is_equal);
            }
            self.add_step(operation, written);
        }
    }

    /// Adds the step of `operation`, with the conditions that were added since the previous step.
    pub(super) fn add_step<O, R>(&mut self, operation: &Operation<O, R>, write: Option<usize>) {
        let process = index_of(&mut self.processes, operation.process());
        if process == self.clients.len() {
            self.clients.push(process);
            let client = (self.client_of)(operation.process());
            self.clients[process] = index_of(&mut self.processes, client);
            // The first process of the client may be new as well.
            self.clients.resize(self.processes.len(), process + 1);
        }
        let end = self.trace.conditions.len();
        self.trace.steps.push(Step {
            origin: Origin {
                key: self.key,
                event: operation.id().0,
            },
            process,
            client: self.clients[process],
            deadline: self.times.len(),
            conditions: std::mem::replace(&mut self.assigned, end)..end,
            write,
            is_certain: false,
        });
        self.times.push((operation.invoked(), operation.returned()));
    }

    fn finish(self) -> Trace {
        let (mut trace, times) = (self.trace, self.times);
        let steps = &mut trace.steps;
        steps.sort_unstable_by_key(|step| (times[step.deadline].0, step.origin.event));
        let invocations = Vec::from_iter(steps.iter().map(|step| times[step.deadline].0));
        for step in steps {
            let after = |returned| invocations.partition_point(|invoked| *invoked <= returned);
            step.deadline = times[step.deadline].1.map_or(NEVER, after);
        }
        trace.link()
    }
}
