//! Deals the episodes of one run to several clusters, so that all finish at about the same time.
//!
//! ```text
//!   one cluster     A A A A A A B B C C D D
//!   three clusters  A A A B     A A A B     C C D D
//! ```
//!
//! A long episode is cut between rounds that do not depend on each other. Each cluster plays its
//! episodes in their original order, because some must come first or last.

use std::{cmp::Reverse, time::Duration};

use super::{
    check::possible_faults,
    opening::measured_election,
    packer::{Budget, ROUNDS_MIN},
    round::{Episode, Round},
    subject::Subject,
    work::Work,
};
use crate::{
    fault::{ClusterModel, FaultKind},
    step::{Condition, Heal, Step},
};

/// An episode is cut if it is longer than a cluster's time divided by this. Small pieces even out
/// the errors of the estimates.
const PIECES_PER_CLUSTER: u32 = 3;
/// The number of steps that are assumed to fit into the target's election timeout.
const STEPS_PER_TIMEOUT: u32 = 20;

/// Returns the episodes of each cluster. There are at most `count`, and none is idle.
pub fn deal(
    episodes: &[Episode],
    count: u16,
    subject: &Subject<'_>,
    budget: Budget,
) -> Vec<Vec<Episode>> {
    let step_time = budget.election / STEPS_PER_TIMEOUT;
    let length = |episodes: &[Episode]| {
        let work: Work = episodes.iter().map(Work::of).sum();
        work.length(step_time)
    };
    let piece_max = length(episodes) / (u32::from(count.max(1)) * PIECES_PER_CLUSTER);

    let mut pieces = Vec::new();
    for episode in episodes {
        let whole = length(std::slice::from_ref(episode));
        let wanted = whole.as_nanos().div_ceil(piece_max.as_nanos().max(1));
        // More pieces than clusters would only repeat the episode's setup.
        let wanted = usize::try_from(wanted.min(count.into())).expect("it is at most `count`");
        pieces.extend(cut(episode, wanted, subject.model));
    }

    // The longest piece goes to the cluster that has the least to do, and so on.
    let mut order = Vec::from_iter(0..pieces.len());
    order.sort_by_key(|index| Reverse(length(&pieces[*index..=*index])));
    let mut shares = vec![Share::default(); pieces.len().min(count.into())];
    for index in order {
        let least = shares
            .iter_mut()
            .min_by_key(|it| (it.length, it.pieces.len()));
        let least = least.expect("a piece implies a cluster");
        least.length += length(&pieces[index..=index]);
        least.pieces.push(index);
    }

    for share in &mut shares {
        share.pieces.sort_unstable();
    }
    shares.sort_by_key(|share| share.pieces[0]);
    let episodes_of = |share: &Share| {
        let mut own = Vec::from_iter(share.pieces.iter().map(|index| pieces[*index].clone()));
        if share.pieces[0] > 0 && relies_on_earlier_election(&own[0]) {
            own[0].setup.splice(..0, measured_election(subject));
        }
        own
    };
    shares.iter().map(episodes_of).collect()
}

/// The work of one cluster.
#[derive(Clone, Default)]
struct Share {
    pieces: Vec<usize>,
    length: Duration,
}

/// Cuts `episode` into at most `wanted` pieces of similar size, each with the whole setup.
fn cut(episode: &Episode, wanted: usize, model: &ClusterModel) -> Vec<Episode> {
    let rounds = &episode.rounds;
    let piece = |from: usize, to: usize| Episode {
        rounds: rounds[from..to].to_vec(),
        ..episode.clone()
    };
    // A later round may use a name that an earlier one has bound.
    let stands_alone = |from| possible_faults(&[piece(from, rounds.len())], false, model).is_ok();
    // Damage must come last in a cluster, which two pieces of it could not.
    let mut faults = rounds.iter().flat_map(|round| round.faults(model));
    let has_damage = faults.any(|fault| fault.class() == FaultKind::Damage);

    let size = rounds.len().div_ceil(wanted.max(1)).max(ROUNDS_MIN);
    let mut pieces = Vec::new();
    let mut start = 0;
    for end in 1..rounds.len() {
        let has_enough = end - start >= size && rounds.len() - end >= ROUNDS_MIN;
        if has_enough && !has_damage && ends_healed(&rounds[end - 1]) && stands_alone(end) {
            pieces.push(piece(start, end));
            start = end;
        }
    }
    pieces.push(piece(start, rounds.len()));
    pieces
}

/// Returns true if `round` leaves no fault to the next one. Generated rounds never do.
fn ends_healed(round: &Round) -> bool {
    let heals_all = |step: &Step| *step == Step::Heal(Heal::All);
    let mut steps = round.steps.iter();
    let last = steps.rfind(|step| heals_all(step) || step.fault().is_some());
    last.is_none_or(heals_all)
}

/// Returns true if `episode` has a time such as `0.5 elections` before it has measured one.
fn relies_on_earlier_election(episode: &Episode) -> bool {
    let is_relative = |step: &Step| step.to_string().contains("election");
    let measures = |step: &Step| matches!(step.condition(), Some(Condition::LeaderIsNot(_)));
    let first = episode
        .steps()
        .find(|step| is_relative(step) || measures(step));
    first.is_some_and(is_relative)
}
