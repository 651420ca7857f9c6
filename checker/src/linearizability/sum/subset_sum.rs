//! Finds the subsets of adds with a given sum, by branch and bound (Horowitz and Sahni 1974).

use smallvec::SmallVec;

use crate::linearizability::meter::Meter;

/// The number of indeterminate adds used of each amount.
pub(super) type UsedAdds = SmallVec<[u16; 24]>;

/// The invoked indeterminate adds of one amount.
pub(super) struct Amount {
    pub(super) by: i64,
    pub(super) called: Vec<u32>,
}

pub(super) type Subset = SmallVec<[u32; 2]>;

/// A search for the subsets of adds with a given sum.
pub(super) struct SubsetSum<'f> {
    pub(super) amounts: &'f [Amount],
    pub(super) used: &'f UsedAdds,
    /// The in-flight adds that will return, as (index, amount).
    pub(super) adds: &'f [(u32, i64)],
    pub(super) chosen: Subset,
    pub(super) more: UsedAdds,
    pub(super) found: Vec<(Subset, UsedAdds)>,
}

impl SubsetSum<'_> {
    fn left(&self, at: usize) -> i64 {
        let called = i64::try_from(self.amounts[at].called.len()).unwrap_or(i64::MAX);
        called - i64::from(self.used[at])
    }

    /// Finds the subsets of `adds[at..]` and the indeterminate adds that sum to `missing`. Returns
    /// `None` if the budget is exhausted.
    pub(super) fn choose(&mut self, at: usize, missing: i64, meter: &mut Meter) -> Option<()> {
        if !meter.visit(0) {
            return None;
        }
        let (mut least, mut most) = self.bounds(0);
        for (_, by) in &self.adds[at..] {
            least += (*by).min(0);
            most += (*by).max(0);
        }
        if !(least..=most).contains(&missing) {
            return Some(());
        }
        let Some((index, by)) = self.adds.get(at) else {
            return self.choose_open(0, missing, meter);
        };
        self.choose(at + 1, missing, meter)?;
        self.chosen.push(*index);
        self.choose(at + 1, missing - by, meter)?;
        self.chosen.pop();
        Some(())
    }

    /// Returns the range of sums of the unused indeterminate adds in `amounts[at..]`.
    fn bounds(&self, at: usize) -> (i64, i64) {
        let (mut least, mut most) = (0, 0);
        for rest in at..self.amounts.len() {
            let all = self.amounts[rest].by * self.left(rest);
            least += all.min(0);
            most += all.max(0);
        }
        (least, most)
    }

    /// Finds the subsets of the unused indeterminate adds in `amounts[at..]` that sum to `missing`.
    /// Returns `None` if the budget is exhausted.
    fn choose_open(&mut self, at: usize, missing: i64, meter: &mut Meter) -> Option<()> {
        if missing == 0 {
            // Any further adds would sum to zero.
            self.found.push((self.chosen.clone(), self.more.clone()));
            return Some(());
        }
        let (least, most) = self.bounds(at);
        if !(least..=most).contains(&missing) {
            return Some(());
        }
        for first in at..self.amounts.len() {
            let by = self.amounts[first].by;
            let (least, most) = self.bounds(first + 1);
            let fits = |count: &i64| (least..=most).contains(&(missing - by * count));
            for count in (1..=self.left(first)).filter(fits) {
                if !meter.visit(0) {
                    return None;
                }
                self.more[first] = u16::try_from(count).expect("the count is at most OPEN_MAX");
                self.choose_open(first + 1, missing - by * count, meter)?;
            }
            self.more[first] = 0;
        }
        Some(())
    }
}
