//! Counts the operations of the main phase, and checks that clients were answered.

use super::majority::{IntervalNs, confirmed, periods};
use super::request::TimedRequest;
use super::rule::{Round, Series, lacking};
use super::tally::{Periods, SAMPLE, Tally};
use crate::config::span::Intervals;
use crate::evidence::Evidence;
use crate::finding::check::Check;
use crate::finding::facts::{Period, Service, ServiceOutcome, Shortfall};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_workloads::Kind;
use serde_json::json;

/// The operations of a run's main phase, collected in one pass over the history.
pub(in crate::checks) struct ServiceCoverage<'a> {
    pub(super) evidence: &'a Evidence,
    /// The kinds of operation that the workload keeps sending.
    pub(super) kinds: Vec<Kind>,
    main: Tally,
    /// The periods in which rounds need their answers.
    pub(super) periods: Periods,
    /// The time of the first heal, if the faults were outages and so the only period follows it.
    outage_end: Option<u64>,
    /// The times at which a confirmed fault was active.
    faults: Intervals,
    pub(super) ok: u64,
    pub(in crate::checks) ok_during_faults: u64,
}

impl<'a> ServiceCoverage<'a> {
    pub(super) fn new(evidence: &'a Evidence, mut kinds: Vec<Kind>) -> Self {
        if !evidence.plan.capabilities().has_history {
            kinds.clear();
        }
        let (periods, outage_end) = periods(evidence);
        ServiceCoverage {
            evidence,
            kinds,
            main: Tally::default(),
            periods: Periods::new(periods),
            outage_end,
            faults: Intervals::merged(confirmed(&evidence.record.faults).map(|(_, window)| window)),
            ok: 0,
            ok_during_faults: 0,
        }
    }

    /// Counts `request`. In a mix, `part` is the name of its workload.
    pub(super) fn record(&mut self, request: &TimedRequest, part: Option<&'static str>) {
        if !request.is_main {
            return;
        }
        self.main.add(request, part);
        self.periods.add(request, part);
        if request.is_ok {
            self.ok += 1;
            if self.faults.contains(request.to) {
                self.ok_during_faults += 1;
            }
        }
    }

    /// Returns the operations of all periods, or of the main phase if there is none.
    pub(super) fn around(&self) -> Tally {
        match &self.periods.0[..] {
            [] => self.main.clone(),
            all => Tally::sum(all.iter().map(|(_, tally)| tally)),
        }
    }

    /// Returns the `operations` finding.
    pub(in crate::checks) fn finding(&self) -> Finding {
        let phases = &self.evidence.record.phases;
        let around = self.around();
        let counts = |tally: &Tally| [Kind::Read, Kind::Write].map(|kind| tally.of(kind));
        // A slow client cannot be asked for a whole sample.
        let sent: u64 = counts(&self.main).iter().map(|count| count.invoked).sum();
        let required = (sent / 4).clamp(SAMPLE / 4, SAMPLE);
        let outcome = match self.starvation() {
            _ if self.ok < required => ServiceOutcome::TooFewSuccesses {
                required,
                duration_s: phases.healed.0.saturating_sub(phases.main.0) / 1_000_000_000,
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
                .map(|_| counts(&around).iter().map(|count| count.ok).sum()),
            outcome,
        };
        let mut finding = Check::Operations.finding(validity, &facts);
        let statistics = &mut finding.statistics;
        statistics.insert("ok".into(), json!(self.ok));
        statistics.insert("ok_during_faults".into(), json!(self.ok_during_faults));
        for count in self.kinds.iter().map(|kind| around.of(*kind)) {
            let counts = json!({ "asked": count.invoked, "ok": count.ok });
            statistics.insert(format!("{}s", count.kind), counts);
        }
        finding
    }

    /// Returns the kinds of operation that needed an answer and got none, and the period in which
    /// that happened.
    fn starvation(&self) -> Option<(Vec<Shortfall>, Period)> {
        let all_periods = Vec::from_iter(self.periods.0.iter().map(|(period, _)| *period));
        let class_shortfalls = starved(&self.classes())
            .map(|(_, shortfalls)| shortfalls)
            .unwrap_or_default();
        let held = starved(&self.held()).map(|(period, shortfalls)| (vec![period], shortfalls));
        // Pairs of periods and their shortfalls, in order of precedence. An empty list of periods
        // stands for the whole main phase.
        let candidates = [
            (all_periods.clone(), class_shortfalls),
            (all_periods, self.around().unanswered_workloads()),
            held.unwrap_or_default(),
            (Vec::new(), self.main.unanswered(&self.kinds)),
            (Vec::new(), self.main.unanswered_workloads()),
        ];
        // The `episodes` check judges the rounds of episodes, which leaves only the main phase.
        let records_rounds = self.evidence.plan.faults.policy().records_rounds;
        let mut candidates = candidates
            .into_iter()
            .filter(|(periods, _)| !records_rounds || periods.is_empty());
        let (periods, shortfalls) = candidates.find(|(_, shortfalls)| !shortfalls.is_empty())?;
        let faults = |is_relevant: &dyn Fn(IntervalNs) -> bool| {
            let relevant =
                confirmed(&self.evidence.record.faults).filter(|(_, window)| is_relevant(*window));
            relevant.map(|(record, _)| record.into()).collect()
        };
        let overlaps_period =
            |(from, to): IntervalNs| periods.iter().any(|&(start, end)| from < end && start < to);
        let period = match self.outage_end {
            _ if periods.is_empty() => Period::MainPhase,
            Some(healed) => Period::AfterOutage {
                faults: faults(&|(_, to)| to == healed),
            },
            None => Period::DuringFaults {
                faults: faults(&overlaps_period),
            },
        };
        Some((shortfalls, period))
    }
}

/// Returns the subject and the shortfalls of a series that is uncovered only for lack of answers.
fn starved<T: Copy>(all: &[Series<'_, T>]) -> Option<(T, Vec<Shortfall>)> {
    lacking(all, Round::counts).find_map(|series| {
        let round = series.rounds.iter().find(|round| round.is_confirmed())?;
        Some((series.subject, round.unanswered.clone()))
    })
}
