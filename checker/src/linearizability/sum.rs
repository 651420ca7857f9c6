//! Checks counters. Adds commute, so only the set of adds that precedes each read matters.
//!
//! ```text
//!   p1  ├─ add 5 ─┤                         the read includes add 5, which has returned, and
//!   p2       ├── add 4 ──────────┤          concurrent adds that sum to 12 − 5 = 7:
//!   p3   ├─ add 7 ─ ─ ─ ─ ─ ─ ─ ─ ─ ▸       add 7 alone, or add 4 and add 3
//!   p4    ├─ add 3 ─ ─ ─ ─ ─ ─ ─ ─ ─ ▸
//!   p5               ├ read → 12 ┤
//! ```
//!
//! This is just-in-time linearization (Lowe 2017) in which all adds between two reads form one
//! step. A configuration consists of the linearized in-flight operations and the number of
//! indeterminate adds used of each amount. To reach a read, the search solves a subset-sum problem
//! by branch and bound (Horowitz and Sahni 1974) instead of trying all orders.
//!
//! **Sound for both verdicts.** Split any linearization at its reads. Adds between two reads can be
//! permuted. An add that the next read does not need can follow that read if it has not returned. A
//! read can be linearized as soon as the sum matches. So if a linearization exists, one exists that
//! consists of the steps tried here: at each return, any number of in-flight reads, each preceded
//! by the adds that complete its sum, and then the returning operation. The search skips:
//!
//! - All but the earliest of equal indeterminate adds, since they are interchangeable once invoked.
//! - Further indeterminate adds once the sum is reached. They would sum to zero, and a
//!   configuration that leaves them unused can take the same steps.
//! - Adds of zero, which are legal anywhere.
//! - Configurations that a later read rules out. A read includes every add that precedes it, which
//!   bounds the total of the indeterminate adds.
//!
//! With [`Subsets::First`], the search skips further steps, so it can only prove a history valid.
//!
//! Sums are exact; if the amounts could overflow, the result is undecided. An order is replayed
//! before it is returned.

mod open_bounds;
mod subset_sum;

use rustc_hash::{FxHashMap, FxHashSet};
use smallvec::SmallVec;

use super::meter::Meter;
use super::problem::{Answer, Problem};
use crate::indirect::SortIndirectly;
use crate::model::CounterStep;
use open_bounds::{OpenBounds, open_bounds};
pub(crate) use subset_sum::Subsets;
use subset_sum::{Amount, SubsetSum, UsedAdds};

/// The maximum number of concurrent operations with known results.
const LIVE_MAX: u32 = 64;

/// The maximum number of indeterminate operations.
const OPEN_MAX: u32 = 60_000;

/// Checks `problem` if its model is a counter. Returns `None` for other models, if the budget is
/// exhausted, or if only the first `subsets` were tried and led to no order.
pub(crate) fn decide(problem: &Problem<'_>, subsets: Subsets, meter: &mut Meter) -> Option<Answer> {
    let steps = steps(problem)?;
    let slots = super::class::slots(problem);
    // Indeterminate operations never free their slots, so the slot number counts them.
    let has_capacity = |(index, slot): (u32, &u32)| {
        if problem.is_open(index) {
            *slot < OPEN_MAX
        } else {
            *slot < LIVE_MAX
        }
    };
    if !(0..).zip(&slots).all(has_capacity) {
        return None;
    }
    CounterFrontier::new(problem, steps, slots, subsets).run(meter)
}

/// The bound on the total of all amounts and on read results, which prevents overflow.
const SUM_MAX: i64 = i64::MAX / 4;

