//! Visits the steps of a trace in an order that respects happens-before, and tests each read.
//!
//! Only the versions that will still be read are kept. Every step marks those of its register that
//! it supersedes, and a read is invalid if it depends on a marker of the version that it returned.

mod evidence;

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::{FxHashMap, FxHashSet};

use super::rule::{Guarantee, Knowledge, Marker, Rules, Version};
use super::{Observation, Violation};
use crate::linearizability::Meter;
use crate::trace::{Condition, Trace};

/// The maximum number of versions of one value that are kept, in addition to the initial one.
const VERSIONS_MAX: usize = 32;

#[derive(Default)]
struct Session {
    steps: Vec<usize>,
    /// The number of steps that have been visited.
    visited: usize,
    /// The number of conditions of the next step that have been tested.
    tested: usize,
    /// Those of them that observed a particular version, as indices.
    resolved: Vec<usize>,
    known: Knowledge,
}

/// A version that a read must not observe, and the reason.
#[derive(Clone, Copy)]
struct Forbidden {
    source: Option<usize>,
    marker: Marker,
    through: Option<Observation>,
}

/// The result of a sweep. It is incomplete if the meter is spent.
#[derive(Default)]
pub(super) struct Violations {
    pub(super) reads: usize,
    pub(super) violations: Vec<Violation>,
}

pub(super) struct Sweep<'t> {
    trace: &'t Trace,
    rules: Rules<'t>,
    /// If this is set, every ambiguous read observes some write, but none of these. Otherwise it
    /// observes a write only if no other is possible, so that every violation is certain.
    avoided: Option<&'t FxHashSet<Observation>>,
    meter: &'t mut Meter,
    sessions: Vec<Session>,
    /// The processes that can continue, by priority.
    ready: BinaryHeap<Reverse<(usize, usize)>>,
    /// The processes that wait for a write of each value.
    waiting: FxHashMap<usize, Vec<usize>>,
    /// The versions of each register, oldest first.
    versions: Vec<Vec<Version>>,
    /// For each value, the numbers of its reads and of its writes that have not been visited.
    remaining: Vec<(usize, usize)>,
    /// The values that have lost a version to [`VERSIONS_MAX`].
    truncated: FxHashSet<usize>,
    /// The write that each condition observed, if it is known and is not the initial value.
    sources: Vec<Option<usize>>,
    /// The rank of each visited step, starting at 1.
    ranks: Vec<usize>,
    visited: usize,
    last_invalid: Option<usize>,
    result: Violations,
}

impl<'t> Sweep<'t> {
    pub(super) fn new(
        trace: &'t Trace,
        guarantee: Guarantee,
        avoided: Option<&'t FxHashSet<Observation>>,
        meter: &'t mut Meter,
    ) -> Self {
        let mut sessions = Vec::from_iter((0..trace.processes).map(|_| Session::default()));
        for (index, step) in trace.steps.iter().enumerate() {
            sessions[step.process].steps.push(index);
        }
        let versions = trace.registers.iter().map(|register| {
            let is_read = !trace.values[register.initial].readers.is_empty();
            Vec::from_iter(is_read.then(|| Version {
                value: register.initial,
                ..Version::default()
            }))
        });
        let values = trace.values.iter();
        Sweep {
            trace,
            rules: Rules::new(trace, guarantee),
            avoided,
            meter,
            sessions,
            ready: BinaryHeap::new(),
            waiting: FxHashMap::default(),
            versions: versions.collect(),
            remaining: Vec::from_iter(values.map(|one| (one.readers.len(), one.writers.len()))),
            truncated: FxHashSet::default(),
            sources: vec![None; trace.conditions.len()],
            ranks: vec![0; trace.steps.len()],
            visited: 0,
            last_invalid: None,
            result: Violations::default(),
        }
    }

    pub(super) fn run(mut self) -> Violations {
        (0..self.sessions.len()).for_each(|process| self.schedule(process));
        while let Some(Reverse((_, process))) = self.ready.pop() {
            if !self.meter.visit(0) {
                return self.result;
            }
            self.visit(process);
        }
        self.report_deadlock();
        self.result
    }

