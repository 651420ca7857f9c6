//! Minimizes a contradiction by bisection, as in delta debugging (Zeller and Hildebrandt 2002).
//!
//! It tries to [forget](super::core) a whole range of operations, then each half, and so on down to
//! single operations.
//!
//! ```text
//!   a b c d e f g h     is there a linearization without a b c d?
//!   · · · · e f g h     no, so they stay forgotten
//!   · · · · e f g h     without e f: yes; without g h: no
//!   · · · · e f · ·     without e: yes; without f: no
//!   · · · · e · · ·     e is needed
//! ```
//!
//! An operation that is needed remains needed when others are forgotten, so one pass gives a
//! minimal set.

use std::collections::VecDeque;

use super::recheck::{KnownFacts, Recheck, SMALL};
use crate::finding::Validity;
use crate::history::Time;
use crate::indirect::SortIndirectly;

/// The total number of configurations that all rechecks may visit. Beyond it, the remaining
/// operations stay in the contradiction untested, unless the history is small.
const EFFORT_MAX: u64 = 400_000;
/// The fixed cost of a recheck per operation, in configurations.
pub(super) const CHECK_COST: u64 = 1;
/// Up to this many equal operations are tested one by one, because often all of them are needed.
const ONE_BY_ONE_MAX: usize = 16;

/// The state of a minimization. The operations that it has not [forgotten](super::core) always form
/// a contradiction.
pub(super) struct Bisection<'r, 'p> {
    pub(super) recheck: Recheck<'p>,
    pub(super) effort: &'r mut u64,
    /// Operations that are kept only because their recheck was undecided.
    pub(super) doubtful: Vec<usize>,
}

impl Bisection<'_, '_> {
    fn check_without(&mut self, numbers: &[usize]) -> Validity {
        let (validity, states) = self.recheck.check_without(numbers);
        *self.effort += states + CHECK_COST * self.recheck.universe.len() as u64;
        validity
    }

    /// [Forgets](super::core) the times and results of the operations for which `is_known` is
    /// false. Returns `None` if the rest is not a contradiction.
    pub(super) fn forget_others(&mut self, is_known: impl Fn(u32) -> bool) -> Option<()> {
        let universe = self.recheck.universe.iter();
        let is_forgotten: Vec<bool> = universe.map(|index| !is_known(*index)).collect();
        if !is_forgotten.contains(&true) {
            return Some(());
        }
        let until = self.recheck.returns(&is_forgotten).max()?;
        self.recheck.keep(KnownFacts {
            until,
            is_forgotten,
        });
        (self.check_without(&[]) == Validity::Invalid).then_some(())
    }

    /// Truncates the history at the earliest return at which it is a contradiction.
    pub(super) fn truncate(&mut self) {
        let is_forgotten = &self.recheck.known.is_forgotten;
        let mut ends: Vec<Time> = self.recheck.returns(is_forgotten).collect();
        ends.sort_unstable();
        ends.dedup();
        let (mut low, mut high) = (0, ends.len().saturating_sub(1));
        // The return that the frontier search refutes is usually the answer, so try it first.
        let refuted = self.recheck.refuted_at();
        let guess = refuted.map(|at| ends.partition_point(|end| *end < at));
        let mut guesses = guess.into_iter().flat_map(|at| [at, at.saturating_sub(1)]);
        while low < high {
            let middle = guesses.next().filter(|at| (low..high).contains(at));
            let middle = middle.unwrap_or((low + high) / 2);
            self.learn_until(ends[middle]);
            match self.check_without(&[]) {
                Validity::Invalid => high = middle,
                Validity::Valid | Validity::Unknown => low = middle + 1,
            }
        }
        self.learn_until(ends.get(high).copied().unwrap_or(Time(u64::MAX)));
    }

    fn learn_until(&mut self, until: Time) {
        let known = self.recheck.known.clone();
        self.recheck.keep(KnownFacts { until, ..known });
    }

    /// [Forgets](super::core) the times and results of as many operations as possible, while the
    /// rest remains a contradiction. Returns true if that rest is proven minimal.
    pub(super) fn forget(&mut self) -> bool {
        let Recheck { known, times, .. } = &self.recheck;
        let is_invoked = |at: &usize| times[*at].0 <= known.until && !known.is_forgotten[*at];
        let mut invoked: Vec<usize> = (0..times.len()).filter(is_invoked).collect();
        self.forget_beginning(&mut invoked);
        // Group equal operations: often either all or none of them are needed.
        invoked.sort_indirectly(|number| self.recheck.kinds[*number]);
        // With every operation forgotten, the history is trivially linearizable.
        let mut ranges = VecDeque::from([(&invoked[..], Validity::Valid)]);
        while let Some((range, validity)) = ranges.pop_front() {
            self.halve(range, validity, &mut ranges);
        }
        let mut before = usize::MAX;
        while self.doubtful.len() < before {
            before = self.doubtful.len();
            for number in std::mem::take(&mut self.doubtful) {
                if self.forget_all(&[number]) == Validity::Unknown {
                    self.doubtful.push(number);
                }
            }
        }
        self.doubtful.is_empty()
    }

