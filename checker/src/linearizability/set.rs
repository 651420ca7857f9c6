//! Checks sets in which no element is added twice or removed twice, in near-linear time.
//!
//! ```text
//!   add 1  ├──┤                         both reads contain 1, so both follow its add;
//!   add 2    ├─────────┤                the first lacks 2, so it precedes that add:
//!   read → 1    ├───┤                   add 1 · read → 1 · add 2 · read → 1 2
//!   read → 1 2          ├───┤
//!
//!   read → 1 2  ├──┤                    the smaller read must come first, but it was
//!   read → 1          ├──┤              invoked after the larger one returned
//! ```
//!
//! The approach is that of Lee and Mathur 2025, "Efficient decrease-and-conquer linearizability
//! monitoring", section 5, and Abdulla et al. 2025, "Efficient linearizability monitoring", section
//! 6, extended from membership tests to reads of the whole set.
//!
//! An operation that observes an element follows its add and precedes its remove. One that misses
//! an element that is never removed precedes its add. This partial order and the real-time
//! intervals are the only constraints. [`precedence`] either finds a linearization point for every
//! operation, or a path from an operation that is called too late to one that returns too early.
//!
//! **Near-linear:** restricted to the elements that are never removed, the reads must form a chain
//! under inclusion. One edge from each group of equal reads to the next therefore orders them
//! against all adds.
//!
//! **Sound for invalid:** every edge follows from the results and from each element being added and
//! removed at most once. An indeterminate add took effect if its element was observed. An
//! indeterminate remove can always come last. A remove that may have preceded its add, and so had
//! no effect, is first assumed to be effective and then, if necessary, ineffective. No
//! contradiction depends on either assumption.
//!
//! **A read that misses a removed element** precedes the add or follows the remove ([`absence`]).
//! If the intervals allow only one of these, it becomes an edge; if neither, a contradiction. Reads
//! that allow both are all tried before the add, and then all after the remove.
//!
//! **Sound for valid:** the order is replayed before it is returned. Without removes, the algorithm
//! always decides. With removes it may not, and a search takes over.

mod absence;
mod contradiction;
mod precedence;
#[cfg(test)]
mod tests;

use rustc_hash::{FxHashMap, FxHashSet};

use super::meter::Meter;
use super::problem::{MonitorOutcome, OPEN, Problem};
use crate::model::SetStep;
use precedence::{Precedence, Windows};

const NONE: u32 = u32::MAX;
/// The approximate memory per operation, in bytes.
const BYTES: usize = 150;

/// The operations that involve one element.
#[derive(Clone, Copy, Debug)]
struct Element {
    add: u32,
    remove: u32,
    /// Of the add and the operations that observed the element, the first to return.
    first: u32,
    /// Of the operations that observed the element, the last to be invoked.
    last: u32,
    lifetime: Lifetime,
    /// Whether the remove, if any, certainly followed the add or certainly had no effect.
    is_sure: bool,
    /// For an element that is never removed, the first [`Snapshot::group`] whose reads contain it.
    group: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lifetime {
    /// No operation shows that the element was ever in the set.
    Never,
    /// The element is in the set from its add on.
    Permanent,
    /// The element is in the set from its add to its remove.
    Removed,
}

/// A read of the whole set.
struct Snapshot {
    index: u32,
    elements: Vec<u32>,
    /// The position of this read in the chain of reads, which is ordered by the number of
    /// never-removed elements that they contain. Reads with equal numbers share a group.
    group: u32,
}

struct SetHistory<'p> {
    calls: &'p [u32],
    returns: &'p [u32],
    elements: Vec<Element>,
    reads: Vec<Snapshot>,
    /// For each operation, the index of its element in `elements`, or of the read in `reads`.
    about: Vec<u32>,
    kinds: Vec<OpKind>,
    groups: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OpKind {
    Add,
    Remove,
    /// A `contains` that returned true.
    Present,
    /// A `contains` that returned false.
    Absent,
    /// A read of the whole set.
    Snapshot,
}

/// Checks `problem` if its model is a set and no element is added twice or removed twice.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> MonitorOutcome {
    let steps = (0..problem.len()).map(|index| problem.object.as_set(index));
    let Some(steps) = steps.collect::<Option<Vec<SetStep<'_>>>>() else {
        return MonitorOutcome::Undecided;
    };
    let result = SetHistory::new(problem, &steps, meter).and_then(|mut set| {
        set.find_lifetimes();
        match set.order(meter) {
            Err(MonitorOutcome::Undecided) if set.assume_ineffective_removes() => {
                set.order(meter).or(Err(MonitorOutcome::Undecided))
            }
            result => result,
        }
    });
    match result {
        Ok(order) if replays(problem, &steps, &order) => MonitorOutcome::Order(order),
        Ok(_) => MonitorOutcome::Undecided,
        Err(result) => result,
    }
}

