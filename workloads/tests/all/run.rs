//! Simulates a run against a workload's reference model, optionally with one injected misbehavior.

use ordeal_checker::history::{Event, EventKind, Outcome, Process, Reason, Time};
use ordeal_workloads::catalogue::Misbehavior;
use ordeal_workloads::workload::{Generator, Workload};
use ordeal_workloads::{Axis, Key, Request, WorkloadName, seed};
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(crate) const WORKERS: u32 = 5;
/// The number of simulation steps in a run. About a third of them are invocations.
const STEPS: usize = 150;
/// A pending request times out in one of this many steps.
const TIMEOUT_ONE_IN: u32 = 20;

/// A request in flight.
struct PendingRequest {
    request: Request,
    process: u64,
    /// The result, once the system has applied or declined the request.
    response: Option<Result<Value, ()>>,
    /// Whether the response is guaranteed to reach the client.
    is_delivered: bool,
}

struct Worker {
    requests: Box<dyn Generator>,
    process: u64,
    pending: Option<PendingRequest>,
}

/// A simulated run and its history.
pub(crate) struct Run<'a> {
    name: WorkloadName,
    workload: &'a dyn Workload,
    /// The current state of the system. `past` has every state so far.
    state: Value,
    past: Vec<Value>,
    rng: ChaCha8Rng,
    pub(crate) events: Vec<Event>,
    workers: Vec<Worker>,
    /// Requests that timed out before they were applied, and may still take effect.
    delayed: Vec<Request>,
    /// The requests that succeeded.
    acknowledged: Vec<Request>,
    used: BTreeSet<Key>,
    /// The misbehavior to inject in the main phase, and the number of events that must precede it.
    due: Option<(Misbehavior, usize)>,
    /// The category that should detect the misbehavior, once it has been injected.
    pub(crate) shown_on: Option<Axis>,
}

