//! Tracks the totals that subsets of the indeterminate changes can add up to.

use super::SumIndex;
use std::collections::{BTreeMap, BTreeSet};

/// The possible totals of the indeterminate changes to one sum.
pub(super) struct IndeterminateChanges {
    min: i64,
    max: i64,
    /// Every possible total, or `None` if there are more than `SUMS_MAX`.
    totals: Option<BTreeSet<i64>>,
}

/// The maximum number of totals that are tracked exactly. It is enough for any 12 changes.
const SUMS_MAX: usize = 4096;

impl Default for IndeterminateChanges {
    fn default() -> Self {
        IndeterminateChanges {
            min: 0,
            max: 0,
            totals: Some([0].into()),
        }
    }
}

impl IndeterminateChanges {
    /// Records an indeterminate change of `delta`.
    pub(super) fn add(&mut self, delta: i64) {
        self.min = self.min.saturating_add(delta.min(0));
        self.max = self.max.saturating_add(delta.max(0));
        if let Some(totals) = &mut self.totals {
            let more = totals.iter().map(|sum| sum.saturating_add(delta));
            let more: Vec<i64> = more.collect();
            totals.extend(more);
        }
        self.totals.take_if(|totals| totals.len() > SUMS_MAX);
    }

    /// Returns true if some subset of the changes may add up to `sum`. If there are too many totals
    /// to track, every value between the minimum and the maximum is accepted.
    pub(super) fn has(&self, sum: i64) -> bool {
        let is_between = (self.min..=self.max).contains(&sum);
        is_between
            && self
                .totals
                .as_ref()
                .is_none_or(|totals| totals.contains(&sum))
    }

    /// Returns the minimum and maximum of a sum whose acknowledged value is `acknowledged`.
    pub(super) fn range(&self, acknowledged: i64) -> (i64, i64) {
        (
            acknowledged.saturating_add(self.min),
            acknowledged.saturating_add(self.max),
        )
    }
}

/// The net delta of each sum, sorted by index and without zeros.
type Total = Vec<(SumIndex, i64)>;

fn plus(total: &[(SumIndex, i64)], added: &[(SumIndex, i64)], sign: i64) -> Total {
    let mut sums: BTreeMap<SumIndex, i64> = total.iter().copied().collect();
    for (sum, delta) in added {
        let at = sums.entry(*sum).or_default();
        *at = at.saturating_add(delta.saturating_mul(sign));
    }
    sums.into_iter().filter(|(_, delta)| *delta != 0).collect()
}

/// The possible joint totals of the indeterminate changes across all sums. This is stricter than
/// testing each sum separately, because a transfer changes either both accounts or neither.
pub(super) struct IndeterminateTotals {
    /// The possible totals of each half of the changes, for a meet-in-the-middle search. `None` if
    /// there are too many.
    halves: Option<[BTreeSet<Total>; 2]>,
    /// The sums that the changes affect.
    sums: BTreeSet<SumIndex>,
}

impl Default for IndeterminateTotals {
    fn default() -> Self {
        let nothing = || BTreeSet::from([Total::new()]);
        IndeterminateTotals {
            halves: Some([nothing(), nothing()]),
            sums: BTreeSet::new(),
        }
    }
}

impl IndeterminateTotals {
    /// Records an indeterminate change with the deltas `added`.
    pub(super) fn add(&mut self, added: &[(SumIndex, i64)]) {
        self.sums.extend(added.iter().map(|(sum, _)| *sum));
        if let Some([one, other]) = &mut self.halves {
            let half = if one.len() <= other.len() { one } else { other };
            let more: Vec<Total> = half.iter().map(|total| plus(total, added, 1)).collect();
            half.extend(more);
        }
        let is_too_much = |halves: &mut [BTreeSet<Total>; 2]| halves[0].len() > SUMS_MAX;
        self.halves.take_if(is_too_much);
    }

    /// Returns false only if no subset of the changes adds up to `excess`. Returns true if there
    /// are too many totals, or if `excess` omits an affected sum.
    pub(super) fn has(&self, excess: &[(SumIndex, i64)]) -> bool {
        let is_read = |sum: &SumIndex| excess.iter().any(|(read, _)| read == sum);
        let Some([one, other]) = &self.halves else {
            return true;
        };
        if !self.sums.iter().all(is_read) {
            return true;
        }
        let excess = plus(&[], excess, 1);
        one.iter()
            .any(|total| other.contains(&plus(&excess, total, -1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indeterminate_transfer_changes_both_accounts_or_neither() {
        let mut indeterminate = IndeterminateTotals::default();
        indeterminate.add(&[(2, -5), (0, 5)]);
        indeterminate.add(&[(1, -5), (3, 5)]);
        let all = |changed: [i64; 4]| (0..).zip(changed).collect::<Vec<_>>();
        assert!(indeterminate.has(&all([5, 0, -5, 0])));
        assert!(indeterminate.has(&all([5, -5, -5, 5])));
        // Each of these balances is possible by itself, but the combination is not.
        assert!(!indeterminate.has(&all([5, -5, 0, 0])));
        assert!(
            indeterminate.has(&all([5, -5, 0, 0])[..2]),
            "two accounts were not read"
        );
    }

    #[test]
    fn many_changes_fall_back_to_a_range() {
        let mut indeterminate = IndeterminateChanges::default();
        (0..12).for_each(|power| indeterminate.add(2 << power));
        assert!(indeterminate.has(4_094) && !indeterminate.has(4_095));
        indeterminate.add(-2 << 20);
        assert!(indeterminate.has(4_095) && !indeterminate.has(9_000));
    }
}
