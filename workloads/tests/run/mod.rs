//! Runs without a cluster: clients of a system that is a plain value, and may make one mistake.

use ordeal_checker::history::{Event, EventKind, Outcome, Process, Reason, Time};
use ordeal_workloads::catalogue::Mistake;
use ordeal_workloads::{Axis, Generator, Key, Request, Workload, WorkloadName, seed};
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(crate) const WORKERS: u32 = 5;
/// Steps of a history: about a third are invocations.
const STEPS: usize = 150;
/// Of one in so many steps nobody hears what came of the request.
const UNKNOWN: u32 = 20;

/// What a worker has asked, and what came of it so far.
struct PendingRequest {
    request: Request,
    process: u64,
    /// The answer, once it happened.
    answer: Option<Result<Value, ()>>,
    /// Whether its client surely hears of it.
    is_heard: bool,
}

struct Worker {
    requests: Box<dyn Generator>,
    process: u64,
    pending: Option<PendingRequest>,
}

/// A run of a workload, and what it has left.
pub(crate) struct Run<'a> {
    name: WorkloadName,
    load: &'a dyn Workload,
    /// What the system holds, and has held.
    held: Value,
    past: Vec<Value>,
    rng: ChaCha8Rng,
    pub(crate) events: Vec<Event>,
    workers: Vec<Worker>,
    /// Requests that nobody waits for, and that may still happen.
    astray: Vec<Request>,
    /// Writes that are acknowledged.
    acknowledged: Vec<Request>,
    used: BTreeSet<Key>,
    /// The mistake that the system is to make at work, not before there are so many events.
    due: Option<(Mistake, usize)>,
    /// The axis on which the mistake that it has made shows.
    pub(crate) shown_on: Option<Axis>,
}

