//! A history of registers or sets, reduced to the values that each operation reads and writes.
//!
//! ```text
//!   operation            conditions          write
//!   read → 3             = 3
//!   cas 3 4 → true       = 3                 4
//!   cas 3 4 → false      ≠ 3
//!   add 7                                    7 is present       Each element of a set is a
//!   read → {7}           7 is present, …                        register with two values.
//! ```
//!
//! Sequential consistency, causal consistency and the session guarantees all relate operations on
//! different keys, so they share this form of the whole history.

mod builder;
mod object;
mod set;
mod stale;

use std::ops::Range;

use rustc_hash::FxHashMap;
use smallvec::SmallVec;

pub(crate) use object::{KeyHistory, Object, Origin};

/// The deadline of an indeterminate step.
pub(crate) const NEVER: usize = usize::MAX;

/// An operation that succeeded, or an indeterminate one that writes. It first tests its conditions
/// and then writes, in one atomic action.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) origin: Origin,
    /// The index of the process. An indeterminate step is the last of its process.
    pub(crate) process: usize,
    /// The index of the client, which may continue as a new process after an indeterminate step.
    pub(crate) client: usize,
    /// The first step that was invoked after this one completed, or [`NEVER`].
    pub(crate) deadline: usize,
    /// A range of [`Trace::conditions`].
    pub(crate) conditions: Range<usize>,
    /// The value that the step writes, as an index into [`Trace::values`].
    pub(crate) write: Option<usize>,
    /// True if the step took effect: it was acknowledged, or is the only source of such a read.
    pub(crate) is_certain: bool,
}

/// The requirement of a step that a register holds a value, or that it holds another one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Condition {
    pub(crate) step: usize,
    pub(crate) value: usize,
    pub(crate) is_equal: bool,
}

/// One value of one register.
#[derive(Clone, Debug, Default)]
pub(crate) struct Value {
    pub(crate) register: usize,
    pub(crate) is_initial: bool,
    /// The steps that write the value, in order.
    pub(crate) writers: SmallVec<[usize; 2]>,
    /// The steps that require the value, in order.
    pub(crate) readers: SmallVec<[usize; 2]>,
}

impl Value {
    /// Returns true if a read of this value does not identify the write that it observed.
    pub(crate) fn is_ambiguous(&self) -> bool {
        self.writers.len() + usize::from(self.is_initial) > 1
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Register {
    /// The index of the initial value.
    pub(crate) initial: usize,
    /// The steps that write the register, in order.
    pub(crate) writers: SmallVec<[usize; 2]>,
}

/// The steps of a history, in the order of their invocations.
#[derive(Debug, Default)]
pub(crate) struct Trace {
    pub(crate) steps: Vec<Step>,
    pub(crate) conditions: Vec<Condition>,
    pub(crate) values: Vec<Value>,
    pub(crate) registers: Vec<Register>,
    pub(crate) processes: usize,
    pub(crate) clients: usize,
    /// True if reads of sets have no conditions on elements that were first added after they
    /// completed.
    pub(crate) omits_future: bool,
}

/// Returns the index of `item` in `indices`, and assigns the next one if it is new.
fn index_of<T: std::hash::Hash + Eq>(indices: &mut FxHashMap<T, usize>, item: T) -> usize {
    let next = indices.len();
    *indices.entry(item).or_insert(next)
}

impl Trace {
    pub(crate) fn conditions_of(&self, step: usize) -> &[Condition] {
        &self.conditions[self.steps[step].conditions.clone()]
    }

    /// Returns the register that `step` writes.
    pub(crate) fn target(&self, step: usize) -> Option<usize> {
        (self.steps[step].write).map(|value| self.values[value].register)
    }

    /// Returns the steps that may have written the value that satisfied `condition`.
    pub(crate) fn sources(&self, condition: &Condition) -> &[usize] {
        let value = &self.values[condition.value];
        if condition.is_equal {
            &value.writers
        } else {
            &self.registers[value.register].writers
        }
    }

    /// Returns the trace of `steps`, which must be sorted, without the conditions that another step
    /// may have satisfied. Any valid order of this trace is therefore valid for the result too.
    pub(crate) fn subset(&self, steps: &[usize]) -> Trace {
        let mut subset = Trace::default();
        let (mut registers, mut values) = (FxHashMap::default(), FxHashMap::default());
        let mut import = |subset: &mut Trace, value: usize| {
            let register = self.values[value].register;
            let initial = self.registers[register].initial;
            let register = *registers.entry(register).or_insert_with(|| {
                let register = subset.add_register();
                values.insert(initial, subset.registers[register].initial);
                register
            });
            *(values.entry(value)).or_insert_with(|| subset.add_value(register))
        };
        let is_kept = |step: &usize| steps.binary_search(step).is_ok();
        for index in steps {
            let mut step = self.steps[*index].clone();
            let start = subset.conditions.len();
            for condition in self.conditions_of(*index) {
                if self.sources(condition).iter().all(is_kept) {
                    let value = import(&mut subset, condition.value);
                    subset.add_condition(value, condition.is_equal);
                }
            }
            step.conditions = start..subset.conditions.len();
            step.write = step.write.map(|value| import(&mut subset, value));
            if step.deadline != NEVER {
                step.deadline = steps.partition_point(|other| *other < step.deadline);
            }
            subset.steps.push(step);
        }
        subset.link()
    }

    /// Adds a register and its initial value.
    fn add_register(&mut self) -> usize {
        let register = self.registers.len();
        let initial = self.add_value(register);
        self.values[initial].is_initial = true;
        self.registers.push(Register {
            initial,
            ..Register::default()
        });
        register
    }

    fn add_value(&mut self, register: usize) -> usize {
        self.values.push(Value {
            register,
            ..Value::default()
        });
        self.values.len() - 1
    }

    /// Adds a condition, which [`Trace::link`] assigns to its step.
    fn add_condition(&mut self, value: usize, is_equal: bool) {
        self.conditions.push(Condition {
            step: 0,
            value,
            is_equal,
        });
    }

    /// Numbers the processes and clients from 0, and derives everything that refers to steps.
    fn link(mut self) -> Trace {
        let (mut processes, mut clients) = (FxHashMap::default(), FxHashMap::default());
        for (index, step) in self.steps.iter_mut().enumerate() {
            step.process = index_of(&mut processes, step.process);
            step.client = index_of(&mut clients, step.client);
            step.is_certain = step.deadline != NEVER;
            for condition in &mut self.conditions[step.conditions.clone()] {
                condition.step = index;
                let readers = &mut self.values[condition.value].readers;
                readers.extend(condition.is_equal.then_some(index));
            }
            if let Some(value) = step.write.map(|value| &mut self.values[value]) {
                value.writers.push(index);
                self.registers[value.register].writers.push(index);
            }
        }
        (self.processes, self.clients) = (processes.len(), clients.len());
        let mut certain = Vec::from_iter(0..self.steps.len());
        certain.retain(|step| self.steps[*step].is_certain);
        while let Some(step) = certain.pop() {
            for condition in &self.conditions[self.steps[step].conditions.clone()] {
                let value = &self.values[condition.value];
                if let ([writer], true) = (&value.writers[..], condition.is_equal)
                    && !value.is_initial
                    && !std::mem::replace(&mut self.steps[*writer].is_certain, true)
                {
                    certain.push(*writer);
                }
            }
        }
        self
    }
}
