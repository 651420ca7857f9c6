//! The `operations` check: clients must have been answered often enough, also during faults.
//!
//! Example: the leader of three nodes is down for 10 s, and no write succeeds in that time. The
//! history has no violation, but it does not show how the system behaves after a failover.
//!
//! Answers are needed in the main phase as a whole, and in its *periods*: the times in which faults
//! were active but left the cluster able to serve. If the faults never did, the only period follows
//! the first heal. A *shortfall* is a kind of operation that needed an answer and got none.

use super::majority::AnswersRequired;
use super::rounds;
use super::rule::{Round, Series, lacking};
use super::service::ServiceCoverage;
use super::tally::{SAMPLE, Tally};
use crate::finding::check::Check;
use crate::finding::facts::{Period, Service, ServiceOutcome, Shortfall};
use crate::plan::Pacing;
use crate::timeline::{Fault, Interval};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_workloads::Kind;
use serde_json::json;

/// Returns the `operations` finding.
pub(super) fn finding(service: &ServiceCoverage<'_>) -> Finding {
    let phases = &service.run.timeline.phases;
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
            duration_s: Interval::new(phases.main, phases.healed).length().as_secs(),
        },
        Some((shortfalls, period)) => ServiceOutcome::Starved { shortfalls, period },
        None => ServiceOutcome::Sufficient,
    };
    let validity = match outcome {
        ServiceOutcome::Sufficient => Validity::Valid,
        _ => Validity::Unknown,
    };

    let is_after_outage = matches!(service.required, AnswersRequired::After(_));
    let has_windows = !service.periods.0.is_empty() && !is_after_outage;
    let facts = Service {
        ok: service.ok,
        ok_during_faults: has_windows.then_some(service.ok_during_faults),
        ok_after_outage: is_after_outage
            .then(|| counts(&around).iter().map(|count| count.ok).sum()),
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
    let records_rounds = service.run.plan.faults.pacing() == Pacing::Rounds;
    let mut candidates = candidates
        .into_iter()
        .filter(|(periods, _)| !records_rounds || periods.is_empty());
    let (periods, shortfalls) = candidates.find(|(_, shortfalls)| !shortfalls.is_empty())?;

    Some((shortfalls, describe(&periods, service)))
}

/// Names the faults under which, or after which, the answers of `periods` were missing.
fn describe(periods: &[Interval], service: &ServiceCoverage<'_>) -> Period {
    if periods.is_empty() {
        return Period::MainPhase;
    }

    let mut faults = Vec::from_iter(service.run.timeline.disruptions());
    let references = |faults: Vec<(&Fault, _)>| faults.iter().map(|it| it.0.reference()).collect();
    match service.required {
        AnswersRequired::After(heal) => {
            faults.retain(|(_, held)| held.last() == heal);
            let faults = references(faults);
            Period::AfterOutage { faults }
        }
        AnswersRequired::During(_) => {
            faults.retain(|(_, held)| periods.iter().any(|it| it.intersection(*held).is_some()));
            let faults = references(faults);
            Period::DuringFaults { faults }
        }
    }
}

/// Returns the subject and the shortfalls of the first series of rounds that misses its coverage
/// only for lack of answers: it has a round whose faults were confirmed, but none that counts.
fn starved<T: Copy>(all: &[Series<'_, T>]) -> Option<(T, Vec<Shortfall>)> {
    lacking(all, Round::counts).find_map(|series| {
        let round = series.rounds.iter().find(|round| round.is_confirmed())?;
        Some((series.subject, round.unanswered.clone()))
    })
}