impl<'p> SetHistory<'p> {
    fn new(
        problem: &'p Problem<'p>,
        steps: &[SetStep<'_>],
        meter: &mut Meter,
    ) -> Result<Self, MonitorOutcome> {
        let mut set = SetHistory {
            calls: &problem.calls,
            returns: &problem.returns,
            elements: Vec::new(),
            reads: Vec::new(),
            about: Vec::with_capacity(steps.len()),
            kinds: Vec::with_capacity(steps.len()),
            groups: 0,
        };
        let mut numbers: FxHashMap<i64, u32> = FxHashMap::default();
        for (index, step) in (0..).zip(steps) {
            let (SetStep::Add(element) | SetStep::Remove(element)) = step else {
                continue;
            };
            let number = set.number(&mut numbers, *element);
            let known = &mut set.elements[number as usize];
            let by = match step {
                SetStep::Add(_) => &mut known.add,
                _ => &mut known.remove,
            };
            if std::mem::replace(by, index) != NONE {
                return Err(MonitorOutcome::Undecided);
            }
        }
        let mut bytes = BYTES * steps.len();
        for (index, step) in (0..).zip(steps) {
            let seen = match step {
                SetStep::Read(seen) => seen.len(),
                _ => 0,
            };
            bytes += seen * size_of::<u32>();
            // A read costs one step per element.
            if (0..=seen).any(|_| !meter.tick(bytes)) {
                return Err(MonitorOutcome::Undecided);
            }
            set.record(&mut numbers, index, *step)?;
        }
        Ok(set)
    }

    fn number(&mut self, numbers: &mut FxHashMap<i64, u32>, element: i64) -> u32 {
        let next = u32::try_from(self.elements.len()).expect("no more than operations");
        let number = *numbers.entry(element).or_insert(next);
        if number == next {
            self.elements.push(Element {
                add: NONE,
                remove: NONE,
                first: NONE,
                last: NONE,
                lifetime: Lifetime::Never,
                is_sure: true,
                group: NONE,
            });
        }
        number
    }

    fn record(
        &mut self,
        numbers: &mut FxHashMap<i64, u32>,
        index: u32,
        step: SetStep<'_>,
    ) -> Result<(), MonitorOutcome> {
        let (kind, about) = match step {
            SetStep::Add(element) => {
                let element = self.number(numbers, element);
                self.saw(element, index);
                (OpKind::Add, element)
            }
            SetStep::Remove(element) => (OpKind::Remove, self.number(numbers, element)),
            SetStep::Contains(element, false) => (OpKind::Absent, self.number(numbers, element)),
            SetStep::Contains(element, true) => {
                let element = self.number(numbers, element);
                self.sighting(element, index)?;
                (OpKind::Present, element)
            }
            SetStep::Read(seen) => {
                let elements: Vec<u32> = seen
                    .iter()
                    .map(|element| self.number(numbers, *element))
                    .collect();
                for element in &elements {
                    self.sighting(*element, index)?;
                }
                self.reads.push(Snapshot {
                    index,
                    elements,
                    group: 0,
                });
                let number = self.reads.len() - 1;
                (
                    OpKind::Snapshot,
                    u32::try_from(number).expect("no more than operations"),
                )
            }
        };
        self.kinds.push(kind);
        self.about.push(about);
        Ok(())
    }

    fn sighting(&mut self, element: u32, index: u32) -> Result<(), MonitorOutcome> {
        if self.elements[element as usize].add == NONE {
            return Err(MonitorOutcome::Contradiction(vec![index]));
        }
        self.saw(element, index);
        // Operations arrive in invocation order.
        self.elements[element as usize].last = index;
        Ok(())
    }

    fn saw(&mut self, element: u32, index: u32) {
        let ret = |index: u32| self.returns[index as usize];
        let first = self.elements[element as usize].first;
        if first == NONE || ret(index) < ret(first) {
            self.elements[element as usize].first = index;
        }
    }

    /// Determines the [`Lifetime`] of each element.
    fn find_lifetimes(&mut self) {
        for element in &mut self.elements {
            if element.add == NONE || self.returns[element.first as usize] == OPEN {
                continue;
            }
            element.lifetime = Lifetime::Permanent;
            if element.remove == NONE {
                continue;
            }
            let (call, ret) = (
                self.calls[element.remove as usize],
                self.returns[element.remove as usize],
            );
            let is_early = ret < self.calls[element.add as usize];
            let is_seen_after = element.last != NONE && ret < self.calls[element.last as usize];
            if is_early || is_seen_after {
                // The element was added or observed after the remove, which therefore had no
                // effect.
                continue;
            }
            element.lifetime = Lifetime::Removed;
            element.is_sure = ret == OPEN || self.returns[element.first as usize] < call;
        }
    }

    /// Assumes that every remove that may have had no effect had none. Returns false if there is no
    /// such remove.
    fn assume_ineffective_removes(&mut self) -> bool {
        let mut is_any = false;
        self.groups = 0;
        for element in &mut self.elements {
            element.group = NONE;
            if !element.is_sure {
                (element.lifetime, is_any) = (Lifetime::Permanent, true);
            }
        }
        is_any
    }

    fn order(&mut self, meter: &mut Meter) -> Result<Vec<u32>, MonitorOutcome> {
        let mut precedence = Precedence::new(self.calls, self.returns);
        self.grow(&mut precedence)?;
        self.pair(&mut precedence);
        let windows = precedence
            .windows()
            .map_err(|path| self.contradiction(&[path]))?;
        let windows = absence::settle(self, &mut precedence, windows, meter)?;
        Ok(self.linearize(&windows))
    }

    /// Orders the reads and the adds of never-removed elements into one chain, in which each read
    /// contains all such elements of the reads before it.
    fn grow(&mut self, precedence: &mut Precedence) -> Result<(), MonitorOutcome> {
        let mut by_size: Vec<(usize, u32)> = (0..)
            .zip(&self.reads)
            .map(|(number, read)| (self.staying(read).count(), number))
            .collect();
        by_size.sort_unstable();
        let mut last: Option<(usize, u32)> = None;
        let (mut joint_before, mut joint_after) = (NONE, NONE);
        for (size, number) in by_size {
            let is_known = |element: &u32| self.elements[*element as usize].group != NONE;
            let known = self.staying(&self.reads[number as usize]);
            let known = known.filter(is_known).count();
            if let Some((last_size, last)) = last
                && known < last_size
            {
                return Err(self.incomparable_reads(last, number));
            }
            if last.is_none_or(|(last_size, _)| last_size < size) {
                let before = precedence.joint();
                if joint_after != NONE {
                    precedence.put(joint_after, before);
                }
                let fresh: Vec<u32> = self
                    .staying(&self.reads[number as usize])
                    .filter(|element| self.elements[*element as usize].group == NONE)
                    .collect();
                for element in fresh {
                    let add = self.elements[element as usize].add;
                    precedence.put(add, before);
                    if joint_after != NONE {
                        precedence.put(joint_after, add);
                    }
                    self.elements[element as usize].group = self.groups;
                }
                (joint_before, joint_after) = (before, precedence.joint());
                self.groups += 1;
            }
            let read = &mut self.reads[number as usize];
            read.group = self.groups - 1;
            precedence.put(joint_before, read.index);
            precedence.put(read.index, joint_after);
            last = Some((size, number));
        }
        for element in &mut self.elements {
            if element.lifetime == Lifetime::Permanent && element.group == NONE {
                element.group = self.groups;
                if joint_after != NONE {
                    precedence.put(joint_after, element.add);
                }
            }
        }
        Ok(())
    }

    fn staying<'r>(&'r self, read: &'r Snapshot) -> impl Iterator<Item = u32> + 'r {
        let stays =
            |element: &u32| self.elements[*element as usize].lifetime == Lifetime::Permanent;
        read.elements.iter().copied().filter(stays)
    }

    /// Adds the remaining certain edges: an element is observed only while it is in the set.
    fn pair(&self, precedence: &mut Precedence) {
        let mut seen = |index: u32, element: &Element| {
            precedence.put(element.add, index);
            if element.lifetime == Lifetime::Removed {
                precedence.put(index, element.remove);
            }
        };
        for read in &self.reads {
            for element in &read.elements {
                let element = &self.elements[*element as usize];
                if element.lifetime == Lifetime::Removed {
                    seen(read.index, element);
                }
            }
        }
        for (index, kind) in (0..).zip(&self.kinds) {
            if *kind == OpKind::Present {
                seen(index, &self.elements[self.about[index as usize] as usize]);
            }
        }
        for (index, kind) in (0..).zip(&self.kinds) {
            if *kind == OpKind::Snapshot {
                continue;
            }
            let element = &self.elements[self.about[index as usize] as usize];
            match (kind, element.lifetime) {
                (OpKind::Absent | OpKind::Remove, Lifetime::Permanent)
                    if self.returns[index as usize] != OPEN =>
                {
                    precedence.put(index, element.add);
                }
                (OpKind::Remove, Lifetime::Removed) => precedence.put(element.add, index),
                _ => {}
            }
        }
    }

    /// Returns the operations that took effect, sorted by their earliest linearization points.
    fn linearize(&self, windows: &Windows) -> Vec<u32> {
        let mut order: Vec<u32> = (0..)
            .zip(self.kinds.iter().zip(&self.about))
            .filter(|(index, (kind, about))| match kind {
                OpKind::Add => self.elements[**about as usize].lifetime != Lifetime::Never,
                OpKind::Remove => {
                    self.returns[*index as usize] != OPEN
                        || self.elements[**about as usize].lifetime == Lifetime::Removed
                }
                _ => true,
            })
            .map(|(index, _)| index)
            .collect();
        let moment = |index: &u32| {
            (
                windows.early[*index as usize],
                windows.position[*index as usize],
            )
        };
        order.sort_unstable_by_key(moment);
        order
    }
}

/// Like [`Problem::replays`], but mutates one set instead of copying it at each step.
fn replays(problem: &Problem<'_>, steps: &[SetStep<'_>], order: &[u32]) -> bool {
    let mut held: FxHashSet<i64> = FxHashSet::default();
    let mut fits = |index: &u32| match steps[*index as usize] {
        SetStep::Add(element) => {
            held.insert(element);
            true
        }
        SetStep::Remove(element) => {
            held.remove(&element);
            true
        }
        SetStep::Contains(element, is_in) => held.contains(&element) == is_in,
        SetStep::Read(seen) => {
            seen.len() == held.len() && seen.iter().all(|element| held.contains(element))
        }
    };
    problem.is_in_time(order) && order.iter().all(&mut fits)
}