impl<'a> Run<'a> {
    /// One in which the system is right, but for that mistake.
    pub(crate) fn new(
        (name, load): (WorkloadName, &'a dyn Workload),
        seed: u64,
        mistake: Option<Mistake>,
    ) -> Self {
        let worker = |number| Worker {
            requests: load.generator(seed, number),
            process: u64::from(number),
            pending: None,
        };
        let mut rng = seed::derive(seed, "run", 0);
        let due = mistake.map(|mistake| (mistake, rng.random_range(0..STEPS / 2)));
        let is_at_work = |(mistake, _): &(Mistake, usize)| {
            matches!(mistake, Mistake::OldAnswer | Mistake::SecondWrite)
        };
        let mut run = Run {
            name,
            load,
            held: Value::Null,
            past: vec![Value::Null],
            rng,
            events: Vec::new(),
            workers: (0..WORKERS).map(worker).collect(),
            astray: Vec::new(),
            acknowledged: Vec::new(),
            used: BTreeSet::new(),
            due: due.filter(is_at_work),
            shown_on: None,
        };
        run.work();
        run.rest();
        if let Some(mistake @ (Mistake::LostWrite | Mistake::OldLastAnswer)) = mistake {
            let now = run.forget_change(mistake);
            // One node has missed the last change, and the others have it.
            if mistake == Mistake::OldLastAnswer {
                run.end();
                run.held = now;
            }
        }
        run.end();
        run
    }

    /// Where it shows that the system has answered this request so.
    fn finds(&self, mistake: Mistake, request: &Request) -> Option<Axis> {
        let asked = self.event(EventKind::Invoke, 0, request, request.value.clone());
        let part = self.load.part_of(&asked);
        let part = part.map_or(self.name, |name| name.parse().unwrap());
        part.finds(mistake)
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

    /// One worker asks, is served, or hears what came of it.
    fn step(&mut self, place: usize) {
        let Some(mut pending) = self.workers[place].pending.take() else {
            return self.ask(place);
        };
        if !pending.is_heard && self.rng.random_ratio(1, UNKNOWN) {
            return self.lose_sight(place, pending);
        }
        match pending.answer.take() {
            None => {
                let is_right = self.shown_on.is_none();
                pending.answer = Some(self.answer(&pending.request).ok_or(()));
                pending.is_heard |= is_right && self.shown_on.is_some();
                self.workers[place].pending = Some(pending);
            }
            Some(answer) => {
                let end = answer.as_ref().map_or(EventKind::Fail, |_| EventKind::Ok);
                let value = answer.clone().unwrap_or_default();
                let outcome = answer.map_or(Outcome::Fail(Reason::default()), Outcome::Ok);
                let PendingRequest {
                    request, process, ..
                } = pending;
                self.workers[place].requests.learn(&request, &outcome);
                self.record(end, process, &request, value);
                self.acknowledged
                    .extend((end == EventKind::Ok).then_some(request));
            }
        }
    }

    fn ask(&mut self, place: usize) {
        let worker = &mut self.workers[place];
        let (request, process) = (worker.requests.next_request(), worker.process);
        self.used.extend(request.keys());
        self.record(EventKind::Invoke, process, &request, request.value.clone());
        self.workers[place].pending = Some(PendingRequest {
            request,
            process,
            answer: None,
            is_heard: false,
        });
    }

    /// What the system answers: what is so, or was so some time ago.
    fn answer(&mut self, request: &Request) -> Option<Value> {
        let answer = self.load.apply(&mut self.held, request);
        if let Some((Mistake::OldAnswer, not_before)) = self.due
            && self.shown_on.is_none()
            && self.events.len() > not_before
        {
            let place = self.rng.random_range(0..self.past.len());
            let old = self.load.apply(&mut self.past[place].clone(), request);
            if old.is_some() && old != answer {
                self.shown_on = self.finds(Mistake::OldAnswer, request);
            }
            if self.shown_on.is_some() {
                return old;
            }
        }
        self.remember();
        answer
    }

    fn remember(&mut self) {
        if self.past.last() != Some(&self.held) {
            self.past.push(self.held.clone());
        }
    }

    /// Nobody hears what became of it: it may have happened, may yet happen, or never does.
    fn lose_sight(&mut self, place: usize, pending: PendingRequest) {
        let PendingRequest {
            request,
            process,
            answer,
            ..
        } = pending;
        let end = match (request.is_read(), &answer) {
            (true, _) | (_, Some(Err(()))) => EventKind::Fail,
            // A client that looked first knows what it wanted to take, if there was anything.
            (_, None | Some(Ok(Value::Null))) if request.takes_one() => EventKind::Fail,
            _ => EventKind::Info,
        };
        let taken = Some(&answer).filter(|_| request.takes_one() && end == EventKind::Info);
        let taken = taken.and_then(|answer| answer.clone()?.ok());
        self.record(end, process, &request, taken.unwrap_or_default());
        let why = Reason::default();
        let outcome = match end {
            EventKind::Fail => Outcome::Fail(why),
            _ => Outcome::Info(why),
        };
        self.workers[place].requests.learn(&request, &outcome);
        if end == EventKind::Info {
            self.workers[place].process += u64::from(WORKERS) + 1;
            self.astray.extend(answer.is_none().then_some(request));
        }
    }

    /// So many steps, and more where the mistake that is due is not made by then.
    fn work(&mut self) {
        let mut steps = 0;
        while steps < STEPS || self.due.is_some() && self.shown_on.is_none() {
            steps += 1;
            if !self.astray.is_empty() && self.rng.random_ratio(1, 10) {
                let late = self.astray.swap_remove(0);
                self.load.apply(&mut self.held, &late);
                self.remember();
            }
            self.repeat();
            let place = self.rng.random_range(0..self.workers.len());
            self.step(place);
        }
    }

    /// A write that was sent again is taken for another, where that is the mistake.
    fn repeat(&mut self) {
        let Some((Mistake::SecondWrite, not_before)) = self.due else {
            return;
        };
        if self.shown_on.is_some() || self.events.len() < not_before || self.acknowledged.is_empty()
        {
            return;
        }
        let place = self.rng.random_range(0..self.acknowledged.len());
        let request = &self.acknowledged[place];
        let mut after = self.held.clone();
        if self.load.apply(&mut after, request).is_some() && after != self.held {
            self.shown_on = self.finds(Mistake::SecondWrite, request);
            if self.shown_on.is_some() {
                self.held = after;
                self.remember();
            }
        }
    }

    /// One worker works alone until it has changed something on which that mistake shows, and has
    /// heard of that. The system forgets the change: what it would hold.
    fn forget_change(&mut self, mistake: Mistake) -> Value {
        let place = self.rng.random_range(0..self.workers.len());
        loop {
            let before = self.held.clone();
            self.ask(place);
            let pending = self.workers[place].pending.as_mut();
            let pending = pending.expect("it has just asked");
            pending.is_heard = true;
            let request = pending.request.clone();
            self.step(place);
            self.step(place);
            if self.held != before {
                self.shown_on = self.finds(mistake, &request);
            }
            if self.shown_on.is_some() {
                return std::mem::replace(&mut self.held, before);
            }
        }
    }

    /// Everybody hears what came of it.
    fn rest(&mut self) {
        for place in 0..self.workers.len() {
            while self.workers[place].pending.is_some() {
                self.step(place);
            }
        }
    }

    /// The requests that end a run.
    fn end(&mut self) {
        let process = u64::from(WORKERS);
        let from = self.events.len();
        let workers = self.workers.iter_mut();
        let settling = workers.flat_map(|worker| worker.requests.final_requests());
        let settling: Vec<Request> = settling.collect();
        let last = self.load.final_requests(&self.used).into_iter();
        for request in last.chain(settling) {
            self.record(EventKind::Invoke, process, &request, request.value.clone());
            let answer = self.load.apply(&mut self.held, &request);
            let end = answer.as_ref().map_or(EventKind::Fail, |_| EventKind::Ok);
            self.record(end, process, &request, answer.unwrap_or_default());
        }
        for event in &mut self.events[from..] {
            event.phase = Some("final".into());
        }
    }
}
