//! Spreads a theme's alternatives and workloads evenly over consecutive seeds.
//!
//! A *pass* is one episode of each theme, and a long run has several passes. An episode's *turn* is
//! `seed - 1 + pass`, with passes counted from 0. Seed 1 thus begins with turn 0, and each later
//! seed or pass is one turn further.
//!
//! Each choice takes the alternative that earlier turns have *played* (chosen) least. Ties go to
//! the one played least under the same *settings*, such as the cluster size and the target's flags.
//!
//! A plan depends only on its seed, so nothing is read from earlier runs. Their choices are
//! recomputed instead, from the start of a *cycle* of turns. That assumes that each episode makes a
//! choice equally often, so the counts are estimates for nested and unsupported alternatives.

use rand::{SeedableRng, rngs::ChaCha8Rng, seq::SliceRandom};

/// The number of turns after which the counts start again. It bounds the time to make a plan.
const CYCLE: u64 = 24;

/// Returns the seeds from the start of the cycle of `seed` up to `seed` itself.
pub fn seeds_of_cycle(seed: u64) -> impl Iterator<Item = u64> {
    let earlier = seed.wrapping_sub(1) % CYCLE;
    (0..=earlier)
        .rev()
        .map(move |distance| seed.wrapping_sub(distance))
}

/// The episodes of a theme in the current cycle. The last is the one that is being written.
pub(super) struct Turns {
    /// The turn with which the cycle began.
    first: u64,
    /// `shared[i][j]`, for `j <= i`, is the number of settings that have the same value in the
    /// episodes `i` and `j` of the cycle. The matrix is triangular because an episode is compared
    /// only with earlier ones and with itself. For episodes with the settings `[a, x]`, `[a, y]`
    /// and `[b, y]`, the rows are `[2]`, `[1, 2]` and `[0, 1, 2]`.
    shared: Vec<Vec<usize>>,
}

impl Turns {
    /// Returns the episodes from the start of the cycle up to `turn`.
    ///
    /// `settings` has a row for each of [`seeds_of_cycle`], so its last row is that of the current
    /// seed. After the run's first pass, there can be more episodes than rows. The further episodes
    /// belong to the same run, so they use the last row.
    pub(super) fn new(turn: u64, settings: &[Vec<String>]) -> Self {
        let earlier = usize::try_from(turn % CYCLE).expect("a cycle is short");
        let settings_of = |index: usize| {
            settings
                .get(index)
                .or(settings.last())
                .into_iter()
                .flatten()
        };

        let mut shared = Vec::new();
        for index in 0..=earlier {
            let in_common = |other| {
                settings_of(index)
                    .zip(settings_of(other))
                    .filter(|(ours, theirs)| ours == theirs)
                    .count()
            };
            shared.push((0..=index).map(in_common).collect());
        }
        Self {
            first: turn - turn % CYCLE,
            shared,
        }
    }

    /// Chooses one of `count` values of a further setting, which later choices take into account.
    pub(super) fn choose_setting(&mut self, count: usize) -> usize {
        let mut rotation = Rotation::unplayed(self, count);
        let order = Vec::from_iter(0..count);

        // Repeat the choice of each episode in the cycle. The last is that of the current one.
        let mut values = Vec::new();
        let mut value = 0;
        for row in &mut self.shared {
            value = rotation.play(row, &order);
            values.push(value);
            // This episode now shares one more setting with each that chose the same value.
            for (shared, other) in row.iter_mut().zip(&values) {
                *shared += usize::from(*other == value);
            }
        }
        value
    }
}

/// The state of one choice among at least one alternative.
pub(super) struct Rotation {
    /// `plays[a][i]` is the number of times that episode `i` has played the alternative `a`.
    plays: Vec<Vec<usize>>,
    /// The number of choices so far, including those of earlier cycles.
    uses: u64,
    /// A hash of the choice's position in its theme, which gives each choice its own tie-breaks.
    path: u64,
}

