//! The `mixed` workload: several workloads that run concurrently on disjoint objects, so that one
//! run tests several guarantees.

use crate::catalogue::WorkloadName;
use crate::check::{CheckResult, Checker, HistoryCheck, HistoryError, Monitor};
use crate::facts::Inconclusive;
use crate::lock;
use crate::mix::{Mix, RequestSettings};
use crate::operation::{InvalidEvent, Key, Problem};
use crate::pairing::Pending;
use crate::request::{Request, steps_in};
use crate::samples::SampleOperation;
use crate::seed;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::steps::line;
use crate::window::PROBE_KEY;
use crate::workload::{ChooseMonitor, Generator, Workload};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Details, Finding, Validity};
use ordeal_checker::history::{Event, EventKind, Outcome};
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "mixed",
    summary: "several workloads concurrently",
    functions: "the operations of each component",
    requests: &[],
    share: Share::None,
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "run several of these workloads concurrently",
        guarantee: "the guarantee of each",
        text: "A run mixes all workloads that its target supports. Those that are not listed above \
             have weight 1, and `set` is left out if the target has `session`, because they use \
             the same object. Each component uses its own objects and is checked separately, and \
             the verdict has one row per component. If two components share an operation name, \
             the key identifies the component: each has a range of one billion keys, in the order \
             of this page. For example, the keys of `watch` start at 10,000,000,000.",
        valid: || sample(Some([5])),
        violation: "the list is empty, although the register is correct.",
        invalid: || sample(None),
    },
    checks: &[],
    build: |windows| {
        let all: Vec<WorkloadName> = WorkloadName::all().collect();
        Mix::of_served(&all).build_with(windows.workers, windows.settings)
    },
};

/// Returns a history that writes a register, appends to a list, and then reads `list`.
fn sample(list: Option<[i64; 1]>) -> Vec<SampleOperation<'static>> {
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
    /// Returns the default mix for a target that supports the workloads `served`.
    pub fn of_served(served: &[WorkloadName]) -> Self {
        let shares = WorkloadName::all().filter_map(|name| match name.spec().share {
            Share::Always(share) => Some((name, share)),
            Share::Optional(share) => served.contains(&name).then_some((name, share)),
            Share::None => None,
        });
        Mix::with_shares(shares.collect())
    }

    /// Creates the mixed workload for `workers` concurrent workers.
    pub fn build(&self, workers: u32) -> Box<dyn Workload> {
        self.build_with(workers, RequestSettings::default())
    }

    /// Like [`Mix::build`], with the requests of `settings`.
    pub fn build_with(&self, workers: u32, settings: RequestSettings) -> Box<dyn Workload> {
        let windows = self.windows(workers, settings);
        let mut parts: Vec<WorkloadName> = self.parts().into_iter().collect();
        // The component with the most requests comes first. It supplies the probes, and its checks
        // are never excused for having too few requests.
        parts.sort_by_key(|name| Reverse(self.share_of(*name)));
        let parts = parts.into_iter().map(|name| {
            let first = name.index() * KEYS_PER_PART;
            let part = MixPart::new(name, first..first + KEYS_PER_PART);
            (part, name.on(windows.from(first)))
        });
        let (parts, workloads): (Vec<MixPart>, Vec<_>) = parts.unzip();
        Box::new(MixedWorkload {
            is_steady: self.phases().len() == 1,
            mix: self.clone(),
            parts: parts.into(),
            workloads,
        })
    }
}

/// Returns a mix of all workloads in `served`, except for one that would share its object with a
/// workload that `mixed` already has.
pub fn mix_of_all(served: &[WorkloadName]) -> Mix {
    let mut names: Vec<WorkloadName> = served.iter().copied().filter(|it| !it.is_mix()).collect();
    names.sort_by_key(|name| matches!(name.spec().share, Share::None));
    let mut objects = BTreeSet::new();
    let shares = names.into_iter().filter_map(|name| {
        let forms = name.spec().requests.iter();
        let keyless = forms.filter(|form| !form.has_key && form.f != "txn");
        let keyless: BTreeSet<&str> = keyless.map(|form| form.f).collect();
        let is_separate = objects.is_disjoint(&keyless);
        objects.extend(keyless);
        is_separate.then_some((name, weight(name)))
    });
    Mix::with_shares(shares.collect())
}

