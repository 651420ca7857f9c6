//! Compares the set algorithm with exact search on small random histories.

use std::collections::BTreeSet;

use super::super::differential::{seeds, size};
use super::super::monitor_check::{
    OutcomeCounts, Random, SimulatedSystem, outcome, random_history, verified_outcome,
};
use super::super::problem::MonitorOutcome;
use super::decide;
use crate::history::History;
use crate::model::{Set, SetOp, SetRet};

/// The probabilities of add, remove, contains and read, in eighths.
#[derive(Clone, Copy)]
struct OperationMix([u64; 4]);

const GROWING: OperationMix = OperationMix([4, 0, 1, 3]);
const CHANGING: OperationMix = OperationMix([3, 2, 1, 2]);
const MEMBERSHIP: OperationMix = OperationMix([3, 2, 3, 0]);

struct SimulatedObject {
    mix: OperationMix,
    /// What the set holds.
    held: BTreeSet<i64>,
    added: Vec<i64>,
    removed: usize,
    /// Whether only acknowledged elements are tested and removed.
    is_careful: bool,
}

impl SimulatedSystem<Set> for SimulatedObject {
    fn next_operation(&mut self, random: &mut Random, begun: u64) -> SetOp {
        let kind = random.next(8);
        let [add, remove, contains, _] = self.mix.0;
        let left = self.added.len() - self.removed;
        if kind < add || left == 0 {
            let element = i64::try_from(begun).unwrap();
            self.added.extend((!self.is_careful).then_some(element));
            return SetOp::Add(element);
        }
        let some = random.index(left);
        if kind < add + remove {
            self.added.swap(self.removed, self.removed + some);
            self.removed += 1;
            return SetOp::Remove(self.added[self.removed - 1]);
        }
        if kind < add + remove + contains {
            return SetOp::Contains(self.added[random.index(self.added.len())]);
        }
        SetOp::Read
    }

    fn apply(&mut self, random: &mut Random, op: &SetOp, lies: bool) -> SetRet {
        match op {
            SetOp::Add(element) => {
                if !lies {
                    self.held.insert(*element);
                }
                SetRet::Done
            }
            SetOp::Remove(element) => {
                if !lies {
                    self.held.remove(element);
                }
                SetRet::Done
            }
            SetOp::Contains(element) => SetRet::Is(self.held.contains(element) != lies),
            SetOp::Read => {
                let mut seen = self.held.clone();
                if lies {
                    seen.pop_first();
                    seen.extend(self.added.get(random.index(4)));
                }
                SetRet::Elements(seen)
            }
        }
    }

    fn on_response(&mut self, op: &SetOp) {
        if let SetOp::Add(element) = op {
            self.added.extend(self.is_careful.then_some(*element));
        }
    }
}

fn generate(
    seed: u64,
    mix: OperationMix,
    count: u64,
    clients: usize,
    honest: u64,
) -> History<SetOp, SetRet> {
    let mut system = SimulatedObject {
        mix,
        held: BTreeSet::new(),
        added: Vec::new(),
        removed: 0,
        is_careful: count > 100,
    };
    random_history(&mut system, seed, count, clients, honest)
}

/// Verifies the algorithm on random histories. Returns how many per 1,000 it found valid, found
/// invalid, and left undecided.
fn shares(mix: OperationMix) -> [u64; 3] {
    let mut seen = OutcomeCounts::default();
    for seed in seeds(0..20_000) {
        let history = generate(seed, mix, 4 + seed % 9, 5, 12);
        seen.count(&verified_outcome(&Set, decide, &history));
    }
    println!("{:?}: {seen:?}", mix.0);
    seen.0.map(|some| (some * 1_000).div_ceil(seen.all()))
}

#[test]
fn grow_only_set_is_always_decided_correctly() {
    let seen = shares(GROWING);
    assert!(seen[0] > 250 && seen[1] > 100, "{seen:?}");
    assert_eq!(seen[2], 0, "{seen:?}");
}

#[test]
fn membership_tests_are_rarely_undecided() {
    let seen = shares(MEMBERSHIP);
    assert!(seen[0] > 250 && seen[1] > 50, "{seen:?}");
    assert!(seen[2] < 25, "{seen:?}");
}

#[test]
fn reads_and_removes_agree_with_the_exact_search() {
    let seen = shares(CHANGING);
    assert!(seen[0] > 250 && seen[1] > 80, "{seen:?}");
    assert!(seen[2] < 50, "{seen:?}");
}

#[test]
fn long_history_is_decided_without_search() {
    let outcome = |mix, count, clients, honest| {
        outcome(&Set, decide, &generate(1, mix, count, clients, honest))
    };
    for mix in [OperationMix([4, 1, 3, 0]), MEMBERSHIP] {
        assert!(matches!(
            outcome(mix, size(10_000, 100_000), 30, u64::MAX),
            MonitorOutcome::Order(_)
        ));
    }
    let count = size(600, 2_000);
    // With more clients, more reads can be on either side of an element's lifetime.
    for (mix, clients) in [(GROWING, 30), (CHANGING, 4)] {
        let (right, wrong) = (
            outcome(mix, count, clients, u64::MAX),
            outcome(mix, count, clients, count / 2),
        );
        assert!(matches!(right, MonitorOutcome::Order(_)), "{:?}", mix.0);
        assert!(
            matches!(wrong, MonitorOutcome::Contradiction(_)),
            "{:?}",
            mix.0
        );
    }
}
