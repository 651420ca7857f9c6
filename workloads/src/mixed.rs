//! Several workloads at once, each on objects of its own: one run asks more than one question.

use crate::catalogue::WorkloadName;
use crate::check::{CheckResult, Checker, HistoryCheck, HistoryError, Monitor};
use crate::mix::Mix;
use crate::operation::{InvalidEvent, Key};
use crate::pairing::Pending;
use crate::request::{Request, steps_in};
use crate::samples::SampleOperation;
use crate::seed;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::steps::line;
use crate::workload::{Generator, Workload};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{Event, EventKind, Outcome};
use ordeal_checker::verdict::Validity;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "mixed",
    summary: "several at once",
    functions: "all that those have",
    requests: &[],
    share: Share::None,
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "several of these at once",
        promise: "what each promises",
        text: "Each workload has objects of its own, and must hold what it promises; the verdict \
               says which one a finding is of. A target has to serve those that are in it wherever \
               it runs. Where two have requests of one name, the key tells whose they are: a \
               thousand million keys each, in the order of this page, as those from \
               10,000,000,000 on are of `watch`.",
        right: || written_and_appended(Some([5])),
        fault: "The register is as it should be, and the list is empty.",
        wrong: || written_and_appended(None),
    },
    checks: &[],
    build: |windows| {
        let all: Vec<WorkloadName> = WorkloadName::all().collect();
        Mix::of_served(&all).build(windows.workers)
    },
};

/// A register is written, a list is appended to, and the list is that at the end.
fn written_and_appended(list: Option<[i64; 1]>) -> Vec<SampleOperation<'static>> {
    let key = Key(1);
    let read = Request::of("read", key, Value::Null);
    vec![
        (1, Request::of("write", key, 5), Some(Value::Null), ""),
        line(1, json!([["append", 1, 5]]), ""),
        (2, read, Some(json!(5)), "final"),
        line(2, json!([["r", 1, list]]), "final"),
    ]
}

impl Mix {
    /// What `mixed` is for a target that serves those, where nobody says anything else.
    pub fn of_served(served: &[WorkloadName]) -> Self {
        let shares = WorkloadName::all().filter_map(|name| match name.spec().share {
            Share::Always(share) => Some((name, share)),
            Share::WhereServed(share) => served.contains(&name).then_some((name, share)),
            Share::None => None,
        });
        Mix::usual(shares.collect())
    }

    /// All of it as one workload, for so many workers.
    pub fn build(&self, workers: u32) -> Box<dyn Workload> {
        let windows = self.windows(workers);
        let mut parts: Vec<WorkloadName> = self.parts().into_iter().collect();
        // The first one is asked the most: it has the probe, and has to show something.
        parts.sort_by_key(|name| Reverse(self.share_of(*name)));
        let parts = parts.into_iter().map(|name| {
            let first = name.place() * KEYS;
            let part = MixPart::new(name, first..first + KEYS);
            (part, name.on(windows.from(first)))
        });
        let (parts, loads): (Vec<MixPart>, Vec<_>) = parts.unzip();
        Box::new(MixedLoad {
            is_steady: self.phases().len() == 1,
            mix: self.clone(),
            parts: parts.into(),
            loads,
        })
    }
}

/// So many keys each part has: a target may keep whatever has a key in one place.
const KEYS: u64 = 1_000_000_000;

