//! Did clients really work while faults were in force? Enough of them, and with every kind of
//! operation that the workload has: who only reads tests no write. Of several workloads at once
//! each is asked for: who writes registers tests no lock.
//!
//! Inside a fault that leaves a majority the cluster is to go on, so that is where they must have
//! succeeded. An outage leaves nobody to serve them: it is judged by what works after it, and so is
//! a fault that is over before an election can be.

use super::majority::{ClusterShape, IntervalNs, proven, windows};
use super::request::TimedRequest;
use crate::evidence::Evidence;
use crate::plan::Plan;
use crate::run::unhealed::named;
use crate::verdict::new_finding;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::Time;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::injector::FaultRecord;
use ordeal_nemesis::scenario::Step;
use ordeal_workloads::Kind;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// So many successes a second of the main phase are enough, …
const OK_PER_SECOND: u64 = 2;
/// … but no fewer than this, however short the run, …
const OK_MIN: u64 = 20;
/// … and no more than one of so many that the plan asks for, …
const PLANNED_PER_OK: u64 = 4;
/// … or that were begun, where it asks for fewer than this: chance decides how many those are, and
/// whose worker waits in a fault begins none, …
const PLANNED_FEW: u64 = 100;
/// … of which fewer than this mean nothing, whatever was planned.
const OK_OF_FEW_MIN: u64 = 5;
/// So many successes while a fault was installed are enough, or half of all that are needed.
const OK_DURING_FAULTS: u64 = 10;
/// So many successes of a kind are enough, however many were asked for.
const OK_OF_KIND_MAX: u64 = 5;
/// Where few are asked for, one of so many is enough.
const ASKED_PER_OK: u64 = 10;
/// Where the plan asks for fewer operations than this inside faults, chance decides which kinds
/// they are: a success anywhere shows as much.
const PLANNED_INSIDE_MIN: u64 = 20;
/// Faults that leave a majority for less than this are over before a cluster that lost its leader
/// can have another.
const INSIDE_MIN_NS: u64 = 1_000_000_000;

/// Fewer requests of a kind than this in one such time may all have been unlucky.
const EACH_ASKED_MIN: u64 = 20;

/// Of several workloads at once, whose request comes next is drawn, whatever the cluster does. One
/// that was asked for as often as gives it so many successes, at the rate of all, has none of them
/// by chance in e⁻²⁰ of all runs, which is 2 of a billion.
const EXPECTED_MIN: u64 = 20;

/// When operations must have succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
enum RequiredPeriod {
    /// Anywhere in the main phase: no fault was proven.
    Anywhere,
    /// In these times, in which faults left a majority.
    Inside(Vec<IntervalNs>),
    /// After the first outage.
    After(u64),
}

/// When the first proven fault was healed.
fn first_heal(records: &[FaultRecord]) -> Option<u64> {
    proven(records).map(|(_, (_, to))| to).min()
}

/// Whether a script expects that nobody is served for a while: then it is about a system that does
/// not go on with a majority.
fn expects_outage(plan: &Plan) -> bool {
    let scripts = plan.scenario.iter().map(|scenario| &scenario.script);
    let mut steps = scripts.flat_map(|script| &script.steps);
    steps.any(|step| match step {
        Step::Expect { that, .. } => that.to_string() == "no ok",
        _ => false,
    })
}