/// Returns the weight of `name` in the mix of a new plan.
pub(crate) fn weight(name: WorkloadName) -> u32 {
    match name.spec().share {
        _ if name.as_str() == lock::SPEC.name => lock::WEIGHT,
        Share::Always(share) | Share::Optional(share) => share,
        Share::None => 1,
    }
}

/// Returns true if `request` is a transaction on lists. `workload` made it, and may be a mix.
pub fn is_on_lists(workload: &dyn Workload, is_mix: bool, request: &Request) -> bool {
    let Some((_, key, _)) = steps_in(&request.value)
        .next()
        .filter(|_| request.f == "txn")
    else {
        return false;
    };
    if is_mix && key < PROBE_KEY {
        let owner = WorkloadName::all().find(|name| name.index() == key.0 / KEYS_PER_PART);
        return owner.is_some_and(|name| name.as_str() == "append");
    }
    let [write, _] = workload.probes(0);
    write.value[0][0] == "append"
}

/// The size of each component's key range. The ranges are disjoint because a target may store all
/// keyed objects in one namespace.
const KEYS_PER_PART: u64 = 1_000_000_000;

/// A component of a mix, with the data needed to recognize its requests.
struct MixPart {
    name: WorkloadName,
    keys: Range<u64>,
    /// The name of each of its operations, and whether that operation has a key.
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

/// Returns the index of the component that owns a request.
///
/// Among the components that have this operation, prefers the one whose range contains the key, and
/// otherwise takes the first. Returns `None` if no component has the operation, or if the key
/// belongs to another component that shares an operation with that first one.
fn owning_part(
    parts: &[MixPart],
    (f, key): (&str, Option<&Value>),
    argument: &Value,
) -> Option<usize> {
    let has_operation = |(_, part): &(usize, &MixPart)| part.names.contains(&(f, key.is_some()));
    let mut candidates = parts.iter().enumerate().filter(has_operation);
    let (first, _) = candidates.clone().next()?;
    let key = key.and_then(Value::as_u64);
    let key = key.or_else(|| steps_in(argument).next().map(|(_, key, _)| key.0));
    let has_key = |part: &MixPart| key.is_some_and(|key| part.keys.contains(&key));
    if let Some((index, _)) = candidates.find(|(_, part)| has_key(part)) {
        return Some(index);
    }
    let owner = parts.iter().find(|part| has_key(part));
    let is_taken = owner.is_some_and(|owner| !owner.names.is_disjoint(&parts[first].names));
    (!is_taken).then_some(first)
}

/// Returns the index of the component that owns the invocation `event`.
fn invocation_owner(parts: &[MixPart], event: &Event) -> Option<usize> {
    owning_part(parts, (&event.f, event.key.as_ref()), &event.value)
}

struct MixedWorkload {
    mix: Mix,
    /// Whether the mix has a single phase, so that every component is active throughout the run.
    is_steady: bool,
    parts: Arc<[MixPart]>,
    workloads: Vec<Box<dyn Workload>>,
}

impl MixedWorkload {
    fn mixed_generator(
        &self,
        name: &str,
        seed: u64,
        worker: u32,
        streams: Vec<Option<Box<dyn Generator>>>,
    ) -> MixedGenerator {
        let share = |phase: &crate::mix::Phase, (part, stream): (&MixPart, &Option<_>)| {
            let share = phase.shares.get(&part.name).copied().unwrap_or(0);
            if stream.is_some() { share } else { 0 }
        };
        let phases = self.mix.phases().into_iter().map(|phase| {
            let all = self.parts.iter().zip(&streams);
            (phase.requests, all.map(|one| share(&phase, one)).collect())
        });
        // A read-only worker skips the phases in which no component has reads.
        let phases = phases.filter(|(_, shares): &(u64, Vec<u32>)| shares.iter().sum::<u32>() > 0);
        MixedGenerator {
            phases: phases.collect(),
            rng: seed::derive(seed, name, u64::from(worker)),
            streams,
            parts: self.parts.clone(),
            focus: None,
            done: 0,
            last: 0,
        }
    }

