//! Shrinks the interval of a write whose value was observed.
//!
//! ```text
//!   p1   ├── write 7 ─ ─ ─ ─ ─ ─ ─ ▸          indeterminate
//!   p2          ├── read → 7 ──┤
//!                              ┊
//!   p1   ├── write 7 ──────────┤              only p1 writes 7, so its write took effect
//!   p2          ├── read → 7 ──┤              before p2's read returned
//! ```
//!
//! Gibbons and Korach (1997, section 4) use this bound for registers with distinct values. Here it
//! applies to any model, and to histories in which only some values are distinct.
//!
//! A model reports the [marks](Mark) that each operation leaves and observes. If only one operation
//! can have left an observed mark, it precedes the observer in every linearization. Its return can
//! therefore move to just before the observer's return, and the same applies, transitively, to the
//! marks that it observed itself. An operation that observes a mark that no operation leaves is a
//! contradiction by itself.
//!
//! **Sound for both verdicts.** No linearization is lost, because each already satisfies the new
//! bounds. None is gained, because an earlier return only adds constraints. If a return would move
//! before its call, the operation and its chain of observers are a contradiction.

use rustc_hash::FxHashMap;

use super::problem::{ConflictSet, PackedEvent, Problem};
use crate::model::Mark;

/// The sentinel for the writer of a value ([`Mark`]) that several operations may have stored.
const MANY: u32 = u32::MAX;

/// Returns `problem` with each write's return moved back to that of the first operation that
/// certainly observed it, or `None` if no return can move. Fails with a conflict set if it finds a
/// contradiction.
pub(super) fn tightened<'a>(problem: &Problem<'a>) -> Result<Option<Problem<'a>>, ConflictSet> {
    let mut writers: FxHashMap<(i64, i64), u32> = FxHashMap::default();
    for index in 0..problem.len() {
        problem.marks(index, &mut |mark| {
            if let Mark::Left(part, value) = mark {
                let writer = writers.entry((part, value)).or_insert(index);
                *writer = if *writer == index { index } else { MANY };
            }
        });
    }
    let returns = || problem.events.iter().filter(|event| event.is_return());
    let mut observers = returns().map(|event| event.operation());
    if let Some(index) = observers.find(|index| observes_unwritten_mark(problem, &writers, *index))
    {
        return Err(vec![index]);
    }
    if writers.is_empty() {
        return Ok(None);
    }
    let mut bounds = ReturnBounds {
        problem,
        writers,
        returns: problem.returns.clone(),
        moved: Vec::new(),
    };
    for event in returns() {
        bounds.spread(event.operation())?;
    }
    if bounds.moved.is_empty() {
        return Ok(None);
    }
    let ReturnBounds { moved, returns, .. } = bounds;
    Ok(Some(problem.with_events(events(problem, &returns, &moved))))
}

/// Returns true if operation `index` observed a value that no operation can have stored.
fn observes_unwritten_mark(
    problem: &Problem<'_>,
    writers: &FxHashMap<(i64, i64), u32>,
    index: u32,
) -> bool {
    let mut is_unwritten = false;
    problem.marks(index, &mut |mark| {
        if let Mark::Seen(part, value) = mark {
            is_unwritten |= !writers.contains_key(&(part, value));
        }
    });
    is_unwritten
}

struct ReturnBounds<'p> {
    problem: &'p Problem<'p>,
    /// For each value ([`Mark`]), the only operation that can have stored it, or [`MANY`].
    writers: FxHashMap<(i64, i64), u32>,
    /// The earliest known bound on each operation's return, as a position in `problem.events`.
    returns: Vec<u32>,
    /// The operations whose returns moved, ordered by new position. A writer precedes its
    /// observers.
    moved: Vec<u32>,
}

impl ReturnBounds<'_> {
    /// Moves the returns of the writers that `observer` depends on up to its own return. Observers
    /// are visited in return order, so each operation moves at most once.
    fn spread(&mut self, observer: u32) -> Result<(), ConflictSet> {
        let rank = self.problem.returns[observer as usize];
        if self.returns[observer as usize] < rank {
            return Ok(());
        }
        let from = self.moved.len();
        let mut chain = vec![(observer, observer)];
        let mut at = 0;
        while let Some((index, _)) = chain.get(at).copied() {
            at += 1;
            for writer in self.seen_by(index) {
                if self.problem.calls[writer as usize] > rank {
                    return Err(path(&chain, index, writer));
                }
                if self.returns[writer as usize] > rank {
                    self.returns[writer as usize] = rank;
                    self.moved.push(writer);
                    chain.push((writer, index));
                }
            }
        }
        self.moved[from..].reverse();
        Ok(())
    }

    /// Returns the operations that operation `index` depends on: each is the only possible writer
    /// of a value that it observed or needed.
    fn seen_by(&self, index: u32) -> Vec<u32> {
        let mut seen = Vec::new();
        self.problem.marks(index, &mut |mark| {
            if let Mark::Seen(part, value) | Mark::Needed(part, value) = mark {
                let writer = self.writers.get(&(part, value)).copied();
                seen.extend(writer.filter(|writer| *writer != MANY && *writer != index));
            }
        });
        seen
    }
}

