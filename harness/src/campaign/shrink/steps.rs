//! Removes steps from the episodes of a plan.
//!
//! An *episode* has setup steps, followed by *rounds* of steps that inject faults. Equal rounds and
//! equal episodes only give one situation several chances, so a step is removed from all of them
//! together. A step or a round *disturbs* the cluster if it has a fault or an admin command.

use super::start::REPEATED_FOR;
use crate::plan::{Plan, Variants};
use ordeal_nemesis::internal::{Episode, Heal, Round, Step};
use std::ops::Range;

/// The position of a step in a plan.
struct Position {
    episode: usize,
    /// The index of the first of the equal rounds that have the step, or `None` for the setup.
    round: Option<usize>,
    step: usize,
}

/// Returns the positions of the steps of each setup and each distinct round.
fn positions(episodes: &[Episode]) -> Vec<Position> {
    let mut positions = Vec::new();
    for (episode, Episode { setup, rounds, .. }) in episodes.iter().enumerate() {
        if episodes[..episode].contains(&episodes[episode]) {
            continue;
        }
        let numbered = rounds.iter().enumerate();
        let distinct = numbered.filter(|(index, round)| !rounds[..*index].contains(round));
        let lengths = distinct.map(|(index, round)| (Some(index), round.steps.len()));
        for (round, length) in [(None, setup.len())].into_iter().chain(lengths) {
            positions.extend((0..length).map(|step| Position {
                episode,
                round,
                step,
            }));
        }
    }
    positions
}

/// Returns the number of steps that [`without`] can try to remove.
pub(super) fn count(plan: &Plan) -> usize {
    positions(plan.faults.episodes()).len()
}

/// Returns `plan` without the steps with these `indexes`, or `None` if any of them must stay.
pub(super) fn without_range(plan: Plan, indexes: Range<usize>) -> Option<Plan> {
    // Remove the last step first. The other indexes then stay valid, and no step is removed before
    // a later one in the range that depends on it.
    indexes
        .rev()
        .try_fold(plan, |plan, index| without(&plan, index))
}

/// Returns `plan` without the step with this `index`, or `None` if other steps depend on it, or if
/// its round would have no fault.
fn without(plan: &Plan, index: usize) -> Option<Plan> {
    let episodes = plan.faults.episodes();
    let position = positions(episodes).into_iter().nth(index)?;
    let original = &episodes[position.episode];
    if has_expectation(original) {
        return None;
    }

    let mut smaller = original.clone();
    if let Some(round) = position.round.map(|round| &original.rounds[round]) {
        for repetition in smaller.rounds.iter_mut().filter(|it| *it == round) {
            repetition.steps.remove(position.step);
            if !repetition.disturbs() {
                return None;
            }
        }
    } else {
        smaller.setup.remove(position.step);
    }

    let replaced = episodes.iter().map(|episode| {
        if episode == original {
            &smaller
        } else {
            episode
        }
    });
    Variants::of(plan)
        .with_episodes(replaced.cloned().collect())
        .ok()
}

/// Returns true if `episode` has an `expect` step. Such an episode is not reduced: without a step
/// that it relies on, such as a heal, the expectation would fail on any target.
fn has_expectation(episode: &Episode) -> bool {
    episode
        .steps()
        .any(|step| matches!(step, Step::Expect { .. }))
}

/// Returns the distinct faults of the episodes of `plan`, in order.
pub(super) fn faults(plan: &Plan) -> Vec<&Step> {
    let mut faults = Vec::new();
    for step in plan.faults.episodes().iter().flat_map(Episode::steps) {
        if step.disturbs() && !faults.contains(&step) {
            faults.push(step);
        }
    }
    faults
}

/// Returns `plan` without any occurrence of `fault`, and without the steps that refer to it.
pub(super) fn without_fault(plan: &Plan, fault: &Step) -> Option<Plan> {
    let mut episodes = plan.faults.episodes().to_vec();
    if episodes.iter().any(has_expectation) {
        return None;
    }
    // Without its only fault, the plan would have no round left, so run just the clients instead.
    if faults(plan) == [fault] {
        return Some(Variants::of(plan).without_faults(REPEATED_FOR));
    }

    let own_name = match fault {
        Step::Inject { name, .. } => name.as_ref(),
        _ => None,
    };
    let stays = |step: &Step| match step {
        Step::Await(name) | Step::Heal(Heal::Named(name)) => Some(name) != own_name,
        step => step != fault,
    };
    for episode in &mut episodes {
        episode.setup.retain(stays);
        for round in &mut episode.rounds {
            round.steps.retain(stays);
        }
        episode.rounds.retain(Round::disturbs);
    }
    episodes.retain(|episode| !episode.rounds.is_empty());
    Variants::of(plan).with_episodes(episodes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_with_an_expectation_keeps_its_steps() {
        for (action, can_shrink) in [("wait", true), ("expect", false)] {
            let steps = format!("['inject kill all', 'heal all', '{action} leader within 9s']");
            let text = format!("[[episode]]; theme = 'a'; round = [{{ steps = {steps} }}]");
            let plan = crate::tests::plan(&text).unwrap();
            assert_eq!(without(&plan, 1).is_some(), can_shrink);
        }
    }
}
