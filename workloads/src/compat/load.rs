//! Workloads whose checks return rendered messages instead of typed findings.

use super::check::{Check, Released, Watch};
use crate::workload::{Generator, SAMPLE_SIZE, Workload};
use crate::{Key, Kind, Mix, ObservableWrite, Request, WorkloadName};
use ordeal_checker::history::{Event, Outcome};
use serde_json::Value;
use std::collections::BTreeSet;

/// A set of client requests, together with the checks that apply to the resulting history.
#[deprecated(note = "use `workload::Workload`")]
pub trait Load: Send + Sync {
    /// See [`Workload::generator`].
    fn requests(&self, seed: u64, worker: u32) -> Box<dyn Requests>;

    /// See [`Workload::read_generator`].
    fn reads(&self, _seed: u64, _worker: u32) -> Option<Box<dyn Requests>> {
        None
    }

    /// See [`Workload::kinds`].
    fn kinds(&self) -> BTreeSet<Kind> {
        let mut stream = self.requests(0, 0);
        let kinds = std::iter::repeat_with(|| stream.next_request().kind());
        kinds.take(SAMPLE_SIZE).collect()
    }

    /// See [`Workload::part_of`].
    fn part_of(&self, _invocation: &Event) -> Option<&'static str> {
        None
    }

    /// See [`Workload::final_requests`].
    fn last_requests(&self, used: &BTreeSet<Key>) -> Vec<Request>;

    /// See [`Workload::probes`].
    fn probes(&self, count: u64) -> [Request; 2];

    /// See [`Workload::examples`].
    fn examples(&self) -> Vec<(Request, Value)>;

    /// See [`Workload::observable_writes`].
    fn observable_writes(&self, _count: u64) -> Vec<ObservableWrite> {
        Vec::new()
    }

    /// See [`Workload::apply`].
    fn serve(&self, state: &mut Value, request: &Request) -> Option<Value>;

    /// See [`Workload::allows`].
    fn allows(&self, state: &mut Value, request: &Request, result: &Value) -> bool {
        self.serve(state, request).as_ref() == Some(result)
    }

    /// See [`Workload::monitor`].
    fn watch(&self) -> Option<Box<dyn Watch>> {
        None
    }

    /// See [`Workload::checks`].
    fn checks(&self) -> Vec<Box<dyn Check>>;
}

/// The request stream of one worker.
#[deprecated(note = "use `workload::Generator`")]
pub trait Requests: Send {
    /// See [`Generator::next_request`].
    fn next_request(&mut self) -> Request;

    /// See [`Generator::learn`].
    fn learn(&mut self, _request: &Request, _outcome: &Outcome<Value>) {}

    /// See [`Generator::final_requests`].
    fn settle(&mut self) -> Vec<Request> {
        Vec::new()
    }

    /// See [`Generator::describe_next`].
    fn next_in_words(&mut self) -> String {
        self.next_request().to_string()
    }
}

impl<F: FnMut() -> Request + Send> Requests for F {
    fn next_request(&mut self) -> Request {
        self()
    }
}

impl WorkloadName {
    /// Creates the workload for `workers` concurrent workers.
    #[deprecated(note = "use `build`")]
    pub fn load(self, workers: u32) -> Box<dyn Load> {
        Box::new(Released {
            current: self.build(workers),
            is_mix: self.is_mix(),
        })
    }
}

impl Mix {
    /// Creates the mixed workload for `workers` concurrent workers.
    #[deprecated(note = "use `build`")]
    pub fn load(&self, workers: u32) -> Box<dyn Load> {
        Box::new(Released {
            current: self.build(workers),
            is_mix: true,
        })
    }
}

impl Load for Released<Box<dyn Workload>> {
    fn requests(&self, seed: u64, worker: u32) -> Box<dyn Requests> {
        self.wrap(self.current.generator(seed, worker))
    }

    fn reads(&self, seed: u64, worker: u32) -> Option<Box<dyn Requests>> {
        Some(self.wrap(self.current.read_generator(seed, worker)?))
    }

    fn part_of(&self, invocation: &Event) -> Option<&'static str> {
        self.current.part_of(invocation)
    }

    fn last_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        self.current.final_requests(used)
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        self.current.probes(count)
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        self.current.examples()
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        self.current.observable_writes(count)
    }

    fn serve(&self, state: &mut Value, request: &Request) -> Option<Value> {
        self.current.apply(state, request)
    }

    fn allows(&self, state: &mut Value, request: &Request, result: &Value) -> bool {
        self.current.allows(state, request, result)
    }

    fn watch(&self) -> Option<Box<dyn Watch>> {
        Some(self.wrap(self.current.monitor()?))
    }

    fn checks(&self) -> Vec<Box<dyn Check>> {
        let checks = self.current.checks().into_iter();
        checks.map(|check| self.wrap(check) as _).collect()
    }
}

impl Requests for Released<Box<dyn Generator>> {
    fn next_request(&mut self) -> Request {
        self.current.next_request()
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        self.current.learn(request, outcome);
    }

    fn settle(&mut self) -> Vec<Request> {
        self.current.final_requests()
    }

    fn next_in_words(&mut self) -> String {
        self.current.describe_next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::{DEFAULT_BUDGET, Effort, HistoryError, judge_all};
    use crate::samples::history;

    #[test]
    fn summaries_have_a_workload_prefix_only_in_a_mix() {
        let events = history(&(WorkloadName::REGISTER.spec().manual.invalid)());
        for (name, prefix) in [
            (WorkloadName::REGISTER, ""),
            (WorkloadName::MIXED, "register: "),
        ] {
            let current = name.build(2).checks()[0]
                .run(&events, &DEFAULT_BUDGET)
                .unwrap();
            let (checks, effort) = (name.load(2).checks(), Effort::default());
            let released = checks[0].judge(&events, &effort).unwrap();
            assert_eq!(
                released.finding.summary,
                format!("{prefix}{}", current.finding.details)
            );
            assert_eq!(released.finding.validity, current.finding.validity);
            let read = || Ok::<_, HistoryError>(events.iter().cloned().map(Ok));
            assert_eq!(judge_all(&checks, &effort, 4, read).unwrap()[0], released);
        }
    }
}
