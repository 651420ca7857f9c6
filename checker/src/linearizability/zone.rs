//! Zones: near-linear where every written value is another (Gibbons and Korach 1997, section 4).
//!
//! ```text
//!   write a  ├───┤                              zone of a: from f, the first return, to s, the
//!   read a          ├────┤                      last call among a's operations. Forward (f < s):
//!   cas a→b               ├───┤                 a was certainly there all the time between.
//!   read b                  ├──┤                a and b are one block: b directly follows a.
//!            call  f     s
//! ```
//!
//! Each value is there once, from its write to the next. Values joined by a successful
//! compare-and-set follow one another directly: they form a *block*. Block A must come before B if
//! some operation of A returns before some operation of B is called: `f(A) < s(B)`.
//!
//! **Sound for invalid.** A read of what nobody wrote, two swaps away from one value, a block whose
//! own operations are in the wrong order in time, and two blocks that each must come before the
//! other are contradictions by themselves. **Complete without failed compare-and-sets:** a cycle
//! A before B before C before A always contains such a pair (take the one with the least `f`), so
//! that else some order of the blocks fits, and [`sequence`] writes it down.
//!
//! An operation of unknown result happened if its value was seen. One whose value nobody saw may
//! be taken as never happened, or be put between two blocks.
//!
//! A failed compare-and-set from `a` says: at some moment `a` was not there. If a was certainly
//! there throughout, that is a contradiction; if `a` was seen before it and not after, `a` must
//! have gone before it returned, and so on: such bounds tighten the zones. What is left over,
//! [`sequence`] tries to fit in, and if it cannot, it says nothing.

mod block;
mod sequence;

use rustc_hash::FxHashMap;

use super::meter::Meter;
use super::problem::{ConflictSet, MonitorOutcome, OPEN, Problem};
use crate::model::RegisterStep;
use block::Blocks;

const NONE: u32 = u32::MAX;
/// What a value and its operations take in all tables, about.
const BYTES: usize = 160;
/// The initial value.
const NIL: u32 = 0;

/// An operation, with its values numbered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ZoneOp {
    Read(u32),
    Write(u32),
    /// From, to; open ones too.
    Cas(u32, u32),
    /// It found something else.
    FailedCas(u32),
}

/// What is known of one value.
#[derive(Clone, Copy, Debug)]
struct ValueZone {
    writer: u32,
    /// The swap away from it.
    consumer: u32,
    /// It was certainly there at some time.
    is_present: bool,
    /// The first return among its writer and its readers, and whose it is.
    early: Bound,
    /// The last call among its writer, its readers and its consumer.
    late: Bound,
}

/// A rank, and the operation that it comes from.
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

/// Decides, if the model is a register whose written values are all distinct.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> MonitorOutcome {
    let Some(mut register) = RegisterHistory::new(problem, meter) else {
        return MonitorOutcome::Undecided;
    };
    let blocks = match register.blocks() {
        Ok(blocks) => blocks,
        Err(contradiction) => return MonitorOutcome::Contradiction(register.close(contradiction)),
    };
    match sequence::write_down(&register, &blocks, meter) {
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
    /// Per value that was certainly there: who shows that.
    witnesses: Vec<u32>,
}

impl<'p> RegisterHistory<'p> {
    /// `None` where it is no register, a value has two possible writers, or the budget is spent.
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
            let step = problem.object.as_register(problem.of_object(index))?;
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

    /// Finds the zone of each value, and joins the values to blocks.
    fn blocks(&mut self) -> Result<Blocks, ConflictSet> {
        self.find_present()?;
        // The first return and the last call of each value.
        for index in (0..).take(self.steps.len()) {
            if self.takes_part(index) {
                self.bound_by(index, self.call(index), self.ret(index));
            }
        }
        self.tighten()?;
        Blocks::new(self)
    }

    /// With the writers of all that they saw, for without them they would not even be possible;
    /// and with those who show that what is of unknown result happened.
    fn close(&self, mut indices: ConflictSet) -> ConflictSet {
        // Nil has no writer, so that some of the indices may be none.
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

    /// The rank of the return, beyond all others where there is none.
    fn ret(&self, index: u32) -> i64 {
        i64::from(self.returns[index as usize])
    }

    fn indices(&self) -> impl Iterator<Item = (u32, ZoneOp)> + Clone + '_ {
        (0..).zip(self.steps.iter().copied())
    }

    /// True where the operation takes part: it has a result, or its value was seen.
    fn takes_part(&self, index: u32) -> bool {
        match self.steps[index as usize] {
            ZoneOp::Write(new) | ZoneOp::Cas(_, new) => self.values[new as usize].is_present,
            ZoneOp::Read(_) | ZoneOp::FailedCas(_) => !self.is_open(index),
        }
    }

    /// Marks every value that was certainly there: written, seen, or swapped away from.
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

    /// Takes it that `index` lies within `call` and `ret`.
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

    /// Uses failed compare-and-sets to narrow when values came and went, until nothing changes or
    /// four rounds are done.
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
                let (was_there, is_there) = (known.early.rank < call, known.late.rank > ret);
                if was_there && is_there {
                    return Err(vec![
                        known.writer,
                        known.early.index,
                        *index,
                        known.late.index,
                    ]);
                }
                // It came only after the miss was called; or it was gone before the miss returned.
                if is_there && known.writer != NONE {
                    self.bound_by(known.writer, call, i64::MAX);
                } else if was_there && known.consumer != NONE {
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
