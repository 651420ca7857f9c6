//! The settings of a target that a seed selects.

use super::size::{size, undeclared_size};
use crate::target::Target;
use ordeal_workloads::seed;
use rand::seq::SliceRandom;

/// Returns the node flags for `seed`, so that non-default settings get tested.
pub(super) fn random_flags(target: &dyn Target, seed: u64, is_random: bool) -> Vec<String> {
    if !is_random {
        return Vec::new();
    }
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