    /// Returns the component that owns `request`, and its name.
    fn owner(&self, request: &Request) -> Option<(&dyn Workload, &'static str)> {
        let key = request.key.map(|key| json!(key));
        let index = owning_part(&self.parts, (request.f, key.as_ref()), &request.value)?;
        Some((&*self.workloads[index], self.parts[index].name.as_str()))
    }

    fn router(&self) -> Router {
        Router {
            parts: self.parts.clone(),
            pending: Pending::default(),
        }
    }
}

impl Workload for MixedWorkload {
    fn renew_keys(&self) {
        self.workloads.iter().for_each(|it| it.renew_keys());
    }

    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let workloads = self.workloads.iter();
        let streams = workloads.map(|workload| Some(workload.generator(seed, worker)));
        Box::new(self.mixed_generator("mixed", seed, worker, streams.collect()))
    }

    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        let streams = self
            .workloads
            .iter()
            .map(|workload| workload.read_generator(seed, worker));
        let requests = self.mixed_generator("mixed reads", seed, worker, streams.collect());
        (!requests.phases.is_empty()).then(|| Box::new(requests) as Box<dyn Generator>)
    }

    fn part_of(&self, invocation: &Event) -> Option<&'static str> {
        let index = invocation_owner(&self.parts, invocation).filter(|_| self.is_steady);
        index.map(|index| self.parts[index].name.as_str())
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        let last = self
            .parts
            .iter()
            .zip(&self.workloads)
            .flat_map(|(part, workload)| {
                let own = used.iter().filter(|key| part.keys.contains(&key.0));
                workload.final_requests(&own.copied().collect())
            });
        last.collect()
    }

    fn spread_probes(&self, count: u64, variant: u32) -> [Request; 2] {
        self.workloads[0].spread_probes(count, variant)
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        self.workloads[0].probes(count)
    }

    /// Returns nothing. Callers use the examples of each component instead.
    fn examples(&self) -> Vec<(Request, Value)> {
        Vec::new()
    }

    /// Keeps the state of each component under the component's name.
    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        let (workload, name) = self.owner(request)?;
        workload.apply(&mut state[name], request)
    }

    fn allows(&self, state: &mut Value, request: &Request, result: &Value) -> bool {
        let part = self.owner(request);
        part.is_some_and(|(workload, name)| workload.allows(&mut state[name], request, result))
    }

    fn monitor(&self) -> Option<Box<dyn Monitor>> {
        self.monitor_with(&|own, _| own)
    }

    fn monitor_with(&self, choose: ChooseMonitor<'_>) -> Option<Box<dyn Monitor>> {
        let workloads = self.workloads.iter();
        let monitors = Vec::from_iter(workloads.map(|workload| workload.monitor_with(choose)));
        let has_monitor = monitors.iter().any(Option::is_some);
        let router = self.router();
        has_monitor.then(|| Box::new(MixedMonitor { router, monitors }) as Box<dyn Monitor>)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        self.checks_with(&|check| check)
    }

    fn checks_with(&self, replace: &dyn Fn(HistoryCheck) -> HistoryCheck) -> Vec<HistoryCheck> {
        let workloads = self.workloads.iter().enumerate();
        let checks = workloads.flat_map(|(index, workload)| {
            let checks = workload.checks_with(replace).into_iter();
            checks.map(move |check| part_check(self.router(), index, check))
        });
        checks.collect()
    }
}

/// A generator that draws each request from the generator of a randomly chosen component.
struct MixedGenerator {
    rng: ChaCha8Rng,
    streams: Vec<Option<Box<dyn Generator>>>,
    parts: Arc<[MixPart]>,
    /// The weight of each stream, if only some are in use.
    focus: Option<Vec<u32>>,
    /// The length of each phase in requests, and the weight of each stream in it.
    phases: Vec<(u64, Vec<u32>)>,
    done: u64,
    /// The index of the stream that produced the most recent request.
    last: usize,
}

