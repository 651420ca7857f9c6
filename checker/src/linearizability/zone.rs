//! Checks registers with distinct written values in near-linear time, using zones (Gibbons and
//! Korach 1997, section 4).
//!
//! ```text
//!   write a  ├───┤                              the zone of a spans f, the first return, and s,
//!   read a          ├────┤                      the last call of its operations; if f < s,
//!   cas a→b               ├───┤                 the register held a from f to s.
//!   read b                  ├──┤                b directly follows a, so they form one block.
//!            call  f     s
//! ```
//!
//! The register holds each value once, from its write to the next. Values linked by successful
//! compare-and-sets follow each other directly and form a *block*. Block A precedes block B if an
//! operation of A returns before an operation of B is called: `f(A) < s(B)`.
//!
//! **Sound for invalid.** Each of these is a contradiction by itself: a read of an unwritten value,
//! two successful swaps from one value, a block whose own order violates real time, and two blocks
//! that each precede the other.
//!
//! **Complete without failed compare-and-sets.** Every cycle of blocks contains two that precede
//! each other (take the block with the least `f`). If there is no such pair, the blocks can be
//! ordered, and [`sequence`] constructs the linearization.
//!
//! An indeterminate write took effect if its value was observed. Otherwise it can be omitted, or
//! placed between two blocks.
//!
//! A failed compare-and-set from `a` proves that the register did not hold `a` at some point in its
//! interval. That is a contradiction if the zone of `a` covers the interval. Otherwise it tightens
//! the zone: for example, if `a` was observed before the call, it must have been replaced before
//! the return. [`sequence`] tries to place the failed operations, and the result is undecided if it
//! cannot.

mod block;
mod sequence;

use rustc_hash::FxHashMap;

use super::meter::Meter;
use super::problem::{ConflictSet, MonitorOutcome, OPEN, Problem};
use crate::model::RegisterStep;
use block::Blocks;

const NONE: u32 = u32::MAX;
/// The approximate memory per value, in bytes.
const BYTES: usize = 160;
/// The number of the initial value.
const NIL: u32 = 0;

/// A register operation whose values are replaced by their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ZoneOp {
    Read(u32),
    Write(u32),
    /// A successful or indeterminate compare-and-set, as (from, to).
    Cas(u32, u32),
    /// A compare-and-set that did not find this expected value.
    FailedCas(u32),
}

/// The operations on one value, and its zone: the interval from their first return to their last
/// call.
#[derive(Clone, Copy, Debug)]
struct ValueZone {
    writer: u32,
    /// The compare-and-set that replaced the value.
    consumer: u32,
    /// Whether the register certainly held the value at some time.
    is_present: bool,
    /// The first return among its writer and its readers.
    early: Bound,
    /// The last call among its writer, its readers and its consumer.
    late: Bound,
}

/// The position of a call or return among all events, and the operation that it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Bound {
    rank: i64,
    index: u32,
}

impl Bound {
    const BEFORE_ALL: Bound = Bound {
        rank: -1,
        index: NONE,
    };
    const AFTER_ALL: Bound = Bound {
        rank: i64::MAX,
        index: NONE,
    };
}

/// Checks `problem` if its model is a register and all written values are distinct.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> MonitorOutcome {
    let Some(mut register) = RegisterHistory::new(problem, meter) else {
        return MonitorOutcome::Undecided;
    };
    let blocks = match register.blocks() {
        Ok(blocks) => blocks,
        Err(contradiction) => return MonitorOutcome::Contradiction(register.close(contradiction)),
    };
    match sequence::linearize(&register, &blocks, meter) {
        Some(order) if problem.replays(&order) => MonitorOutcome::Order(order),
        _ => MonitorOutcome::Undecided,
    }
}

struct RegisterHistory<'p> {
    calls: &'p [u32],
    returns: &'p [u32],
    events: &'p [super::problem::PackedEvent],
    steps: Vec<ZoneOp>,
    values: Vec<ValueZone>,
    /// For each value that the register certainly held, an operation that proves it.
    witnesses: Vec<u32>,
}

