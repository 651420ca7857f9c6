//! Records violations, with the observations that they follow from.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::{Forbidden, Sweep};
use crate::session::{Cause, Guarantee, Observation, Violation};
use crate::trace::Condition;

/// The maximum numbers of violations to explain: for the user, and to improve a choice of writes.
const REPORTED_MAX: usize = 8;
const ANALYZED_MAX: usize = 1_024;

impl<'t> Sweep<'t> {
    /// Records that `condition` is invalid. If no version is `forbidden`, then either no step
    /// writes its value, or its write is on `cycle`.
    pub(super) fn report(
        &mut self,
        condition: &Condition,
        forbidden: Option<Forbidden>,
        cycle: Vec<Observation>,
    ) {
        let read = condition.step;
        if self.last_invalid.replace(read) == Some(read) {
            return;
        }
        self.result.reads += 1;
        let limit = self.avoided.map_or(REPORTED_MAX, |_| ANALYZED_MAX);
        if self.result.violations.len() == limit {
            return;
        }
        let (cause, evidence) = match forbidden {
            Some(forbidden) => {
                let cause = Cause::Missed {
                    guarantee: forbidden.marker.guarantee,
                    source: forbidden.source,
                    newer: forbidden.marker.newer,
                };
                (cause, self.evidence(read, &forbidden))
            }
            None => match self.trace.values[condition.value].writers.last() {
                None => (Cause::Unwritten, cycle),
                Some(&write) if cycle.is_empty() => {
                    (Cause::Cycle, vec![Observation { read, write }])
                }
                Some(_) => (Cause::Cycle, cycle),
            },
        };
        self.result.violations.push(Violation {
            read,
            cause,
            evidence,
        });
    }

    /// Returns the observations because of which `read` must not observe the `forbidden` version.
    fn evidence(&mut self, read: usize, forbidden: &Forbidden) -> Vec<Observation> {
        let (marker, source) = (forbidden.marker, forbidden.source);
        if marker.guarantee == Guarantee::Causal {
            let before = source.map(|source| self.path(source, marker.newer));
            return [before.unwrap_or_default(), self.path(marker.newer, read)].concat();
        }
        let earlier = marker.earlier_read.zip(source);
        let newer = (marker.step != marker.newer).then_some((marker.step, marker.newer));
        let own = earlier.into_iter().chain(newer);
        let own = own.map(|(read, write)| Observation { read, write });
        own.chain(forbidden.through).collect()
    }

    /// Returns the fewest observations through which the write `first` happens before `last`.
    fn path(&mut self, first: usize, last: usize) -> Vec<Observation> {
        let trace = self.trace;
        let process = |step: usize| trace.steps[step].process;
        // For each process, the end of the steps that have been searched.
        let mut searched: FxHashMap<usize, usize> = FxHashMap::default();
        // For each write, its reader, and the later step of that process that was reached before.
        let mut next: FxHashMap<usize, (usize, usize)> = FxHashMap::default();
        let mut queue = VecDeque::from([last]);
        while let Some(mut step) = queue.pop_front() {
            if process(step) == process(first) && step >= first {
                let mut path = Vec::new();
                while let Some(&(read, later)) = next.get(&step).filter(|_| step != last) {
                    path.push(Observation { read, write: step });
                    step = later;
                }
                return path;
            }
            let end = searched.entry(process(step)).or_insert(0);
            let start = std::mem::replace(end, (*end).max(step + 1));
            let steps = &self.sessions[process(step)].steps;
            let earlier = steps[..steps.partition_point(|at| *at <= step)]
                .iter()
                .rev();
            let is_open = |at: &&usize| {
                **at >= start && (**at == last || self.ranks[**at] > self.ranks[first])
            };
            for &read in earlier.take_while(is_open) {
                self.meter.visit(0);
                let sources = &self.sources[trace.steps[read].conditions.clone()];
                for &write in sources.iter().flatten() {
                    next.entry(write).or_insert_with(|| {
                        queue.push_back(write);
                        (read, step)
                    });
                }
            }
        }
        Vec::new()
    }

    /// Reports a violation if a step that took effect is still waiting. It waits for a write whose
    /// process waits too, which leads to a cycle or to an indeterminate step that is invalid.
    pub(super) fn report_deadlock(&mut self) {
        let trace = self.trace;
        let steps = (0..trace.processes).filter_map(|process| Some(self.next(process)?.0));
        let Some(first) = steps.filter(|step| trace.steps[*step].is_certain).min() else {
            return;
        };
        let mut chain: Vec<(&'t Condition, Option<usize>)> = Vec::new();
        let mut indices: FxHashMap<usize, usize> = FxHashMap::default();
        let mut process = trace.steps[first].process;
        while let Some((_, Some(index))) = self.next(process) {
            if let Some(start) = indices.insert(process, chain.len()) {
                chain.drain(..start);
                break;
            }
            let condition = &trace.conditions[index];
            let write = self.future_write(condition);
            chain.push((condition, write));
            let Some(write) = write else {
                chain.drain(..chain.len() - 1);
                break;
            };
            process = trace.steps[write].process;
        }
        for (condition, _) in &chain {
            if let (_, forbidden @ Some(_)) = self.candidates(condition, &|_| true) {
                return self.report(condition, forbidden, Vec::new());
            }
        }
        let cycle = chain.iter().filter_map(|(condition, write)| {
            let (read, write) = (condition.step, (*write)?);
            Some(Observation { read, write })
        });
        let (condition, _) = chain.first().expect("a step only waits at a condition");
        self.report(condition, None, cycle.collect());
    }
}