/// Returns the chain of observations from `writer`, which was invoked too late, to the observer.
fn path(chain: &[(u32, u32)], mut index: u32, writer: u32) -> ConflictSet {
    let mut core = vec![writer, index];
    while let Some((_, by)) = chain.iter().find(|(of, by)| *of == index && of != by) {
        index = *by;
        core.push(index);
    }
    core
}

/// Returns the events of `problem` with the `moved` returns at their new positions.
fn events<'p>(
    problem: &'p Problem<'p>,
    returns: &'p [u32],
    moved: &'p [u32],
) -> impl Iterator<Item = PackedEvent> + 'p {
    let mut moved = moved.iter().copied().peekable();
    (0..).zip(&problem.events).flat_map(move |(rank, event)| {
        let mut here = Vec::new();
        while let Some(index) = moved.next_if(|index| returns[*index as usize] == rank) {
            here.push(PackedEvent::ret(index));
        }
        let is_moved = event.is_return() && returns[event.operation() as usize] != rank;
        here.extend((!is_moved).then_some(*event));
        here
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{History, HistoryBuilder, Outcome, Process, Time};
    use crate::linearizability::object::Modelled;
    use crate::model::{CasRegister, RegisterOp, RegisterRet};

    type TimedOperation = (u64, Option<u64>, RegisterOp, Option<RegisterRet>);

    fn history(operations: &[TimedOperation]) -> History<RegisterOp, RegisterRet> {
        let mut builder = HistoryBuilder::new();
        for (process, (from, to, op, ret)) in (0..).zip(operations) {
            builder.invoke(Process(process), Time(*from), *op).unwrap();
            if let (Some(to), Some(ret)) = (to, ret) {
                let ok = Outcome::Ok(*ret);
                builder.complete(Process(process), Time(*to), ok).unwrap();
            }
        }
        builder.finish()
    }

    /// Returns the operations in the order of their returns after tightening.
    fn returns(operations: &[TimedOperation]) -> Result<Vec<u32>, ConflictSet> {
        let history = history(operations);
        let operations: Vec<_> = history.operations().iter().collect();
        let object = Modelled::new(&CasRegister, &operations);
        let problem = Problem::new(&object);
        let tight = tightened(&problem)?;
        let events = tight
            .as_ref()
            .map_or(&problem.events, |tight| &tight.events);
        let returns = events.iter().filter(|event| event.is_return());
        Ok(returns.map(|event| event.operation()).collect())
    }

    const WRITTEN: Option<RegisterRet> = Some(RegisterRet::Written);

    fn saw(value: i64) -> Option<RegisterRet> {
        Some(RegisterRet::Value(Some(value)))
    }

    #[test]
    fn observed_indeterminate_write_gets_a_return() {
        let read = (2, Some(5), RegisterOp::Read, saw(7));
        let write = (1, None, RegisterOp::Write(7), None);
        assert_eq!(returns(&[write, read]), Ok(vec![0, 1]));
    }

    #[test]
    fn chain_of_observed_swaps_is_ordered() {
        let cas = |expect, new| RegisterOp::Cas {
            expect: Some(expect),
            new,
        };
        let history = [
            (1, Some(90), RegisterOp::Write(1), WRITTEN),
            (2, None, cas(1, 2), None),
            (3, None, cas(2, 3), None),
            (4, None, cas(3, 4), None),
            (5, Some(9), RegisterOp::Read, saw(3)),
        ];
        assert_eq!(returns(&history), Ok(vec![0, 1, 2, 4]));
    }

    #[test]
    fn value_with_two_writers_tightens_nothing() {
        let history = [
            (1, None, RegisterOp::Write(7), None),
            (1, None, RegisterOp::Write(7), None),
            (2, Some(5), RegisterOp::Read, saw(7)),
        ];
        assert_eq!(returns(&history), Ok(vec![2]));
    }

    #[test]
    fn unwritten_value_is_a_contradiction() {
        let writes = [(1, Some(9), RegisterOp::Write(7), WRITTEN); 2];
        let read = (2, Some(5), RegisterOp::Read, saw(8));
        assert_eq!(returns(&[writes[0], writes[1], read]), Err(vec![2]));
        assert_eq!(returns(&[read]), Err(vec![0]));
    }

    #[test]
    fn read_before_its_write_is_a_contradiction() {
        let history = [
            (1, Some(5), RegisterOp::Read, saw(7)),
            (8, None, RegisterOp::Write(7), None),
        ];
        assert_eq!(returns(&history), Err(vec![1, 0]));
    }
}
