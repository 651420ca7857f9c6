//! Along all processes at once, depth first.

use std::collections::BTreeMap;
use std::time::Instant;

use rustc_hash::{FxHashMap, FxHashSet};

use super::values::RemainingValues;
use super::{Decision, ObjectOperation};
use crate::budget::Budget;
use crate::history::{OperationId, Process};
use crate::linearizability::{Meter, mix};
use crate::model::Model;

/// What was done, and what there was before it.
struct AppliedOperation<'h, M: Model> {
    process: u32,
    what: &'h ObjectOperation<'h, M>,
    state: u32,
    held: Option<i64>,
}

/// What one process did, one after the other.
struct ProcessOperations<'h, M: Model> {
    all: Vec<&'h ObjectOperation<'h, M>>,
    /// Where that is one thing of unknown result, and the process went on: which process that is,
    /// and how much it had done before. What it did next did not wait for the other.
    after: Option<(u32, u32)>,
}

/// By process; what has no known result, and is not the last of its process, as one of its own.
fn by_process<'h, M: Model>(
    operations: &[&'h ObjectOperation<'h, M>],
) -> Vec<ProcessOperations<'h, M>> {
    let mut numbers: BTreeMap<Process, u32> = BTreeMap::new();
    let mut processes: Vec<ProcessOperations<'h, M>> = Vec::new();
    let is_known = |one: &&ObjectOperation<'_, M>| one.operation.outcome().ok().is_some();
    for one in operations {
        let next = u32::try_from(processes.len()).expect("there are fewer than 2^32 processes");
        let number = *numbers.entry(one.operation.process()).or_insert(next);
        if number == next {
            let (all, after) = (Vec::new(), None);
            processes.push(ProcessOperations { all, after });
        }
        let process = &mut processes[number as usize].all;
        let unknown = process.pop_if(|last| !is_known(last));
        let done = u32::try_from(process.len()).expect("there are fewer than 2^32 operations");
        process.push(*one);
        if let Some(unknown) = unknown {
            let (all, after) = (vec![unknown], Some((number, done)));
            processes.push(ProcessOperations { all, after });
        }
    }
    processes
}

/// A point at which there was a choice.
struct ProcessChoice {
    /// How much was done before.
    done: usize,
    configuration: u128,
    /// The processes that can go on, the next to be tried last.
    left: Vec<u32>,
}

pub(super) struct SequentialSearch<'h, M: Model> {
    model: &'h M,
    meter: Meter,
    /// By process, what it did; and how far that is in order.
    processes: Vec<ProcessOperations<'h, M>>,
    reached: Vec<u32>,
    /// How many are left that certainly happened.
    left: usize,
    /// By object, the number of its state.
    objects: Vec<u32>,
    states: Vec<M::State>,
    numbers: FxHashMap<M::State, u32>,
    values: Option<RemainingValues>,
    done: Vec<AppliedOperation<'h, M>>,
    /// The processes of the longest order that was found, and how much of it is also `done`.
    longest: Vec<u32>,
    shared: usize,
    /// How far each process is, and what each object holds.
    configuration: u128,
    /// What led to nothing.
    dead: FxHashSet<u128>,
    bytes: usize,
}

