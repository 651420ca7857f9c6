//! Compares the queue algorithm with exact search.

use super::super::differential::{seeds, size};
use super::super::monitor_check::{
    OutcomeCounts, Random, SimulatedSystem, outcome, random_history, verified_outcome,
};
use super::*;
use crate::history::History;
use crate::model::{FifoQueue, SequenceOp, SequenceRet};

/// A queue that can misbehave on request.
#[derive(Default)]
struct SimulatedObject(VecDeque<i64>);

impl SimulatedSystem<FifoQueue> for SimulatedObject {
    fn next_operation(&mut self, random: &mut Random, begun: u64) -> SequenceOp {
        match random.next(2) {
            0 => SequenceOp::Put(i64::try_from(begun).unwrap()),
            _ => SequenceOp::Take,
        }
    }

    fn apply(&mut self, _: &mut Random, op: &SequenceOp, lies: bool) -> SequenceRet {
        match op {
            SequenceOp::Put(value) => {
                if lies {
                    self.0.push_front(*value);
                } else {
                    self.0.push_back(*value);
                }
                SequenceRet::Done
            }
            SequenceOp::Take if lies => SequenceRet::Taken(None),
            SequenceOp::Take => SequenceRet::Taken(self.0.pop_front()),
        }
    }

    fn lost_in(&self, op: &SequenceOp) -> u64 {
        match op {
            SequenceOp::Put(_) => 8,
            SequenceOp::Take => 24,
        }
    }
}

fn generate(
    seed: u64,
    count: u64,
    clients: usize,
    honest: u64,
) -> History<SequenceOp, SequenceRet> {
    random_history(
        &mut SimulatedObject::default(),
        seed,
        count,
        clients,
        honest,
    )
}

#[test]
fn queue_algorithm_agrees_with_exact_search() {
    let (mut seen, mut open) = (OutcomeCounts::default(), 0);
    for seed in seeds(0..20_000) {
        let history = generate(seed, 4 + seed % 9, 5, 7);
        let outcome = verified_outcome(&FifoQueue, decide, &history);
        let has_spare = history
            .operations()
            .iter()
            .any(|one| *one.op() == SequenceOp::Take && one.outcome().is_info());
        open += u64::from(has_spare && matches!(outcome, MonitorOutcome::Undecided));
        seen.count(&outcome);
    }
    let (OutcomeCounts([orders, contradictions, undecided]), all) = (&seen, seen.all());
    assert!(*orders > all / 4 && *contradictions > all / 20, "{seen:?}");
    assert!(undecided - open <= all / 1_000, "{seen:?}, {open}");
    assert!(open <= all / 20, "{seen:?}, {open}");
}

#[test]
fn long_history_is_decided_without_search() {
    let count = size(10_000, 100_000);
    let outcome = |honest| outcome(&FifoQueue, decide, &generate(1, count, 30, honest));
    assert!(matches!(outcome(u64::MAX), MonitorOutcome::Order(_)));
    assert!(matches!(
        outcome(count / 2),
        MonitorOutcome::Contradiction(_)
    ));
}
