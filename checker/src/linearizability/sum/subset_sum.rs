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

/// How many of the subsets of indeterminate adds with a given sum a search takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subsets {
    All,
    /// Dozens of adds have more subsets with the same sum than a search can list, and one is
    /// usually enough to find an order.
    First,
}

/// A search for the subsets of adds with a given sum.
pub(super) struct SubsetSum<'f> {
    amounts: &'f [Amount],
    used: &'f UsedAdds,
    /// The in-flight adds that will return, as (index, amount).
    adds: &'f [(u32, i64)],
    subsets: Subsets,
    /// For each position in `amounts`, the least and the greatest sum of the unused indeterminate
    /// adds from there on.
    bounds: Vec<(i64, i64)>,
    chosen: Subset,
    more: UsedAdds,
    found: Vec<(Subset, UsedAdds)>,
}

impl<'f> SubsetSum<'f> {
    pub(super) fn new(
        amounts: &'f [Amount],
        used: &'f UsedAdds,
        adds: &'f [(u32, i64)],
        subsets: Subsets,
    ) -> Self {
        let mut search = SubsetSum {
            amounts,
            used,
            adds,
            subsets,
            bounds: vec![(0, 0); amounts.len() + 1],
            chosen: SmallVec::new(),
            more: UsedAdds::from_elem(0, amounts.len()),
            found: Vec::new(),
        };
        for (at, amount) in amounts.iter().enumerate().rev() {
            let all = amount.by * search.left(at);
            let (least, most) = search.bounds[at + 1];
            search.bounds[at] = (least + all.min(0), most + all.max(0));
        }
        search
    }

    /// Returns the in-flight adds and the further indeterminate adds of each subset that sums to
    /// `missing`, or `None` if the budget is exhausted.
    pub(super) fn solve(
        mut self,
        missing: i64,
        meter: &mut Meter,
    ) -> Option<Vec<(Subset, UsedAdds)>> {
        self.choose(0, missing, meter)?;
        Some(self.found)
    }

    fn left(&self, at: usize) -> i64 {
        let called = i64::try_from(self.amounts[at].called.len()).unwrap_or(i64::MAX);
        called - i64::from(self.used[at])
    }

    /// Finds the subsets of `adds[at..]` and the indeterminate adds that sum to `missing`. Returns
    /// `None` if the budget is exhausted.
    fn choose(&mut self, at: usize, missing: i64, meter: &mut Meter) -> Option<()> {
        if !meter.visit(0) {
            return None;
        }
        let (mut least, mut most) = self.bounds[0];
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

    /// Finds the subsets of the unused indeterminate adds in `amounts[at..]` that sum to `missing`.
    /// Returns `None` if the budget is exhausted.
    fn choose_open(&mut self, at: usize, missing: i64, meter: &mut Meter) -> Option<()> {
        if missing == 0 {
            // Any further adds would sum to zero.
            self.found.push((self.chosen.clone(), self.more.clone()));
            return Some(());
        }
        let (least, most) = self.bounds[at];
        if !(least..=most).contains(&missing) {
            return Some(());
        }

        let found_before = self.found.len();
        for first in at..self.amounts.len() {
            let by = self.amounts[first].by;
            let (least, most) = self.bounds[first + 1];
            let fits = |count: &i64| (least..=most).contains(&(missing - by * count));
            for count in (1..=self.left(first)).filter(fits) {
                if !meter.visit(0) {
                    return None;
                }
                self.more[first] = u16::try_from(count).expect("the count is at most OPEN_MAX");
                self.choose_open(first + 1, missing - by * count, meter)?;
                self.more[first] = 0;
                if self.subsets == Subsets::First && self.found.len() > found_before {
                    return Some(());
                }
            }
        }
        Some(())
    }
}
