//! Refutes counter histories by computing lower and upper bounds for each read.
//!
//! ```text
//!   p1  ├─ add 5 ─┤                          the read must include the 5 and may include
//!   p2               ├─ read → 4 ─┤          the 2, so it must return between 5 and 7
//!   p3                   ├─ add 2 ─┤
//!
//!   p1  ├─ read → 9 ─┤                       no add is negative, so a later read
//!   p2                 ├─ read → 8 ─┤        cannot return less
//! ```
//!
//! The bounds are those of Jepsen's `jepsen.checker/counter`, extended to pairs of reads in which
//! one precedes the other. One pass computes them, and a violated bound yields a small conflict
//! set.
//!
//! **Sound for invalid:** in any linearization, a read includes every add that returned before the
//! read was invoked, and some of the adds invoked before it returned. Its result is therefore at
//! least the sum of the positive adds that precede it and all negative adds invoked so far.
//! Likewise, two sequential reads are separated by every add that follows the first and precedes
//! the second. The upper bound is the same with all signs reversed. Sums are exact; if they could
//! overflow, the result is undecided.
//!
//! This module never proves a history valid. [`sum`](super::sum) does that.

use super::meter::Meter;
use super::problem::{ConflictSet, MonitorOutcome, Problem};
use super::sum::steps;
use crate::indirect::SortIndirectly;
use crate::model::CounterStep;

/// Returns a conflict set if some read is outside its bounds.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> MonitorOutcome {
    let Some(steps) = steps(problem) else {
        return MonitorOutcome::Undecided;
    };
    if !meter.tick(2 * size_of::<CounterStep>() * steps.len()) {
        return MonitorOutcome::Undecided;
    }
    let negated: Vec<CounterStep> = steps.iter().map(negate).collect();
    let refutations = [steps, negated].map(|steps| first_read_below_bound(problem, &steps));
    match refutations
        .into_iter()
        .flatten()
        .min_by_key(|(rank, _)| *rank)
    {
        Some((_, core)) => MonitorOutcome::Contradiction(core),
        None => MonitorOutcome::Undecided,
    }
}

fn negate(step: &CounterStep) -> CounterStep {
    match step {
        CounterStep::Add(by) => CounterStep::Add(-by),
        CounterStep::Read(seen) => CounterStep::Read(-seen),
    }
}

/// A completed read, and the position of its return among all events.
#[derive(Clone, Copy)]
struct ReturnedRead {
    index: u32,
    seen: i64,
    rank: usize,
}

/// A summary of the operations that had returned at some point.
#[derive(Clone, Copy, Default)]
struct Past {
    /// The sum of the positive adds.
    sure: i64,
    /// The read with the largest result.
    highest: Option<ReturnedRead>,
    latest: Option<ReturnedRead>,
}

/// Finds the first read below its lower bound. Returns the position of its return among all events,
/// and a conflict set that includes the read.
fn first_read_below_bound(
    problem: &Problem<'_>,
    steps: &[CounterStep],
) -> Option<(usize, ConflictSet)> {
    let mut past = Past::default();
    // The in-flight reads, each with the summary at its invocation.
    let mut pending: Vec<(u32, Past)> = Vec::new();
    // The sum of the negative adds invoked so far.
    let mut least = 0;
    for (rank, event) in problem.events.iter().enumerate() {
        let index = event.operation();
        match (steps[index as usize], event.is_return()) {
            (CounterStep::Add(by), false) => least += by.min(0),
            (CounterStep::Add(by), true) => past.sure += by.max(0),
            (CounterStep::Read(_), false) => pending.push((index, past)),
            (CounterStep::Read(seen), true) => {
                let at = pending.iter().position(|(read, _)| *read == index);
                let (_, before) = pending.swap_remove(at.expect("the read is in flight"));
                let call = problem.calls[index as usize] as usize;
                let adds_since = |from| adds(problem, steps, from, call);
                if let Some(mut core) = before.more_than(seen - least, adds_since) {
                    core.push(index);
                    return Some((rank, core));
                }
                past.latest = Some(ReturnedRead { index, seen, rank });
                if past.highest.is_none_or(|highest| highest.seen <= seen) {
                    past.highest = past.latest;
                }
            }
        }
    }
    None
}

impl Past {
    /// Returns a small set of operations that proves that the positive adds so far sum to more than
    /// `missing`, or `None` if there is no such proof.
    fn more_than(
        &self,
        missing: i64,
        adds_since: impl Fn(usize) -> Vec<(i64, u32)>,
    ) -> Option<ConflictSet> {
        if missing < 0 {
            return Some(Vec::new());
        }
        let by_adds = if self.sure > missing {
            enough(adds_since(0), missing)
        } else {
            None
        };
        let highest = self.highest.filter(|read| read.seen > missing);
        let by_highest = highest.map(|read| vec![read.index]);
        let by_latest = self.latest.and_then(|read| {
            let mut core = enough(adds_since(read.rank), missing - read.seen)?;
            core.push(read.index);
            Some(core)
        });
        // On a tie, prefer adds: explaining a read would require further adds.
        let cores = [by_adds, by_highest, by_latest];
        cores.into_iter().flatten().min_by_key(Vec::len)
    }
}

