//! Checks that enough operations succeeded while faults were active.
//!
//! Every kind of operation must succeed, because successful reads show nothing about writes. For
//! the same reason, every workload of a mix must have successes of its own.
//!
//! A cluster should stay available during a fault that leaves a majority, so the successes must
//! occur during such faults. If all faults are outages, or are too short for an election, the
//! successes must occur after the first heal instead.

use super::majority::{IntervalNs, confirmed, windows};
use super::request::TimedRequest;
use crate::evidence::Evidence;
use crate::facts::{Period, Service, ServiceOutcome, Shortfall};
use crate::plan::Plan;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{FaultReport, Topology};
use ordeal_nemesis::scenario::{Condition, Step};
use ordeal_workloads::Kind;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The number of successes required per second of the main phase.
const OK_PER_SECOND: u64 = 2;
/// The number of successes required in a run that is too short for `OK_PER_SECOND` to require more.
const OK_MIN: u64 = 20;
/// Lowers the requirement for runs with a low request rate: at most one in this many planned
/// operations has to succeed.
const PLANNED_PER_OK: u64 = 4;
/// If fewer operations than this are planned, `PLANNED_PER_OK` applies to the number actually
/// invoked, if that is lower. The number varies by chance, and a worker that is blocked by a fault
/// invokes nothing.
const PLANNED_FEW: u64 = 100;
/// The number of successes that every run needs, however few operations it plans.
const OK_OF_FEW_MIN: u64 = 5;
/// The number of successes required during faults, or half of the total requirement if that is
/// less.
const OK_DURING_FAULTS: u64 = 10;
/// The number of successes that is always enough for one kind of operation, however often it was
/// invoked.
const OK_OF_KIND_MAX: u64 = 5;
/// One in this many invocations of each kind of operation must succeed, but at least one and at
/// most `OK_OF_KIND_MAX`.
const INVOKED_PER_OK: u64 = 10;
/// If fewer operations than this are planned during faults, their kinds are a matter of chance, so
/// successes anywhere in the main phase count.
const PLANNED_INSIDE_MIN: u64 = 20;
/// The minimum length of a period in which faults leave a majority, for successes to be required in
/// it. A shorter period ends before a cluster can replace its leader.
const INSIDE_MIN_NS: u64 = 1_000_000_000;

/// The minimum number of invocations of one kind of operation, within one period in which faults
/// leave a majority, for the check to report that none of them succeeded.
const WINDOW_INVOKED_MIN: u64 = 20;

/// A workload of a mix that had no success is reported only if at least this many were expected.
/// The workload of each request is chosen randomly, independently of the cluster's state, so the
/// probability of a false alarm is e⁻²⁰, or about 2 in a billion.
const EXPECTED_MIN: u64 = 20;

/// The period in which operations must succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
enum RequiredPeriod {
    /// The entire main phase, because no fault was confirmed.
    Anywhere,
    /// The windows in which faults left a majority.
    Inside(Vec<IntervalNs>),
    /// The time after the first outage was healed.
    After(u64),
}

/// Returns the time at which the first confirmed fault was healed.
fn first_heal(records: &[FaultReport]) -> Option<u64> {
    confirmed(records).map(|(_, (_, to))| to).min()
}

/// Returns true if the scenario expects that no node serves clients for some time. Such a scenario
/// tests a system for which a majority is not enough.
fn expects_outage(plan: &Plan) -> bool {
    let scripts = plan.scenario.iter().map(|scenario| &scenario.script);
    let mut steps = scripts.flat_map(|script| &script.steps);
    steps.any(|step| match step {
        Step::Expect {
            that: Condition::NoOk(nodes),
            ..
        } => nodes.is_all(),
        _ => false,
    })
}

