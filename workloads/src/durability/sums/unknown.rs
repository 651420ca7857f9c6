//! What the changes of unknown outcome may have added.

use super::SumIndex;
use std::collections::{BTreeMap, BTreeSet};

/// All that any part of them can come to.
pub(super) struct UnknownChanges {
    least: i64,
    most: i64,
    /// Each of those sums; nothing where they are too many to tell them apart.
    each: Option<BTreeSet<i64>>,
}

/// So many sums are told apart: those of twelve changes at the least.
const SUMS_MAX: usize = 4096;

impl Default for UnknownChanges {
    fn default() -> Self {
        UnknownChanges {
            least: 0,
            most: 0,
            each: Some([0].into()),
        }
    }
}

impl UnknownChanges {
    /// One more may have happened.
    pub(super) fn add(&mut self, delta: i64) {
        self.least = self.least.saturating_add(delta.min(0));
        self.most = self.most.saturating_add(delta.max(0));
        if let Some(each) = &mut self.each {
            let more = each.iter().map(|sum| sum.saturating_add(delta));
            let more: Vec<i64> = more.collect();
            each.extend(more);
        }
        self.each.take_if(|each| each.len() > SUMS_MAX);
    }

    /// Whether some of them come to that.
    pub(super) fn has(&self, sum: i64) -> bool {
        let is_between = (self.least..=self.most).contains(&sum);
        is_between && self.each.as_ref().is_none_or(|each| each.contains(&sum))
    }

    /// What a sum may be that is this without them: `8`, or `8 to 12`.
    pub(super) fn beside(&self, known: i64) -> String {
        let (least, most) = (
            known.saturating_add(self.least),
            known.saturating_add(self.most),
        );
        if least == most {
            known.to_string()
        } else {
            format!("{least} to {most}")
        }
    }
}

/// What some changes come to, sum by sum; nothing for one that stays as it is.
type Total = Vec<(SumIndex, i64)>;

fn plus(total: &[(SumIndex, i64)], added: &[(SumIndex, i64)], sign: i64) -> Total {
    let mut sums: BTreeMap<SumIndex, i64> = total.iter().copied().collect();
    for (sum, delta) in added {
        let at = sums.entry(*sum).or_default();
        *at = at.saturating_add(delta.saturating_mul(sign));
    }
    sums.into_iter().filter(|(_, delta)| *delta != 0).collect()
}

/// What any part of the changes of unknown outcome may come to in all sums at once: what a transfer
/// takes from one account must be on the other.
pub(super) struct UnknownTotals {
    /// What each half of them may come to; nothing where that is too much.
    halves: Option<[BTreeSet<Total>; 2]>,
    /// The sums that they are about.
    sums: BTreeSet<SumIndex>,
}

impl Default for UnknownTotals {
    fn default() -> Self {
        let nothing = || BTreeSet::from([Total::new()]);
        UnknownTotals {
            halves: Some([nothing(), nothing()]),
            sums: BTreeSet::new(),
        }
    }
}

impl UnknownTotals {
    /// One more may have happened.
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

    /// Whether some of them come to that, as far as it can be told.
    pub(super) fn has(&self, over: &[(SumIndex, i64)]) -> bool {
        let is_told = |sum: &SumIndex| over.iter().any(|(told, _)| told == sum);
        let Some([one, other]) = &self.halves else {
            return true;
        };
        if !self.sums.iter().all(is_told) {
            return true;
        }
        let over = plus(&[], over, 1);
        one.iter()
            .any(|total| other.contains(&plus(&over, total, -1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfers_that_may_have_happened_explain_all_accounts_together_or_none() {
        let mut unknown = UnknownTotals::default();
        unknown.add(&[(2, -5), (0, 5)]);
        unknown.add(&[(1, -5), (3, 5)]);
        let all = |changed: [i64; 4]| (0..).zip(changed).collect::<Vec<_>>();
        assert!(unknown.has(&all([5, 0, -5, 0])));
        assert!(unknown.has(&all([5, -5, -5, 5])));
        // Each account alone could be so.
        assert!(!unknown.has(&all([5, -5, 0, 0])));
        assert!(unknown.has(&all([5, -5, 0, 0])[..2]), "two are not told");
    }

    #[test]
    fn too_many_to_tell_apart_come_to_anything_in_between() {
        let mut unknown = UnknownChanges::default();
        (0..12).for_each(|power| unknown.add(2 << power));
        assert!(unknown.has(4_094) && !unknown.has(4_095));
        unknown.add(-2 << 20);
        assert!(unknown.has(4_095) && !unknown.has(9_000));
    }
}