/// A workload of the mix, and what tells which requests are its own.
struct MixPart {
    name: WorkloadName,
    keys: Range<u64>,
    /// How its requests are called, and whether they have a key.
    names: BTreeSet<(&'static str, bool)>,
}

impl MixPart {
    fn new(name: WorkloadName, keys: Range<u64>) -> Self {
        let forms = name.spec().requests.iter();
        MixPart {
            name,
            keys,
            names: forms.map(|form| (form.f, form.has_key)).collect(),
        }
    }
}

/// The part that a request belongs to: of several that ask so, the one that has the key. What asks
/// for the key of another part, with which it has requests in common, belongs to none.
fn owning_part(
    parts: &[MixPart],
    (f, key): (&str, Option<&Value>),
    argument: &Value,
) -> Option<usize> {
    let asks_so = |(_, part): &(usize, &MixPart)| part.names.contains(&(f, key.is_some()));
    let mut candidates = parts.iter().enumerate().filter(asks_so);
    let (first, _) = candidates.clone().next()?;
    let key = key.and_then(Value::as_u64);
    let key = key.or_else(|| steps_in(argument).next().map(|(_, key, _)| key.0));
    let has_key = |part: &MixPart| key.is_some_and(|key| part.keys.contains(&key));
    if let Some((place, _)) = candidates.find(|(_, part)| has_key(part)) {
        return Some(place);
    }
    let owner = parts.iter().find(|part| has_key(part));
    let is_taken = owner.is_some_and(|owner| !owner.names.is_disjoint(&parts[first].names));
    (!is_taken).then_some(first)
}

/// The same of an invocation.
fn part_asked(parts: &[MixPart], event: &Event) -> Option<usize> {
    owning_part(parts, (&event.f, event.key.as_ref()), &event.value)
}

struct MixedLoad {
    mix: Mix,
    /// Whether all parts are asked all the while.
    is_steady: bool,
    parts: Arc<[MixPart]>,
    loads: Vec<Box<dyn Workload>>,
}

impl MixedLoad {
    fn mixed_requests(
        &self,
        name: &str,
        seed: u64,
        worker: u32,
        streams: Vec<Option<Box<dyn Generator>>>,
    ) -> MixedRequests {
        let share = |phase: &crate::mix::Phase, (part, stream): (&MixPart, &Option<_>)| {
            let share = phase.shares.get(&part.name).copied().unwrap_or(0);
            if stream.is_some() { share } else { 0 }
        };
        let phases = self.mix.phases().into_iter().map(|phase| {
            let all = self.parts.iter().zip(&streams);
            (phase.requests, all.map(|one| share(&phase, one)).collect())
        });
        // Of a phase in which nothing is read, a reader knows nothing.
        let phases = phases.filter(|(_, shares): &(u64, Vec<u32>)| shares.iter().sum::<u32>() > 0);
        MixedRequests {
            phases: phases.collect(),
            rng: seed::derive(seed, name, u64::from(worker)),
            streams,
            done: 0,
            last: 0,
        }
    }

    /// The part that this is asked by, and its name.
    fn asked(&self, request: &Request) -> Option<(&dyn Workload, &'static str)> {
        let key = request.key.map(|key| json!(key));
        let place = owning_part(&self.parts, (request.f, key.as_ref()), &request.value)?;
        Some((&*self.loads[place], self.parts[place].name.as_str()))
    }

    fn filter(&self, place: usize) -> PartFilter {
        PartFilter {
            parts: self.parts.clone(),
            place,
            pending: Pending::default(),
        }
    }
}

impl Workload for MixedLoad {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let loads = self.loads.iter();
        let streams = loads.map(|load| Some(load.generator(seed, worker)));
        Box::new(self.mixed_requests("mixed", seed, worker, streams.collect()))
    }

    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let streams = self
            .loads
            .iter()
            .map(|load| load.read_generator(seed, worker));
        let requests = self.mixed_requests("mixed reads", seed, worker, streams.collect());
        (!requests.phases.is_empty()).then(|| Box::new(requests) as Box<dyn Generator>)
    }

    fn part_of(&self, asked: &Event) -> Option<&'static str> {
        let place = part_asked(&self.parts, asked).filter(|_| self.is_steady);
        place.map(|place| self.parts[place].name.as_str())
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        let last = self.parts.iter().zip(&self.loads).flat_map(|(part, load)| {
            let own = used.iter().filter(|key| part.keys.contains(&key.0));
            load.final_requests(&own.copied().collect())
        });
        last.collect()
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        self.loads[0].probes(count)
    }

    /// Each part has its own.
    fn examples(&self) -> Vec<(Request, Value)> {
        Vec::new()
    }

    /// Each part has objects of its own.
    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        let (load, name) = self.asked(request)?;
        load.apply(&mut held[name], request)
    }

    fn allows(&self, held: &mut Value, request: &Request, answer: &Value) -> bool {
        let part = self.asked(request);
        part.is_some_and(|(load, name)| load.allows(&mut held[name], request, answer))
    }

    fn monitor(&self) -> Option<Box<dyn Monitor>> {
        let mut loads = self.loads.iter().enumerate();
        let (place, watch) = loads.find_map(|(place, load)| Some((place, load.monitor()?)))?;
        let filter = self.filter(place);
        Some(Box::new(PartWatch { filter, watch }))
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        let loads = self.loads.iter().enumerate();
        let checks = loads.flat_map(|(place, load)| {
            let checks = load.checks().into_iter();
            checks.map(move |check| part_check(self.filter(place), check))
        });
        checks.collect()
    }
}

