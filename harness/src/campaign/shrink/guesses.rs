//! Derives plans from the clues of a run: its part up to the violation, and guesses at the cause.
//!
//! Example: a write is lost in round 40, and was acknowledged in round 12. The part up to the
//! violation has 40 rounds. The guesses are round 12, round 40, both, and so on.
//! A guess keeps only the workload that showed the bug. If the violation preceded every fault, the
//! guesses include the first faults of the plan.

use super::clues::{Clues, PlayedRound};
use super::forecast::Timing;
use super::reductions::{Proposal, with_few_clients, with_one_workload};
use super::{schedule, steps};
use crate::config::span::Span;
use crate::plan::{ClosingSteps, Faults, Pacing, Plan, Variants};
use ordeal_checker::render::counted;
use ordeal_nemesis::internal::{Episode, Step};
use std::time::Duration;

/// The clients with which a guess runs.
#[derive(Clone, Copy)]
enum Clients {
    /// Few clients of one workload, which start quickly.
    Few,
    /// All of the run's, in case the bug needs that load.
    All,
}

/// Drops everything that followed the violation, which was in the first repetition of its run.
pub(super) fn until_violation(clues: &Clues) -> Proposal {
    let mut timing = clues.timing;
    if let Some(seen_after) = clues.seen_after {
        let last_round = clues.rounds.last();
        let rest_of_round = last_round.map_or(Duration::ZERO, |it| it.length() / 2);
        timing.repetition = timing.repetition.min(seen_after + rest_of_round);
    }

    let clues = clues.clone();
    let mut proposal = Proposal::new("up to the violation", timing, move |plan| {
        let mut plan = cut(plan, &clues)?;
        if clues.seen_after.is_some() {
            plan.phases.closing = ClosingSteps::default();
        }
        Some(plan)
    });
    proposal.keeps_cause = true;
    proposal
}

/// Returns `plan` without the faults that had not begun when the violation showed.
fn cut(plan: &Plan, clues: &Clues) -> Option<Plan> {
    let idle_time = Span::from_secs(schedule::AFTERMATH.as_secs());
    match (&plan.faults, clues.seen_after) {
        (Faults::Episodes(_), _) if clues.rounds.is_empty() || clues.begun_faults.is_empty() => {
            Some(Variants::of(plan).without_faults(idle_time))
        }
        (Faults::Episodes(_), _) => with_rounds(plan, &clues.rounds),
        (Faults::Schedule(_), Some(seen_after)) => {
            let begun = schedule::with_faults(plan, |id| clues.begun_faults.contains(&id));
            Some(schedule::ended_after(begun, seen_after))
        }
        // The steps before the next fault stay, because the cluster recovers in them.
        (Faults::Scenario(_), Some(_)) if steps::are_editable(plan) => {
            let mut later = plan
                .faults
                .steps()
                .iter()
                .enumerate()
                .skip(clues.begun_steps);
            let Some((next_fault, _)) = later.find(|(_, step)| step.disturbs()) else {
                return Some(plan.clone());
            };
            let is_later = |index, step: &Step| index >= next_fault && steps::is_removable(step);
            steps::without(plan, is_later, idle_time)
        }
        _ => Some(plan.clone()),
    }
}

/// Returns the guesses at which part of `plan` caused the violation, the likeliest first.
pub(super) fn guesses(plan: &Plan, clues: &Clues) -> Vec<Proposal> {
    let mut guesses = Vec::new();
    if plan.faults.pacing() == Pacing::Clock {
        for count in 1..=clues.suspect_faults.len() {
            guesses.push(only_faults(plan, &clues.suspect_faults[..count], clues));
        }
    }
    if plan.faults.pacing() == Pacing::Rounds && clues.suspect_faults.is_empty() {
        let workload = clues.workload.clone();
        let timing = Timing {
            repetition: schedule::AFTERMATH,
            ..clues.timing_of_one_workload()
        };
        guesses.push(Proposal::new("no faults", timing, move |plan| {
            let idle = Variants::of(plan).without_faults(Span(schedule::AFTERMATH));
            Some(with_one_workload(idle, workload.as_deref()))
        }));
    }

    for (indexes, clients) in suspect_rounds(clues) {
        let rounds = indexes.into_iter().map(|index| clues.rounds[index]);
        guesses.push(only_rounds(plan, rounds.collect(), clients, clues));
    }
    if clues.begun_faults.is_empty() {
        for mut guess in first_faults(plan, clues) {
            guess.keeps_cause = true;
            guesses.push(guess);
        }
    }
    guesses
}

/// Proposes the first faults of `plan`, for a violation that preceded them. They did not cause it,
/// but a bug that is rare in a healthy cluster may be frequent under faults.
fn first_faults(plan: &Plan, clues: &Clues) -> Vec<Proposal> {
    match plan.faults.pacing() {
        Pacing::Rounds => {
            let first_episode = plan.faults.episodes().first();
            let all = first_episode.map_or(0, |episode| episode.rounds.len());
            let first_rounds = |count| {
                let rounds = (0..count).map(PlayedRound::expected).collect();
                only_rounds(plan, rounds, Clients::All, clues)
            };
            let counts = [1, all]
                .into_iter()
                .filter(|count| (1..=all).contains(count));
            counts.map(first_rounds).collect()
        }
        Pacing::Clock => {
            let first = plan.faults.scheduled().first();
            Vec::from_iter(first.map(|fault| only_faults(plan, &[fault.id], clues)))
        }
        Pacing::Steps => {
            let timing = Timing {
                repetition: clues.timing.repetition.max(schedule::AFTERMATH),
                ..clues.timing
            };
            let unchanged = |plan: &Plan| Some(plan.clone());
            vec![Proposal::new("the whole scenario", timing, unchanged)]
        }
    }
}