/// Returns each operation as a counter step, or `None` if the model is not a counter or sums could
/// overflow. Read results are clamped to ±[`SUM_MAX`], which no sum can reach.
pub(super) fn steps(problem: &Problem<'_>) -> Option<Vec<CounterStep>> {
    let steps = (0..problem.len()).map(|index| {
        let step = problem.object.as_counter(index)?;
        Some(match step {
            CounterStep::Read(seen) => CounterStep::Read(seen.clamp(-SUM_MAX, SUM_MAX)),
            CounterStep::Add(_) => step,
        })
    });
    let steps: Vec<CounterStep> = steps.collect::<Option<_>>()?;
    let amounts = steps.iter().map(|step| match step {
        CounterStep::Add(by) => i128::from(*by).abs(),
        CounterStep::Read(_) => 0,
    });
    (amounts.sum::<i128>() < i128::from(SUM_MAX)).then_some(steps)
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct CounterKey {
    /// The linearized in-flight operations, one bit per slot.
    done: u64,
    used: UsedAdds,
}

#[derive(Clone)]
struct CounterConfiguration {
    key: CounterKey,
    sum: i64,
    /// The sum of the indeterminate adds used.
    open_sum: i64,
    /// The last node of the path to this configuration.
    node: u32,
}

const NOWHERE: u32 = u32::MAX;

struct CounterFrontier<'p> {
    problem: &'p Problem<'p>,
    steps: Vec<CounterStep>,
    slots: Vec<u32>,
    subsets: Subsets,
    /// The in-flight operations that will return.
    live: Vec<u32>,
    /// The amounts of the indeterminate adds, by decreasing magnitude.
    amounts: Vec<Amount>,
    /// The index of each amount in `amounts`.
    indices: FxHashMap<i64, usize>,
    /// For each event, the range that the sum of the indeterminate adds must be able to reach in
    /// order to explain the reads invoked after it.
    open_bounds: Vec<OpenBounds>,
    /// The totals of the positive and of the negative indeterminate adds.
    gains: i64,
    losses: i64,
    /// The tree of paths, as (parent, operations of this step).
    nodes: Vec<(u32, SmallVec<[u32; 2]>)>,
    bytes: usize,
}

impl<'p> CounterFrontier<'p> {
    fn new(
        problem: &'p Problem<'p>,
        steps: Vec<CounterStep>,
        slots: Vec<u32>,
        subsets: Subsets,
    ) -> Self {
        let open = (0..problem.len()).filter(|index| problem.is_open(*index));
        let open = open.filter_map(|index| match steps[index as usize] {
            CounterStep::Add(by) if by != 0 => Some(by),
            _ => None,
        });
        let open: Vec<i64> = open.collect();
        let mut amounts = open.clone();
        amounts.sort_indirectly(|by| (std::cmp::Reverse(by.unsigned_abs()), *by));
        amounts.dedup();
        let open_bounds = open_bounds(problem, &steps);
        CounterFrontier {
            problem,
            steps,
            slots,
            subsets,
            live: Vec::new(),
            indices: amounts.iter().copied().zip(0..).collect(),
            amounts: amounts
                .into_iter()
                .map(|by| Amount {
                    by,
                    called: Vec::new(),
                })
                .collect(),
            open_bounds,
            gains: open.iter().filter(|by| **by > 0).sum(),
            losses: open.iter().filter(|by| **by < 0).sum(),
            nodes: Vec::new(),
            bytes: 0,
        }
    }

    fn run(mut self, meter: &mut Meter) -> Option<Answer> {
        let mut frontier = vec![CounterConfiguration {
            key: CounterKey {
                done: 0,
                used: UsedAdds::from_elem(0, self.amounts.len()),
            },
            sum: 0,
            open_sum: 0,
            node: NOWHERE,
        }];
        for rank in 0..self.problem.events.len() {
            let event = self.problem.events[rank];
            let index = event.operation();
            if !event.is_return() {
                self.call(index, &mut frontier);
                continue;
            }
            let before = frontier[0].node;
            frontier = self.returned(rank, index, frontier, meter)?;
            if frontier.is_empty() {
                let is_exhaustive = self.subsets == Subsets::All;
                return is_exhaustive.then(|| Answer::refuted_after(self.order(before)));
            }
            self.live.retain(|live| *live != index);
        }
        Some(Answer::Order(self.order(frontier[0].node)))
    }

    fn bit(&self, index: u32) -> u64 {
        1 << self.slots[index as usize]
    }

    fn call(&mut self, index: u32, frontier: &mut [CounterConfiguration]) {
        match self.steps[index as usize] {
            CounterStep::Add(by) if self.problem.is_open(index) => {
                if let Some(at) = self.indices.get(&by) {
                    self.amounts[*at].called.push(index);
                }
            }
            CounterStep::Add(_) => self.live.push(index),
            CounterStep::Read(_) => {
                self.live.push(index);
                frontier.iter_mut().for_each(|one| self.read(one));
            }
        }
    }

    /// Linearizes the in-flight reads that returned the current sum.
    fn read(&mut self, one: &mut CounterConfiguration) {
        let mut seen = SmallVec::new();
        for index in &self.live {
            let is_seen = self.steps[*index as usize] == CounterStep::Read(one.sum);
            if is_seen && one.key.done & self.bit(*index) == 0 {
                one.key.done |= self.bit(*index);
                seen.push(*index);
            }
        }
        if !seen.is_empty() {
            one.node = self.node(one.node, seen);
        }
    }