/// One worker's requests, drawn from the streams of all parts.
struct MixedRequests {
    rng: ChaCha8Rng,
    streams: Vec<Option<Box<dyn Generator>>>,
    /// How many requests long each is, and the share of each stream.
    phases: Vec<(u64, Vec<u32>)>,
    done: u64,
    /// The place of the part whose request was the last.
    last: usize,
}

impl MixedRequests {
    fn draw(&mut self) -> &mut dyn Generator {
        let round: u64 = self.phases.iter().map(|(requests, _)| requests).sum();
        let mut place = self.done % round;
        self.done += 1;
        let mut phases = self.phases.iter();
        let now = phases.find(|(requests, _)| {
            let is_it = place < *requests;
            place = place.saturating_sub(*requests);
            is_it
        });
        let shares = &now.expect("it is in the round").1;
        let mut drawn = self.rng.random_range(0..shares.iter().sum());
        let found = shares.iter().position(|share| {
            let is_it = drawn < *share;
            drawn = drawn.saturating_sub(*share);
            is_it
        });
        self.last = found.expect("it is less than all of them");
        self.stream()
    }

    fn stream(&mut self) -> &mut dyn Generator {
        let stream = self.streams[self.last].as_mut();
        &mut **stream.expect("who has a share has a stream")
    }
}

impl Generator for MixedRequests {
    fn next_request(&mut self) -> Request {
        self.draw().next_request()
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        self.stream().learn(request, outcome);
    }

    fn final_requests(&mut self) -> Vec<Request> {
        let streams = self.streams.iter_mut().flatten();
        streams.flat_map(|stream| stream.final_requests()).collect()
    }

    fn describe_next(&mut self) -> String {
        self.draw().describe_next()
    }
}

/// Picks the events of one part: a completion belongs to the part of its invocation.
#[derive(Clone)]
struct PartFilter {
    parts: Arc<[MixPart]>,
    /// That of the part among all.
    place: usize,
    pending: Pending<usize>,
}

impl PartFilter {
    /// Whether the next event is one of its part.
    fn admits(&mut self, event: &Event) -> Result<bool, HistoryError> {
        let foreign = || {
            let why = "is no operation of this mix, or on a key of another workload: where two \
                       have requests of one name, each has keys of its own";
            InvalidEvent::new(event, why)
        };
        if event.kind != EventKind::Invoke {
            return Ok(self.pending.complete(event)? == self.place);
        }
        let place = part_asked(&self.parts, event).ok_or_else(foreign)?;
        self.pending.invoke(event.process, place);
        Ok(place == self.place)
    }
}

/// That check, shown the events of one part alone.
fn part_check(filter: PartFilter, check: HistoryCheck) -> HistoryCheck {
    HistoryCheck::new(check.workload(), check.axis(), move || {
        Box::new(PartJudge {
            filter: filter.clone(),
            judge: check.start(),
            of_part: RequestCount::default(),
            of_all: RequestCount::default(),
        })
    })
}

/// Fewer requests than this of a part that is not the first may all have been of one kind.
const REQUESTS_MIN: u64 = 20;
/// Where more of its requests than this were to succeed, at the rate of all, it is no chance that
/// none did.
const LUCKLESS_MAX: u64 = 10;

struct PartJudge {
    filter: PartFilter,
    judge: Box<dyn Checker>,
    of_part: RequestCount,
    of_all: RequestCount,
}

/// How many requests were invoked, and how many of them succeeded, or were declined because of what
/// was there.
#[derive(Default)]
struct RequestCount {
    invoked: u64,
    ok: u64,
}

impl RequestCount {
    fn see(&mut self, event: &Event) {
        self.invoked += u64::from(event.kind == EventKind::Invoke);
        let is_declined = event.kind == EventKind::Fail && Request::may_be_declined(&event.f);
        self.ok += u64::from(event.kind == EventKind::Ok || is_declined);
    }
}

impl PartJudge {
    /// Whether so little was asked for that nothing may have come of it by chance.
    fn is_hardly_asked(&self) -> bool {
        let (of_part, of_all) = (&self.of_part, &self.of_all);
        let is_chance = of_part.invoked * of_all.ok <= LUCKLESS_MAX * of_all.invoked;
        of_part.invoked < REQUESTS_MIN && (of_part.ok > 0 || is_chance)
    }
}

