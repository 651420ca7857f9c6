//! Checks FIFO queues with distinct values in O(n log n), from the order of the values alone.
//!
//! ```text
//!   put 1 ├──┤                          1 is enqueued before 2 and dequeued after it
//!   put 2       ├──┤
//!   take → 2            ├──┤
//!   take → 1                  ├──┤
//!
//!   put 1 ├──┤       take → 1 ├──┤      1 is in the queue from the return of its put to the
//!   take → nothing    ├─┤               call of its take, so the queue cannot be empty
//! ```
//!
//! The only other violations are a value that is dequeued before it is enqueued, twice, or without
//! being enqueued (Henzinger, Sezgin and Vafeiadis 2013, "Aspect-oriented linearizability proofs",
//! section 4; Bouajjani, Emmi, Enea and Hamza 2015, "On reducing linearizability to state
//! reachability", section 4).
//!
//! **Sound for invalid.** Value `a` precedes `b` if its put returned before `b`'s put was called,
//! or its take returned before `b`'s take was called. The intervals are first tightened: a put
//! takes effect before its take returns, and a take after its put is called. The algorithm then
//! repeatedly removes a value that no remaining value precedes. If there is none, let `w` be the
//! value whose put returns first, and `u` the value whose take returns first. No put precedes
//! `w`'s, so `u`'s take must precede `w`'s take, and likewise `w`'s put precedes `u`'s put. Those
//! two values are a contradiction by themselves.
//!
//! **Sound for valid.** Each put is placed at the latest call among the puts up to it in the order
//! of values. Each take is placed likewise, but not before its put. The resulting order is replayed
//! before it is returned. Empty takes split the values into those before and those after them. If
//! that fails, the result is undecided and a search takes over.
//!
//! **Indeterminate takes** are omitted until a value without a known take must have been removed;
//! the earliest one is then assigned to it. A contradiction among values with known takes holds
//! regardless of indeterminate takes. Other contradictions are left to the search.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use rustc_hash::FxHashMap;

use super::meter::Meter;
use super::problem::{MonitorOutcome, OPEN, Problem};
use crate::model::QueueStep;

/// The call and return bounds of a value that is never taken.
const NEVER: (u64, u64) = (u64::MAX - 1, u64::MAX);

/// A value that was certainly enqueued, with bounds on when its put and take happened. Bounds are
/// event positions times two, which leaves room for points between events.
#[derive(Clone, Copy, Debug)]
struct QueuedValue {
    put: u32,
    take: Option<u32>,
    put_call: u64,
    put_return: u64,
    take_call: u64,
    take_return: u64,
}

/// The operations of a queue, grouped by value.
struct QueueHistory<'p> {
    calls: &'p [u32],
    returns: &'p [u32],
    items: Vec<QueuedValue>,
    /// The indeterminate takes not yet assigned to a value, in reverse invocation order.
    spare: Vec<u32>,
}

/// The approximate memory per value, in bytes.
const BYTES: usize = 200;
/// The maximum number of attempts to explain empty takes by assigning indeterminate takes.
const ROUNDS_MAX: usize = 16;

/// The effect of each operation, or `None` for an indeterminate take.
type Steps = [Option<QueueStep>];

/// Returns the event position of operation `index` in `ranks`, doubled to leave room for points
/// between events.
fn bound(ranks: &[u32], index: u32) -> u64 {
    2 * u64::from(ranks[index as usize])
}

/// Checks `problem` if its model is a FIFO queue and all enqueued values are distinct.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> MonitorOutcome {
    let as_queue = |index| problem.object.as_queue(index);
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
        Err(outcome) => outcome,
    }
}