impl RequiredPeriod {
    /// Derives the period from the faults. Windows are clipped at `stopped`, when the clients
    /// stopped.
    fn of(records: &[FaultReport], cluster: &Topology, stopped: Time) -> Self {
        let Some(first_heal) = first_heal(records) else {
            return RequiredPeriod::Anywhere;
        };
        let windows = windows(records, cluster).into_iter();
        let windows = windows.map(|(from, to)| (from, to.min(stopped.0)));
        let lasts = |(from, to): &IntervalNs| to.saturating_sub(*from) >= INSIDE_MIN_NS;
        let windows: Vec<IntervalNs> = windows.filter(lasts).collect();
        if windows.is_empty() {
            RequiredPeriod::After(first_heal)
        } else {
            RequiredPeriod::Inside(windows)
        }
    }

    /// Returns the period in which each kind of operation must succeed, given the planned `rate`.
    fn kind_period(&self, rate: u32) -> RequiredPeriod {
        let RequiredPeriod::Inside(windows) = self else {
            return self.clone();
        };
        let length_ns: u64 = windows.iter().map(|(from, to)| to - from).sum();
        let planned = length_ns.saturating_mul(u64::from(rate)) / 1_000_000_000;
        if planned < PLANNED_INSIDE_MIN {
            RequiredPeriod::Anywhere
        } else {
            self.clone()
        }
    }

    /// Returns each window that is at least as long as `election`. These are also checked
    /// individually, because a cluster that tolerates the fault must become available within one
    /// election.
    fn long_windows(&self, election: Duration) -> impl Iterator<Item = RequiredPeriod> {
        let windows = match self {
            RequiredPeriod::Inside(windows) => windows.as_slice(),
            RequiredPeriod::Anywhere | RequiredPeriod::After(_) => &[],
        };
        let is_long = move |(from, to): &&IntervalNs| u128::from(to - from) >= election.as_nanos();
        let long = windows.iter().filter(is_long);
        long.map(|window| RequiredPeriod::Inside(vec![*window]))
    }

    /// Returns true if `request` lies entirely within the period. A request that only overlaps a
    /// fault may have taken effect outside it.
    fn contains(&self, request: &TimedRequest) -> bool {
        let TimedRequest { from, to, .. } = *request;
        match self {
            RequiredPeriod::Anywhere => true,
            RequiredPeriod::Inside(windows) => {
                let mut windows = windows.iter();
                windows.any(|(invoked, healed)| *invoked <= from && to <= *healed)
            }
            RequiredPeriod::After(healed) => *healed <= from,
        }
    }

    /// Returns the period together with the faults that define it.
    fn describe(&self, records: &[FaultReport]) -> Period {
        let faults = |is_relevant: &dyn Fn(IntervalNs) -> bool| {
            let relevant = confirmed(records).filter(|(_, active)| is_relevant(*active));
            relevant.map(|(record, _)| record.into()).collect()
        };
        match self {
            RequiredPeriod::Anywhere => Period::MainPhase,
            RequiredPeriod::Inside(windows) => Period::DuringFaults {
                faults: faults(&|(from, to)| {
                    let mut windows = windows.iter();
                    windows.any(|window| from < window.1 && window.0 < to)
                }),
            },
            RequiredPeriod::After(healed) => Period::AfterOutage {
                faults: faults(&|(_, to)| to == *healed),
            },
        }
    }
}

/// Returns the number of successes required in a main phase of `main_s` seconds with the planned
/// `rate`, in which `invoked` operations were invoked.
fn required_successes(main_s: u64, rate: u32, invoked: u64) -> u64 {
    let planned = match main_s.saturating_mul(u64::from(rate)) {
        few @ ..PLANNED_FEW => few.min(invoked),
        planned => planned,
    };
    let enough = (OK_PER_SECOND * main_s).max(OK_MIN);
    enough.min(planned / PLANNED_PER_OK).max(OK_OF_FEW_MIN)
}

/// The number of invocations and of successes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct RequestCount {
    invoked: u64,
    ok: u64,
}