impl Checker for PartJudge {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        self.of_all.see(event);
        if !self.filter.admits(event)? {
            return Ok(());
        }
        self.of_part.see(event);
        self.judge.observe(line, event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let is_hardly_asked = self.is_hardly_asked();
        let mut judgement = self.judge.finish(budget);
        let finding = &mut judgement.finding;
        // What was hardly asked for leaves the verdict to the others.
        if finding.validity == Validity::Unknown && is_hardly_asked && self.filter.place > 0 {
            finding.validity = Validity::Valid;
            finding.details = ordeal_checker::finding::Details::new(&"too few requests to tell");
        }
        judgement
    }
}

struct PartWatch {
    filter: PartFilter,
    watch: Box<dyn Monitor>,
}

impl Monitor for PartWatch {
    fn observe(&mut self, event: &Event) -> Result<Option<Finding>, HistoryError> {
        if !self.filter.admits(event)? {
            return Ok(None);
        }
        self.watch.observe(event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Axis;
    use crate::samples::history;

    /// What is said of the locks beside registers that are served, where each of so many requests
    /// for a lock ends so.
    fn of_locks(asked: u64, result: Option<i64>) -> Validity {
        let mixed = (SPEC.build)(crate::window::Windows::for_workers(2));
        let key_of = |name: &str| {
            let name: WorkloadName = name.parse().unwrap();
            Key(name.place() * KEYS)
        };
        let write = |value: u64| Request::of("write", key_of("register"), value);
        let acquire = |holder: u64| Request::of("acquire", key_of("lock"), holder);
        let writes = (0..50).map(|value| (1, write(value), Some(Value::Null), ""));
        let locks =
            (0..asked).map(|holder| (100 + holder, acquire(holder), result.map(Value::from), ""));
        let lines: Vec<SampleOperation<'_>> = writes.chain(locks).collect();
        let events = history(&lines);
        let judged = mixed
            .checks()
            .into_iter()
            .filter(|check| check.axis() == Axis::Durability);
        let judged = judged.map(|check| check.run(&events, &DEFAULT_BUDGET).unwrap().finding);
        let mut of_locks = judged.filter(|finding| finding.summary.starts_with("lock: "));
        of_locks.next().unwrap().validity
    }

    #[test]
    fn a_part_that_was_hardly_asked_for_says_nothing_unless_it_fails_beyond_chance() {
        assert_eq!(of_locks(5, None), Validity::Valid);
        assert_eq!(
            of_locks(19, Some(7)),
            Validity::Valid,
            "taken, and not released yet"
        );
        assert_eq!(of_locks(19, None), Validity::Unknown);
        assert_eq!(of_locks(20, Some(7)), Validity::Unknown);
    }

    #[test]
    fn a_watch_of_a_key_that_is_another_workloads_is_refused() {
        let mixed = (SPEC.build)(crate::window::Windows::for_workers(2));
        let watched = |key| {
            let events = history(&[
                (1, Request::of("write", Key(key), 5), Some(Value::Null), ""),
                (
                    2,
                    Request::of("watch", Key(key), Value::Null),
                    Some(json!([5])),
                    "final",
                ),
            ]);
            let judged = mixed.checks().into_iter();
            judged
                .map(|check| check.run(&events, &DEFAULT_BUDGET))
                .find_map(Result::err)
        };
        assert!(watched(1).is_some_and(|error| error.to_string().contains("keys of its own")));
        let own = "watch".parse::<WorkloadName>().unwrap().place() * KEYS;
        assert!(watched(own).is_none());
        assert!(include_str!("../../docs/workloads.md").contains("10,000,000,000"));
        assert_eq!(own, 10_000_000_000);
    }

    #[test]
    fn whose_a_request_is_says_something_where_all_are_asked_all_the_while() {
        let key = "lock".parse::<WorkloadName>().unwrap().place() * KEYS;
        let asked = &history(&[(1, Request::of("acquire", Key(key), 1), None, "")])[0];
        let phase = |name: &str| json!({ "requests": 9, "shares": { name: 1 } });
        for (mix, part) in [
            (
                json!({ "shares": { "register": 3, "lock": 1 } }),
                Some("lock"),
            ),
            (
                json!({ "phases": [phase("register"), phase("lock")] }),
                None,
            ),
        ] {
            let mix: Mix = serde_json::from_value(mix).unwrap();
            assert_eq!(mix.build(2).part_of(asked), part);
        }
    }
}
