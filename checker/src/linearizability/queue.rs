//! Queues whose values are all distinct: decided from the order of values alone.
//!
//! ```text
//!   put 1 ├──┤                          1 went in before 2 and came out after it: no order
//!   put 2       ├──┤
//!   take → 2            ├──┤
//!   take → 1                  ├──┤
//!
//!   put 1 ├──┤       take → 1 ├──┤      1 is certainly in from the return of its put to the
//!   take → nothing    ├─┤               call of its take: nowhere to find the queue empty
//! ```
//!
//! These two, a value that comes out before it goes in, twice, or out of nowhere, are all that can
//! be wrong (Henzinger, Sezgin and Vafeiadis 2013, "Aspect-oriented linearizability proofs",
//! section 4; Bouajjani, Emmi, Enea and Hamza 2015, "On reducing linearizability to state
//! reachability", section 4).
//!
//! **Sound for invalid:** value `a` goes before `b` if its put returned before `b`'s was called, or
//! its take before `b`'s. A put takes effect before its value's take returns, and a take after its
//! put was called, so both are tightened so first. Values are taken off one at a time: any one
//! that nothing left over goes before. If there is none, look at `w`, whose put is the first to
//! return, and `u`, whose take is: `w` may be put next, so its take was called after `u`'s had
//! returned; and `u`'s put after `w`'s. Those two contradict each other by themselves.
//!
//! **Sound for valid:** the order of values gives each put the latest call up to it, and each take
//! likewise, but not before its put. That order is replayed before it is believed. To fit in takes
//! that found nothing, the values are split in those before and those after; where that does not
//! work out nothing is said, and the search decides.
//!
//! **Takes of unknown result** are left out, which any order may do, until somebody has to have
//! taken a value that nobody is known to have taken: then the first of them did. What values say
//! that are known to be taken, they say whatever else was taken; where others contradict each other
//! the search decides.
//!
//! Everything is sorting and heaps: O(n log n).

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use rustc_hash::FxHashMap;

use super::meter::Meter;
use super::problem::{MonitorOutcome, OPEN, Problem};
use crate::model::QueueStep;

/// The call and the return of a take that never comes; the return is later.
const NEVER: (u64, u64) = (u64::MAX - 1, u64::MAX);

/// A value that was put for certain. Bounds are ranks doubled, so that there is room between.
#[derive(Clone, Copy, Debug)]
struct QueuedValue {
    put: u32,
    take: Option<u32>,
    put_call: u64,
    put_return: u64,
    take_call: u64,
    take_return: u64,
}

/// A history of a queue.
struct QueueHistory<'p> {
    calls: &'p [u32],
    returns: &'p [u32],
    items: Vec<QueuedValue>,
    /// Takes of unknown result that are given to no value yet, the first called last.
    spare: Vec<u32>,
}

/// What a value takes in all tables, about.
const BYTES: usize = 200;
/// So often an empty queue is looked for again, where a take of unknown result may have emptied it.
const ROUNDS_MAX: usize = 16;

/// What each operation did; `None` for a take of unknown result.
type Steps = [Option<QueueStep>];

/// The call or the return of that operation, as a bound.
fn bound(ranks: &[u32], index: u32) -> u64 {
    2 * u64::from(ranks[index as usize])
}

/// Decides, if the model is a queue whose values are all distinct.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> MonitorOutcome {
    let as_queue = |index| problem.object.as_queue(problem.of_object(index));
    let steps = (0..problem.len()).map(|index| match as_queue(index) {
        None if !problem.is_open(index) => Err(()),
        step => Ok(step),
    });
    let steps = steps.collect::<Result<Vec<Option<QueueStep>>, ()>>();
    let Some(steps) = steps.ok().filter(|all| all.iter().any(Option::is_some)) else {
        return MonitorOutcome::Undecided;
    };
    let mut queue = QueueHistory {
        calls: &problem.calls,
        returns: &problem.returns,
        items: Vec::new(),
        spare: Vec::new(),
    };
    let empties = queue.fill(&steps, meter);
    match empties.and_then(|empties| queue.order(&empties, problem.events.len(), meter)) {
        Ok(order) if replays(problem, &steps, &order) => MonitorOutcome::Order(order),
        Ok(_) => MonitorOutcome::Undecided,
        Err(told) => told,
    }
}