impl RequestCount {
    fn record(&mut self, is_ok: bool) {
        self.invoked += 1;
        self.ok += u64::from(is_ok);
    }

    fn is_enough(self) -> bool {
        self.ok >= (self.invoked / INVOKED_PER_OK).clamp(1, OK_OF_KIND_MAX)
    }

    fn shortfall(self, kind: Kind, workload: Option<&'static str>) -> Shortfall {
        Shortfall {
            kind,
            workload,
            invoked: self.invoked,
            ok: self.ok,
        }
    }
}

/// Returns the kinds of operation with too few successes.
fn starved_kinds(served: &BTreeMap<Kind, RequestCount>) -> Vec<Shortfall> {
    let starved = served.iter().filter(|(_, count)| !count.is_enough());
    starved
        .map(|(kind, count)| count.shortfall(*kind, None))
        .collect()
}

/// The counts of a mix, by workload and kind of operation.
type PartCounts = BTreeMap<(&'static str, Kind), RequestCount>;

/// Returns the workloads of a mix that had no success although chance cannot explain it.
fn starved_workloads(parts: &PartCounts) -> Vec<Shortfall> {
    let is_unserved = |((_, kind), part): &(&(&str, Kind), &RequestCount)| {
        let of_kind = parts.iter().filter(|((_, other), _)| other == kind);
        let (invoked, ok) = of_kind.fold((0, 0), |(invoked, ok), (_, served)| {
            (invoked + served.invoked, ok + served.ok)
        });
        part.ok == 0 && part.invoked * ok >= EXPECTED_MIN * invoked
    };
    let unserved = parts.iter().filter(is_unserved);
    unserved
        .map(|((name, kind), count)| count.shortfall(*kind, Some(name)))
        .collect()
}

/// The state of the `operations` check during one pass over the history.
pub(in crate::checks) struct ServiceCoverage<'a> {
    evidence: &'a Evidence,
    period: RequiredPeriod,
    /// The periods in which a confirmed fault was active.
    faults: Vec<IntervalNs>,
    /// The period in which every kind of operation must succeed.
    kind_period: RequiredPeriod,
    /// The counts within `kind_period`.
    served: BTreeMap<Kind, RequestCount>,
    parts: PartCounts,
    /// Each period with a majority that is long enough for an election, with its own counts.
    window_counts: Vec<(RequiredPeriod, BTreeMap<Kind, RequestCount>)>,
    /// The number of operations invoked in the main phase.
    invoked: u64,
    /// The number of operations invoked in the main phase that succeeded.
    ok: u64,
    /// The number of successes while a confirmed fault was active.
    during: u64,
    /// The number of successes after the first outage.
    after: u64,
}

impl<'a> ServiceCoverage<'a> {
    pub(super) fn new(evidence: &'a Evidence, kinds: &BTreeSet<Kind>) -> Self {
        let kinds = kinds.iter().map(|kind| (*kind, RequestCount::default()));
        let served: BTreeMap<Kind, RequestCount> = kinds.collect();
        let stopped = evidence.record.phases.stopped;
        let cluster = &evidence.plan.topology();
        let faults = &evidence.record.faults;
        let period = match first_heal(faults).filter(|_| expects_outage(&evidence.plan)) {
            Some(healed) => RequiredPeriod::After(healed),
            None => RequiredPeriod::of(faults, cluster, stopped),
        };
        let window_counts = period
            .long_windows(evidence.plan.election_timeout())
            .map(|period| (period, served.clone()));
        ServiceCoverage {
            evidence,
            window_counts: window_counts.collect(),
            kind_period: period.kind_period(evidence.plan.rate),
            period,
            faults: confirmed(faults).map(|(_, window)| window).collect(),
            served,
            parts: PartCounts::new(),
            invoked: 0,
            ok: 0,
            during: 0,
            after: 0,
        }
    }

    pub(in crate::checks) fn ok_during_faults(&self) -> u64 {
        self.during
    }

