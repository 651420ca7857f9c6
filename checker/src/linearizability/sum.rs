//! Counters: adds commute, so that only which of them come before a read matters.
//!
//! ```text
//!   p1  ├─ add 5 ─┤                         before the read: add 5, as it returned, and of what
//!   p2       ├── add 4 ──────────┤          else was called those that make up 12 − 5 = 7:
//!   p3   ├─ add 7 ─ ─ ─ ─ ─ ─ ─ ─ ─ ▸       add 7 alone, or add 4 and add 3
//!   p4    ├─ add 3 ─ ─ ─ ─ ─ ─ ─ ─ ─ ▸
//!   p5               ├ read → 12 ┤          (after it 4 is still to come in one of these two)
//! ```
//!
//! Just-in-time linearization (Lowe 2017) with all that lies between two reads as one step: return
//! by return it keeps every configuration that may be true, which is what is done of those in
//! flight, and how many open adds of each amount were used. To get to a read it looks for the sums
//! that are missing (subset sum, by branch and bound: Horowitz and Sahni 1974), not through all
//! orders.
//!
//! **Sound for both verdicts.** An order is taken apart at its reads. Adds between two of them may
//! change places; one that is not needed for the next read may come after it, if it has not
//! returned; and a read may come as soon as the sum is what it saw. So if there is an order there
//! is one whose steps are those tried here: at a return, any number of reads in flight, each after
//! the adds that make up its sum, and then what returns. Four things are left out:
//!
//! - Of equal open adds the later ones: once called they are the same.
//! - Open adds beyond a choice that has the sum already: they come to nothing together, and who
//!   does not use them can go on in the same way.
//! - Adds of nothing in a choice: they fit anywhere.
//! - What no later read allows. Every add that returned before a read was called is in its sum, so
//!   what it leaves for open adds is bounded, and so is what they can still become.
//!
//! Sums are exact: where all amounts together could overflow, nothing is said. An order is replayed
//! before it is believed.

mod open_bounds;
mod subset_sum;

use rustc_hash::{FxHashMap, FxHashSet};
use smallvec::SmallVec;

use super::meter::Meter;
use super::problem::{Answer, Problem};
use crate::indirect::SortIndirectly;
use crate::model::CounterStep;
use open_bounds::{OpenBounds, open_bounds};
use subset_sum::{Amount, SubsetSum, UsedAdds};

/// So many operations of known result may be in flight at once.
const LIVE_MAX: u32 = 64;

/// So many may be open.
const OPEN_MAX: u32 = 60_000;

/// Decides a counter; `None` of any other object, or if the budget ran out.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> Option<Answer> {
    let steps = steps(problem)?;
    let slots = super::class::slots(problem);
    // Open operations have slots of their own, so that theirs count them.
    let has_room = |(index, slot): (u32, &u32)| {
        if problem.is_open(index) {
            *slot < OPEN_MAX
        } else {
            *slot < LIVE_MAX
        }
    };
    if !(0..).zip(&slots).all(has_room) {
        return None;
    }
    CounterFrontier::new(problem, steps, slots).run(meter)
}

/// All amounts together are less, so that no sum overflows; and what is seen is not more.
const SUM_MAX: i64 = i64::MAX / 4;

