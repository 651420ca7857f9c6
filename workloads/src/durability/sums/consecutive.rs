//! Explains a wrong sum by a missing sequence of consecutive changes that one node acknowledged in
//! one term. An isolated primary that keeps acknowledging writes loses them in this pattern.
//!
//! ```text
//!   n1, term 3:   add 4   add 1   add 8   add 2   add 7   add 5      final read: 18 less
//!                         ╰───────── 18 ─────────╯
//! ```
//!
//! The search compares prefix sums of a fingerprint that combines the deltas of all sums with
//! pseudorandom weights. Fingerprints can collide, so every match is verified exactly.

use super::{SumDurabilityChecker, SumIndex};
use crate::durability::Acknowledger;
use crate::facts::Suspects;
use std::collections::BTreeMap;

/// The maximum number of missing changes that an anomaly describes.
const LISTED_MAX: usize = 5;
/// The maximum number of missing changes whose events an anomaly lists.
const EVENTS_MAX: usize = 100;

/// Returns a pseudorandom odd weight for `sum`, using the SplitMix64 finalizer.
fn weight(sum: SumIndex) -> i64 {
    let mut mixed = (sum as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (mixed ^ (mixed >> 31)).cast_signed() | 1
}

/// Returns the weighted sum of `changes`, modulo 2^64.
fn fingerprint<'a>(changes: impl IntoIterator<Item = &'a (SumIndex, i64)>) -> i64 {
    let weighted = changes
        .into_iter()
        .map(|(sum, delta)| delta.wrapping_mul(weight(*sum)));
    weighted.fold(0, i64::wrapping_add)
}

impl SumDurabilityChecker {
    /// Returns the shortest sequence whose absence accounts for `excess`, and the invocation
    /// indices of its changes. `excess` is the observed value of each sum minus its acknowledged
    /// value.
    pub(super) fn missing_sequence(
        &self,
        excess: &[(SumIndex, i64)],
    ) -> Option<(Suspects, Vec<u64>)> {
        let mut groups: BTreeMap<&Acknowledger, Vec<usize>> = BTreeMap::new();
        for index in self.changes_of(excess.iter().map(|(sum, _)| *sum)) {
            let by = &self.changes[index].acknowledgement.by;
            groups.entry(by).or_default().push(index);
        }
        let sequences = groups
            .values()
            .filter_map(|changes| self.shortest(changes, excess));
        let sequence = sequences.min_by_key(|sequence| sequence.len())?;
        let acknowledgement = |index: &usize| &self.changes[*index].acknowledgement;
        let listed = sequence.iter().take(LISTED_MAX);
        let suspects = Suspects::Consecutive {
            count: sequence.len(),
            from: acknowledgement(sequence.first()?).at,
            to: acknowledgement(sequence.last()?).at,
            first: listed.map(|index| self.change_facts(*index)).collect(),
        };
        let events = sequence.iter().take(EVENTS_MAX).map(acknowledgement);
        Some((suspects, events.map(|write| write.index).collect()))
    }

    /// Returns the shortest contiguous part of `changes` whose absence accounts for `excess`.
    fn shortest<'r>(
        &self,
        changes: &'r [usize],
        excess: &[(SumIndex, i64)],
    ) -> Option<&'r [usize]> {
        let missing = fingerprint(excess).wrapping_neg();
        let is_read = |(sum, _): &&(SumIndex, i64)| excess.iter().any(|(read, _)| read == sum);
        // The most recent position at which each prefix sum occurred.
        let mut ends = BTreeMap::from([(0_i64, 0)]);
        let (mut sum, mut found): (i64, Option<&[usize]>) = (0, None);
        for (at, index) in (1..).zip(changes) {
            let added = self.changes[*index].added.iter().filter(is_read);
            sum = sum.wrapping_add(fingerprint(added));
            if let Some(from) = ends.get(&sum.wrapping_sub(missing)) {
                let part = &changes[*from..at];
                let is_shorter = found.is_none_or(|found| part.len() < found.len());
                if is_shorter && self.accounts_for(part, excess) {
                    found = Some(part);
                }
            }
            ends.insert(sum, at);
        }
        found
    }

    /// Returns true if the absence of `changes` accounts for `excess` exactly.
    fn accounts_for(&self, changes: &[usize], excess: &[(SumIndex, i64)]) -> bool {
        excess.iter().all(|(sum, excess)| {
            let added = changes.iter().flat_map(|index| &self.changes[*index].added);
            let deltas = added.filter(|(changed, _)| changed == sum);
            deltas.map(|(_, delta)| delta).sum::<i64>() == -excess
        })
    }
}
