//! Checks that clients were answered around the faults.
//!
//! The rounds of episodes record their own periods. A schedule or a scenario has one period for
//! each time in which faults left the cluster available, or else one from its first heal onward.

use super::majority::{IntervalNs, confirmed, windows};
use super::request::TimedRequest;
use super::tally::{Periods, SAMPLE, Tally};
use crate::clock::nanos;
use crate::evidence::Evidence;
use crate::facts::{Period, Service, ServiceOutcome, Shortfall};
use crate::plan::Plan;
use crate::span::Intervals;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::scenario::{Condition, Step};
use ordeal_workloads::Kind;
use serde_json::json;

/// The shortest period of a schedule in which a cluster can have replaced its leader.
const WINDOW_MIN_NS: u64 = 1_000_000_000;

/// The operations of a run's main phase, collected in one pass over the history.
pub(in crate::checks) struct ServiceCoverage<'a> {
    evidence: &'a Evidence,
    /// The kinds of operation that the workload keeps sending.
    pub(super) kinds: Vec<Kind>,
    main: Tally,
    pub(super) periods: Periods,
    /// The time of the first heal, if the faults were outages and so the only period follows it.
    outage_end: Option<u64>,
    /// The times at which a confirmed fault was active.
    faults: Intervals,
    ok: u64,
    ok_during_faults: u64,
}

/// Returns true if the scenario expects that no node serves clients for some time. Such a scenario
/// tests a system for which a majority is not enough.
fn expects_outage(plan: &Plan) -> bool {
    let mut steps = plan.scenario.iter().flat_map(|it| &it.script.steps);
    steps.any(
        |step| matches!(step, Step::Expect { that: Condition::NoOk(nodes), .. } if nodes.is_all()),
    )
}

/// Returns the periods of a schedule or a scenario, and the first heal if they follow an outage.
fn periods_of_schedule(evidence: &Evidence) -> (Vec<IntervalNs>, Option<u64>) {
    let (plan, record) = (&evidence.plan, &evidence.record);
    let mut periods = windows(&record.faults, &plan.topology());
    periods
        .iter_mut()
        .for_each(|it| it.1 = it.1.min(record.phases.stopped.0));
    periods.retain(|(from, to)| to.saturating_sub(*from) >= WINDOW_MIN_NS && !expects_outage(plan));
    match confirmed(&record.faults).map(|(_, (_, to))| to).min() {
        Some(healed) if periods.is_empty() => (vec![(healed, u64::MAX)], Some(healed)),
        _ => (periods, None),
    }
}

impl<'a> ServiceCoverage<'a> {
    pub(super) fn new(evidence: &'a Evidence, kinds: Vec<Kind>) -> Self {
        let rounds = evidence.record.episodes.iter().flat_map(|it| &it.rounds);
        let rounds = rounds.filter(|round| !round.faults.is_empty());
        let (periods, outage_end) = if evidence.plan.episodes.is_empty() {
            periods_of_schedule(evidence)
        } else {
            (rounds.map(|it| (it.start_ns, it.end_ns)).collect(), None)
        };
        let faults = Intervals::merged(confirmed(&evidence.record.faults).map(|it| it.1));
        ServiceCoverage {
            evidence,
            kinds,
            main: Tally::default(),
            periods: Periods::new(periods),
            outage_end,
            faults,
            ok: 0,
            ok_during_faults: 0,
        }
    }

    pub(in crate::checks) fn ok_during_faults(&self) -> u64 {
        self.ok_during_faults
    }

    /// Counts `request`. In a mix, `part` is the name of its workload.
    pub(super) fn record(&mut self, request: &TimedRequest, part: Option<&'static str>) {
        if !request.is_main {
            return;
        }
        self.main.add(request, part);
        self.periods.add(request, part);
        let is_during = self.faults.contains(request.to);
        self.ok += u64::from(request.is_ok);
        self.ok_during_faults += u64::from(request.is_ok && is_during);
    }

