//! A depth-first search over the interleavings of all processes.

use std::collections::BTreeMap;
use std::time::Instant;

use rustc_hash::{FxHashMap, FxHashSet};

use super::values::RemainingValues;
use super::{Decision, ObjectOperation};
use crate::budget::Budget;
use crate::history::{OperationId, Process};
use crate::linearizability::{Meter, mix};
use crate::model::Model;

/// An applied operation, with the previous state and register value of its object for undoing it.
struct AppliedOperation<'h, M: Model> {
    process: u32,
    entry: &'h ObjectOperation<'h, M>,
    state: u32,
    held: Option<i64>,
}

/// The operations of one process, in order.
struct ProcessOperations<'h, M: Model> {
    all: Vec<&'h ObjectOperation<'h, M>>,
    /// Set if this is an indeterminate operation that was split off a process that continued. It
    /// holds that process, and the number of its operations that must come first. The later
    /// operations of that process do not wait for this one.
    after: Option<(u32, u32)>,
}

/// Groups `operations` by process. An indeterminate operation that is not the last of its process
/// becomes a process of its own.
fn by_process<'h, M: Model>(
    operations: &[&'h ObjectOperation<'h, M>],
) -> Vec<ProcessOperations<'h, M>> {
    let mut numbers: BTreeMap<Process, u32> = BTreeMap::new();
    let mut processes: Vec<ProcessOperations<'h, M>> = Vec::new();
    let has_succeeded = |one: &&ObjectOperation<'_, M>| one.operation.outcome().ok().is_some();
    for one in operations {
        let next = u32::try_from(processes.len()).expect("there are fewer than 2^32 processes");
        let number = *numbers.entry(one.operation.process()).or_insert(next);
        if number == next {
            let (all, after) = (Vec::new(), None);
            processes.push(ProcessOperations { all, after });
        }
        let process = &mut processes[number as usize].all;
        let unknown = process.pop_if(|last| !has_succeeded(last));
        let applied = u32::try_from(process.len()).expect("there are fewer than 2^32 operations");
        process.push(*one);
        if let Some(unknown) = unknown {
            let (all, after) = (vec![unknown], Some((number, applied)));
            processes.push(ProcessOperations { all, after });
        }
    }
    processes
}

/// A branching point of the search.
struct ProcessChoice {
    /// The number of operations that had been applied at this point.
    applied: usize,
    configuration: u128,
    /// The processes that have not been tried yet. The last one is tried next.
    remaining: Vec<u32>,
}

pub(super) struct SequentialSearch<'h, M: Model> {
    model: &'h M,
    meter: Meter,
    /// The operations of each process.
    processes: Vec<ProcessOperations<'h, M>>,
    /// The number of applied operations of each process.
    reached: Vec<u32>,
    /// The number of successful operations that have not been applied.
    remaining: usize,
    /// The current state of each object, as an index into `states`.
    objects: Vec<u32>,
    states: Vec<M::State>,
    numbers: FxHashMap<M::State, u32>,
    values: Option<RemainingValues>,
    applied: Vec<AppliedOperation<'h, M>>,
    /// The process of each operation in the longest order found so far.
    longest: Vec<u32>,
    /// The length of the common prefix of `longest` and `applied`.
    shared: usize,
    /// An incremental hash of each process's progress and each object's state.
    configuration: u128,
    /// The configurations from which no valid order exists.
    dead_ends: FxHashSet<u128>,
    bytes: usize,
}

impl<'h, M: Model> SequentialSearch<'h, M> {
    pub(super) fn new(
        model: &'h M,
        operations: &[&'h ObjectOperation<'h, M>],
        initial: Vec<M::State>,
        budget: &'h Budget,
    ) -> Self {
        let processes = by_process(operations);
        let known = operations.iter();
        let known = known.filter(|one| one.operation.outcome().ok().is_some());
        let mut search = SequentialSearch {
            model,
            meter: Meter::new(*budget, Instant::now()),
            reached: vec![0; processes.len()],
            processes,
            remaining: known.count(),
            objects: Vec::with_capacity(initial.len()),
            states: Vec::new(),
            numbers: FxHashMap::default(),
            values: RemainingValues::of(model, operations, &initial),
            applied: Vec::new(),
            longest: Vec::new(),
            shared: 0,
            configuration: 0,
            dead_ends: FxHashSet::default(),
            bytes: 0,
        };
        for state in initial {
            let number = search.number(state);
            search.objects.push(number);
        }
        search
    }

    pub(super) fn run(mut self) -> Decision {
        let mut choices: Vec<ProcessChoice> = Vec::new();
        let values = self.values.as_ref();
        if values.is_some_and(RemainingValues::is_hopeless) {
            return self.into_invalid();
        }
        loop {
            self.apply_reads();
            if self.remaining == 0 {
                return Decision::Valid {
                    order: self.order(),
                };
            }
            if !self.dead_ends.contains(&self.configuration) {
                choices.push(ProcessChoice {
                    applied: self.applied.len(),
                    configuration: self.configuration,
                    remaining: self.ready(),
                });
            }
            let bytes = self.bytes + 2 * self.dead_ends.capacity() * size_of::<u128>();
            if !self.meter.visit(bytes) {
                return Decision::Unknown;
            }
            if !self.advance(&mut choices) {
                return self.into_invalid();
            }
        }
    }

    /// Returns `Invalid` with the longest order found, extended until no operation can follow it.
    fn into_invalid(mut self) -> Decision {
        self.backtrack(0);
        for process in std::mem::take(&mut self.longest) {
            self.step(process);
        }
        loop {
            self.apply_reads();
            match self.ready().pop() {
                Some(process) => self.step(process),
                None => break,
            };
        }
        Decision::Invalid {
            prefix: self.order(),
        }
    }

