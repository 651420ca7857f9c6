//! The `operations` check: clients must have been answered often enough, also during faults.
//!
//! Answers are needed in the main phase as a whole, and in its *periods*: the times in which faults
//! were active but left the cluster able to serve. If the faults never did, the only period follows
//! the first heal. A *shortfall* is a kind of operation that needed an answer and got none.

use super::majority::{IntervalNs, confirmed};
use super::rounds;
use super::rule::{Round, Series, lacking};
use super::service::ServiceCoverage;
use super::tally::{SAMPLE, Tally};
use crate::finding::check::Check;
use crate::finding::facts::{Period, Service, ServiceOutcome, Shortfall};
use crate::plan::Pacing;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_workloads::Kind;
use serde_json::json;

/// Returns the `operations` finding.
pub(super) fn finding(service: &ServiceCoverage<'_>) -> Finding {
    let phases = &service.evidence.record.phases;
    // The operations of all periods together.
    let around = service.around();
    let counts = |tally: &Tally| [Kind::Read, Kind::Write].map(|kind| tally.of(kind));

    // A run needs `SAMPLE` successes. A slow client may not even send that many operations, so a
    // quarter of those sent is enough, but never less than a quarter of `SAMPLE`.
    let sent: u64 = counts(&service.main)
        .iter()
        .map(|count| count.invoked)
        .sum();
    let required = (sent / 4).clamp(SAMPLE / 4, SAMPLE);
    let outcome = match first_shortfalls(service) {
        _ if service.ok < required => ServiceOutcome::TooFewSuccesses {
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

    let has_windows = !service.periods.0.is_empty() && service.outage_end.is_none();
    let facts = Service {
        ok: service.ok,
        ok_during_faults: has_windows.then_some(service.ok_during_faults),
        ok_after_outage: service
            .outage_end
            .map(|_| counts(&around).iter().map(|count| count.ok).sum()),
        outcome,
    };

    let mut finding = Check::Operations.finding(validity, &facts);
    let statistics = &mut finding.statistics;
    statistics.insert("ok".into(), json!(service.ok));
    statistics.insert("ok_during_faults".into(), json!(service.ok_during_faults));
    for count in service.kinds.iter().map(|kind| around.of(*kind)) {
        let counts = json!({ "asked": count.invoked, "ok": count.ok });
        statistics.insert(format!("{}s", count.kind), counts);
    }
    finding
}

/// Returns the kinds of operation that needed an answer and got none, and the period in which
/// that happened.
fn first_shortfalls(service: &ServiceCoverage<'_>) -> Option<(Vec<Shortfall>, Period)> {
    let all_periods = Vec::from_iter(service.periods.0.iter().map(|(period, _)| *period));
    let class_shortfalls = starved(&rounds::classes(service))
        .map(|(_, shortfalls)| shortfalls)
        .unwrap_or_default();
    // The first single period that lasted an election timeout, and lacked answers.
    let held =
        starved(&rounds::held(service)).map(|(period, shortfalls)| (vec![period], shortfalls));

    // Pairs of periods and their shortfalls, in order of precedence. An empty list of periods
    // means the whole main phase.
    let candidates = [
        (all_periods.clone(), class_shortfalls),
        (all_periods, service.around().unanswered_workloads()),
        held.unwrap_or_default(),
        (Vec::new(), service.main.unanswered(&service.kinds)),
        (Vec::new(), service.main.unanswered_workloads()),
    ];

    // The `episodes` check covers the rounds of episodes, which leaves only the main phase.
    let records_rounds = service.evidence.plan.faults.pacing() == Pacing::Rounds;
    let mut candidates = candidates
        .into_iter()
        .filter(|(periods, _)| !records_rounds || periods.is_empty());
    let (periods, shortfalls) = candidates.find(|(_, shortfalls)| !shortfalls.is_empty())?;

    // Name the faults under which, or after which, the answers were missing.
    let faults = |is_relevant: &dyn Fn(IntervalNs) -> bool| {
        let relevant =
            confirmed(&service.evidence.record.faults).filter(|(_, window)| is_relevant(*window));
        relevant.map(|(record, _)| record.into()).collect()
    };
    let overlaps_period =
        |(from, to): IntervalNs| periods.iter().any(|&(start, end)| from < end && start < to);
    let period = match service.outage_end {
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

/// Returns the subject and the shortfalls of the first series of rounds that misses its coverage
/// only for lack of answers: it has a round whose faults were confirmed, but none that counts.
fn starved<T: Copy>(all: &[Series<'_, T>]) -> Option<(T, Vec<Shortfall>)> {
    lacking(all, Round::counts).find_map(|series| {
        let round = series.rounds.iter().find(|round| round.is_confirmed())?;
        Some((series.subject, round.unanswered.clone()))
    })
}