    fn node(&mut self, parent: u32, done: SmallVec<[u32; 2]>) -> u32 {
        let node = u32::try_from(self.nodes.len()).expect("the memory limit bounds the nodes");
        self.bytes += size_of::<(u32, SmallVec<[u32; 2]>)>() + 4 * done.len();
        self.nodes.push((parent, done));
        node
    }

    fn order(&self, mut node: u32) -> Vec<u32> {
        let mut order = Vec::new();
        while node != NOWHERE {
            let (parent, done) = &self.nodes[node as usize];
            order.extend(done.iter().rev());
            node = *parent;
        }
        order.reverse();
        order
    }

    /// Returns the configurations after operation `index` returns, or `None` if the budget is
    /// exhausted.
    fn returned(
        &mut self,
        rank: usize,
        index: u32,
        frontier: Vec<CounterConfiguration>,
        meter: &mut Meter,
    ) -> Option<Vec<CounterConfiguration>> {
        let bit = self.bit(index);
        let (mut next, mut is_next) = (Vec::new(), FxHashSet::default());
        let (mut todo, mut is_known) = (frontier, FxHashSet::default());
        while let Some(one) = todo.pop() {
            if !meter.visit(self.bytes + 160 * (next.len() + is_known.len())) {
                return None;
            }
            if one.key.done & bit != 0 {
                let mut one = one;
                one.key.done &= !bit;
                if self.fits_later_reads(rank, &one) && is_next.insert(one.key.clone()) {
                    next.push(one);
                }
                continue;
            }
            let mut found = Vec::new();
            if let CounterStep::Add(by) = self.steps[index as usize] {
                let mut added = one.clone();
                added.sum += by;
                added.key.done |= bit;
                added.node = self.node(one.node, SmallVec::from_slice(&[index]));
                self.read(&mut added);
                found.push(added);
            }
            self.reach_reads(rank, &one, &mut found, meter)?;
            found.retain(|one| is_known.insert(one.key.clone()));
            todo.append(&mut found);
        }
        // `next` is kept apart from the hash set so that its order is deterministic.
        Some(next)
    }

    /// Returns true if the unused indeterminate adds can still satisfy every later read.
    fn fits_later_reads(&self, rank: usize, one: &CounterConfiguration) -> bool {
        let mut left = [self.losses, self.gains];
        for (amount, used) in self.amounts.iter().zip(&one.key.used) {
            left[usize::from(amount.by > 0)] -= amount.by * i64::from(*used);
        }
        let open_bounds = self.open_bounds[rank];
        one.open_sum + left[0] <= open_bounds.most && one.open_sum + left[1] >= open_bounds.least
    }

    /// Appends a successor to `found` for each in-flight read and each subset of adds that
    /// completes its sum.
    fn reach_reads(
        &mut self,
        rank: usize,
        from: &CounterConfiguration,
        found: &mut Vec<CounterConfiguration>,
        meter: &mut Meter,
    ) -> Option<()> {
        let is_left = |index: &u32| from.key.done & self.bit(*index) == 0;
        let left: Vec<u32> = self.live.iter().copied().filter(is_left).collect();
        let mut values: Vec<i64> = Vec::new();
        let mut adds: Vec<(u32, i64)> = Vec::new();
        for index in left {
            match self.steps[index as usize] {
                CounterStep::Read(seen) if !values.contains(&seen) => values.push(seen),
                CounterStep::Add(by) if by != 0 => adds.push((index, by)),
                _ => {}
            }
        }
        for value in values {
            let subset_sum = SubsetSum::new(&self.amounts, &from.key.used, &adds, self.subsets);
            for (chosen, more) in subset_sum.solve(value - from.sum, meter)? {
                let one = self.at_read(from, &chosen, &more, value);
                if self.fits_later_reads(rank, &one) {
                    found.push(one);
                }
            }
        }
        Some(())
    }

