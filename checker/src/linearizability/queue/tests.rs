//! Compares the queue algorithm with exhaustive search.

use super::super::differential::{outcome, verify};
use super::*;
use crate::history::{History, Outcome, Reason};
use crate::model::{FifoQueue, SequenceOp, SequenceRet};
use crate::support::generator::{System, simulate};
use crate::support::{Random, seeds, size};

/// A queue, and the number of its operations of which one misbehaves.
struct Queue(VecDeque<i64>, u64);

impl System<SequenceOp, SequenceRet> for Queue {
    fn request(&mut self, random: &mut Random, number: u64) -> SequenceOp {
        match random.below(2) {
            0 => SequenceOp::Put(number.cast_signed()),
            _ => SequenceOp::Take,
        }
    }

    fn apply(&mut self, random: &mut Random, _: u64, op: &SequenceOp) -> SequenceRet {
        match (op, random.chance(self.1)) {
            (SequenceOp::Put(value), true) => self.0.push_front(*value),
            (SequenceOp::Put(value), false) => self.0.push_back(*value),
            (SequenceOp::Take, lies) => return SequenceRet::Taken(self.0.pop_front_if(|_| !lies)),
        }
        SequenceRet::Done
    }

    fn outcome(&mut self, random: &mut Random, _: u64, op: &SequenceOp) -> Outcome<()> {
        match random.below(if *op == SequenceOp::Take { 24 } else { 8 }) {
            0 => Outcome::Info(Reason::default()),
            _ => Outcome::Ok(()),
        }
    }
}

fn generate(seed: u64, load: [u64; 2], care: u64) -> History<SequenceOp, SequenceRet> {
    simulate(&mut Queue(VecDeque::new(), care), Random(seed), load)
}

#[test]
fn queue_algorithm_agrees_with_exhaustive_search() {
    let histories = seeds(0..20_000).map(|seed| generate(seed, [4 + seed % 9, 5], 7));
    let (open, closed): (Vec<_>, _) = histories.partition(|history| {
        let mut operations = history.operations().iter();
        operations.any(|one| *one.op() == SequenceOp::Take && one.outcome().is_info())
    });
    let all = (open.len() + closed.len()) as u64;
    let [open, closed] = [open, closed].map(|some| verify(&FifoQueue, decide, &some));
    println!("{open:?} with an indeterminate dequeue, {closed:?} without");
    assert!(open[0] + closed[0] > all / 4 && open[1] + closed[1] > all / 20);
    assert!(closed[2] <= all / 1_000 && open[2] <= all / 20);
}

#[test]
fn long_history_is_decided_without_search() {
    let count = size(10_000, 100_000);
    let outcome = |honest| outcome(&FifoQueue, decide, &generate(1, [count, 30], honest));
    assert!(matches!(outcome(u64::MAX), MonitorOutcome::Order(_)));
    assert!(matches!(
        outcome(count / 10),
        MonitorOutcome::Contradiction(_)
    ));
}