    /// Counts `request`. In a mix, `part` is the name of its workload.
    pub(super) fn record(&mut self, request: &TimedRequest, part: Option<&'static str>) {
        if !request.is_main {
            return;
        }
        self.invoked += 1;
        if let Some(part) = part.filter(|_| self.kind_period.contains(request)) {
            let served = self.parts.entry((part, request.kind)).or_default();
            served.record(request.is_ok || request.is_declined);
        }
        // A request that was rejected because of the object's state, such as a held lock, wrote
        // nothing, but it is not a failure of the node either.
        if request.is_declined {
            return;
        }
        count(&mut self.served, &self.kind_period, request);
        for (period, served) in &mut self.window_counts {
            count(served, period, request);
        }
        if request.is_ok {
            let is_active = |(from, to): &IntervalNs| (*from..=*to).contains(&request.to);
            let is_after =
                matches!(self.period, RequiredPeriod::After(healed) if request.to > healed);
            self.ok += 1;
            self.during += u64::from(self.faults.iter().any(is_active));
            self.after += u64::from(is_after);
        }
    }

    pub(in crate::checks) fn finding(&self) -> Finding {
        let at = &self.evidence.record.phases;
        let duration_s = at.healed.0.saturating_sub(at.main.0) / 1_000_000_000;
        let required = required_successes(duration_s, self.evidence.plan.rate, self.invoked);
        let required_under_faults = OK_DURING_FAULTS.min(required / 2);
        let (ok_during_faults, ok_after_outage) = match self.period {
            RequiredPeriod::Anywhere => (None, None),
            RequiredPeriod::Inside(_) => (Some(self.during), None),
            RequiredPeriod::After(_) => (None, Some(self.after)),
        };
        let ok_under_faults = ok_during_faults.or(ok_after_outage).unwrap_or(self.ok);
        let outcome = if self.ok < required {
            ServiceOutcome::TooFewSuccesses {
                required,
                duration_s,
            }
        } else if let Some((shortfalls, period)) = self.starvation() {
            let period = period.describe(&self.evidence.record.faults);
            ServiceOutcome::Starved { shortfalls, period }
        } else if ok_under_faults < required_under_faults {
            let required = required_under_faults;
            ServiceOutcome::TooFewUnderFaults { required }
        } else {
            ServiceOutcome::Sufficient
        };
        let validity = match outcome {
            ServiceOutcome::Sufficient => Validity::Valid,
            _ => Validity::Unknown,
        };
        let facts = Service {
            ok: self.ok,
            ok_during_faults,
            ok_after_outage,
            outcome,
        };
        let mut finding = Finding::new("operations", validity, &facts);
        let statistics = &mut finding.statistics;
        statistics.insert("ok".into(), json!(self.ok));
        statistics.insert("ok_during_faults".into(), json!(self.during));
        for (kind, count) in &self.served {
            let counts = json!({ "asked": count.invoked, "ok": count.ok });
            statistics.insert(format!("{kind}s"), counts);
        }
        finding
    }

    /// Returns the first period in which some operations had too few successes, with their counts.
    fn starvation(&self) -> Option<(Vec<Shortfall>, &RequiredPeriod)> {
        let overall = [starved_kinds(&self.served), starved_workloads(&self.parts)];
        match overall.into_iter().find(|starved| !starved.is_empty()) {
            Some(shortfalls) => Some((shortfalls, &self.kind_period)),
            None => starved_window(&self.window_counts).map(|(one, window)| (vec![one], window)),
        }
    }
}

/// Returns the first long window in which many operations of one kind were invoked and none
/// succeeded. Successes during other faults show nothing about this one.
fn starved_window(
    window_counts: &[(RequiredPeriod, BTreeMap<Kind, RequestCount>)],
) -> Option<(Shortfall, &RequiredPeriod)> {
    window_counts.iter().find_map(|(period, served)| {
        let mut served = served.iter();
        let (kind, count) =
            served.find(|(_, count)| count.ok == 0 && count.invoked >= WINDOW_INVOKED_MIN)?;
        Some((count.shortfall(*kind, None), period))
    })
}