impl QueueHistory<'_> {
    /// Pairs each put with its take. Returns the takes that found the queue empty.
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

    /// Returns the bounds of a value, or `None` if its put is indeterminate and it was never taken.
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

    /// Assigns the earliest unused indeterminate take to `value`. Returns false if the value
    /// already has a take, or no such take was called before the bound `before`.
    fn assign_spare_take(&mut self, value: usize, before: u64) -> bool {
        let item = &mut self.items[value];
        let first = self.spare.last().map(|take| bound(self.calls, *take));
        let (None, Some(call)) = (item.take, first.filter(|call| *call < before)) else {
            return false;
        };
        item.take = self.spare.pop();
        item.take_call = item.put_call.max(call);
        true
    }

    /// Returns a candidate linearization, given the empty takes and the number of events.
    fn order(
        &mut self,
        empties: &[u32],
        events: usize,
        meter: &mut Meter,
    ) -> Result<Vec<u32>, MonitorOutcome> {
        let order = self.order_of_values(meter)?;
        if empties.is_empty() {
            return Ok(self.linearize(&order, &[]));
        }
        self.drain_before(empties);
        for _ in 0..ROUNDS_MAX {
            let empty = match self.moments(empties, events) {
                Ok(moments) => return self.split(&moments, meter),
                Err(empty) => empty,
            };
            let chain = self.covered(empty)?;
            let before = bound(self.returns, empty);
            if !chain
                .iter()
                .any(|value| self.assign_spare_take(*value, before))
            {
                return Err(self.contradiction(&chain, Some(empty)));
            }
        }
        Err(MonitorOutcome::Undecided)
    }

    /// Assigns indeterminate takes to the untaken values that were enqueued before an empty take.
    fn drain_before(&mut self, empties: &[u32]) {
        if self.spare.is_empty() {
            return;
        }
        let mut left: Vec<usize> = (0..self.items.len()).collect();
        left.retain(|value| self.items[*value].take.is_none());
        left.sort_unstable_by_key(|value| self.items[*value].put_return);
        let mut left = left.into_iter().peekable();
        // `empties` is in invocation order.
        for empty in empties {
            let (call, returned) = (bound(self.calls, *empty), bound(self.returns, *empty));
            while let Some(value) = left.next_if(|value| self.items[*value].put_return < call) {
                self.assign_spare_take(value, returned);
            }
        }
    }

    /// Returns the operations of `values`, and the empty take if any, as a contradiction. The
    /// result is undecided if an indeterminate take might resolve it.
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

    /// For each empty take, returns a point during it at which the queue can be empty. Fails with
    /// the first take for which there is none.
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
        // `empties` is in invocation order, so the points never decrease.
        for &empty in empties {
            let (call, ret) = (self.calls[empty as usize], self.returns[empty as usize]);
            while free.next_if(|rank| *rank < call).is_some() {}
            let rank = free.peek().filter(|rank| **rank < ret).ok_or(empty)?;
            moments.push((2 * u64::from(*rank) + 1, empty));
        }
        Ok(moments)
    }

    /// Returns a chain of values that together keep the queue non-empty throughout the take
    /// `empty`.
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

    /// Orders all operations around the points at which the queue is empty. A value that was
    /// certainly enqueued before such a point is dequeued before it; other values are enqueued
    /// after it.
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
        // These bounds are only a guess, so a contradiction with them proves nothing.
        let order = self.order_of_values(meter);
        let order = order.map_err(|_| MonitorOutcome::Undecided)?;
        Ok(self.linearize(&order, moments))
    }

    /// Sorts the operations by their linearization points. At the same point, empty takes come
    /// first, then puts, then takes.
    fn linearize(&self, order: &[usize], moments: &[(u64, u32)]) -> Vec<u32> {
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
        // The sort is stable, so values at the same point keep their order.
        all.sort_by_key(|(at, kind, _)| (*at, *kind));
        all.into_iter().map(|(.., index)| index).collect()
    }

    /// Returns a FIFO order of the values.
    ///
    /// # Errors
    /// A contradiction between two values, or undecided if the budget is exhausted.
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
        // The values that can be enqueued next, with the earliest take on top.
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
                // `first` can be enqueued next, and an indeterminate take can remove it in time.
                _ if self.assign_spare_take(first, taken) => first,
                _ => return Err(self.contradiction(&[first, by_take[take]], None)),
            };
            is_done[value] = true;
            order.push(value);
        }
        Ok(order)
    }
}

/// Like [`Problem::replays`], but mutates one queue instead of copying it at each step.
fn replays(problem: &Problem<'_>, steps: &Steps, order: &[u32]) -> bool {
    let mut held = VecDeque::new();
    let mut fits = |index: &u32| match steps[*index as usize] {
        Some(QueueStep::Put(value)) => {
            held.push_back(value);
            true
        }
        Some(QueueStep::Taken(value)) => held.pop_front() == Some(value),
        Some(QueueStep::Empty) => held.is_empty(),
        // An indeterminate take may return any value.
        None => held.pop_front().is_some(),
    };
    problem.is_in_time(order) && order.iter().all(&mut fits)
}