/// Returns the index of the weight that covers `point`, if `weights` are laid end to end.
fn weighted(weights: impl Iterator<Item = u64>, point: u64) -> usize {
    let mut end = 0;
    let before = weights.take_while(|weight| {
        end += weight;
        end <= point
    });
    before.count()
}

impl MixedGenerator {
    fn choose_stream(&mut self) -> &mut dyn Generator {
        let lengths = self.phases.iter().map(|(requests, _)| *requests);
        let phase = weighted(lengths.clone(), self.done % lengths.sum::<u64>());
        self.done += 1;
        let shares = self.focus.as_ref().unwrap_or(&self.phases[phase].1);
        let roll: u32 = self.rng.random_range(0..shares.iter().sum());
        self.last = weighted(shares.iter().copied().map(u64::from), roll.into());
        self.stream()
    }

    fn stream(&mut self) -> &mut dyn Generator {
        let stream = self.streams[self.last].as_mut();
        &mut **stream.expect("every component with a nonzero weight has a stream")
    }
}

impl Generator for MixedGenerator {
    fn focus(&mut self, parts: &[WorkloadName]) {
        let all = self.parts.iter().zip(&self.streams);
        let is_used = all.map(|(part, stream)| stream.is_some() && parts.contains(&part.name));
        self.focus = Some(is_used.map(u32::from).collect()).filter(|it: &Vec<u32>| it.contains(&1));
    }

    fn next_request(&mut self) -> Request {
        self.choose_stream().next_request()
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        self.stream().learn(request, outcome);
    }

    fn final_requests(&mut self) -> Vec<Request> {
        let streams = self.streams.iter_mut().flatten();
        streams.flat_map(|stream| stream.final_requests()).collect()
    }

    fn describe_next(&mut self) -> String {
        self.choose_stream().describe_next()
    }
}

/// Assigns events to components. A completion belongs to the component of its invocation.
#[derive(Clone)]
struct Router {
    parts: Arc<[MixPart]>,
    pending: Pending<usize>,
}

impl Router {
    /// Consumes the next event and returns the index of its component.
    fn route(&mut self, event: &Event) -> Result<usize, HistoryError> {
        let foreign = || InvalidEvent::new(event, Problem::NotInMix);
        if event.kind != EventKind::Invoke {
            return Ok(self.pending.complete(event)?);
        }
        let index = invocation_owner(&self.parts, event).ok_or_else(foreign)?;
        self.pending.invoke(event.process, index);
        Ok(index)
    }
}

/// Restricts `check` to the events of the component at `index`.
fn part_check(router: Router, index: usize, check: HistoryCheck) -> HistoryCheck {
    HistoryCheck::new(check.workload(), check.axis(), move || {
        Box::new(PartChecker {
            router: router.clone(),
            index,
            checker: check.start(),
            of_part: RequestCount::default(),
            of_all: RequestCount::default(),
        })
    })
}

/// A component with fewer requests than this may be inconclusive by chance, for example because all
/// of them were of one kind.
const REQUESTS_MIN: u64 = 20;
/// Distinguishes bad luck from a broken component. If a component had no successful request, its
/// inconclusive check is excused only if the run's overall success rate predicts at most this many.
const EXPECTED_SUCCESSES_MAX: u64 = 10;

struct PartChecker {
    router: Router,
    /// The index of the checked component.
    index: usize,
    checker: Box<dyn Checker>,
    of_part: RequestCount,
    of_all: RequestCount,
}

/// The number of requests that were invoked, and the number that succeeded or were legitimately
/// declined.
#[derive(Default)]
struct RequestCount {
    invoked: u64,
    ok: u64,
}

impl RequestCount {
    fn see(&mut self, event: &Event) {
        self.invoked += u64::from(event.kind == EventKind::Invoke);
        let is_declined = crate::declined::is_declined(event);
        self.ok += u64::from(event.kind == EventKind::Ok || is_declined);
    }
}

impl PartChecker {
    /// Returns true if the component had so few requests that chance can explain an inconclusive
    /// check.
    fn has_too_few_requests(&self) -> bool {
        let (of_part, of_all) = (&self.of_part, &self.of_all);
        let is_chance = of_part.invoked * of_all.ok <= EXPECTED_SUCCESSES_MAX * of_all.invoked;
        of_part.invoked < REQUESTS_MIN && (of_part.ok > 0 || is_chance)
    }
}