impl<'a> Run<'a> {
    /// Simulates a complete run in which the system is correct except for `misbehavior`.
    pub(crate) fn new(
        subject: (WorkloadName, &'a dyn Workload),
        seed: u64,
        misbehavior: Option<Misbehavior>,
    ) -> Self {
        Run::with_steps(subject, seed, misbehavior, STEPS)
    }

    /// Like [`Run::new`], but the main phase has at least `steps` steps.
    pub(crate) fn with_steps(
        (name, workload): (WorkloadName, &'a dyn Workload),
        seed: u64,
        misbehavior: Option<Misbehavior>,
        steps: usize,
    ) -> Self {
        let worker = |number| Worker {
            requests: workload.generator(seed, number),
            process: u64::from(number),
            pending: None,
        };
        let mut rng = seed::derive(seed, "run", 0);
        let due = misbehavior.map(|misbehavior| (misbehavior, rng.random_range(0..STEPS / 2)));
        let is_in_main_phase = |(misbehavior, _): &(Misbehavior, usize)| {
            matches!(
                misbehavior,
                Misbehavior::OldAnswer | Misbehavior::SecondWrite
            )
        };
        let mut run = Run {
            name,
            workload,
            state: Value::Null,
            past: vec![Value::Null],
            rng,
            events: Vec::new(),
            workers: (0..WORKERS).map(worker).collect(),
            delayed: Vec::new(),
            acknowledged: Vec::new(),
            used: BTreeSet::new(),
            due: due.filter(is_in_main_phase),
            shown_on: None,
        };
        run.run_main_phase(steps);
        run.complete_pending();
        if let Some(misbehavior @ (Misbehavior::LostWrite | Misbehavior::OldLastAnswer)) =
            misbehavior
        {
            let now = run.lose_write(misbehavior);
            // One node has missed the last change, but the others have it.
            if misbehavior == Misbehavior::OldLastAnswer {
                run.end();
                run.state = now;
            }
        }
        run.end();
        run
    }

    /// Returns the category that should detect `misbehavior` if it affects `request`.
    fn detects(&self, misbehavior: Misbehavior, request: &Request) -> Option<Axis> {
        let invocation = self.event(EventKind::Invoke, 0, request, request.value.clone());
        let part = self.workload.part_of(&invocation);
        let part = part.map_or(self.name, |name| name.parse().unwrap());
        part.detects(misbehavior)
    }

    fn event(&self, kind: EventKind, process: u64, request: &Request, value: Value) -> Event {
        let index = self.events.len() as u64;
        Event {
            index,
            process: Process(process),
            kind,
            f: request.f.into(),
            key: request.key.map(|key| json!(key)),
            value,
            time: Time(index * 1_000_000),
            node: Some("n1".into()),
            term: None,
            log_index: None,
            error: None,
            phase: None,
        }
    }

    fn record(&mut self, kind: EventKind, process: u64, request: &Request, value: Value) {
        self.events.push(self.event(kind, process, request, value));
    }

    /// Advances one worker: it sends a request, the system applies it, or the worker receives the
    /// response.
    fn step(&mut self, index: usize) {
        let Some(mut pending) = self.workers[index].pending.take() else {
            return self.invoke(index);
        };
        if !pending.is_delivered && self.rng.random_ratio(1, TIMEOUT_ONE_IN) {
            return self.time_out(index, pending);
        }
        match pending.response.take() {
            None => {
                let was_correct = self.shown_on.is_none();
                pending.response = Some(self.respond(&pending.request).ok_or(()));
                pending.is_delivered |= was_correct && self.shown_on.is_some();
                self.workers[index].pending = Some(pending);
            }
            Some(response) => {
                let end = response.as_ref().map_or(EventKind::Fail, |_| EventKind::Ok);
                let value = response.clone().unwrap_or_default();
                let outcome = response.map_or(Outcome::Fail(Reason::default()), Outcome::Ok);
                let PendingRequest {
                    request, process, ..
                } = pending;
                self.workers[index].requests.learn(&request, &outcome);
                self.record(end, process, &request, value);
                self.acknowledged
                    .extend((end == EventKind::Ok).then_some(request));
            }
        }
    }

    fn invoke(&mut self, index: usize) {
        let worker = &mut self.workers[index];
        let (request, process) = (worker.requests.next_request(), worker.process);
        self.used.extend(request.keys());
        self.record(EventKind::Invoke, process, &request, request.value.clone());
        self.workers[index].pending = Some(PendingRequest {
            request,
            process,
            response: None,
            is_delivered: false,
        });
    }

    /// Applies `request` and returns its result, or a result from a past state if a stale response
    /// is due.
    fn respond(&mut self, request: &Request) -> Option<Value> {
        let response = self.workload.apply(&mut self.state, request);
        if let Some((Misbehavior::OldAnswer, not_before)) = self.due
            && self.shown_on.is_none()
            && self.events.len() > not_before
        {
            let index = self.rng.random_range(0..self.past.len());
            let old = self.workload.apply(&mut self.past[index].clone(), request);
            if old.is_some() && old != response {
                self.shown_on = self.detects(Misbehavior::OldAnswer, request);
            }
            if self.shown_on.is_some() {
                return old;
            }
        }
        self.save_state();
        response
    }

    fn save_state(&mut self) {
        if self.past.last() != Some(&self.state) {
            self.past.push(self.state.clone());
        }
    }

    /// Times out a request, which may have taken effect, may do so later, or may never.
    fn time_out(&mut self, index: usize, pending: PendingRequest) {
        let PendingRequest {
            request,
            process,
            response,
            ..
        } = pending;
        let end = match (request.is_read(), &response) {
            (true, _) | (_, Some(Err(()))) => EventKind::Fail,
            // A client that peeks first knows whether there was an element to remove, and which.
            (_, None | Some(Ok(Value::Null))) if request.takes_one() => EventKind::Fail,
            _ => EventKind::Info,
        };
        let taken = Some(&response).filter(|_| request.takes_one() && end == EventKind::Info);
        let taken = taken.and_then(|response| response.clone()?.ok());
        self.record(end, process, &request, taken.unwrap_or_default());
        let reason = Reason::default();
        let outcome = match end {
            EventKind::Fail => Outcome::Fail(reason),
            _ => Outcome::Info(reason),
        };
        self.workers[index].requests.learn(&request, &outcome);
        if end == EventKind::Info {
            self.workers[index].process += u64::from(WORKERS) + 1;
            self.delayed.extend(response.is_none().then_some(request));
        }
    }

    /// Runs the main phase for `steps_min` steps, and then until the pending misbehavior has been
    /// injected.
    fn run_main_phase(&mut self, steps_min: usize) {
        let mut steps = 0;
        while steps < steps_min || self.due.is_some() && self.shown_on.is_none() {
            steps += 1;
            if !self.delayed.is_empty() && self.rng.random_ratio(1, 10) {
                let late = self.delayed.swap_remove(0);
                self.workload.apply(&mut self.state, &late);
                self.save_state();
            }
            self.repeat_write();
            let index = self.rng.random_range(0..self.workers.len());
            self.step(index);
        }
    }

    /// Applies an acknowledged write a second time, if that misbehavior is due.
    fn repeat_write(&mut self) {
        let Some((Misbehavior::SecondWrite, not_before)) = self.due else {
            return;
        };
        if self.shown_on.is_some() || self.events.len() < not_before || self.acknowledged.is_empty()
        {
            return;
        }
        let index = self.rng.random_range(0..self.acknowledged.len());
        let request = &self.acknowledged[index];
        let mut after = self.state.clone();
        if self.workload.apply(&mut after, request).is_some() && after != self.state {
            self.shown_on = self.detects(Misbehavior::SecondWrite, request);
            if self.shown_on.is_some() {
                self.state = after;
                self.save_state();
            }
        }
    }

    /// Runs one worker alone until it completes a write whose loss `misbehavior` makes detectable,
    /// and then rolls the write back. Returns the state before the rollback.
    fn lose_write(&mut self, misbehavior: Misbehavior) -> Value {
        let index = self.rng.random_range(0..self.workers.len());
        loop {
            let before = self.state.clone();
            self.invoke(index);
            let pending = self.workers[index].pending.as_mut();
            let pending = pending.expect("the worker has just sent a request");
            pending.is_delivered = true;
            let request = pending.request.clone();
            self.step(index);
            self.step(index);
            if self.state != before {
                self.shown_on = self.detects(misbehavior, &request);
            }
            if self.shown_on.is_some() {
                return std::mem::replace(&mut self.state, before);
            }
        }
    }

    /// Completes all pending requests.
    fn complete_pending(&mut self) {
        for index in 0..self.workers.len() {
            while self.workers[index].pending.is_some() {
                self.step(index);
            }
        }
    }

    /// Runs the final phase.
    fn end(&mut self) {
        let process = u64::from(WORKERS);
        let from = self.events.len();
        let workers = self.workers.iter_mut();
        let cleanup = workers.flat_map(|worker| worker.requests.final_requests());
        let cleanup: Vec<Request> = cleanup.collect();
        let last = self.workload.final_requests(&self.used).into_iter();
        for request in last.chain(cleanup) {
            self.record(EventKind::Invoke, process, &request, request.value.clone());
            let response = self.workload.apply(&mut self.state, &request);
            let end = response.as_ref().map_or(EventKind::Fail, |_| EventKind::Ok);
            self.record(end, process, &request, response.unwrap_or_default());
        }
        for event in &mut self.events[from..] {
            event.phase = Some("final".into());
        }
    }
}
