//! Chooses the size of a cluster from the range that its target declares.

use std::ops::RangeInclusive;

/// The smallest cluster that tolerates the loss of a node.
const TOLERANT: u32 = 3;

/// Returns the sizes in `range` that seeds select, the usual one first. Two nodes tolerate no more
/// than one, so they occur only as an end of the range.
pub(super) fn sizes(range: &RangeInclusive<u32>) -> Vec<u32> {
    let (least, most) = (*range.start(), *range.end());
    let usual = TOLERANT.max(least).min(most);
    (usual..=most)
        .chain(Some(least).filter(|_| least < usual))
        .collect()
}

/// Returns the size for `seed`. Of three consecutive seeds, one gets the usual size, in which a
/// bare majority is smallest, and one the largest. The third takes each size in turn.
pub(super) fn size(range: &RangeInclusive<u32>, seed: u64) -> u32 {
    let sizes = sizes(range);
    let turn = (seed / 3).wrapping_sub(1) % sizes.len() as u64;
    match seed % 3 {
        1 => sizes[0],
        2 => *range.end(),
        _ => sizes[usize::try_from(turn).expect("the remainder is less than a length")],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_reach_every_size_of_the_range() {
        let of = |range| Vec::from_iter((1..=12).map(|seed| size(&range, seed)));
        assert_eq!(of(1..=5), [3, 5, 3, 3, 5, 4, 3, 5, 5, 3, 5, 1]);
        assert_eq!(of(1..=2), [2, 2, 2, 2, 2, 1, 2, 2, 2, 2, 2, 1]);
        assert_eq!(of(4..=4), [4; 12]);
    }
}