impl Checker for PartChecker {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        self.of_all.see(event);
        if self.router.route(event)? != self.index {
            return Ok(());
        }
        self.of_part.see(event);
        self.checker.observe(line, event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let has_too_few_requests = self.has_too_few_requests();
        let requests = self.of_part.invoked;
        let mut result = self.checker.finish(budget);
        let finding = &mut result.finding;
        // A minor component with too few requests must not make the entire run unknown.
        if finding.validity == Validity::Unknown && has_too_few_requests && self.index > 0 {
            finding.validity = Validity::Valid;
            finding.details = Details::new(&Inconclusive::TooFewRequests { requests });
        }
        result
    }
}

/// Passes each event to the monitor of its component, if that has one.
struct MixedMonitor {
    router: Router,
    monitors: Vec<Option<Box<dyn Monitor>>>,
}

impl Monitor for MixedMonitor {
    fn observe(&mut self, event: &Event) -> Result<Option<Finding>, HistoryError> {
        let monitor = self.monitors[self.router.route(event)?].as_mut();
        monitor.map_or(Ok(None), |monitor| monitor.observe(event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::{Axis, DEFAULT_BUDGET};
    use crate::samples::{finding_of, script};

    fn first_key(name: &str) -> Key {
        Key(name.parse::<WorkloadName>().unwrap().index() * KEYS_PER_PART)
    }

    /// Returns the durability result for locks in a mix with 50 successful register writes and
    /// `count` acquisitions that each end with `outcome`.
    fn of_locks(count: u64, outcome: &str) -> Validity {
        let lock = first_key("lock");
        let writes = (0..50).map(|value| format!("1 write k0 {value};"));
        let locks = (100..100 + count).map(|it| format!("{it} acquire {lock} {it} {outcome};"));
        let mut checks = WorkloadName::MIXED.build(2).checks().into_iter();
        let check = checks.find(|it| (it.workload(), it.axis()) == ("lock", Axis::Durability));
        let text = String::from_iter(writes.chain(locks));
        finding_of(check.unwrap().start(), &text).validity
    }

    #[test]
    fn rare_component_is_excused_unless_it_keeps_failing() {
        assert_eq!(of_locks(5, "?"), Validity::Valid);
        // These locks are acquired, but not yet released.
        assert_eq!(of_locks(19, "→ 7"), Validity::Valid);
        assert_eq!(of_locks(19, "?"), Validity::Unknown);
        assert_eq!(of_locks(20, "→ 7"), Validity::Unknown);
    }

    #[test]
    fn key_of_another_component_is_rejected() {
        let watched = |key: u64| {
            let events = script(&format!("1 write k{key} 5; 2 watch k{key} final → [5]"));
            let mut checks = WorkloadName::MIXED.build(2).checks().into_iter();
            checks.find_map(|check| check.run(&events, &DEFAULT_BUDGET).err())
        };
        let Some(HistoryError::Foreign(error)) = watched(1) else {
            panic!("accepted a watch of a register key")
        };
        assert_eq!(error.problem, Problem::NotInMix);
        insta::assert_snapshot!(error.to_string());
        let own = first_key("watch").0;
        assert!(watched(own).is_none());
        assert!(SPEC.manual.text.contains("10,000,000,000"));
        assert_eq!(own, 10_000_000_000);
    }

    #[test]
    fn part_of_requires_a_single_phase() {
        let events = script(&format!("1 acquire {} 1", first_key("lock")));
        let part = |mix| {
            let mix: Mix = serde_json::from_value(mix).unwrap();
            mix.build(2).part_of(&events[0])
        };
        let steady = json!({"shares": {"register": 3, "lock": 1}});
        assert_eq!(part(steady), Some("lock"));
        let phases = ["register", "lock"].map(|name| json!({"requests": 9, "shares": {name: 1}}));
        assert_eq!(part(json!({"phases": phases})), None);
    }
}