/// Adds `request` to `served` if it lies within `period`.
fn count(
    served: &mut BTreeMap<Kind, RequestCount>,
    period: &RequiredPeriod,
    request: &TimedRequest,
) {
    if let Some(served) = served.get_mut(&request.kind)
        && period.contains(request)
    {
        served.record(request.is_ok);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{evidence, record};
    use super::*;
    use crate::plan::scenario;
    use crate::target::Targets;
    use std::path::Path;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn required_period_depends_on_the_majority() {
        let (one, all) = ("kill n1", "kill all");
        let period = |faults: &[(&str, IntervalNs)]| {
            let records = faults
                .iter()
                .map(|(fault, (from, to))| record(fault, (from * SECOND, to * SECOND)));
            RequiredPeriod::of(
                &records.collect::<Vec<_>>(),
                &Topology::uniform(5),
                Time(40 * SECOND),
            )
        };
        assert_eq!(period(&[]), RequiredPeriod::Anywhere);
        assert_eq!(
            period(&[(all, (10, 20))]),
            RequiredPeriod::After(20 * SECOND)
        );
        let rest = RequiredPeriod::Inside(vec![(20 * SECOND, 30 * SECOND)]);
        assert_eq!(period(&[(all, (10, 20)), (one, (12, 30))]), rest);
        let brief = [(all, (10, 20)), (one, (39, 50))];
        let after = RequiredPeriod::After(20 * SECOND);
        assert_eq!(period(&brief[..1]), after);
        assert_eq!(
            period(&brief),
            RequiredPeriod::Inside(vec![(39 * SECOND, 40 * SECOND)])
        );
        let short = [record("kill leader", (SECOND, SECOND + SECOND / 3))];
        let after = RequiredPeriod::After(SECOND + SECOND / 3);
        let actual = RequiredPeriod::of(&short, &Topology::uniform(5), Time(40 * SECOND));
        assert_eq!(actual, after, "the fault is too short for an election");
        let actual = RequiredPeriod::of(&short, &Topology::uniform(5), Time(SECOND));
        assert_eq!(actual, after, "the clients had already stopped");
    }

    #[test]
    fn expected_outage_moves_the_period_after_the_heal() {
        let period = |script: &str| {
            let mut evidence = evidence();
            let draft = scenario(Path::new(script)).unwrap();
            evidence.plan = draft.validate(&Targets::default(), || 7).unwrap();
            evidence.record.phases.stopped = Time(40 * SECOND);
            evidence.record.faults = vec![record("pause n3", (10 * SECOND, 20 * SECOND))];
            ServiceCoverage::new(&evidence, &BTreeSet::new()).period
        };
        let outage = period("s24-full-sync-outage");
        assert_eq!(outage, RequiredPeriod::After(20 * SECOND));
        // This scenario expects no successes at the minority only, so the majority must serve.
        let inside = RequiredPeriod::Inside(vec![(10 * SECOND, 20 * SECOND)]);
        assert_eq!(period("s11-minority-leader"), inside);
    }

    #[test]
    fn low_rates_require_fewer_successes() {
        let actual = [(30, 200), (4, 200), (8, 3), (60, 3), (600, 1), (3, 1)];
        let all_begun = actual.map(|(main_s, rate)| required_successes(main_s, rate, 6000));
        assert_eq!(all_begun, [60, 20, 6, 45, 150, 5]);
        let few_begun = actual.map(|(main_s, rate)| required_successes(main_s, rate, 12));
        assert_eq!(
            few_begun,
            [60, 20, 5, 45, 150, 5],
            "small plans use the invoked count"
        );
        let inside = RequiredPeriod::Inside(vec![(0, 5 * SECOND), (9 * SECOND, 10 * SECOND)]);
        assert_eq!(
            inside.kind_period(3),
            RequiredPeriod::Anywhere,
            "only 18 operations are planned in the windows"
        );
        assert_eq!(inside.kind_period(4), inside);
    }

    fn shortfall(kind: Kind, invoked: u64, ok: u64) -> Shortfall {
        RequestCount { invoked, ok }.shortfall(kind, None)
    }

    fn requests(kind: Kind, count: u64, ok: u64, (from, to): IntervalNs) -> Vec<TimedRequest> {
        let request = |number| TimedRequest {
            kind,
            from,
            to,
            is_ok: number < ok,
            is_declined: false,
            is_main: true,
        };
        (0..count).map(request).collect()
    }

    fn served(
        requests: &[TimedRequest],
        kinds: &BTreeSet<Kind>,
        period: &RequiredPeriod,
    ) -> BTreeMap<Kind, RequestCount> {
        let kinds = kinds.iter().map(|kind| (*kind, RequestCount::default()));
        let mut served = kinds.collect();
        for request in requests {
            count(&mut served, period, request);
        }
        served
    }

    #[test]
    fn each_long_window_needs_its_own_successes() {
        let kinds = BTreeSet::from([Kind::Read, Kind::Write]);
        let second = |at: u64| at * SECOND;
        let windows = [(1, 5), (7, 9), (12, 20)].map(|(from, to)| (second(from), second(to)));
        let period = RequiredPeriod::Inside(windows.to_vec());
        let actual = |ok: [u64; 3], count: u64| {
            let sent = windows.iter().zip(ok);
            let sent = sent.flat_map(|(window, ok)| requests(Kind::Write, count, ok, *window));
            let sent: Vec<TimedRequest> = sent.collect();
            let window_counts = period.long_windows(Duration::from_secs(3));
            let window_counts: Vec<_> = window_counts
                .map(|period| {
                    let served = served(&sent, &kinds, &period);
                    (period, served)
                })
                .collect();
            let (shortfall, period) = starved_window(&window_counts)?;
            Some((shortfall, period.clone()))
        };
        assert_eq!(actual([1, 0, 1], 50), None, "the second window is short");
        let third = RequiredPeriod::Inside(vec![windows[2]]);
        let starved = (shortfall(Kind::Write, 50, 0), third);
        assert_eq!(actual([9, 9, 0], 50), Some(starved));
        assert_eq!(actual([9, 9, 0], 5), None, "too few were invoked");
    }

    #[test]
    fn every_kind_must_succeed_within_a_fault() {
        let kinds = BTreeSet::from([Kind::Read, Kind::Write]);
        let period = RequiredPeriod::Inside(vec![(100, 200)]);
        let actual = |reads: u64, writes: Vec<TimedRequest>| {
            let mut all = requests(Kind::Read, 60, reads, (110, 120));
            all.extend(writes);
            starved_kinds(&served(&all, &kinds, &period))
        };
        let write = |count, ok, window| requests(Kind::Write, count, ok, window);
        assert_eq!(actual(60, write(60, 5, (130, 140))), []);
        assert_eq!(actual(60, write(7, 1, (130, 140))), [], "few were invoked");
        for (writes, invoked, ok) in [
            (write(60, 0, (130, 140)), 60, 0),
            (write(60, 4, (130, 140)), 60, 4),
            (write(60, 60, (90, 140)), 0, 0),
            (write(60, 60, (190, 210)), 0, 0),
        ] {
            assert_eq!(actual(60, writes), [shortfall(Kind::Write, invoked, ok)]);
        }
        let both = [Kind::Read, Kind::Write].map(|kind| shortfall(kind, 60, 0));
        assert_eq!(actual(0, write(60, 0, (130, 140))), both);
        let set = BTreeSet::from([Kind::Write]);
        let writes = served(&write(9, 9, (130, 140)), &set, &period);
        assert_eq!(starved_kinds(&writes), [], "this workload only writes");
    }
}
