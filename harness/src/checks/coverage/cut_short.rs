//! Measures the share of a run that `--time`, `--limit` or a failure cut short, and requires a
//! minimum of it.
//!
//! Example: `--limit 20s` ends a run after its first round. The other checks require nothing of the
//! episodes for which there was no time, so without a minimum that run would pass.
//!
//! An *episode* is a part of a run that repeats one fault situation, its *theme*, in *rounds*. A
//! round counts if its main faults were confirmed and clients got answers around them.

use super::rounds;
use super::rule::Series;
use super::service::ServiceCoverage;
use crate::finding::check::Check;
use crate::finding::facts::{CutShort, Cutoff, Share, ShareUnit, Tested};
use crate::plan::Pacing;
use crate::timeline::Run;
use ordeal_checker::finding::{Finding, Validity};
use std::collections::BTreeSet;

/// The default of `--min-rounds`.
const MIN_ROUNDS: u32 = 4;
/// The default of `--min-operations`.
const MIN_OPERATIONS: u32 = 100;

/// Returns the finding, or `None` if nothing cut the run short.
pub(super) fn finding(service: &ServiceCoverage<'_>) -> Option<Finding> {
    let plan = service.run.plan;
    let by = cutoff(service.run)?;

    let min_rounds = plan.checks.min_rounds.unwrap_or(MIN_ROUNDS).into();
    let (share, rounds) = if plan.faults.pacing() == Pacing::Rounds {
        measure_episodes(service, min_rounds)
    } else {
        measure_schedule(service, min_rounds)
    };
    let operations = plan.capabilities().has_history.then(|| Tested {
        count: service.ok,
        minimum: plan.checks.min_operations.unwrap_or(MIN_OPERATIONS).into(),
    });

    let validity = if rounds.is_enough() && operations.is_none_or(Tested::is_enough) {
        Validity::Valid
    } else {
        Validity::Unknown
    };
    let facts = CutShort {
        by,
        share,
        rounds,
        operations,
    };
    Some(Check::CutShort.finding(validity, &facts))
}

/// Returns the reason for which the run did not inject all of its faults, if it has one.
pub(super) fn cutoff(run: Run<'_>) -> Option<Cutoff> {
    let Run { plan, timeline } = run;
    if timeline.is_interrupted() {
        return None;
    }

    // A limit may have shortened only the phases after the faults, so check that the main phase
    // itself ended early.
    let has_ended_early = timeline.main_phase().length() < plan.phases.time.0;
    let is_by_limit = timeline.ending.limit.is_some() && has_ended_early;
    match plan.faults.pacing() {
        // A schedule is generated to fit `--time`, so only the limit can cut it short.
        Pacing::Clock => return is_by_limit.then_some(Cutoff::Limit),
        // A scenario that is cut short never passes, so it needs no minimum.
        Pacing::Steps => return None,
        Pacing::Rounds => {}
    }

    if has_finished_its_episodes(run) {
        return None;
    }
    let mut played = timeline.episodes.iter();
    if played.any(|episode| episode.halt.is_some() && !episode.was_stopped()) {
        return Some(Cutoff::Failure);
    }

    // If the plan's time is only an upper limit, the run may skip an episode before that time is
    // up, to save time for the required episodes.
    let is_by_time = timeline.ending.is_time_up || !plan.faults.fills_time();
    if is_by_limit {
        Some(Cutoff::Limit)
    } else {
        is_by_time.then_some(Cutoff::Time)
    }
}

/// Returns the indexes of the episodes that a complete run executes. Those that only repeat a theme
/// to fill a set time are not among them.
fn principal_episodes(run: Run<'_>) -> Vec<usize> {
    let faults = &run.plan.faults;
    let episodes = faults.episodes();
    let mut themes = BTreeSet::new();
    let mut principal = Vec::new();
    for (index, episode) in episodes.iter().enumerate() {
        let is_new_theme = themes.insert(&episode.theme);
        if is_new_theme || !faults.fills_time() {
            principal.push(index);
        }
    }
    principal
}

/// Returns true if no principal episode was skipped or stopped.
fn has_finished_its_episodes(run: Run<'_>) -> bool {
    let played = &run.timeline.episodes;
    let is_finished = |index: usize| {
        let mut executions = played.iter().filter(|it| it.number == index + 1);
        executions.any(|it| it.halt.is_none())
    };
    principal_episodes(run).into_iter().all(is_finished)
}

fn counted_rounds<T>(series: &Series<'_, T>) -> u64 {
    series.rounds.iter().filter(|round| round.counts()).count() as u64
}

/// Returns the tested share of the plan, and the number of rounds that count with its `minimum`.
/// The share is in episodes if some were not tested at all, and otherwise in rounds.
fn measure_episodes(service: &ServiceCoverage<'_>, minimum: u64) -> (Share, Tested) {
    let counts = Vec::from_iter(rounds::episodes(service).iter().map(counted_rounds));
    let principal = principal_episodes(service.run);
    let tested = principal.iter().filter(|index| counts[**index] > 0).count();

    let share = if tested < principal.len() {
        Share {
            tested: tested as u64,
            planned: principal.len() as u64,
            unit: ShareUnit::Episodes,
        }
    } else {
        let episodes = service.run.plan.faults.episodes();
        let planned = principal.iter().map(|index| episodes[*index].rounds.len());
        Share {
            tested: principal.iter().map(|index| counts[*index]).sum(),
            planned: planned.sum::<usize>() as u64,
            unit: ShareUnit::Rounds,
        }
    };
    let count = counts.iter().sum();
    (share, Tested { count, minimum })
}

/// Like [`measure_episodes`], for a schedule, whose share is in seconds. Each fault is a round, and
/// a schedule with fewer faults than `minimum` needs only those that it has.
fn measure_schedule(service: &ServiceCoverage<'_>, minimum: u64) -> (Share, Tested) {
    let plan = service.run.plan;
    let share = Share {
        tested: service.run.timeline.main_phase().length().as_secs(),
        planned: plan.phases.time.0.as_secs(),
        unit: ShareUnit::Seconds,
    };
    let rounds = Tested {
        count: rounds::classes(service).iter().map(counted_rounds).sum(),
        minimum: minimum.min(plan.faults.scheduled().len() as u64),
    };
    (share, rounds)
}