    /// Returns the configuration after the adds `chosen`, `more` indeterminate adds of each amount,
    /// and the reads of `value`.
    fn at_read(
        &mut self,
        from: &CounterConfiguration,
        chosen: &[u32],
        more: &UsedAdds,
        value: i64,
    ) -> CounterConfiguration {
        let mut one = from.clone();
        let mut indices: SmallVec<[u32; 2]> = SmallVec::from_slice(chosen);
        for index in chosen {
            one.key.done |= self.bit(*index);
        }
        for (at, amount) in self.amounts.iter().enumerate() {
            let (first, count) = (usize::from(from.key.used[at]), usize::from(more[at]));
            indices.extend_from_slice(&amount.called[first..first + count]);
            one.key.used[at] += more[at];
            one.open_sum += amount.by * i64::from(more[at]);
        }
        one.sum = value;
        one.node = self.node(from.node, indices);
        self.read(&mut one);
        one
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budget;
    use crate::finding::Validity;
    use crate::history::{History, HistoryBuilder, Outcome};
    use crate::linearizability::object::Modelled;
    use crate::linearizability::{Linearizability, check};
    use crate::model::{Counter, CounterOp, CounterRet};
    use crate::support::{Random, Record};

    /// Returns 40 indeterminate adds of different amounts, of which every fourth took effect, and
    /// one client that alternates adds and reads. Its second-to-last read is wrong by `off`.
    fn history(off: i64) -> History<CounterOp, CounterRet> {
        let (mut builder, mut now, mut sum) = (HistoryBuilder::new(), 0, 0);
        let open: Vec<i64> = (0..40).map(|number| 1_000_000 + 7_919 * number).collect();
        for (process, by) in (100..).zip(&open) {
            builder.begin(process, 0, CounterOp::Add(*by));
        }
        for (at, by) in open.iter().enumerate() {
            let by = if at % 4 == 0 { *by } else { 0 };
            sum += by + 3;
            let seen = sum + if at == 38 { off } else { 0 };
            for (op, ret) in [
                (CounterOp::Add(3), CounterRet::Added),
                (CounterOp::Read, CounterRet::Value(seen)),
            ] {
                now += 10;
                builder.begin(1, now, op);
                builder.end(1, now + 5, Outcome::Ok(ret));
            }
        }
        builder.finish()
    }

    fn verdict(off: i64) -> Linearizability {
        check(&Counter, &history(off), &Budget::states(20_000))
    }

    /// Returns indeterminate adds of `amounts`, followed by one read for each of `sums`.
    fn reads_of_open_adds(amounts: &[i64], sums: &[i64]) -> History<CounterOp, CounterRet> {
        let mut builder = HistoryBuilder::new();
        for (process, by) in (100..).zip(amounts) {
            builder.begin(process, 0, CounterOp::Add(*by));
        }
        for (now, sum) in (10..).step_by(10).zip(sums) {
            builder.begin(1, now, CounterOp::Read);
            builder.end(1, now + 5, Outcome::Ok(CounterRet::Value(*sum)));
        }
        builder.finish()
    }

    /// A loss window can make every add of the counter workload indeterminate.
    #[test]
    fn sum_with_countless_subsets_is_valid() {
        let mut random = Random(1);
        for count in [48, 64, 128] {
            for percent in [30, 70] {
                let amounts =
                    Vec::from_iter((0..count).map(|_| 1 + random.below(1_000_000).cast_signed()));
                let applied = amounts.iter().filter(|_| random.below(100) < percent);
                let history = reads_of_open_adds(&amounts, &[applied.sum()]);
                let verdict: Linearizability = check(&Counter, &history, &Budget::default());
                assert_eq!(verdict.validity(), Validity::Valid, "{count} {percent}");
            }
        }
    }

    #[test]
    fn sum_that_no_subset_has_is_never_valid() {
        let even_amounts = Vec::from_iter((1..=64).map(|number| 2 * (1_000 + 7_919 * number)));
        let history = reads_of_open_adds(&even_amounts, &[10_000_001]);
        let verdict: Linearizability = check(&Counter, &history, &Budget::states(100_000));
        assert_ne!(verdict.validity(), Validity::Valid);
    }

    /// The first subset for 7 has the 6 and the 1, but the second read needs the 1.
    #[test]
    fn wrong_first_subset_refutes_nothing() {
        let history = reads_of_open_adds(&[6, 4, 3, 1], &[7, 8]);
        let operations = Vec::from_iter(history.operations());
        let object = Modelled::new(&Counter, &operations);
        let problem = Problem::new(&object);
        let meter = || Meter::new(Budget::default(), std::time::Instant::now());
        let [first, all] =
            [Subsets::First, Subsets::All].map(|it| decide(&problem, it, &mut meter()));
        assert!(first.is_none());
        assert!(matches!(all, Some(Answer::Order(_))));
    }

    #[test]
    fn indeterminate_adds_need_few_configurations() {
        assert_eq!(verdict(0).validity(), Validity::Valid);
        assert_eq!(verdict(1).validity(), Validity::Invalid);
        // This read would include an add that the next read excludes.
        assert_eq!(verdict(1_007_919).validity(), Validity::Invalid);
    }
}
