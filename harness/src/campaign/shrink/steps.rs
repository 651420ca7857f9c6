//! Removes steps from the episodes of a plan. The repetitions of a round lose a step
//! together, because they only give one situation several chances.

use crate::plan::Plan;
use ordeal_nemesis::internal::{Episode, Step};
use std::ops::Range;

/// The place of a step in a plan.
struct Place {
    episode: usize,
    /// The index of the first round of its kind, or `None` for the setup.
    round: Option<usize>,
    step: usize,
}

/// Returns the places of the steps of each setup and each distinct round.
fn places(episodes: &[Episode]) -> Vec<Place> {
    let mut places = Vec::new();
    for (episode, Episode { setup, rounds, .. }) in episodes.iter().enumerate() {
        let numbered = rounds.iter().enumerate();
        let distinct = numbered.filter(|(index, round)| !rounds[..*index].contains(round));
        let lengths = distinct.map(|(index, round)| (Some(index), round.steps.len()));
        for (round, length) in [(None, setup.len())].into_iter().chain(lengths) {
            places.extend((0..length).map(|step| Place {
                episode,
                round,
                step,
            }));
        }
    }
    places
}

/// Returns the number of steps that [`without`] can try to remove.
pub(super) fn count(plan: &Plan) -> usize {
    places(plan.faults.episodes()).len()
}

/// Returns `plan` without the steps with these `indexes`, or `None` if any of them must stay.
pub(super) fn without_range(plan: Plan, indexes: Range<usize>) -> Option<Plan> {
    // A step can depend only on earlier ones.
    indexes
        .rev()
        .try_fold(plan, |plan, index| without(&plan, index))
}

/// Returns `plan` without the step with this `index`, or `None` if other steps depend on it, or if
/// its round would have no fault.
fn without(plan: &Plan, index: usize) -> Option<Plan> {
    let mut episodes = plan.faults.episodes().to_vec();
    let place = places(&episodes).into_iter().nth(index)?;
    let episode = &mut episodes[place.episode];
    // Without a step that it relies on, such as a heal, an expectation fails on any target.
    if episode
        .steps()
        .any(|step| matches!(step, Step::Expect { .. }))
    {
        return None;
    }
    let Some(original_round) = place.round.map(|round| episode.rounds[round].clone()) else {
        episode.setup.remove(place.step);
        return plan.with_episodes(episodes);
    };
    for round in episode
        .rounds
        .iter_mut()
        .filter(|round| **round == original_round)
    {
        round.steps.remove(place.step);
        if !round.disturbs() {
            return None;
        }
    }
    plan.with_episodes(episodes)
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
