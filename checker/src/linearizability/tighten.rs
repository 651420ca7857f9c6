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
        problem.object.marks(index, &mut |mark| {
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
    problem.object.marks(index, &mut |mark| {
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
        self.problem.object.marks(index, &mut |mark| {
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
    use crate::linearizability::object::Modelled;
    use crate::model::CasRegister;
    use crate::support::parse_diagram;

    /// Returns the operations of `diagram` in the order of their returns after tightening.
    fn returns(diagram: &str) -> Result<Vec<u32>, ConflictSet> {
        let history = parse_diagram(diagram);
        let operations: Vec<_> = history.operations().iter().collect();
        let object = Modelled::new(&CasRegister, &operations);
        let problem = Problem::new(&object);
        let tight = tightened(&problem)?;
        let events = tight.as_ref().map_or(&problem.events, |it| &it.events);
        let returns = events.iter().filter(|event| event.is_return());
        Ok(returns.map(|event| event.operation()).collect())
    }

    #[test]
    fn observed_writes_with_one_writer_return_before_the_read() {
        let indeterminate = "
            p0 ├── write 7 ─ ─ ▸
            p1   ├── read → 7 ──┤";
        assert_eq!(returns(indeterminate), Ok(vec![0, 1]));
        let two_writers = format!("p2 ├── write 7 ─ ─ ▸{indeterminate}");
        assert_eq!(returns(&two_writers), Ok(vec![2]));
        let chain = "
            p0 ├── write 1 ──────────────────┤
            p1   ├── cas 1→2 ─ ─ ▸
            p2     ├── cas 2→3 ─ ─ ▸
            p3       ├── cas 3→4 ─ ─ ▸
            p4         ├── read → 3 ──┤";
        assert_eq!(returns(chain), Ok(vec![0, 1, 2, 4]));
    }

    #[test]
    fn read_without_an_earlier_write_is_a_contradiction() {
        let unwritten = "
            p0 ├── write 7 ─────────┤
            p1 ├── write 7 ─────────┤
            p2   ├── read → 8 ──┤";
        assert_eq!(returns(unwritten), Err(vec![2]));
        assert_eq!(returns("p0 ├── read → 8 ──┤"), Err(vec![0]));
        let early = "p0 ├── read → 7 ──┤  ├── write 7 ─ ─ ▸";
        assert_eq!(returns(early), Err(vec![1, 0]));
    }
}