impl RequiredPeriod {
    /// Clients are `stopped` at some time, and are served no more.
    fn of(records: &[FaultRecord], cluster: ClusterShape, stopped: Time) -> Self {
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

    /// Where each kind must have succeeded, with clients that ask at that rate.
    fn of_kinds(&self, rate: u32) -> RequiredPeriod {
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

    /// Each time of several that is long enough to be asked for alone: a cluster that goes on
    /// without some of its nodes does so within the time of an election.
    fn long_ones(&self, election: Duration) -> impl Iterator<Item = RequiredPeriod> {
        let windows = match self {
            RequiredPeriod::Inside(windows) => windows.as_slice(),
            RequiredPeriod::Anywhere | RequiredPeriod::After(_) => &[],
        };
        let is_long = move |(from, to): &&IntervalNs| u128::from(to - from) >= election.as_nanos();
        let long = windows.iter().filter(is_long);
        long.map(|window| RequiredPeriod::Inside(vec![*window]))
    }

    /// What is begun before a fault may have its effect behind it.
    fn has(&self, request: &TimedRequest) -> bool {
        let TimedRequest { from, to, .. } = *request;
        match self {
            RequiredPeriod::Anywhere => true,
            RequiredPeriod::Inside(windows) => {
                let mut windows = windows.iter();
                windows.any(|(begun, healed)| *begun <= from && to <= *healed)
            }
            RequiredPeriod::After(healed) => *healed <= from,
        }
    }

    /// Of which faults it is, in words.
    fn in_words(&self, records: &[FaultRecord]) -> String {
        let meets = |window: &IntervalNs, (from, to): IntervalNs| from < window.1 && window.0 < to;
        match self {
            RequiredPeriod::Anywhere => "in the main phase".to_owned(),
            RequiredPeriod::Inside(windows) => {
                let inside = proven(records)
                    .filter(|(_, its)| windows.iter().any(|window| meets(window, *its)))
                    .map(|(record, _)| record);
                let faults = named(inside).unwrap_or_default();
                format!("inside faults that leave a majority: {faults}")
            }
            RequiredPeriod::After(healed) => {
                let first = proven(records).filter(|(_, (_, to))| to == healed);
                let faults = named(first.map(|(record, _)| record)).unwrap_or_default();
                format!("after {faults}")
            }
        }
    }
}

/// How many operations must have succeeded in a main phase of such a length and rate, in which so
/// many were begun.
fn needed(main_s: u64, rate: u32, begun: u64) -> u64 {
    let planned = match main_s.saturating_mul(u64::from(rate)) {
        few @ ..PLANNED_FEW => few.min(begun),
        planned => planned,
    };
    let enough = (OK_PER_SECOND * main_s).max(OK_MIN);
    enough.min(planned / PLANNED_PER_OK).max(OK_OF_FEW_MIN)
}

/// How many requests were invoked, and how many of them succeeded.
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
        self.ok >= (self.invoked / ASKED_PER_OK).clamp(1, OK_OF_KIND_MAX)
    }
}

/// The kinds of which too few succeeded, in words: `no write of 640`.
fn lacking(served: &BTreeMap<Kind, RequestCount>) -> Option<String> {
    let lacking = served.iter().filter(|(_, served)| !served.is_enough());
    let words: Vec<String> = lacking
        .map(|(kind, RequestCount { invoked, ok })| match (ok, invoked) {
            (0, 0) => format!("no {kind} was even asked for"),
            (0, _) => format!("no {kind} of {invoked} succeeded"),
            _ => format!("only {ok} of {invoked} {kind}s succeeded"),
        })
        .collect();
    (!words.is_empty()).then(|| words.join(" and "))
}

/// The same of each workload of several.
type PartCounts = BTreeMap<(&'static str, Kind), RequestCount>;

/// The workloads of which nothing succeeded, and that is no chance, in words.
fn unserved_parts(parts: &PartCounts) -> Option<String> {
    let is_unserved = |((_, kind), part): &(&(&str, Kind), &RequestCount)| {
        let of_kind = parts.iter().filter(|((_, other), _)| other == kind);
        let (invoked, ok) = of_kind.fold((0, 0), |(invoked, ok), (_, served)| {
            (invoked + served.invoked, ok + served.ok)
        });
        part.ok == 0 && part.invoked * ok >= EXPECTED_MIN * invoked
    };
    let unserved = parts.iter().filter(is_unserved);
    let words: Vec<String> = unserved
        .map(|((name, kind), part)| format!("no {kind} of {} in {name} succeeded", part.invoked))
        .collect();
    (!words.is_empty()).then(|| words.join(" and "))
}

/// What clients did, counted while their history is read.
pub(super) struct ServiceCoverage<'a> {
    evidence: &'a Evidence,
    period: RequiredPeriod,
    /// When a proven fault was in force.
    faults: Vec<IntervalNs>,
    /// Where successes of every kind are wanted, …
    of_kinds: RequiredPeriod,
    /// … and how many there were.
    served: BTreeMap<Kind, RequestCount>,
    parts: PartCounts,
    /// The same for each long time among several.
    each: Vec<(RequiredPeriod, BTreeMap<Kind, RequestCount>)>,
    /// What was begun in the main phase, …
    begun: u64,
    /// … what succeeded, …
    ok: u64,
    /// … while a proven fault was in force, …
    during: u64,
    /// … and after the first outage.
    after: u64,
}

impl<'a> ServiceCoverage<'a> {
    pub(super) fn new(evidence: &'a Evidence, kinds: &BTreeSet<Kind>) -> Self {
        let kinds = kinds.iter().map(|kind| (*kind, RequestCount::default()));
        let served: BTreeMap<Kind, RequestCount> = kinds.collect();
        let stopped = evidence.record.phases.stopped;
        let cluster = ClusterShape {
            nodes: evidence.plan.nodes,
            primary: evidence.plan.only_primary(),
        };
        let faults = &evidence.record.faults;
        let period = match first_heal(faults).filter(|_| expects_outage(&evidence.plan)) {
            Some(healed) => RequiredPeriod::After(healed),
            None => RequiredPeriod::of(faults, cluster, stopped),
        };
        let each = period
            .long_ones(evidence.plan.elects_within())
            .map(|period| (period, served.clone()));
        ServiceCoverage {
            evidence,
            each: each.collect(),
            of_kinds: period.of_kinds(evidence.plan.rate),
            period,
            faults: proven(faults).map(|(_, its)| its).collect(),
            served,
            parts: PartCounts::new(),
            begun: 0,
            ok: 0,
            during: 0,
            after: 0,
        }
    }

