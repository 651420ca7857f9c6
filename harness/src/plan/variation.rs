//! The settings of a target that a seed selects: its node flags, and the size of its cluster.

use crate::target::Target;
use ordeal_workloads::seed;
use rand::seq::SliceRandom;
use std::ops::RangeInclusive;

/// The smallest cluster that tolerates the loss of a node.
pub(super) const TOLERANT: u32 = 3;
/// The smallest cluster that tolerates the loss of two nodes.
pub(super) const LARGE: u32 = 5;

/// Returns the node flags for `seed`, so that non-default settings get tested.
pub(super) fn random_flags(target: &dyn Target, seed: u64) -> Vec<String> {
    let mut flags = pick_flags(target, seed);
    flags.retain(|flag| !flag.is_empty());
    flags
}

/// Returns the value of each setting in a default run with `seed`, in a fixed order.
pub(super) fn settings_of(target: &dyn Target, seed: u64) -> Vec<String> {
    let nodes = match target.sizes() {
        Some(range) if !range.is_empty() => size(&range, seed),
        _ => undeclared_size(seed),
    };
    let mut settings = pick_flags(target, seed);
    settings.push(nodes.to_string());
    settings
}

/// Picks one flag, which may be empty, from each of the target's lists of variations. A list of `n`
/// flags is shuffled once per block of `n` consecutive seeds, and each seed of the block takes one,
/// so a few runs cover every flag.
fn pick_flags(target: &dyn Target, seed: u64) -> Vec<String> {
    // Seeds conventionally start at 1, so align the blocks there.
    let seed = seed.wrapping_sub(1);
    let lists = (0..).zip(target.variations());
    let picked = lists.filter_map(|(list, mut flags)| {
        let count = u64::try_from(flags.len()).ok().filter(|count| *count > 0)?;
        flags.shuffle(&mut seed::derive(seed / count, "node flags", list));
        let turn = usize::try_from(seed % count).ok()?;
        Some(flags.swap_remove(turn))
    });
    picked.collect()
}

/// Returns the sizes in `range` that seeds select, starting with [`default_size`]. Two nodes
/// tolerate no more failures than one, so they occur only as an end of the range.
pub(super) fn sizes(range: &RangeInclusive<u32>) -> Vec<u32> {
    let smallest = *range.start();
    let default = default_size(range);
    let mut sizes = Vec::from_iter(default..=*range.end());
    if smallest < default {
        sizes.push(smallest);
    }
    sizes
}

/// Returns the size in `range` that is closest to [`TOLERANT`].
fn default_size(range: &RangeInclusive<u32>) -> u32 {
    TOLERANT.max(*range.start()).min(*range.end())
}

/// Returns the size for `seed`.
///
/// | seeds | size |
/// |---|---|
/// | 2, 11, 20, … | the largest |
/// | 3, 6, 9, … | each of [`sizes`] in turn |
/// | all others | [`default_size`]: the cheapest that tolerates a failure, if any does |
pub(super) fn size(range: &RangeInclusive<u32>, seed: u64) -> u32 {
    match seed % 9 {
        2 => *range.end(),
        0 | 3 | 6 => {
            let sizes = sizes(range);
            // Seed 3 has turn 0, and seed 0 wraps around.
            let turn = (seed / 3).wrapping_sub(1);
            let index = turn % sizes.len() as u64;
            sizes[usize::try_from(index).expect("the remainder is less than a length")]
        }
        _ => default_size(range),
    }
}

/// Returns the size for `seed` if the target declares no range, and so may need an odd size.
pub(super) fn undeclared_size(seed: u64) -> u32 {
    match size(&(TOLERANT..=LARGE), seed) {
        LARGE => LARGE,
        _ => TOLERANT,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_reach_every_size_of_the_range() {
        let of = |range| Vec::from_iter((1..=12).map(|seed| size(&range, seed)));
        assert_eq!(of(1..=5), [3, 5, 3, 3, 3, 4, 3, 3, 5, 3, 5, 1]);
        assert_eq!(of(1..=2), [2, 2, 2, 2, 2, 1, 2, 2, 2, 2, 2, 1]);
        assert_eq!(of(4..=4), [4; 12]);
    }
}
