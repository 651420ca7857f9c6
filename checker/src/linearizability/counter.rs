//! Counters: what a read must have seen at least, and can have seen at most.
//!
//! ```text
//!   p1  ├─ add 5 ─┤                          5 are in it for certain, and 2 perhaps:
//!   p2               ├─ read → 4 ─┤          it saw 5 at least, and 7 at most
//!   p3                   ├─ add 2 ─┤
//!
//!   p1  ├─ read → 9 ─┤                       nothing was ever taken away, so that a later
//!   p2                 ├─ read → 8 ─┤        read sees no less
//! ```
//!
//! The bounds are those of Jepsen's checker for counters (Kingsbury, `jepsen.checker/counter`), and
//! the same between two reads of which one returned before the other was called. They are found in
//! one pass, however many adds there are; which of them a read contradicts is then told by few
//! operations.
//!
//! **Sound for invalid:** in any order the sum before a read is made up of all that returned before
//! it was called, and of some of what was called before it returned. So it is no less than what is
//! sure and positive, and all that is negative. Between two reads lies all that was called after
//! the first returned, and that returned before the second was called. What is at most is the same
//! with all signs changed. Sums are exact: where they could overflow, nothing is said.
//!
//! Nothing is said of valid: that is for [`sum`](super::sum).

use super::meter::Meter;
use super::problem::{ConflictSet, MonitorOutcome, Problem};
use super::sum::steps;
use crate::indirect::SortIndirectly;
use crate::model::CounterStep;

/// Looks for a read that saw too little or too much.
pub(crate) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> MonitorOutcome {
    let Some(steps) = steps(problem) else {
        return MonitorOutcome::Undecided;
    };
    if !meter.tick(2 * size_of::<CounterStep>() * steps.len()) {
        return MonitorOutcome::Undecided;
    }
    let negated: Vec<CounterStep> = steps.iter().map(negate).collect();
    let refutations = [steps, negated].map(|steps| saw_too_little(problem, &steps));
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

/// A read, and the rank of its return.
#[derive(Clone, Copy)]
struct ReturnedRead {
    index: u32,
    seen: i64,
    rank: usize,
}

/// What had returned at some moment.
#[derive(Clone, Copy, Default)]
struct Past {
    /// What is positive of its adds.
    sure: i64,
    /// The read that saw most, and the last one.
    highest: Option<ReturnedRead>,
    latest: Option<ReturnedRead>,
}

/// The first read that saw too little: the rank of its return; what it contradicts, and itself.
fn saw_too_little(problem: &Problem<'_>, steps: &[CounterStep]) -> Option<(usize, ConflictSet)> {
    let mut past = Past::default();
    // Reads in flight, each with the past of its call.
    let mut pending: Vec<(u32, Past)> = Vec::new();
    // What is negative of all that was called.
    let mut least = 0;
    for (rank, event) in problem.events.iter().enumerate() {
        let index = event.operation();
        match (steps[index as usize], event.is_return()) {
            (CounterStep::Add(by), false) => least += by.min(0),
            (CounterStep::Add(by), true) => past.sure += by.max(0),
            (CounterStep::Read(_), false) => pending.push((index, past)),
            (CounterStep::Read(seen), true) => {
                let at = pending.iter().position(|(read, _)| *read == index);
                let (_, before) = pending.swap_remove(at.expect("it was called"));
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
    /// The fewest operations which show that more than `missing` was added for certain.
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
        // Of as many rather adds than a read, which takes adds to be explained.
        let cores = [by_adds, by_highest, by_latest];
        cores.into_iter().flatten().min_by_key(Vec::len)
    }
}

/// What is positive of the adds that were called and returned between these ranks.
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

/// The fewest of these that come to more than `missing`; none of them could be left out.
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
    use crate::history::{History, HistoryBuilder, Outcome, Process, Time};
    use crate::linearizability::{Decision, Linearizability, check};
    use crate::model::{Counter, CounterOp, CounterRet};
    use crate::verdict::Validity;

    /// Eight hundred adds of `by`, a read after every tenth; one of them is `off`.
    fn history(by: i64, off: i64) -> History<CounterOp, CounterRet> {
        let (mut builder, mut now, mut sum) = (HistoryBuilder::new(), 0, 0);
        let mut call = |op, ret| {
            now += 10;
            let process = Process(now / 10 % 3);
            builder.invoke(process, Time(now), op).expect("it is idle");
            let end = builder.complete(process, Time(now + 5), Outcome::Ok(ret));
            end.expect("it is busy");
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

    /// How many operations show that it is wrong.
    fn outcome(by: i64, off: i64) -> usize {
        let verdict: Linearizability =
            check(&Counter, &history(by, off), &Budget::states(10_000_000));
        assert_eq!(verdict.validity(), Validity::Invalid, "{by} {off}");
        let Decision::Invalid(contradiction) = &verdict.keys[0].decision else {
            panic!("it is invalid");
        };
        let is_told = (contradiction.is_minimal, contradiction.is_whole);
        assert_eq!(
            is_told,
            (true, true),
            "{by} {off}: {}",
            contradiction.minimal.len()
        );
        let text = verdict.explain().expect("it is told");
        assert!(text.lines().count() < 50, "{by} {off}: {text}");
        contradiction.minimal.len()
    }

    #[test]
    fn of_a_long_history_few_operations_show_that_a_read_saw_too_little() {
        // A read before it saw more.
        assert_eq!(outcome(2, -22), 2);
        assert_eq!(outcome(-2, 22), 2);
        // Ten adds, and the read before them, or what is left of those.
        assert_eq!(outcome(2, -2), 12);
        assert_eq!(outcome(2, -20), 3);
        // Nobody added as much, and no twos come to an odd sum.
        assert_eq!(outcome(2, 50_000), 1);
        assert_eq!(outcome(2, -21), 1);
    }

    #[test]
    fn a_sum_at_the_end_of_the_range_is_just_wrong() {
        for seen in [i64::MIN, i64::MIN + 1, i64::MAX] {
            let mut builder = HistoryBuilder::new();
            let op = [
                (CounterOp::Add(-2), CounterRet::Added),
                (CounterOp::Add(3), CounterRet::Added),
                (CounterOp::Read, CounterRet::Value(seen)),
                (CounterOp::Read, CounterRet::Value(1)),
            ];
            for (at, (op, ret)) in (0..).zip(op) {
                let pending = builder.invoke(Process(1), Time(10 * at), op);
                pending.expect("it is idle");
                let end = builder.complete(Process(1), Time(10 * at + 5), Outcome::Ok(ret));
                end.expect("it is busy");
            }
            let verdict = check(&Counter, &builder.finish(), &Budget::default());
            assert_eq!(verdict.validity(), Validity::Invalid, "{seen}");
            let text = verdict.explain().expect("it is told");
            assert!(text.contains(&format!("read → {seen}")), "{text}");
        }
    }

    #[test]
    fn what_helps_and_repeats_itself_is_one_row_and_one_line() {
        let verdict = check(&Counter, &history(2, -22), &Budget::states(10_000_000));
        let text = verdict.explain().expect("it is told");
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for outcome in ["(1) to (590) p1 …", "590 × add 2", "(1–590) let p1's add 2"] {
            assert!(text.contains(outcome), "{outcome}: {text}");
        }
        let last = "and 589 more like it, the last";
        assert!(text.contains(last) && text.contains("holds 1180"), "{text}");
    }

    #[test]
    fn what_is_right_stays_so() {
        let verdict = check(&Counter, &history(3, 0), &Budget::states(100_000));
        assert_eq!(verdict.validity(), Validity::Valid);
    }
}