    pub(super) fn ok_during_faults(&self) -> u64 {
        self.during
    }

    /// Takes note of a request, and of whose it is where several workloads are at work at once.
    pub(super) fn see(&mut self, request: &TimedRequest, part: Option<&'static str>) {
        if !request.is_main {
            return;
        }
        self.begun += 1;
        if let Some(part) = part.filter(|_| self.of_kinds.has(request)) {
            let served = self.parts.entry((part, request.kind)).or_default();
            served.record(request.is_ok || request.is_declined);
        }
        // Nothing was written then, and the node did not fail to.
        if request.is_declined {
            return;
        }
        count(&mut self.served, &self.of_kinds, request);
        for (period, served) in &mut self.each {
            count(served, period, request);
        }
        if request.is_ok {
            let in_force = |(from, to): &IntervalNs| (*from..=*to).contains(&request.to);
            let is_after =
                matches!(self.period, RequiredPeriod::After(healed) if request.to > healed);
            self.ok += 1;
            self.during += u64::from(self.faults.iter().any(in_force));
            self.after += u64::from(is_after);
        }
    }

    pub(super) fn finding(self) -> Finding {
        let (evidence, served) = (self.evidence, &self.served);
        let (ok, during, after) = (self.ok, self.during, self.after);
        let at = &evidence.record.phases;
        let main_s = at.healed.0.saturating_sub(at.main.0) / 1_000_000_000;
        let needed = needed(main_s, evidence.plan.rate, self.begun);
        let needed_during = OK_DURING_FAULTS.min(needed / 2);
        let (tested, summary) = match &self.period {
            RequiredPeriod::Anywhere => (ok, format!("{ok} operations succeeded")),
            RequiredPeriod::Inside(_) => (
                during,
                format!("{ok} operations succeeded, {during} of them under faults"),
            ),
            RequiredPeriod::After(_) => (
                after,
                format!("{ok} operations succeeded, {after} of them after an outage"),
            ),
        };
        let (validity, summary) = if ok < needed {
            let summary =
                format!("only {ok} operations succeeded in {main_s} s: {needed} are needed");
            (Validity::Unknown, summary)
        } else if let Some(lacking) = lacking(served).or_else(|| unserved_parts(&self.parts)) {
            let period = self.of_kinds.in_words(&evidence.record.faults);
            (
                Validity::Unknown,
                format!("{summary}, but {lacking} {period}"),
            )
        } else if let Some((unserved, period)) = unserved(&self.each) {
            let period = period.in_words(&evidence.record.faults);
            let summary = format!("{summary}, but {unserved} succeeded {period}");
            (Validity::Unknown, summary)
        } else if tested < needed_during {
            let summary = format!("{summary}: {needed_during} are needed");
            (Validity::Unknown, summary)
        } else {
            (Validity::Valid, summary)
        };
        let by_kind = served.iter().map(|(kind, RequestCount { invoked, ok })| {
            let counts = json!({ "asked": invoked, "ok": ok });
            (format!("{kind}s"), counts)
        });
        let statistics = [("ok", json!(ok)), ("ok_during_faults", json!(during))];
        let mut finding = new_finding("operations", validity, summary, statistics);
        finding.statistics.extend(by_kind);
        finding
    }
}

/// The first long time in which none of many requests of a kind succeeded: successes inside other
/// faults say nothing of this one.
fn unserved(
    each: &[(RequiredPeriod, BTreeMap<Kind, RequestCount>)],
) -> Option<(String, &RequiredPeriod)> {
    each.iter().find_map(|(period, served)| {
        let mut served = served.iter();
        let (kind, RequestCount { invoked, .. }) =
            served.find(|(_, served)| served.ok == 0 && served.invoked >= EACH_ASKED_MIN)?;
        Some((format!("no {kind} of {invoked}"), period))
    })
}

