//! Chooses the first episode of a run that may be too short for all of them.
//!
//! The themes take turns by seed, so that a series of short runs covers them all. The other
//! episodes keep their order, most valuable first.

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{round::Episode, subject::Subject, theme::Theme, writer::Writer};
use crate::step::Step;

/// The number of seeds after which the rotation skips one theme. Random seeds are never multiples
/// of 3. If the number of themes is such a multiple, a rotation without skips would therefore never
/// begin with a third of them.
const SEEDS_PER_SKIP: u64 = 1000;

/// Moves the episode whose turn it is at `seed` to the front. Seed 1 keeps the default order.
pub(super) fn begin_with_theme_of_seed(
    episodes: &mut [Episode],
    themes: &[Theme],
    subject: &Subject<'_>,
    seed: u64,
) {
    // Two kinds of theme cannot come first: one that damages disks must come last, and one that
    // `extends` adds rounds in proportion to the time that the earlier episodes took.
    let movable = themes
        .iter()
        .filter(|theme| !theme.must_come_last() && !theme.extends);
    let candidates = Vec::from_iter(movable.filter_map(|theme| {
        let position = episodes
            .iter()
            .position(|episode| episode.theme == theme.name)?;
        Some((theme, position))
    }));
    if candidates.is_empty() {
        return;
    }

    let (theme, position) = candidates[turn(seed, candidates.len())];
    episodes[..=position].rotate_right(1);
    // Times such as `0.5 elections` rely on an election that an earlier episode has measured. There
    // is now no earlier episode, so this one begins with an election of its own.
    if position > 0 && theme.relies_on_earlier_election() {
        episodes[0].setup.splice(..0, measured_election(subject));
    }
}

/// Returns the index of the one among `count` themes with which `seed` begins.
fn turn(seed: u64, count: usize) -> usize {
    let earlier = seed.wrapping_sub(1);
    let turn = earlier.wrapping_add(earlier / SEEDS_PER_SKIP) % count as u64;
    usize::try_from(turn).expect("the remainder is less than a length")
}

/// Returns steps that cause one election, so that its length is measured. The list is empty if the
/// target has no group of nodes whose elections can be observed.
pub(super) fn measured_election(subject: &Subject<'_>) -> Vec<Step> {
    let topology = &subject.model.topology;
    // If no node reports its leadership, a gap in the responses indicates an election.
    let has_reports = topology.roles.iter().any(|role| role.reports_leader);
    let shows_elections = |group: &&str| {
        topology.reports_leader(group) || (!has_reports && topology.serves_clients(group))
    };

    let mut groups = subject.groups.iter().copied().filter(shows_elections);
    let steps = groups.find_map(|group| {
        // These steps make no random choice.
        let writer = Writer::new(subject, group, 0, ChaCha8Rng::seed_from_u64(0), None);
        writer.measured_election().ok()
    });
    steps.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn seeds_that_are_no_multiple_of_three_reach_every_theme() {
        let seeds = (1..4000).filter(|seed| seed % 3 != 0);
        let turns = BTreeSet::from_iter(seeds.map(|seed| turn(seed, 15)));
        assert_eq!(turns.len(), 15);
    }
}
