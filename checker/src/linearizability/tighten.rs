//! What was seen by then had happened by then: windows that shrink, and results that become known.
//!
//! ```text
//!   p1   ├── write 7 ─ ─ ─ ─ ─ ─ ─ ▸          nobody knows whether it happened, or when
//!   p2          ├── read → 7 ──┤
//!                              ┊
//!   p1   ├── write 7 ──────────┤              only p1 can have written the 7 that p2 saw:
//!   p2          ├── read → 7 ──┤              it happened, before p2's read returned
//! ```
//!
//! (Gibbons and Korach 1997, section 4, call the first return among a value's operations the end of
//! its write; this is the same for any object, and for values of which only some are distinct.)
//!
//! A model says which [marks](Mark) an operation leaves, and which its result shows. Where one
//! operation alone can have left a mark that was seen, it comes before whoever saw it in every
//! order; so it is in every order, and whatever was called after the observer had returned comes
//! after it too. Its return can be moved to just before the observer's, and then the same holds for
//! what it has seen itself.
//!
//! What no operation can have left contradicts by itself whoever saw it.
//!
//! **Sound for both verdicts:** no order is lost, for each that explains the results obeys that
//! already; and none is gained, for an earlier return only forbids. An operation that returns
//! before it is called is a contradiction, together with those who saw it.

use rustc_hash::FxHashMap;

use super::problem::{ConflictSet, PackedEvent, Problem};
use crate::model::Mark;

/// Marks that several operations can have left.
const MANY: u32 = u32::MAX;

/// The same problem with earlier returns; `None` where there is nothing to gain.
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
    if let Some(index) = observers.find(|index| saw_nothing_left(problem, &writers, *index)) {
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

/// True where it has seen what no operation can have left.
fn saw_nothing_left(
    problem: &Problem<'_>,
    writers: &FxHashMap<(i64, i64), u32>,
    index: u32,
) -> bool {
    let mut is_so = false;
    problem.marks(index, &mut |mark| {
        if let Mark::Seen(part, value) = mark {
            is_so |= !writers.contains_key(&(part, value));
        }
    });
    is_so
}

struct ReturnBounds<'p> {
    problem: &'p Problem<'p>,
    /// The one operation that can have left each mark, or [`MANY`].
    writers: FxHashMap<(i64, i64), u32>,
    /// The earliest return known of each operation, as a rank of the problem's.
    returns: Vec<u32>,
    /// What returns earlier, by rank: each before those that it was moved for.
    moved: Vec<u32>,
}

impl ReturnBounds<'_> {
    /// Whoever left what `observer` has seen returned before it did. Observers come in the order of
    /// their returns, so that each operation is moved once.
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

    /// The only ones that can have left what this operation has seen.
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

/// From the writer that was called too late to the observer, by who saw whom.
fn path(chain: &[(u32, u32)], mut index: u32, writer: u32) -> ConflictSet {
    let mut core = vec![writer, index];
    while let Some((_, by)) = chain.iter().find(|(of, by)| *of == index && of != by) {
        index = *by;
        core.push(index);
    }
    core
}

/// The events in their new order.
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

    /// Who returns, in that order.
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
    fn an_unknown_write_that_was_seen_is_known() {
        let read = (2, Some(5), RegisterOp::Read, saw(7));
        let write = (1, None, RegisterOp::Write(7), None);
        assert_eq!(returns(&[write, read]), Ok(vec![0, 1]));
    }

    #[test]
    fn swaps_that_led_to_what_was_seen_are_known_one_before_the_other() {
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
    fn where_two_can_have_written_it_nothing_is_known() {
        let history = [
            (1, None, RegisterOp::Write(7), None),
            (1, None, RegisterOp::Write(7), None),
            (2, Some(5), RegisterOp::Read, saw(7)),
        ];
        assert_eq!(returns(&history), Ok(vec![2]));
    }

    #[test]
    fn what_nobody_can_have_left_is_a_contradiction_by_itself() {
        let writes = [(1, Some(9), RegisterOp::Write(7), WRITTEN); 2];
        let read = (2, Some(5), RegisterOp::Read, saw(8));
        assert_eq!(returns(&[writes[0], writes[1], read]), Err(vec![2]));
        assert_eq!(returns(&[read]), Err(vec![0]));
    }

    #[test]
    fn what_was_seen_before_it_was_asked_is_a_contradiction() {
        let history = [
            (1, Some(5), RegisterOp::Read, saw(7)),
            (8, None, RegisterOp::Write(7), None),
        ];
        assert_eq!(returns(&history), Err(vec![1, 0]));
    }
}