impl<'p> RegisterHistory<'p> {
    /// Returns `None` if the model is not a register, a value has two writers, or the budget is
    /// exhausted.
    fn new(problem: &'p Problem<'p>, meter: &mut Meter) -> Option<Self> {
        let unknown = ValueZone {
            writer: NONE,
            consumer: NONE,
            is_present: false,
            early: Bound::AFTER_ALL,
            late: Bound::BEFORE_ALL,
        };
        let mut numbers: FxHashMap<Option<i64>, u32> = FxHashMap::default();
        numbers.insert(None, NIL);
        let mut values = vec![ValueZone {
            is_present: true,
            early: Bound::BEFORE_ALL,
            ..unknown
        }];
        let mut steps = Vec::with_capacity(problem.calls.len());
        for index in 0..problem.len() {
            if !meter.tick(BYTES * values.len()) {
                return None;
            }
            let step = problem.object.as_register(index)?;
            let mut number = |value: Option<i64>| {
                let next = u32::try_from(values.len()).expect("at most two values an operation");
                let number = *numbers.entry(value).or_insert(next);
                if number == next {
                    values.push(unknown);
                }
                number
            };
            let step = match step {
                RegisterStep::Read(value) => ZoneOp::Read(number(value)),
                RegisterStep::Write(new) => ZoneOp::Write(number(Some(new))),
                RegisterStep::Cas {
                    expect,
                    new,
                    swapped,
                } => match swapped {
                    Some(false) => ZoneOp::FailedCas(number(expect)),
                    _ if expect == Some(new) => ZoneOp::Read(number(expect)),
                    _ => ZoneOp::Cas(number(expect), number(Some(new))),
                },
            };
            if let ZoneOp::Write(new) | ZoneOp::Cas(_, new) = step {
                let writer = &mut values[new as usize].writer;
                if *writer != NONE {
                    return None;
                }
                *writer = index;
            }
            steps.push(step);
        }
        Some(RegisterHistory {
            calls: &problem.calls,
            returns: &problem.returns,
            events: &problem.events,
            steps,
            witnesses: vec![NONE; values.len()],
            values,
        })
    }

    /// Computes the zone of each value and groups the values into blocks.
    fn blocks(&mut self) -> Result<Blocks, ConflictSet> {
        self.find_present()?;
        for index in (0..).take(self.steps.len()) {
            if self.takes_part(index) {
                self.bound_by(index, self.call(index), self.ret(index));
            }
        }
        self.tighten()?;
        Blocks::new(self)
    }

    /// Extends `indices` with the writers of the values that they observe, without which they would
    /// be illegal for another reason, and with a witness for each indeterminate write.
    fn close(&self, mut indices: ConflictSet) -> ConflictSet {
        // The initial value has no writer, so some indices may be `NONE`.
        indices.retain(|index| *index != NONE);
        let mut at = 0;
        while at < indices.len() {
            if let ZoneOp::Read(value) | ZoneOp::Cas(value, _) | ZoneOp::FailedCas(value) =
                self.steps[indices[at] as usize]
            {
                let writer = self.values[value as usize].writer;
                if writer != NONE && !indices.contains(&writer) {
                    indices.push(writer);
                }
            }
            if let ZoneOp::Write(value) | ZoneOp::Cas(_, value) = self.steps[indices[at] as usize] {
                let witness = self.witnesses[value as usize];
                let is_shown = self.is_open(indices[at]) && witness != NONE;
                if is_shown && !indices.contains(&witness) {
                    indices.push(witness);
                }
            }
            at += 1;
        }
        indices
    }

    fn is_open(&self, index: u32) -> bool {
        self.returns[index as usize] == OPEN
    }

    fn call(&self, index: u32) -> i64 {
        i64::from(self.calls[index as usize])
    }

    /// Returns the position of the operation's return among all events. It exceeds all others if
    /// the operation is indeterminate.
    fn ret(&self, index: u32) -> i64 {
        i64::from(self.returns[index as usize])
    }