impl QueueHistory<'_> {
    /// Puts every value with its take; gives the takes that found nothing.
    fn fill(&mut self, steps: &Steps, meter: &mut Meter) -> Result<Vec<u32>, MonitorOutcome> {
        let mut values: FxHashMap<i64, (u32, Option<u32>)> = FxHashMap::default();
        for (index, step) in (0..).zip(steps) {
            if !meter.tick(BYTES * values.len()) {
                return Err(MonitorOutcome::Undecided);
            }
            if let Some(QueueStep::Put(value)) = step
                && values.insert(*value, (index, None)).is_some()
            {
                return Err(MonitorOutcome::Undecided);
            }
        }
        let (mut puts, mut empties) = (Vec::with_capacity(values.len()), Vec::new());
        for (index, step) in (0..).zip(steps) {
            match step {
                None => self.spare.push(index),
                Some(QueueStep::Put(value)) => puts.push(value),
                Some(QueueStep::Empty) => empties.push(index),
                Some(QueueStep::Taken(value)) => match values.get_mut(value) {
                    None => return Err(MonitorOutcome::Contradiction(vec![index])),
                    Some((put, Some(first))) => {
                        return Err(MonitorOutcome::Contradiction(vec![*put, *first, index]));
                    }
                    Some((_, take)) => *take = Some(index),
                },
            }
        }
        self.spare.reverse();
        for value in puts {
            let (put, take) = values[value];
            self.items.extend(self.item(put, take)?);
        }
        Ok(empties)
    }

    /// Nothing for an open put whose value was never seen: it may be left out.
    fn item(&self, put: u32, take: Option<u32>) -> Result<Option<QueuedValue>, MonitorOutcome> {
        let is_open = self.returns[put as usize] == OPEN;
        let (take_call, take_return) = match take {
            None if is_open => return Ok(None),
            None => NEVER,
            Some(take) => (bound(self.calls, take), bound(self.returns, take)),
        };
        let put_call = bound(self.calls, put);
        if take_return < put_call {
            return Err(MonitorOutcome::Contradiction(
                [put].into_iter().chain(take).collect(),
            ));
        }
        Ok(Some(QueuedValue {
            put,
            take,
            put_call,
            put_return: bound(self.returns, put).min(take_return),
            take_call: take_call.max(put_call),
            take_return,
        }))
    }

    /// Gives a take of unknown result to a value that nobody is known to have taken, if one was
    /// called before then.
    fn give_spare(&mut self, value: usize, before: u64) -> bool {
        let item = &mut self.items[value];
        let first = self.spare.last().map(|take| bound(self.calls, *take));
        let (None, Some(call)) = (item.take, first.filter(|call| *call < before)) else {
            return false;
        };
        item.take = self.spare.pop();
        item.take_call = item.put_call.max(call);
        true
    }

    /// Every operation that is needed, in an order that explains them.
    fn order(
        &mut self,
        empties: &[u32],
        events: usize,
        meter: &mut Meter,
    ) -> Result<Vec<u32>, MonitorOutcome> {
        let order = self.order_of_values(meter)?;
        if empties.is_empty() {
            return Ok(self.write_down(&order, &[]));
        }
        self.drain_before(empties);
        for _ in 0..ROUNDS_MAX {
            let empty = match self.moments(empties, events) {
                Ok(moments) => return self.split(&moments, meter),
                Err(empty) => empty,
            };
            let chain = self.covered(empty)?;
            let before = bound(self.returns, empty);
            if !chain.iter().any(|value| self.give_spare(*value, before)) {
                return Err(self.contradiction(&chain, Some(empty)));
            }
        }
        Err(MonitorOutcome::Undecided)
    }

    /// What was in before a take that found nothing was taken by somebody.
    fn drain_before(&mut self, empties: &[u32]) {
        if self.spare.is_empty() {
            return;
        }
        let mut left: Vec<usize> = (0..self.items.len()).collect();
        left.retain(|value| self.items[*value].take.is_none());
        left.sort_unstable_by_key(|value| self.items[*value].put_return);
        let mut left = left.into_iter().peekable();
        // In the order of their calls.
        for empty in empties {
            let (call, returned) = (bound(self.calls, *empty), bound(self.returns, *empty));
            while let Some(value) = left.next_if(|value| self.items[*value].put_return < call) {
                self.give_spare(value, returned);
            }
        }
    }

    /// What the operations of these values say by themselves, with a take that found nothing if it
    /// is about that; nothing, where a take of unknown result can have to do with it.
    fn contradiction(&self, values: &[usize], empty: Option<u32>) -> MonitorOutcome {
        let items = || values.iter().map(|value| &self.items[*value]);
        let is_known = |item: &QueuedValue| item.take_return != NEVER.1;
        let is_given = |item: &QueuedValue| item.take.is_some() && !is_known(item);
        let has_unknown_takes = !self.spare.is_empty() || self.items.iter().any(is_given);
        if has_unknown_takes && !items().all(is_known) {
            return MonitorOutcome::Undecided;
        }
        let indices = items().flat_map(|item| [item.put].into_iter().chain(item.take));
        MonitorOutcome::Contradiction(indices.chain(empty).collect())
    }

    /// For every take that found nothing: right after which event the queue may be empty. Or else
    /// the first such take during which it cannot be.
    fn moments(&self, empties: &[u32], events: usize) -> Result<Vec<(u64, u32)>, u32> {
        let mut entered: Vec<i64> = vec![0; events + 1];
        let event_at = |bound: u64| usize::try_from(bound / 2).map_or(events, |at| at.min(events));
        for item in &self.items {
            if item.put_return < item.take_call {
                entered[event_at(item.put_return)] += 1;
                entered[event_at(item.take_call)] -= 1;
            }
        }
        let mut inside = 0;
        let free = (0_u32..).zip(entered).filter_map(|(rank, change)| {
            inside += change;
            (inside == 0).then_some(rank)
        });
        let mut free = free.peekable();
        let mut moments = Vec::with_capacity(empties.len());
        // In the order of their calls, and so of their moments.
        for &empty in empties {
            let (call, ret) = (self.calls[empty as usize], self.returns[empty as usize]);
            while free.next_if(|rank| *rank < call).is_some() {}
            let rank = free.peek().filter(|rank| **rank < ret).ok_or(empty)?;
            moments.push((2 * u64::from(*rank) + 1, empty));
        }
        Ok(moments)
    }

    /// A chain of values, each in before the one before it may be out, all along that take.
    fn covered(&self, empty: u32) -> Result<Vec<usize>, MonitorOutcome> {
        let (mut reached, end) = (bound(self.calls, empty), bound(self.returns, empty));
        let mut by_entry: Vec<usize> = (0..self.items.len()).collect();
        by_entry.sort_unstable_by_key(|value| self.items[*value].put_return);
        let mut by_entry = by_entry.into_iter().peekable();
        let (mut chain, mut longest) = (Vec::new(), None);
        while reached < end {
            let is_in = |value: &usize| self.items[*value].put_return <= reached;
            while let Some(value) = by_entry.next_if(is_in) {
                longest = longest.max(Some((self.items[value].take_call, value)));
            }
            match longest {
                Some((out, value)) if out > reached => {
                    chain.push(value);
                    reached = out;
                }
                _ => return Err(MonitorOutcome::Undecided),
            }
        }
        Ok(chain)
    }

    /// What certainly went in before an empty moment is out by then; the rest comes after it. An
    /// order of all, if there is one like that.
    fn split(
        &mut self,
        moments: &[(u64, u32)],
        meter: &mut Meter,
    ) -> Result<Vec<u32>, MonitorOutcome> {
        for item in &mut self.items {
            let later = moments.partition_point(|(moment, _)| *moment < item.put_return);
            if let Some((moment, _)) = moments.get(later) {
                item.take_return = item.take_return.min(*moment);
            }
            if let Some((moment, _)) = later.checked_sub(1).map(|before| moments[before]).as_ref() {
                item.put_call = item.put_call.max(*moment);
            }
            item.put_return = item.put_return.min(item.take_return);
            item.take_call = item.take_call.max(item.put_call);
        }
        // These bounds are a guess, so that what contradicts them says nothing.
        let order = self.order_of_values(meter);
        let order = order.map_err(|_| MonitorOutcome::Undecided)?;
        Ok(self.write_down(&order, moments))
    }

    /// Every operation at its moment: at the same one what found nothing, then puts, then takes.
    fn write_down(&self, order: &[usize], moments: &[(u64, u32)]) -> Vec<u32> {
        let (mut put_at, mut take_at) = (0, 0);
        let mut puts = Vec::with_capacity(order.len());
        let mut takes = Vec::with_capacity(order.len());
        for value in order {
            let item = &self.items[*value];
            put_at = put_at.max(item.put_call);
            puts.push((put_at, 1, item.put));
            if let Some(take) = item.take {
                take_at = take_at.max(item.take_call).max(put_at);
                takes.push((take_at, 2, take));
            }
        }
        let empties = moments.iter().map(|(at, index)| (*at, 0, *index));
        let mut all: Vec<(u64, u8, u32)> = empties.chain(puts).chain(takes).collect();
        // Stable: values at the same moment stay in their order.
        all.sort_by_key(|(at, kind, _)| (*at, *kind));
        all.into_iter().map(|(.., index)| index).collect()
    }

    /// An order of the values.
    ///
    /// # Errors
    /// With what two of them say that contradict each other; undecided, if the budget is spent.
    fn order_of_values(&mut self, meter: &mut Meter) -> Result<Vec<usize>, MonitorOutcome> {
        let items = &self.items;
        let sorted = |key: fn(&QueuedValue) -> u64| {
            let mut values: Vec<usize> = (0..items.len()).collect();
            values.sort_by_key(|value| key(&items[*value]));
            values
        };
        let by_call = sorted(|item| item.put_call);
        let (by_put, by_take) = (
            sorted(|item| item.put_return),
            sorted(|item| item.take_return),
        );
        let mut order = Vec::with_capacity(items.len());
        let mut is_done = vec![false; items.len()];
        let (mut called, mut put, mut take) = (0, 0, 0);
        // May be put next; the first that may be taken on top.
        let mut ready = BinaryHeap::new();
        while order.len() < self.items.len() {
            let items = &self.items;
            if !meter.tick(BYTES * items.len()) {
                return Err(MonitorOutcome::Undecided);
            }
            while is_done[by_put[put]] {
                put += 1;
            }
            while is_done[by_take[take]] {
                take += 1;
            }
            let (first, taken) = (by_put[put], items[by_take[take]].take_return);
            while let Some(value) = by_call.get(called)
                && items[*value].put_call < items[first].put_return
            {
                ready.push(Reverse((items[*value].take_call, *value)));
                called += 1;
            }
            while ready
                .peek()
                .is_some_and(|Reverse((_, value))| is_done[*value])
            {
                ready.pop();
            }
            let value = match ready.peek() {
                Some(Reverse((take_call, value))) if *take_call < taken => *value,
                // It may be put next, and must be taken before another one.
                _ if self.give_spare(first, taken) => first,
                _ => return Err(self.contradiction(&[first, by_take[take]], None)),
            };
            is_done[value] = true;
            order.push(value);
        }
        Ok(order)
    }
}

/// As [`Problem::replays`], on one queue in place of a copy for each step.
fn replays(problem: &Problem<'_>, steps: &Steps, order: &[u32]) -> bool {
    let mut held = VecDeque::new();
    let mut fits = |index: &u32| match steps[*index as usize] {
        Some(QueueStep::Put(value)) => {
            held.push_back(value);
            true
        }
        Some(QueueStep::Taken(value)) => held.pop_front() == Some(value),
        Some(QueueStep::Empty) => held.is_empty(),
        // Whatever it took.
        None => held.pop_front().is_some(),
    };
    problem.is_in_time(order) && order.iter().all(&mut fits)
}