    /// Applies the next untried alternative, backtracking if necessary. Returns false if none is
    /// left.
    fn advance(&mut self, choices: &mut Vec<ProcessChoice>) -> bool {
        while let Some(choice) = choices.last_mut() {
            let (until, next) = (choice.applied, choice.remaining.pop());
            self.backtrack(until);
            match next {
                Some(process) => {
                    if self.step(process) {
                        return true;
                    }
                }
                None => {
                    self.dead_ends.insert(choice.configuration);
                    choices.pop();
                }
            }
        }
        false
    }

    /// Returns the next operation of `process`, unless it has none or must wait for another
    /// process.
    fn next(&self, process: u32) -> Option<&'h ObjectOperation<'h, M>> {
        let reached = self.reached[process as usize] as usize;
        let ProcessOperations { all, after } = &self.processes[process as usize];
        let is_unblocked =
            after.is_none_or(|(other, applied)| self.reached[other as usize] >= applied);
        all.get(reached).copied().filter(|_| is_unblocked)
    }

    /// Returns the state of the object after `next`, or `None` if `next` is invalid in this state.
    fn after(&self, next: &ObjectOperation<'_, M>) -> Option<M::State> {
        let state = &self.states[self.objects[next.object as usize] as usize];
        let (op, ret) = next.op_and_result();
        self.model.step(state, op, ret)
    }

    /// Applies every next operation that is a read and is valid in the current state.
    fn apply_reads(&mut self) {
        for process in (0..).take(self.processes.len()) {
            while let Some(next) = self.next(process) {
                let (op, ret) = next.op_and_result();
                if !self.model.is_read(op, ret) || self.after(next).is_none() {
                    break;
                }
                self.step(process);
            }
        }
    }

    /// Returns the processes whose next operation is valid, with the earliest invocation last.
    fn ready(&self) -> Vec<u32> {
        let all = (0..).take(self.processes.len());
        let ready = all.filter_map(|process| {
            let next = self.next(process)?;
            let after = self.after(next)?;
            let before = &self.states[self.objects[next.object as usize] as usize];
            // An indeterminate operation that changes nothing can be omitted.
            let is_needed = next.operation.outcome().ok().is_some() || after != *before;
            is_needed.then_some((next.operation.invoked(), process))
        });
        let mut ready: Vec<_> = ready.collect();
        ready.sort_unstable();
        ready
            .into_iter()
            .rev()
            .map(|(_, process)| process)
            .collect()
    }

    fn number(&mut self, state: M::State) -> u32 {
        if let Some(number) = self.numbers.get(&state) {
            return *number;
        }
        let number =
            u32::try_from(self.states.len()).expect("the budget runs out long before 2^32 states");
        self.bytes += 2 * (size_of::<M::State>() + self.model.state_bytes(&state));
        self.states.push(state.clone());
        self.numbers.insert(state, number);
        number
    }

    /// Applies the next operation of `process`, which must be valid. Returns false if that
    /// overwrites a value that must still be read and cannot be written again.
    fn step(&mut self, process: u32) -> bool {
        let next = self
            .next(process)
            .expect("the process has a next operation");
        let state = self
            .after(next)
            .expect("the operation is valid in this state");
        let after = self.number(state);
        let before = self.objects[next.object as usize];
        let values = self.values.as_ref();
        self.applied.push(AppliedOperation {
            process,
            entry: next,
            state: before,
            held: values.and_then(|values| values.held(next.object)),
        });
        self.toggle(process, self.reached[process as usize]);
        self.reached[process as usize] += 1;
        self.set_state(next.object, after);
        let (op, ret) = next.op_and_result();
        self.remaining -= usize::from(ret.is_some());
        match (&mut self.values, self.model.as_register(op, ret)) {
            (Some(values), Some(step)) => values.step(next.object, step),
            _ => true,
        }
    }

    /// Undoes all applied operations except the first `until`.
    fn backtrack(&mut self, until: usize) {
        if self.applied.len() > self.longest.len() {
            self.longest.truncate(self.shared);
            let more = self.applied[self.shared..]
                .iter()
                .map(|applied| applied.process);
            self.longest.extend(more);
            self.shared = self.applied.len();
        }
        while self.applied.len() > until {
            let applied = self
                .applied
                .pop()
                .expect("the loop condition excludes an empty stack");
            self.reached[applied.process as usize] -= 1;
            self.toggle(applied.process, self.reached[applied.process as usize]);
            self.set_state(applied.entry.object, applied.state);
            let (op, ret) = applied.entry.op_and_result();
            self.remaining += usize::from(ret.is_some());
            let step = self.model.as_register(op, ret);
            if let (Some(values), Some(step)) = (&mut self.values, step) {
                values.undo(applied.entry.object, step, applied.held);
            }
        }
        self.shared = self.shared.min(until);
    }

    /// Adds the operation at position `rank` in `process` to the configuration hash, or removes it
    /// if it is already included.
    fn toggle(&mut self, process: u32, rank: u32) {
        self.configuration ^= mix(u64::from(process) << 32 | u64::from(rank));
    }

    fn set_state(&mut self, object: u32, state: u32) {
        let held = std::mem::replace(&mut self.objects[object as usize], state);
        for state in [held, state] {
            let state = mix(u64::from(object) << 32 | u64::from(state));
            self.configuration ^= state.rotate_left(64);
        }
    }

    /// Returns the applied operations, in order.
    fn order(&self) -> Vec<OperationId> {
        let applied = self.applied.iter();
        applied
            .map(|applied| applied.entry.operation.id())
            .collect()
    }
}