/// The extent to which an alternative has been played. The fields are in order of precedence.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Usage {
    plays: usize,
    /// The number of settings that those plays share with the current episode, in total.
    shared_settings: usize,
}

impl Rotation {
    fn unplayed(turns: &Turns, count: usize) -> Self {
        Self {
            plays: vec![vec![0; turns.shared.len()]; count],
            uses: 0,
            path: 0,
        }
    }

    /// Returns the state after each earlier episode has chosen `rounds` times among the `count`
    /// alternatives at `path`.
    pub(super) fn resume(turns: &Turns, path: u64, count: usize, rounds: u64) -> Self {
        let mut rotation = Self {
            uses: turns.first.wrapping_mul(rounds),
            path,
            ..Self::unplayed(turns, count)
        };
        for shared in &turns.shared[..turns.shared.len() - 1] {
            for _ in 0..rounds {
                rotation.play_shuffled(shared, |_| true);
            }
        }
        rotation
    }

    /// Returns the next alternative of the current episode.
    pub(super) fn choose(&mut self, turns: &Turns) -> usize {
        self.play_shuffled(&turns.shared[turns.shared.len() - 1], |_| true)
    }

    /// Like [`Self::choose`], among at least one of the alternatives.
    pub(super) fn choose_among(&mut self, turns: &Turns, candidates: &[usize]) -> usize {
        let shared = &turns.shared[turns.shared.len() - 1];
        self.play_shuffled(shared, |alternative| candidates.contains(alternative))
    }

    /// Plays an alternative, and breaks ties at random so that choices are not correlated.
    fn play_shuffled(&mut self, shared: &[usize], is_candidate: impl Fn(&usize) -> bool) -> usize {
        let count = self.plays.len();
        // The order stays the same for `count` consecutive choices, and is then reshuffled.
        let mut rng = ChaCha8Rng::seed_from_u64(self.uses / count as u64);
        rng.set_stream(self.path);
        self.uses = self.uses.wrapping_add(1);

        let mut order = Vec::from_iter(0..count);
        order.shuffle(&mut rng);
        order.retain(is_candidate);
        self.play(shared, &order)
    }

    /// Plays the least played alternative. Among equals, takes the one that was played least with
    /// the episode's settings, and then the first in `order`. `shared` is its row of [`Turns`].
    fn play(&mut self, shared: &[usize], order: &[usize]) -> usize {
        let least = order.iter().copied().min_by_key(|alternative| {
            let plays = &self.plays[*alternative];
            let weighted = plays.iter().zip(shared);
            Usage {
                plays: plays.iter().sum(),
                shared_settings: weighted.map(|(plays, shared)| plays * shared).sum(),
            }
        });
        let least = least.expect("a choice has an alternative");
        // A row of `Turns` ends at its own episode, so its last index identifies that episode.
        self.plays[least][shared.len() - 1] += 1;
        least
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_alternative_meets_each_setting_before_any_repeats() {
        for first_seed in [1, CYCLE + 1] {
            let played = (first_seed..first_seed + 4).map(|seed| {
                let settings = seeds_of_cycle(seed).map(|seed| vec![(seed % 2).to_string()]);
                let turns = Turns::new(seed - 1, &Vec::from_iter(settings));
                (seed % 2, Rotation::resume(&turns, 7, 2, 1).choose(&turns))
            });
            assert_eq!(BTreeSet::from_iter(played).len(), 4);
        }
    }

    #[test]
    fn each_alternative_meets_each_workload_before_any_repeats() {
        let played = (0..4).map(|turn| {
            let mut turns = Turns::new(turn, &[]);
            let workload = turns.choose_setting(2);
            (workload, Rotation::resume(&turns, 7, 2, 1).choose(&turns))
        });
        assert_eq!(BTreeSet::from_iter(played).len(), 4);
    }
}
