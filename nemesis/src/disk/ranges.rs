//! A set of byte offsets, stored as ranges.

use std::{collections::BTreeMap, ops::Range};

/// Disjoint ranges, no two of which are adjacent.
#[derive(Debug, Clone, Default)]
pub(super) struct Ranges {
    /// The end of each range, by its start.
    ends: BTreeMap<u64, u64>,
    total: u64,
}

impl Ranges {
    /// Returns the number of offsets in the set.
    pub(super) fn total(&self) -> u64 {
        self.total
    }

    pub(super) fn insert(&mut self, Range { mut start, mut end }: Range<u64>) {
        if start >= end {
            return;
        }
        for touching in self.take(start.saturating_sub(1)..end.saturating_add(1)) {
            start = start.min(touching.start);
            end = end.max(touching.end);
        }
        self.put(start..end);
    }

    pub(super) fn remove(&mut self, range: &Range<u64>) {
        for overlapping in self.take(range.clone()) {
            self.put(overlapping.start..range.start);
            self.put(range.end..overlapping.end);
        }
    }

    /// Returns the lowest offset in the set that is at least `at`.
    pub(super) fn first_from(&self, at: u64) -> Option<u64> {
        match self.ends.range(..=at).next_back() {
            Some((_, end)) if *end > at => Some(at),
            _ => self.ends.range(at..).next().map(|(start, _)| *start),
        }
    }

    /// Returns the parts of `range` that are not in the set, in ascending order.
    pub(super) fn gaps(&self, range: &Range<u64>) -> Vec<Range<u64>> {
        let mut gaps = Vec::new();
        let mut start = range.start;
        for present in self.overlapping(range) {
            gaps.push(start..present.start);
            start = present.end;
        }
        gaps.push(start..range.end);
        gaps.retain(|gap| !gap.is_empty());
        gaps
    }

    /// Returns the ranges that share an offset with `range`, in ascending order.
    fn overlapping(&self, range: &Range<u64>) -> Vec<Range<u64>> {
        if range.is_empty() {
            return Vec::new();
        }
        let earlier = self.ends.range(..range.end).rev();
        let overlapping = earlier.take_while(|(_, end)| **end > range.start);
        let mut found = Vec::from_iter(overlapping.map(|(start, end)| *start..*end));
        found.reverse();
        found
    }

    /// Removes and returns the whole ranges that share an offset with `range`.
    fn take(&mut self, range: Range<u64>) -> Vec<Range<u64>> {
        let taken = self.overlapping(&range);
        for Range { start, end } in &taken {
            self.ends.remove(start);
            self.total -= end - start;
        }
        taken
    }

    /// Adds a range that touches no other.
    fn put(&mut self, range: Range<u64>) {
        if !range.is_empty() {
            self.total += range.end - range.start;
            self.ends.insert(range.start, range.end);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::{Rng, SeedableRng, rngs::ChaCha8Rng};

    use super::*;

    #[test]
    fn agrees_with_a_set_of_single_offsets() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut ranges = Ranges::default();
        let mut offsets = BTreeSet::new();
        for _ in 0..500 {
            let start = rng.next_u64() % 40;
            let range = start..start + rng.next_u64() % 8;
            let missing = Vec::from_iter(range.clone().filter(|at| !offsets.contains(at)));
            assert_eq!(
                Vec::from_iter(ranges.gaps(&range).into_iter().flatten()),
                missing
            );
            if rng.next_u64() % 2 == 0 {
                offsets.extend(range.clone());
                ranges.insert(range);
            } else {
                offsets.retain(|at| !range.contains(at));
                ranges.remove(&range);
            }
            assert_eq!(ranges.total(), offsets.len() as u64);
        }
    }
}