/// Counts a request of the main phase, if it was in that period.
fn count(
    served: &mut BTreeMap<Kind, RequestCount>,
    period: &RequiredPeriod,
    request: &TimedRequest,
) {
    if let Some(served) = served.get_mut(&request.kind)
        && period.has(request)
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
    const FIVE: ClusterShape = ClusterShape {
        nodes: 5,
        primary: None,
    };

    #[test]
    fn a_fault_that_leaves_a_majority_is_judged_inside_and_an_outage_by_what_comes_after() {
        let (one, all) = ("kill n1", "kill all");
        let period = |faults: &[(&str, IntervalNs)]| {
            let records = faults
                .iter()
                .map(|(fault, (from, to))| record(fault, (from * SECOND, to * SECOND)));
            RequiredPeriod::of(&records.collect::<Vec<_>>(), FIVE, Time(40 * SECOND))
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
        let told = RequiredPeriod::of(&short, FIVE, Time(40 * SECOND));
        assert_eq!(told, after, "no election is that fast");
        let told = RequiredPeriod::of(&short, FIVE, Time(SECOND));
        assert_eq!(told, after, "clients had stopped");
    }

    #[test]
    fn where_a_script_expects_that_nobody_is_served_a_majority_need_not_serve() {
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
        // There a minority serves nobody, and the others go on.
        let inside = RequiredPeriod::Inside(vec![(10 * SECOND, 20 * SECOND)]);
        assert_eq!(period("s11-minority-leader"), inside);
    }

    #[test]
    fn who_asks_for_little_needs_little() {
        let told = [(30, 200), (4, 200), (8, 3), (60, 3), (600, 1), (3, 1)];
        let all_begun = told.map(|(main_s, rate)| needed(main_s, rate, 6000));
        assert_eq!(all_begun, [60, 20, 6, 45, 150, 5]);
        let few_begun = told.map(|(main_s, rate)| needed(main_s, rate, 12));
        assert_eq!(few_begun, [60, 20, 5, 45, 150, 5], "few were planned");
        let inside = RequiredPeriod::Inside(vec![(0, 5 * SECOND), (9 * SECOND, 10 * SECOND)]);
        assert_eq!(
            inside.of_kinds(3),
            RequiredPeriod::Anywhere,
            "18 are planned"
        );
        assert_eq!(inside.of_kinds(4), inside);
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
    fn successes_inside_one_fault_do_not_stand_for_another() {
        let kinds = BTreeSet::from([Kind::Read, Kind::Write]);
        let second = |at: u64| at * SECOND;
        let windows = [(1, 5), (7, 9), (12, 20)].map(|(from, to)| (second(from), second(to)));
        let period = RequiredPeriod::Inside(windows.to_vec());
        let told = |ok: [u64; 3], count: u64| {
            let asked = windows.iter().zip(ok);
            let asked = asked.flat_map(|(window, ok)| requests(Kind::Write, count, ok, *window));
            let asked: Vec<TimedRequest> = asked.collect();
            let each = period.long_ones(Duration::from_secs(3));
            let each: Vec<_> = each
                .map(|period| {
                    let served = served(&asked, &kinds, &period);
                    (period, served)
                })
                .collect();
            unserved(&each).map(|(words, period)| {
                let period = format!("{period:?}");
                (words, period.contains("12000000000"))
            })
        };
        assert_eq!(told([1, 0, 1], 50), None, "the second one is short");
        assert_eq!(told([9, 9, 0], 50), Some(("no write of 50".into(), true)));
        assert_eq!(told([9, 9, 0], 5), None, "few were asked for");
    }

    #[test]
    fn every_kind_must_have_succeeded_from_beginning_to_end_inside_a_fault() {
        let kinds = BTreeSet::from([Kind::Read, Kind::Write]);
        let period = RequiredPeriod::Inside(vec![(100, 200)]);
        let told = |reads: u64, writes: Vec<TimedRequest>| {
            let mut all = requests(Kind::Read, 60, reads, (110, 120));
            all.extend(writes);
            lacking(&served(&all, &kinds, &period))
        };
        let write = |count, ok, window| requests(Kind::Write, count, ok, window);
        assert_eq!(told(60, write(60, 5, (130, 140))), None);
        assert_eq!(
            told(60, write(7, 1, (130, 140))),
            None,
            "few were asked for"
        );
        for (writes, words) in [
            (write(60, 0, (130, 140)), "no write of 60 succeeded"),
            (write(60, 4, (130, 140)), "only 4 of 60 writes succeeded"),
            (write(60, 60, (90, 140)), "no write was even asked for"),
            (write(60, 60, (190, 210)), "no write was even asked for"),
        ] {
            assert_eq!(told(60, writes).as_deref(), Some(words));
        }
        let both = told(0, write(60, 0, (130, 140)));
        let words = "no read of 60 succeeded and no write of 60 succeeded";
        assert_eq!(both.as_deref(), Some(words));
        let set = BTreeSet::from([Kind::Write]);
        let writes = served(&write(9, 9, (130, 140)), &set, &period);
        assert_eq!(lacking(&writes), None, "a set is not read all the while");
    }
}