/// Returns the one best guess for a later incident, if it has a suspect round.
pub(super) fn likeliest_round(plan: &Plan, clues: &Clues) -> Option<Proposal> {
    let round = clues.rounds[*clues.suspect_rounds.first()?];
    Some(only_rounds(plan, vec![round], Clients::Few, clues))
}

/// Returns the sets of rounds that may suffice, as indexes into those of `clues`.
fn suspect_rounds(clues: &Clues) -> Vec<(Vec<usize>, Clients)> {
    let Some((&likeliest, others)) = clues.suspect_rounds.split_first() else {
        return Vec::new();
    };
    let mut together = clues.suspect_rounds.clone();
    together.sort_unstable();
    let (first, last) = (together[0], together[together.len() - 1]);
    let episode_start = |index: usize| index - clues.rounds[index].round;

    // The round before the likeliest may have prepared its situation, such as a change of leader.
    let with_previous = Vec::from_iter(likeliest.saturating_sub(1)..=likeliest);
    let mut sets = vec![
        (vec![likeliest], Clients::Few),
        (with_previous, Clients::All),
        (vec![likeliest], Clients::All),
    ];
    sets.extend(others.iter().map(|index| (vec![*index], Clients::Few)));
    sets.push((together, Clients::Few));

    let own_episode = Vec::from_iter(episode_start(likeliest)..=likeliest);
    let window = Vec::from_iter(episode_start(first)..=last);
    sets.extend([own_episode, window].map(|set| (set, Clients::All)));
    sets
}

/// Proposes the schedule `plan` with only the faults that have these `ids`.
fn only_faults(plan: &Plan, ids: &[u32], clues: &Clues) -> Proposal {
    let only = schedule::with_faults(plan, |id| ids.contains(&id));
    let only = schedule::without_gaps(&only);
    let label = format!("only {} near the violation", counted(ids.len(), "fault"));
    let timing = Timing {
        repetition: only.phases.time.0,
        ..clues.timing
    };
    Proposal::new(label, timing, move |_| Some(only.clone()))
}

/// Proposes to play only these `rounds` of `plan`, of which there is at least one.
fn only_rounds(plan: &Plan, rounds: Vec<PlayedRound>, clients: Clients, clues: &Clues) -> Proposal {
    let mut length: Duration = rounds.iter().map(|round| round.length()).sum();
    for own in by_episode(&rounds).filter(|own| own[0].round > 0) {
        length += own[0].setup;
    }

    let label = describe(plan, &rounds);
    let label = match clients {
        Clients::Few => label,
        Clients::All => label + ", with all workers",
    };
    let timing = Timing {
        repetition: length,
        ..clues.timing_of_one_workload()
    };
    let workload = clues.workload.clone();
    let needs_closing = clues.seen_after.is_none();

    Proposal::new(label, timing, move |plan| {
        let mut plan = with_rounds(plan, &rounds)?;
        if matches!(clients, Clients::Few) || !needs_closing {
            plan.phases.closing = ClosingSteps::default();
        }
        Some(match (clients, workload.as_deref()) {
            (Clients::Few, workload) => with_few_clients(with_one_workload(plan, workload)),
            (Clients::All, None) => plan,
            (Clients::All, workload) => with_one_workload(plan, workload),
        })
    })
}

/// Returns the episode of `round`. Its run may have repeated the episodes of `plan`.
fn episode_of(plan: &Plan, round: PlayedRound) -> Option<&Episode> {
    let episodes = plan.faults.episodes();
    episodes.get(round.episode.checked_rem(episodes.len())?)
}

/// Returns the theme of the round that most likely caused the violation in a run of `plan`.
pub(super) fn likeliest_theme<'a>(plan: &'a Plan, clues: &Clues) -> Option<&'a str> {
    let round = clues.rounds[*clues.suspect_rounds.first()?];
    Some(&episode_of(plan, round)?.theme)
}

fn describe(plan: &Plan, rounds: &[PlayedRound]) -> String {
    let name = |round: PlayedRound| {
        let theme = episode_of(plan, round).map_or("", |episode| &episode.theme);
        format!("round {} of {theme}", round.round + 1)
    };
    match *rounds {
        [first, .., last] => {
            let count = rounds.len();
            format!("{count} rounds from {} to {}", name(first), name(last))
        }
        _ => rounds.iter().copied().map(name).collect(),
    }
}

/// Divides `rounds` into those of each execution of an episode.
fn by_episode(rounds: &[PlayedRound]) -> impl Iterator<Item = &[PlayedRound]> {
    rounds
        .chunk_by(|earlier, later| earlier.episode == later.episode && earlier.round < later.round)
}

/// Returns a plan that plays these `rounds` of `plan` once, each after the setup of its episode.
fn with_rounds(plan: &Plan, rounds: &[PlayedRound]) -> Option<Plan> {
    let mut episodes = Vec::new();
    for own in by_episode(rounds) {
        let episode = episode_of(plan, own[0])?;
        let kept = own.iter().map(|it| episode.rounds.get(it.round).cloned());
        episodes.push(Episode {
            rounds: kept.collect::<Option<_>>()?,
            ..episode.clone()
        });
    }
    Variants::of(plan).with_episodes_once(episodes).ok()
}