    /// Queues the next step of `process`. Unambiguous reads come first, so that few versions must
    /// be kept. The other steps follow in the order of their invocations.
    fn schedule(&mut self, process: usize) {
        let Some((step, _)) = self.next(process) else {
            self.sessions[process].known = Knowledge::default();
            return;
        };
        let is_eager = self.trace.steps[step].write.is_none()
            && matches!(self.trace.conditions_of(step), [only]
                if !self.trace.values[only.value].is_ambiguous());
        let priority = if is_eager { 0 } else { step };
        self.ready.push(Reverse((priority, process)));
    }

    /// Returns the next step of `process`, and the index of its first untested condition.
    fn next(&self, process: usize) -> Option<(usize, Option<usize>)> {
        let session = &self.sessions[process];
        let step = *session.steps.get(session.visited)?;
        let mut conditions = self.trace.steps[step].conditions.clone();
        Some((step, conditions.nth(session.tested)))
    }

    fn visit(&mut self, process: usize) {
        while let Some((step, condition)) = self.next(process) {
            let Some(index) = condition else {
                self.finish_reads(step);
                self.visited += 1;
                self.ranks[step] = self.visited;
                self.write(step);
                self.sessions[process].visited += 1;
                self.sessions[process].tested = 0;
                return self.schedule(process);
            };
            let condition = &self.trace.conditions[index];
            if condition.is_equal && !self.read(index) {
                let waiting = self.waiting.entry(condition.value);
                return waiting.or_default().push(process);
            }
            self.sessions[process].tested += 1;
        }
    }

    /// Tests the conditions of a read of a set again, with all that it observed.
    fn finish_reads(&mut self, step: usize) {
        let (trace, process) = (self.trace, self.trace.steps[step].process);
        self.sessions[process].resolved.pop();
        while let Some(index) = self.sessions[process].resolved.pop() {
            let (condition, source) = (&trace.conditions[index], self.sources[index]);
            let (allowed, forbidden) = self.candidates(condition, &|write| write == source);
            if allowed.is_empty() && (forbidden.is_some() || self.avoided.is_some()) {
                self.report(condition, forbidden, Vec::new());
            }
        }
        for condition in trace.conditions_of(step) {
            self.remaining[condition.value].0 -= usize::from(condition.is_equal);
        }
    }

    /// Returns the indices of the versions that `condition` may observe, and the latest one that it
    /// must not. Considers only the writes that satisfy `filter`.
    fn candidates(
        &mut self,
        condition: &Condition,
        filter: &dyn Fn(Option<usize>) -> bool,
    ) -> (Vec<usize>, Option<Forbidden>) {
        let known = &self.sessions[self.trace.steps[condition.step].process].known;
        let versions = &self.versions[self.trace.values[condition.value].register];
        let (mut allowed, mut latest) = (Vec::new(), None);
        let versions = versions.iter().enumerate();
        for (index, version) in
            versions.filter(|(_, one)| one.value == condition.value && filter(one.write))
        {
            let forbidden = version.markers.iter().find_map(|marker| {
                self.meter.visit(0);
                Some(Forbidden {
                    through: self.rules.forbids(marker, version, condition.step, known)?,
                    source: version.write,
                    marker: *marker,
                })
            });
            allowed.extend(forbidden.is_none().then_some(index));
            latest = forbidden.or(latest);
        }
        (allowed, latest)
    }

    /// Returns a write that has not been visited and that `condition` may observe.
    fn future_write(&self, condition: &Condition) -> Option<usize> {
        let step = &self.trace.steps[condition.step];
        let value = &self.trace.values[condition.value];
        let mut writers = &value.writers[..];
        if self.avoided.is_some() && value.is_ambiguous() {
            writers = &writers[..writers.partition_point(|writer| *writer < step.deadline)];
        }
        let unvisited = writers.iter().rev().filter(|at| self.ranks[**at] == 0);
        let mut unvisited = unvisited.take(self.remaining[condition.value].1).copied();
        unvisited.find(|at| self.trace.steps[*at].process != step.process || !value.is_ambiguous())
    }