    fn indices(&self) -> impl Iterator<Item = (u32, ZoneOp)> + Clone + '_ {
        (0..).zip(self.steps.iter().copied())
    }

    /// Returns true if the operation certainly took effect: it completed, or its value was
    /// observed.
    fn takes_part(&self, index: u32) -> bool {
        match self.steps[index as usize] {
            ZoneOp::Write(new) | ZoneOp::Cas(_, new) => self.values[new as usize].is_present,
            ZoneOp::Read(_) | ZoneOp::FailedCas(_) => !self.is_open(index),
        }
    }

    /// Marks every value that the register certainly held, because it was written, read or swapped.
    fn find_present(&mut self) -> Result<(), ConflictSet> {
        let mut seen: Vec<(u32, u32)> = self
            .indices()
            .filter(|(index, _)| !self.is_open(*index))
            .filter_map(|(index, step)| match step {
                ZoneOp::Read(value) | ZoneOp::Write(value) | ZoneOp::Cas(_, value) => {
                    Some((value, index))
                }
                ZoneOp::FailedCas(_) => None,
            })
            .collect();
        while let Some((value, witness)) = seen.pop() {
            let known = &mut self.values[value as usize];
            if value != NIL && known.writer == NONE {
                return Err(vec![witness]);
            }
            if std::mem::replace(&mut known.is_present, true) {
                continue;
            }
            let writer = known.writer;
            self.witnesses[value as usize] = witness;
            if let ZoneOp::Cas(from, _) = self.steps[writer as usize] {
                let consumer = &mut self.values[from as usize].consumer;
                let other = std::mem::replace(consumer, writer);
                if other != NONE {
                    let origin = self.values[from as usize].writer;
                    return Err(vec![origin, other, writer, witness]);
                }
                seen.push((from, writer));
            }
        }
        Ok(())
    }

    /// Updates the zones of the values that operation `index` accesses, given that it takes effect
    /// between the event positions `call` and `ret`.
    fn bound_by(&mut self, index: u32, call: i64, ret: i64) {
        let (early, late) = (Bound { rank: ret, index }, Bound { rank: call, index });
        let mut touch = |value: u32, early: Option<Bound>| {
            let value = &mut self.values[value as usize];
            value.late = value.late.max(late);
            value.early = early.map_or(value.early, |early| value.early.min(early));
        };
        match self.steps[index as usize] {
            ZoneOp::Read(value) | ZoneOp::Write(value) => touch(value, Some(early)),
            ZoneOp::Cas(from, to) => {
                touch(from, None);
                touch(to, Some(early));
            }
            ZoneOp::FailedCas(_) => {}
        }
    }

    /// Narrows the zones using failed compare-and-sets, for at most four rounds.
    fn tighten(&mut self) -> Result<(), ConflictSet> {
        let failed: Vec<(u32, u32)> = self
            .indices()
            .filter_map(|(index, step)| match step {
                ZoneOp::FailedCas(value) if self.values[value as usize].is_present => {
                    Some((index, value))
                }
                _ => None,
            })
            .collect();
        for _ in 0..4 {
            let mut changed = false;
            for (index, value) in &failed {
                let known = self.values[*value as usize];
                let (call, ret) = (self.call(*index), self.ret(*index));
                let (held_before, held_after) = (known.early.rank < call, known.late.rank > ret);
                if held_before && held_after {
                    return Err(vec![
                        known.writer,
                        known.early.index,
                        *index,
                        known.late.index,
                    ]);
                }
                // The value was written after the failed operation's call, or replaced before its
                // return.
                if held_after && known.writer != NONE {
                    self.bound_by(known.writer, call, i64::MAX);
                } else if held_before && known.consumer != NONE {
                    self.bound_by(known.consumer, -1, ret);
                }
                let after = self.values[*value as usize];
                changed |= after.early != known.early || after.late != known.late;
            }
            if !changed {
                break;
            }
        }
        Ok(())
    }
}