/// Every operation as one on a counter, unless their sum could overflow. What no sum can be is told
/// as the largest that is none, or the smallest.
pub(super) fn steps(problem: &Problem<'_>) -> Option<Vec<CounterStep>> {
    let steps = problem.indices().map(|index| {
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
    /// By slot: what is done of those in flight.
    done: u64,
    used: UsedAdds,
}

#[derive(Clone)]
struct CounterConfiguration {
    key: CounterKey,
    sum: i64,
    /// The sum of the open adds that were used.
    open_sum: i64,
    /// How it came about.
    node: u32,
}

const NOWHERE: u32 = u32::MAX;

struct CounterFrontier<'p> {
    problem: &'p Problem<'p>,
    steps: Vec<CounterStep>,
    slots: Vec<u32>,
    /// Called and not returned, with a known result.
    live: Vec<u32>,
    /// The largest first.
    amounts: Vec<Amount>,
    /// By amount, where it stands in `amounts`.
    indices: FxHashMap<i64, usize>,
    /// By rank of an event.
    open_bounds: Vec<OpenBounds>,
    /// What all open adds that are positive come to, and all that are negative.
    gains: i64,
    losses: i64,
    /// Parent, and what was done then.
    nodes: Vec<(u32, SmallVec<[u32; 2]>)>,
    bytes: usize,
}

impl<'p> CounterFrontier<'p> {
    fn new(problem: &'p Problem<'p>, steps: Vec<CounterStep>, slots: Vec<u32>) -> Self {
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
                return Some(Answer::refuted_after(self.order(before)));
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

    /// Reads in flight that see the sum there is.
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
        let node = u32::try_from(self.nodes.len()).expect("the budget of bytes is spent before");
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

    /// All that may be true once `index` has returned; `None` if the budget ran out.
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
        // `next` is a vector beside the set, so that its order does not depend on hashes.
        Some(next)
    }

    /// What every later read leaves for open adds can still be met.
    fn fits_later_reads(&self, rank: usize, one: &CounterConfiguration) -> bool {
        let mut left = [self.losses, self.gains];
        for (amount, used) in self.amounts.iter().zip(&one.key.used) {
            left[usize::from(amount.by > 0)] -= amount.by * i64::from(*used);
        }
        let open_bounds = self.open_bounds[rank];
        one.open_sum + left[0] <= open_bounds.most && one.open_sum + left[1] >= open_bounds.least
    }

    /// Each read in flight, after each choice of adds that makes up what it saw.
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
            let mut subset_sum = SubsetSum {
                amounts: &self.amounts,
                used: &from.key.used,
                adds: &adds,
                chosen: SmallVec::new(),
                more: UsedAdds::from_elem(0, self.amounts.len()),
                found: Vec::new(),
            };
            subset_sum.choose(0, value - from.sum, meter)?;
            for (chosen, more) in subset_sum.found {
                let one = self.at_read(from, &chosen, &more, value);
                if self.fits_later_reads(rank, &one) {
                    found.push(one);
                }
            }
        }
        Some(())
    }

    /// After those adds, and so many more open ones.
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
    use crate::budget::Budget;
    use crate::history::{History, HistoryBuilder, Outcome, Process, Time};
    use crate::linearizability::{Linearizability, check};
    use crate::model::{Counter, CounterOp, CounterRet};
    use crate::verdict::Validity;

    /// Forty adds of different amounts that nobody knows of, every fourth of which took effect; and
    /// a client that adds and reads, and is `off` in its last read but one.
    fn history(off: i64) -> History<CounterOp, CounterRet> {
        let (mut builder, mut now, mut sum) = (HistoryBuilder::new(), 0, 0);
        let open: Vec<i64> = (0..40).map(|number| 1_000_000 + 7_919 * number).collect();
        for (process, by) in (100..).zip(&open) {
            let add = CounterOp::Add(*by);
            builder
                .invoke(Process(process), Time(0), add)
                .expect("a new process");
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
                builder
                    .invoke(Process(1), Time(now), op)
                    .expect("it is idle");
                let end = builder.complete(Process(1), Time(now + 5), Outcome::Ok(ret));
                end.expect("it is busy");
            }
        }
        builder.finish()
    }

    fn judged(off: i64) -> Linearizability {
        check(&Counter, &history(off), &Budget::states(20_000))
    }

    #[test]
    fn forty_adds_of_unknown_result_take_few_configurations() {
        assert_eq!(judged(0).validity(), Validity::Valid);
        assert_eq!(judged(1).validity(), Validity::Invalid);
        // It would have to be taken back.
        assert_eq!(judged(1_007_919).validity(), Validity::Invalid);
    }
}
