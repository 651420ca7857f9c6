//! Derives plans from the clues of a run: its part up to the violation, and guesses at the cause.
//!
//! Example: a write is lost in round 40, and was acknowledged in round 12. The part up to the
//! violation has 40 rounds. The guesses are round 12, round 40, both, and so on.
//!
//! A bug usually depends on lucky timing, so a guess repeats its rounds, with only the workload
//! that showed the bug.

use super::candidate::Candidate;
use super::clues::{Clues, PlayedRound, REPEATS_MAX};
use super::reductions::{Proposal, with_few_clients, with_one_workload};
use super::{schedule, steps};
use crate::config::span::Span;
use crate::plan::{ClosingSteps, Faults, Pacing, Plan, Variants};
use ordeal_checker::render::counted;
use ordeal_nemesis::internal::{Episode, Step};
use std::time::Duration;

/// The least time for which a guess repeats its rounds.
const REPEATED_FOR: Span = Span::from_secs(10);

/// The clients with which a guess runs.
#[derive(Clone, Copy)]
enum Clients {
    /// Few clients of one workload, which start quickly.
    Few,
    /// All of the run's, in case the bug needs that load.
    All,
}

/// Drops everything that followed the violation in the run of `candidate`.
pub(super) fn until_violation(candidate: &Candidate, clues: &Clues) -> Proposal {
    let seen_after = clues.seen_after.unwrap_or(clues.main);
    let share = seen_after.div_duration_f64(clues.main.max(Duration::from_millis(1)));

    if candidate.repeats > 1 {
        let mut needed = 1..candidate.repeats;
        let repeats =
            needed.find(|count| f64::from(*count) >= share * f64::from(candidate.repeats));
        return Proposal::repeats(candidate, repeats.unwrap_or(candidate.repeats), clues);
    }

    let rest_of_round = clues
        .rounds
        .last()
        .map_or(Duration::ZERO, |it| it.length() / 2);
    let duration = clues.overhead + clues.main.min(seen_after + rest_of_round);
    let clues = clues.clone();
    Proposal::new("up to the violation", duration, move |plan| {
        let mut plan = cut(plan, &clues)?;
        if clues.seen_after.is_some() {
            plan.phases.closing = ClosingSteps::default();
        }
        Some(plan)
    })
}

/// Returns `plan` without the faults that had not begun when the violation showed.
fn cut(plan: &Plan, clues: &Clues) -> Option<Plan> {
    let idle_time = Span::from_secs(schedule::AFTERMATH.as_secs());
    match (&plan.faults, clues.seen_after) {
        (Faults::Episodes(_), _) if clues.rounds.is_empty() => {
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
        let duration = clues.least_overhead + REPEATED_FOR.0;
        guesses.push(Proposal::new("no faults", duration, move |plan| {
            let idle = Variants::of(plan).without_faults(REPEATED_FOR);
            Some(with_one_workload(idle, workload.as_deref()))
        }));
    }

    for (indexes, clients) in suspect_rounds(clues) {
        let rounds = indexes.into_iter().map(|index| clues.rounds[index]);
        guesses.push(only_rounds(plan, rounds.collect(), clients, clues));
    }
    guesses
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
        (with_previous, Clients::Few),
    ];
    sets.extend(others.iter().map(|index| (vec![*index], Clients::Few)));
    sets.push((together, Clients::Few));

    let own_episode = Vec::from_iter(episode_start(likeliest)..=likeliest);
    let window = Vec::from_iter(episode_start(first)..=last);
    sets.extend([vec![likeliest], own_episode, window].map(|set| (set, Clients::All)));
    sets
}

/// Proposes the schedule `plan` with only the faults that have these `ids`.
fn only_faults(plan: &Plan, ids: &[u32], clues: &Clues) -> Proposal {
    let only = schedule::with_faults(plan, |id| ids.contains(&id));
    let only = schedule::without_gaps(&only);
    let label = format!("only {} near the violation", counted(ids.len(), "fault"));
    let duration = clues.overhead + only.phases.time.0;
    Proposal::new(label, duration, move |_| Some(only.clone()))
}

/// Proposes to repeat only these `rounds` of `plan`, of which there is at least one.
fn only_rounds(plan: &Plan, rounds: Vec<PlayedRound>, clients: Clients, clues: &Clues) -> Proposal {
    let mut length: Duration = rounds.iter().map(|round| round.length()).sum();
    for own in by_episode(&rounds).filter(|own| own[0].round > 0) {
        length += own[0].setup;
    }
    let repeats = (1..REPEATS_MAX).find(|count| length * *count >= REPEATED_FOR.0);

    // Guesses that repeat their rounds get the same estimate, so that they are tried in order.
    let main = length.max(REPEATED_FOR.0);
    let label = describe(plan, &rounds);
    let (label, duration) = match clients {
        Clients::Few => (label, clues.least_overhead + main),
        Clients::All => (label + ", with all clients", clues.overhead + main),
    };
    let workload = clues.workload.clone();
    let needs_closing = clues.seen_after.is_none();

    let proposal = Proposal::new(label, duration, move |plan| {
        let mut plan = with_rounds(plan, &rounds)?;
        if matches!(clients, Clients::Few) || !needs_closing {
            plan.phases.closing = ClosingSteps::default();
        }
        Some(match (clients, workload.as_deref()) {
            (Clients::Few, workload) => with_few_clients(with_one_workload(plan, workload)),
            (Clients::All, None) => plan,
            (Clients::All, workload) => with_one_workload(plan, workload),
        })
    });
    proposal.with_repeats(repeats.unwrap_or(REPEATS_MAX))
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