    pub(in crate::checks) fn finding(&self) -> Finding {
        let at = &self.evidence.record.phases;
        let around = Tally::sum(self.periods.0.iter().map(|(_, tally)| tally));
        let counts = |tally: &Tally| [Kind::Read, Kind::Write].map(|kind| tally.of(kind));
        // A slow client cannot be asked for a whole sample.
        let sent: u64 = counts(&self.main).iter().map(|it| it.invoked).sum();
        let required = SAMPLE.min(sent / 4).max(1);
        let outcome = match self.starvation(&around) {
            _ if self.ok < required => ServiceOutcome::TooFewSuccesses {
                required,
                duration_s: at.healed.0.saturating_sub(at.main.0) / 1_000_000_000,
            },
            Some((shortfalls, period)) => ServiceOutcome::Starved { shortfalls, period },
            None => ServiceOutcome::Sufficient,
        };
        let validity = match outcome {
            ServiceOutcome::Sufficient => Validity::Valid,
            _ => Validity::Unknown,
        };
        let has_windows = !self.periods.0.is_empty() && self.outage_end.is_none();
        let facts = Service {
            ok: self.ok,
            ok_during_faults: has_windows.then_some(self.ok_during_faults),
            ok_after_outage: self
                .outage_end
                .map(|_| counts(&around).iter().map(|it| it.ok).sum()),
            outcome,
        };
        let mut finding = Finding::new("operations", validity, &facts);
        let statistics = &mut finding.statistics;
        statistics.insert("ok".into(), json!(self.ok));
        statistics.insert("ok_during_faults".into(), json!(self.ok_during_faults));
        for kind in &self.kinds {
            let count = if self.periods.0.is_empty() {
                &self.main
            } else {
                &around
            }
            .of(*kind);
            statistics.insert(
                format!("{kind}s"),
                json!({ "asked": count.invoked, "ok": count.ok }),
            );
        }
        finding
    }

    /// Returns the operations that went unanswered where they had to be, and that period.
    fn starvation(&self, around: &Tally) -> Option<(Vec<Shortfall>, Period)> {
        let (plan, periods, kinds) = (&self.evidence.plan, &self.periods.0, &self.kinds);
        let in_main = [
            self.main.unanswered(kinds, 0),
            self.main.unanswered_workloads(),
        ];
        let mut candidates = Vec::new();
        // Episodes hold a fault until clients are answered. A schedule heals it on time, so an
        // outage that outlasts an election can be neither excused nor judged.
        if plan.episodes.is_empty() && !periods.is_empty() {
            let (all, is_silent) = (
                &periods[..],
                around.unanswered(kinds, 0).len() == kinds.len(),
            );
            candidates.push((
                around.unanswered(kinds, if is_silent { 0 } else { SAMPLE }),
                all,
            ));
            candidates.push((around.unanswered_workloads(), all));
            let is_long = |it: &&[(IntervalNs, Tally)]| {
                it[0].0.1 - it[0].0.0 >= nanos(plan.election_timeout())
            };
            let long = periods.chunks(1).filter(is_long);
            candidates.extend(long.map(|one| (one[0].1.unanswered(kinds, SAMPLE), one)));
        }
        candidates.extend(in_main.map(|shortfalls| (shortfalls, &[][..])));
        let (shortfalls, periods) = candidates.into_iter().find(|it| !it.0.is_empty())?;
        Some((shortfalls, self.describe(periods)))
    }

    /// Returns `periods` together with the faults that define them.
    fn describe(&self, periods: &[(IntervalNs, Tally)]) -> Period {
        let faults = |is_relevant: &dyn Fn(IntervalNs) -> bool| {
            let relevant = confirmed(&self.evidence.record.faults).filter(|it| is_relevant(it.1));
            relevant.map(|(record, _)| record.into()).collect()
        };
        match self.outage_end {
            _ if periods.is_empty() => Period::MainPhase,
            Some(healed) => Period::AfterOutage {
                faults: faults(&|(_, to)| to == healed),
            },
            None => Period::DuringFaults {
                faults: faults(&|(from, to)| {
                    periods.iter().any(|(it, _)| from < it.1 && it.0 < to)
                }),
            },
        }
    }
}