impl<'h, M: Model> SequentialSearch<'h, M> {
    pub(super) fn new(
        model: &'h M,
        operations: &[&'h ObjectOperation<'h, M>],
        begin: Vec<M::State>,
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
            left: known.count(),
            objects: Vec::with_capacity(begin.len()),
            states: Vec::new(),
            numbers: FxHashMap::default(),
            values: RemainingValues::of(model, operations, &begin),
            done: Vec::new(),
            longest: Vec::new(),
            shared: 0,
            configuration: 0,
            dead: FxHashSet::default(),
            bytes: 0,
        };
        for state in begin {
            let number = search.number(state);
            search.objects.push(number);
        }
        search
    }

    pub(super) fn run(mut self) -> Decision {
        let mut choices: Vec<ProcessChoice> = Vec::new();
        let values = self.values.as_ref();
        if values.is_some_and(RemainingValues::is_hopeless) {
            return self.refuted();
        }
        loop {
            self.read_on();
            if self.left == 0 {
                return Decision::Valid {
                    order: self.order(),
                };
            }
            if !self.dead.contains(&self.configuration) {
                choices.push(ProcessChoice {
                    done: self.done.len(),
                    configuration: self.configuration,
                    left: self.ready(),
                });
            }
            let bytes = self.bytes + 2 * self.dead.capacity() * size_of::<u128>();
            if !self.meter.visit(bytes) {
                return Decision::Unknown;
            }
            if !self.go_on(&mut choices) {
                return self.refuted();
            }
        }
    }

    /// With the longest order that was found, and what can follow it: nothing can after that.
    fn refuted(mut self) -> Decision {
        self.go_back(0);
        for process in std::mem::take(&mut self.longest) {
            self.step(process);
        }
        loop {
            self.read_on();
            match self.ready().pop() {
                Some(process) => self.step(process),
                None => break,
            };
        }
        Decision::Invalid {
            prefix: self.order(),
        }
    }

    /// Tries what is left at the last choice, or else at one before; false where there is none.
    fn go_on(&mut self, choices: &mut Vec<ProcessChoice>) -> bool {
        while let Some(choice) = choices.last_mut() {
            let (until, next) = (choice.done, choice.left.pop());
            self.go_back(until);
            match next {
                Some(process) => {
                    if self.step(process) {
                        return true;
                    }
                }
                None => {
                    self.dead.insert(choice.configuration);
                    choices.pop();
                }
            }
        }
        false
    }

    /// What that process does next.
    fn next(&self, process: u32) -> Option<&'h ObjectOperation<'h, M>> {
        let reached = self.reached[process as usize] as usize;
        let ProcessOperations { all, after } = &self.processes[process as usize];
        let is_free = after.is_none_or(|(other, done)| self.reached[other as usize] >= done);
        all.get(reached).copied().filter(|_| is_free)
    }

    /// What that would make of its object, if it can be done now.
    fn after(&self, next: &ObjectOperation<'_, M>) -> Option<M::State> {
        let state = &self.states[self.objects[next.object as usize] as usize];
        let (op, ret) = next.op_and_result();
        self.model.step(state, op, ret)
    }

    /// Does all that fits and changes nothing.
    fn read_on(&mut self) {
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

    /// The processes that can go on, those whose next operation began first at the end.
    fn ready(&self) -> Vec<u32> {
        let all = (0..).take(self.processes.len());
        let ready = all.filter_map(|process| {
            let next = self.next(process)?;
            let after = self.after(next)?;
            let before = &self.states[self.objects[next.object as usize] as usize];
            // Who may as well not have happened is not needed.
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
        let number = u32::try_from(self.states.len()).expect("the budget is spent long before");
        self.bytes += 2 * (size_of::<M::State>() + self.model.state_bytes(&state));
        self.states.push(state.clone());
        self.numbers.insert(state, number);
        number
    }

    /// Does what that process does next, which fits; false where nothing can come of it.
    fn step(&mut self, process: u32) -> bool {
        let next = self.next(process).expect("it can go on");
        let state = self.after(next).expect("it fits");
        let after = self.number(state);
        let before = self.objects[next.object as usize];
        let values = self.values.as_ref();
        self.done.push(AppliedOperation {
            process,
            what: next,
            state: before,
            held: values.and_then(|values| values.held(next.object)),
        });
        self.turn(process, self.reached[process as usize]);
        self.reached[process as usize] += 1;
        self.hold(next.object, after);
        let (op, ret) = next.op_and_result();
        self.left -= usize::from(ret.is_some());
        match (&mut self.values, self.model.as_register(op, ret)) {
            (Some(values), Some(step)) => values.step(next.object, step),
            _ => true,
        }
    }

    /// Takes back all but the first so many.
    fn go_back(&mut self, until: usize) {
        if self.done.len() > self.longest.len() {
            self.longest.truncate(self.shared);
            let more = self.done[self.shared..].iter().map(|done| done.process);
            self.longest.extend(more);
            self.shared = self.done.len();
        }
        while self.done.len() > until {
            let done = self.done.pop().expect("there is more");
            self.reached[done.process as usize] -= 1;
            self.turn(done.process, self.reached[done.process as usize]);
            self.hold(done.what.object, done.state);
            let (op, ret) = done.what.op_and_result();
            self.left += usize::from(ret.is_some());
            let step = self.model.as_register(op, ret);
            if let (Some(values), Some(step)) = (&mut self.values, step) {
                values.undo(done.what.object, step, done.held);
            }
        }
        self.shared = self.shared.min(until);
    }

    /// Notes that this process did its operation of that rank, or did not.
    fn turn(&mut self, process: u32, rank: u32) {
        self.configuration ^= mix(u64::from(process) << 32 | u64::from(rank));
    }

    fn hold(&mut self, object: u32, state: u32) {
        let held = std::mem::replace(&mut self.objects[object as usize], state);
        for state in [held, state] {
            let state = mix(u64::from(object) << 32 | u64::from(state));
            self.configuration ^= state.rotate_left(64);
        }
    }

    /// What is done, in its order.
    fn order(&self) -> Vec<OperationId> {
        let done = self.done.iter();
        done.map(|done| done.what.operation.id()).collect()
    }
}
