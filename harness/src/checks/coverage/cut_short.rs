//! Measures the share of a run that `--time`, `--limit` or a failure cut short, and requires a
//! minimum of it.
//!
//! The other checks require nothing of the episodes and faults for which there was no time.
//! Without a minimum, one round would be enough for a pass.
//!
//! An *episode* is a part of a run that repeats one fault situation, its *theme*, in *rounds*. A
//! round counts if its main faults were confirmed and clients got answers around them.

use super::rounds;
use super::rule::Series;
use super::service::ServiceCoverage;
use crate::evidence::Evidence;
use crate::finding::check::Check;
use crate::finding::facts::{CutShort, Cutoff, Share, ShareUnit, Tested};
use crate::plan::Pacing;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::{EpisodeRecord, Halt};
use std::collections::BTreeSet;
use std::time::Duration;

/// The default of `--min-rounds`.
const MIN_ROUNDS: u32 = 4;
/// The default of `--min-operations`.
const MIN_OPERATIONS: u32 = 100;

/// Returns the finding, or `None` if nothing cut the run short.
pub(super) fn finding(service: &ServiceCoverage<'_>) -> Option<Finding> {
    let evidence = service.evidence;
    let plan = &evidence.plan;
    let by = cutoff(evidence)?;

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
pub(super) fn cutoff(evidence: &Evidence) -> Option<Cutoff> {
    let plan = &evidence.plan;
    let record = &evidence.record;
    if record.interrupted.is_some() {
        return None;
    }

    // `record.limit` is also set if the limit shortened only the phases after the faults, so check
    // that the main phase itself ended early.
    let is_by_limit = record.limit.is_some() && main_length(evidence) < plan.phases.time.0;
    match plan.faults.pacing() {
        // A schedule is generated to fit `--time`, so only the limit can cut it short.
        Pacing::Clock => return is_by_limit.then_some(Cutoff::Limit),
        // A scenario that is cut short never passes, so it needs no minimum.
        Pacing::Steps => return None,
        Pacing::Rounds => {}
    }

    if has_finished_its_episodes(evidence) {
        return None;
    }
    if record.episodes.iter().any(has_failed) {
        return Some(Cutoff::Failure);
    }

    // If the plan's time is only an upper limit, the run may skip an episode before that time is
    // up, to save time for the required episodes.
    let is_by_time = record.is_time_up || !plan.faults.fills_time();
    if is_by_limit {
        Some(Cutoff::Limit)
    } else {
        is_by_time.then_some(Cutoff::Time)
    }
}

fn main_length(evidence: &Evidence) -> Duration {
    let phases = &evidence.record.phases;
    Duration::from_nanos(phases.stopped.0.saturating_sub(phases.main.0))
}

/// Returns the indexes of the episodes that a complete run executes. Those that only repeat a theme
/// to fill a set time are not among them.
fn principal_episodes(evidence: &Evidence) -> Vec<usize> {
    let faults = &evidence.plan.faults;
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

/// Returns true if a failure in `episode` ended the run.
fn has_failed(episode: &EpisodeRecord) -> bool {
    let halt = episode.halt;
    halt.is_some_and(|halt| !matches!(halt, Halt::Stopped | Halt::Silent))
}

/// Returns true if no principal episode was skipped or stopped.
fn has_finished_its_episodes(evidence: &Evidence) -> bool {
    let played = &evidence.record.episodes;
    let is_finished = |index: usize| {
        let mut runs = played.iter().filter(|run| run.number == index + 1);
        runs.any(|run| run.halt.is_none())
    };
    principal_episodes(evidence).into_iter().all(is_finished)
}

fn counted_rounds<T>(series: &Series<'_, T>) -> u64 {
    series.rounds.iter().filter(|round| round.counts()).count() as u64
}

/// Returns the tested share of the plan, and the number of rounds that count with its `minimum`.
/// The share is in episodes if some were not tested at all, and otherwise in rounds.
fn measure_episodes(service: &ServiceCoverage<'_>, minimum: u64) -> (Share, Tested) {
    let counts = Vec::from_iter(rounds::episodes(service).iter().map(counted_rounds));
    let principal = principal_episodes(service.evidence);
    let tested = principal.iter().filter(|index| counts[**index] > 0).count();

    let share = if tested < principal.len() {
        Share {
            tested: tested as u64,
            planned: principal.len() as u64,
            unit: ShareUnit::Episodes,
        }
    } else {
        let episodes = service.evidence.plan.faults.episodes();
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
    let plan = &service.evidence.plan;
    let share = Share {
        tested: main_length(service.evidence).as_secs(),
        planned: plan.phases.time.0.as_secs(),
        unit: ShareUnit::Seconds,
    };
    let rounds = Tested {
        count: rounds::classes(service).iter().map(counted_rounds).sum(),
        minimum: minimum.min(plan.faults.scheduled().len() as u64),
    };
    (share, rounds)
}