/// Returns the positive adds that were invoked and returned between the event positions `from` and
/// `to`, as (amount, index).
fn adds(problem: &Problem<'_>, steps: &[CounterStep], from: usize, to: usize) -> Vec<(i64, u32)> {
    let returns = problem.events[from..to]
        .iter()
        .filter(|event| event.is_return());
    let adds = returns.filter_map(|event| {
        let index = event.operation();
        let is_within = problem.calls[index as usize] as usize >= from;
        match steps[index as usize] {
            CounterStep::Add(by) if by > 0 && is_within => Some((by, index)),
            _ => None,
        }
    });
    adds.collect()
}

/// Returns a smallest subset of `adds` whose sum exceeds `missing`.
fn enough(mut adds: Vec<(i64, u32)>, missing: i64) -> Option<Vec<u32>> {
    adds.sort_indirectly(|(by, index)| (-by, *index));
    let (mut sum, mut chosen) = (0, Vec::new());
    for (by, index) in adds {
        if sum > missing {
            break;
        }
        sum += by;
        chosen.push(index);
    }
    (sum > missing).then_some(chosen)
}

#[cfg(test)]
mod tests {
    use crate::budget::Budget;
    use crate::finding::Validity;
    use crate::history::{History, HistoryBuilder, Outcome};
    use crate::linearizability::{Decision, Linearizability, check};
    use crate::model::{Counter, CounterOp, CounterRet};
    use crate::support::{Record, sequential};

    /// Returns 800 adds of `by` with a read after every tenth. One read is wrong by `off`.
    fn history(by: i64, off: i64) -> History<CounterOp, CounterRet> {
        let (mut builder, mut now, mut sum) = (HistoryBuilder::new(), 0, 0);
        let mut call = |op, ret| {
            now += 10;
            builder.begin(now / 10 % 3, now, op);
            builder.end(now / 10 % 3, now + 5, Outcome::Ok(ret));
        };
        for number in 1..=800 {
            sum += by;
            call(CounterOp::Add(by), CounterRet::Added);
            if number % 10 == 0 {
                let seen = sum + if number == 600 { off } else { 0 };
                call(CounterOp::Read, CounterRet::Value(seen));
            }
        }
        builder.finish()
    }

    /// Returns the size of the minimal conflict set for `history(by, off)`.
    fn conflict_size(by: i64, off: i64) -> usize {
        let verdict: Linearizability =
            check(&Counter, &history(by, off), &Budget::states(10_000_000));
        assert_eq!(verdict.validity(), Validity::Invalid, "{by} {off}");
        let Decision::Invalid(contradiction) = &verdict.keys[0].decision else {
            panic!("expected a violation");
        };
        let flags = (contradiction.is_minimal, contradiction.is_whole);
        assert_eq!(
            flags,
            (true, true),
            "{by} {off}: {}",
            contradiction.minimal.len()
        );
        let text = verdict.explain().expect("a violation has an explanation");
        assert!(text.lines().count() < 50, "{by} {off}: {text}");
        contradiction.minimal.len()
    }

    #[test]
    fn conflict_sets_of_long_histories_are_small() {
        // An earlier read returned more.
        assert_eq!(conflict_size(2, -22), 2);
        assert_eq!(conflict_size(-2, 22), 2);
        // The previous read, and enough of the ten adds since then.
        assert_eq!(conflict_size(2, -2), 12);
        assert_eq!(conflict_size(2, -20), 3);
        // The sum is larger than all adds together, or odd although every add is even.
        assert_eq!(conflict_size(2, 50_000), 1);
        assert_eq!(conflict_size(2, -21), 1);
    }

    #[test]
    fn extreme_read_results_are_invalid() {
        for seen in [i64::MIN, i64::MIN + 1, i64::MAX] {
            let history = sequential(&[
                (CounterOp::Add(-2), CounterRet::Added),
                (CounterOp::Add(3), CounterRet::Added),
                (CounterOp::Read, CounterRet::Value(seen)),
                (CounterOp::Read, CounterRet::Value(1)),
            ]);
            let verdict = check(&Counter, &history, &Budget::default());
            assert_eq!(verdict.validity(), Validity::Invalid, "{seen}");
            let text = verdict.explain().expect("a violation has an explanation");
            assert!(text.contains(&seen.to_string()), "{text}");
        }
    }

    #[test]
    fn explanation_collapses_repeated_adds() {
        let verdict = check(&Counter, &history(2, -22), &Budget::states(10_000_000));
        insta::assert_snapshot!(verdict.explain().expect("a violation has an explanation"));
    }

    #[test]
    fn correct_history_is_valid() {
        let verdict = check(&Counter, &history(3, 0), &Budget::states(100_000));
        assert_eq!(verdict.validity(), Validity::Valid);
    }
}
