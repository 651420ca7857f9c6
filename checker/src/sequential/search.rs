//! A depth-first search over the interleavings of all processes.

use std::time::Instant;

use rustc_hash::{FxHashMap, FxHashSet};

use super::states::States;
use super::values::RemainingValues;
use super::{Decision, ObjectOperation};
use crate::budget::Budget;
use crate::history::{OperationId, Process};
use crate::linearizability::{Meter, mix};

/// An applied operation, with the previous state and register value of its object for undoing it.
struct AppliedOperation<'h> {
    process: u32,
    entry: &'h ObjectOperation,
    state: u32,
    held: Option<i64>,
}

/// The operations of one process, in order.
struct ProcessOperations<'h> {
    all: Vec<&'h ObjectOperation>,
    /// Set if this is an indeterminate operation that was split off a process that continued. It
    /// holds that process, and the number of its operations that must come first. The later
    /// operations of that process do not wait for this one.
    after: Option<(u32, u32)>,
}

/// Groups `operations` by process. An indeterminate operation that is not the last of its process
/// becomes a process of its own.
fn by_process<'h>(operations: &'h [ObjectOperation]) -> Vec<ProcessOperations<'h>> {
    let mut numbers: FxHashMap<Process, u32> = FxHashMap::default();
    let mut processes: Vec<ProcessOperations<'h>> = Vec::new();
    for one in operations {
        let next = u32::try_from(processes.len()).expect("there are fewer than 2^32 processes");
        let number = *numbers.entry(one.process).or_insert(next);
        if number == next {
            let (all, after) = (Vec::new(), None);
            processes.push(ProcessOperations { all, after });
        }
        let process = &mut processes[number as usize].all;
        let unknown = process.pop_if(|last| !last.has_succeeded);
        let applied = u32::try_from(process.len()).expect("there are fewer than 2^32 operations");
        process.push(one);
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

pub(super) struct SequentialSearch<'h> {
    states: &'h mut dyn States,
    meter: Meter,
    /// The operations of each process.
    processes: Vec<ProcessOperations<'h>>,
    /// The number of applied operations of each process.
    reached: Vec<u32>,
    /// The number of successful operations that have not been applied.
    remaining: usize,
    /// The current state of each object, as a number in `states`.
    objects: Vec<u32>,
    values: Option<RemainingValues>,
    applied: Vec<AppliedOperation<'h>>,
    /// The process of each operation in the longest order found so far.
    longest: Vec<u32>,
    /// The length of the common prefix of `longest` and `applied`.
    shared: usize,
    /// An incremental hash of each process's progress and each object's state.
    configuration: u128,
    /// The configurations from which no valid order exists.
    dead_ends: FxHashSet<u128>,
}

impl<'h> SequentialSearch<'h> {
    /// Creates a search that starts from the state of each object in `objects`. `is_empty` is true
    /// if all of those are the model's initial state.
    pub(super) fn new(
        states: &'h mut dyn States,
        operations: &'h [ObjectOperation],
        objects: Vec<u32>,
        is_empty: bool,
        budget: &Budget,
    ) -> Self {
        let processes = by_process(operations);
        let values = is_empty.then(|| RemainingValues::of(operations, objects.len()));
        SequentialSearch {
            states,
            meter: Meter::new(*budget, Instant::now()),
            reached: vec![0; processes.len()],
            processes,
            remaining: operations.iter().filter(|one| one.has_succeeded).count(),
            objects,
            values: values.flatten(),
            applied: Vec::new(),
            longest: Vec::new(),
            shared: 0,
            configuration: 0,
            dead_ends: FxHashSet::default(),
        }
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
            let bytes = self.states.bytes() + 2 * self.dead_ends.capacity() * size_of::<u128>();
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
    fn next(&self, process: u32) -> Option<&'h ObjectOperation> {
        let reached = self.reached[process as usize] as usize;
        let ProcessOperations { all, after } = &self.processes[process as usize];
        let is_unblocked =
            after.is_none_or(|(other, applied)| self.reached[other as usize] >= applied);
        all.get(reached).copied().filter(|_| is_unblocked)
    }

    fn can_apply(&self, next: &ObjectOperation) -> bool {
        (self.states).can_apply(self.objects[next.object as usize], next.index)
    }

    /// Applies every next operation that is a read and is valid in the current state.
    fn apply_reads(&mut self) {
        for process in (0..).take(self.processes.len()) {
            while let Some(next) = self.next(process) {
                if !next.is_read || !self.can_apply(next) {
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
            self.can_apply(next).then_some((next.invoked, process))
        });
        let mut ready: Vec<_> = ready.collect();
        ready.sort_unstable();
        ready
            .into_iter()
            .rev()
            .map(|(_, process)| process)
            .collect()
    }

    /// Applies the next operation of `process`, which must be valid. Returns false if that
    /// overwrites a value that must still be read and cannot be written again.
    fn step(&mut self, process: u32) -> bool {
        let next = self
            .next(process)
            .expect("the process has a next operation");
        let before = self.objects[next.object as usize];
        let after = self.states.apply(before, next.index);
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
        self.remaining -= usize::from(next.has_succeeded);
        match (&mut self.values, next.register_step) {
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
            self.remaining += usize::from(applied.entry.has_succeeded);
            let step = applied.entry.register_step;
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
        applied.map(|applied| applied.entry.id).collect()
    }
}