    /// Chooses among the `allowed` versions: one that the process knows, or else the oldest.
    fn choose(&self, condition: &Condition, allowed: &[usize]) -> Option<usize> {
        let (read, step) = (condition.step, &self.trace.steps[condition.step]);
        let value = &self.trace.values[condition.value];
        let versions = &self.versions[value.register];
        let is_avoided = |write| {
            let observation = Observation { read, write };
            write >= step.deadline || self.avoided.is_some_and(|all| all.contains(&observation))
        };
        let known = &self.sessions[step.process].known;
        let allowed = allowed.iter().copied();
        allowed
            .filter(|at| !value.is_ambiguous() || !versions[*at].write.is_some_and(is_avoided))
            .min_by_key(|at| !self.rules.is_known(&versions[*at], read, known))
    }

    /// Tests the condition at `index`. Returns false if it must wait for another write.
    fn read(&mut self, index: usize) -> bool {
        let condition = &self.trace.conditions[index];
        let (allowed, forbidden) = self.candidates(condition, &|_| true);
        let version = if self.avoided.is_some() {
            self.choose(condition, &allowed)
        } else if self.truncated.contains(&condition.value)
            || allowed.len() > 1
            || !allowed.is_empty() && self.future_write(condition).is_some()
        {
            return true;
        } else {
            allowed.first().copied()
        };
        if let Some(version) = version {
            self.observe(index, version);
            return true;
        }
        // An indeterminate step whose condition is invalid never takes effect.
        if self.future_write(condition).is_some() || !self.trace.steps[condition.step].is_certain {
            return false;
        }
        self.report(condition, forbidden, Vec::new());
        true
    }

    fn observe(&mut self, index: usize, version: usize) {
        let Condition { step, value, .. } = self.trace.conditions[index];
        let process = self.trace.steps[step].process;
        let register = self.trace.values[value].register;
        let version = &mut self.versions[register][version];
        self.sessions[process].resolved.push(index);
        let Some(write) = version.write else {
            return;
        };
        self.sources[index] = Some(write);
        if *version.readers.entry(process).or_insert(step) == step {
            let observation = Observation { read: step, write };
            let known = &mut self.sessions[process].known;
            self.rules.observe(observation, &version.past, known);
        }
        self.mark(register, step, write);
    }

    fn write(&mut self, step: usize) {
        let Some(value) = self.trace.steps[step].write else {
            return;
        };
        let register = self.trace.values[value].register;
        self.mark(register, step, step);
        let known = &mut self.sessions[self.trace.steps[step].process].known;
        self.rules.write(step, known);
        self.remaining[value].1 -= 1;
        let versions = &mut self.versions[register];
        if self.remaining[value].0 > 0 {
            versions.reserve_exact(1);
            versions.push(Version {
                write: Some(step),
                value,
                past: known.past.clone(),
                ..Version::default()
            });
        }
        let is_same = |version: &Version| version.value == value && version.write.is_some();
        if versions.iter().filter(|version| is_same(version)).count() > VERSIONS_MAX
            && let Some(oldest) = versions.iter().position(is_same)
        {
            versions.remove(oldest);
            self.truncated.insert(value);
        }
        for process in self.waiting.remove(&value).unwrap_or_default() {
            self.schedule(process);
        }
    }

    /// Marks the versions of `register` that `step` supersedes by writing or reading `newer`, and
    /// drops those that will not be read again.
    fn mark(&mut self, register: usize, step: usize, newer: usize) {
        let known = &self.sessions[self.trace.steps[step].process].known;
        let versions = &mut self.versions[register];
        versions.retain(|version| self.remaining[version.value].0 > 0);
        for version in versions {
            self.meter.visit(0);
            let marker = self.rules.marker(version, step, newer, known);
            version.markers.extend(marker);
        }
    }
}
