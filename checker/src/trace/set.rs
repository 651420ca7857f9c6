//! Adds a set to a trace, as one register per element.
//!
//! A read has a condition on every element. To keep the trace small, those that other conditions
//! imply are left out:
//!
//! - An element is absent, and it was first added after the read completed. No chain of
//!   observations leads from that add to the read, unless some read returned such an element.
//! - An element that is added once and never removed is present, and the process has seen it
//!   before.
//! - Such an element is present, the read also returned a later one from the same process, and no
//!   concurrent or later read misses it.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::KeyHistory;
use super::builder::TraceBuilder;
use crate::history::{Operation, Process, Time};
use crate::model::{Model, Set, SetOp, SetRet, SetStep};

struct Element {
    element: i64,
    /// The indices of the values "absent" and "present".
    values: [usize; 2],
    /// The time from which the element may be present, or `None` if it never may.
    since: Option<Time>,
    writes: usize,
    /// The process that added the element, if that is its only write and it was absent initially.
    only_adder: Option<Process>,
    /// The latest completion of a read that missed the element.
    missed_until: Option<Time>,
}

/// The elements of a set. Those that may be present come first, in the order of `since`.
#[derive(Default)]
struct Elements {
    all: Vec<Element>,
    indices: FxHashMap<i64, usize>,
}

impl Elements {
    /// Returns the number of elements that may be present at `time`.
    fn count_at(&self, time: Option<Time>) -> usize {
        (self.all).partition_point(|one| one.since.is_some() && one.since <= time)
    }
}

fn steps(
    history: &KeyHistory<Set>,
) -> impl Iterator<Item = (&Operation<SetOp, SetRet>, SetStep<'_>)> {
    let operations = history.operations.iter();
    operations.filter_map(|one| Some((one, Set.as_set(one.op(), one.outcome().ok())?)))
}

impl TraceBuilder<'_> {
    /// Returns `None` if there are too many conditions.
    pub(super) fn add_set(&mut self, history: &KeyHistory<Set>) -> Option<()> {
        let mut elements = self.written_elements(history);
        for (operation, step) in steps(history) {
            self.survey(&mut elements, step, operation.returned());
        }
        let mut observed = FxHashSet::default();
        for (operation, step) in steps(history) {
            let value = |element, is_present: bool| {
                elements.all[elements.indices[&element]].values[usize::from(is_present)]
            };
            let mut write = None;
            match step {
                SetStep::Add(element) => write = Some(value(element, true)),
                SetStep::Remove(element) => write = Some(value(element, false)),
                SetStep::Contains(element, is_present) => {
                    self.trace.add_condition(value(element, is_present), true);
                }
                SetStep::Read(seen) => self.add_read(&elements, operation, seen, &mut observed),
            }
            self.add_step(operation, write);
            if self.trace.conditions.len() > self.conditions_max {
                return None;
            }
        }
        Some(())
    }

    fn element<'e>(
        &mut self,
        elements: &'e mut Elements,
        element: i64,
        since: Option<Time>,
    ) -> &'e mut Element {
        let index = *elements.indices.entry(element).or_insert_with(|| {
            let register = self.trace.add_register();
            let initial = self.trace.registers[register].initial;
            elements.all.push(Element {
                element,
                values: [initial, self.trace.add_value(register)],
                since,
                writes: 0,
                only_adder: None,
                missed_until: None,
            });
            elements.all.len() - 1
        });
        &mut elements.all[index]
    }

    fn written_elements(&mut self, history: &KeyHistory<Set>) -> Elements {
        let mut elements = Elements::default();
        for element in &history.initial {
            let element = self.element(&mut elements, *element, Some(Time(0)));
            element.values.reverse();
            element.writes = 1;
        }
        for (operation, step) in steps(history) {
            if let SetStep::Add(element) = step {
                let element = self.element(&mut elements, element, Some(operation.invoked()));
                element.writes += 1;
                element.only_adder = (element.writes == 1).then(|| operation.process());
            }
        }
        for (_, step) in steps(history) {
            if let SetStep::Remove(element) = step {
                self.element(&mut elements, element, None).only_adder = None;
            }
        }
        elements
    }

    /// Records the elements that a read, which completed at `returned`, saw or missed.
    fn survey(&mut self, elements: &mut Elements, step: SetStep<'_>, returned: Option<Time>) {
        let mut note = |elements: &mut Elements, element, is_present| {
            let element = self.element(elements, element, None);
            if is_present {
                self.has_future_read |= element.since > returned;
            } else {
                element.missed_until = element.missed_until.max(returned);
            }
        };
        match step {
            SetStep::Contains(element, is_present) => note(elements, element, is_present),
            SetStep::Read(seen) => {
                seen.iter().for_each(|one| note(elements, *one, true));
                let count = elements.count_at(returned);
                let all = elements.all[..count].iter_mut();
                for missed in all.filter(|one| !seen.contains(&one.element)) {
                    missed.missed_until = missed.missed_until.max(returned);
                }
            }
            SetStep::Add(_) | SetStep::Remove(_) => {}
        }
    }

    /// Adds the conditions of `read`: first the present elements, then the absent ones. `observed`
    /// has the values that each process already has a condition on.
    fn add_read(
        &mut self,
        elements: &Elements,
        read: &Operation<SetOp, SetRet>,
        seen: &BTreeSet<i64>,
        observed: &mut FxHashSet<(Process, usize)>,
    ) {
        let mut present = Vec::from_iter(seen.iter().map(|element| elements.indices[element]));
        present.sort_unstable();
        let mut adders = FxHashSet::default();
        for element in present.iter().rev().map(|index| &elements.all[*index]) {
            let is_needed = element.only_adder.is_none_or(|adder| {
                let is_missed = self.keeps_future || element.missed_until >= Some(read.invoked());
                (adders.insert(adder) || is_missed)
                    && observed.insert((read.process(), element.values[1]))
            });
            if is_needed {
                self.trace.add_condition(element.values[1], true);
            }
        }
        let added = elements.count_at(Some(Time(u64::MAX)));
        let count = if self.keeps_future {
            added
        } else {
            elements.count_at(read.returned())
        };
        self.trace.omits_future |= count < added;
        for absent in (0..count).filter(|index| present.binary_search(index).is_err()) {
            (self.trace).add_condition(elements.all[absent].values[0], true);
        }
    }
}