    /// Repeatedly forgets the older half of the operations, since most contradictions are local. If
    /// a recheck is undecided, tries to forget the earlier reads first.
    fn forget_beginning(&mut self, invoked: &mut Vec<usize>) {
        let mut has_reads = true;
        loop {
            let half = invoked.len() / 2;
            let without = match half {
                0 => Validity::Valid,
                _ => self.forget_all(&invoked[..half]),
            };
            match without {
                Validity::Invalid => drop(invoked.drain(..half)),
                Validity::Unknown if has_reads => {
                    self.forget_reads(invoked);
                    has_reads = false;
                }
                Validity::Valid | Validity::Unknown => break,
            }
        }
    }

    /// Forgets all reads that returned before the end, if the rest is still a contradiction.
    /// Indeterminate operations between many reads are the main cause of slow rechecks.
    fn forget_reads(&mut self, invoked: &mut Vec<usize>) {
        let recheck = &self.recheck;
        let is_early_read = |number: &usize| {
            let (_, returned) = recheck.times[*number];
            let is_early = returned.is_some_and(|returned| returned < recheck.known.until);
            is_early && recheck.object.is_read(recheck.universe[*number])
        };
        let (reads, others): (Vec<usize>, Vec<usize>) =
            invoked.iter().copied().partition(is_early_read);
        if !reads.is_empty() && self.forget_all(&reads) == Validity::Invalid {
            *invoked = others;
        }
    }

    /// Tries to forget each half of `range`, and enqueues the halves that must be split further.
    /// `validity` is the verdict with all of `range` forgotten.
    fn halve<'n>(
        &mut self,
        range: &'n [usize],
        validity: Validity,
        ranges: &mut VecDeque<(&'n [usize], Validity)>,
    ) {
        if range.len() < 2 {
            let is_doubtful = validity == Validity::Unknown;
            self.doubtful.extend(range.iter().filter(|_| is_doubtful));
            return;
        }
        let kind = |at: &usize| self.recheck.kinds[*at];
        let (first, last) = (range.first().map(kind), range.last().map(kind));
        if range.len() <= ONE_BY_ONE_MAX && first == last {
            return self.forget_one_by_one(range, validity);
        }
        let (first, second) = range.split_at(range.len() / 2);
        let without_first = self.forget_all(first);
        // The first half is forgotten, and forgetting both is known to be valid.
        let is_needed = validity == Validity::Valid && without_first == Validity::Invalid;
        let without_second = if is_needed {
            Validity::Valid
        } else {
            self.forget_all(second)
        };
        let halves = [(first, without_first), (second, without_second)];
        ranges.extend(
            halves
                .into_iter()
                .filter(|(_, without)| *without != Validity::Invalid),
        );
    }

    /// Tries to forget each operation of `range`, which holds equal operations that cannot all be
    /// forgotten.
    fn forget_one_by_one(&mut self, range: &[usize], validity: Validity) {
        let mut is_kept = false;
        for (index, number) in range.iter().enumerate() {
            let is_last = index + 1 == range.len();
            let without = if is_last && !is_kept && validity == Validity::Valid {
                Validity::Valid
            } else {
                self.forget_all(&[*number])
            };
            is_kept |= without != Validity::Invalid;
            self.doubtful
                .extend((without == Validity::Unknown).then_some(*number));
        }
    }

    /// Rechecks the history with the operations `numbers` forgotten, and returns the verdict. They
    /// stay forgotten if the history is still invalid.
    fn forget_all(&mut self, numbers: &[usize]) -> Validity {
        let is_small = self.recheck.universe.len() <= SMALL;
        if self.recheck.budget.is_spent() || *self.effort >= EFFORT_MAX && !is_small {
            return Validity::Unknown;
        }
        let validity = self.check_without(numbers);
        if validity == Validity::Invalid {
            let fewer = self.recheck.known.without(numbers);
            self.recheck.keep(fewer);
        }
        validity
    }
}
