//! The monitor against the exact search, on small random histories.

use std::collections::BTreeSet;

use super::super::differential::seeds;
use super::super::monitor_check::{
    OutcomeCounts, Random, SimulatedSystem, outcome, random_history, verified_outcome,
};
use super::super::problem::MonitorOutcome;
use super::decide;
use crate::history::History;
use crate::model::{Set, SetOp, SetRet};

/// What a client could do: the probabilities of add, remove, contains and read, in eighths.
#[derive(Clone, Copy)]
struct OperationMix([u64; 4]);

const GROWING: OperationMix = OperationMix([4, 0, 1, 3]);
const CHANGING: OperationMix = OperationMix([3, 2, 1, 2]);
const ASKING: OperationMix = OperationMix([3, 2, 3, 0]);

struct SimulatedObject {
    mix: OperationMix,
    /// What the set holds.
    held: BTreeSet<i64>,
    added: Vec<i64>,
    removed: usize,
    /// Only what was added for certain is asked for and removed.
    is_careful: bool,
}

impl SimulatedSystem<Set> for SimulatedObject {
    fn ask(&mut self, random: &mut Random, begun: u64) -> SetOp {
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

    fn answer(&mut self, random: &mut Random, op: &SetOp, lies: bool) -> SetRet {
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

    fn hear(&mut self, op: &SetOp) {
        if let SetOp::Add(element) = op {
            self.added.extend(self.is_careful.then_some(*element));
        }
    }
}

fn played(
    seed: u64,
    mix: OperationMix,
    count: u64,
    clients: usize,
    honest: u64,
) -> History<SetOp, SetRet> {
    let mut play = SimulatedObject {
        mix,
        held: BTreeSet::new(),
        added: Vec::new(),
        removed: 0,
        is_careful: count > 100,
    };
    random_history(&mut play, seed, count, clients, honest)
}

/// How many of a thousand have orders, contradictions and neither, after all agreed.
fn shares(mix: OperationMix) -> [u64; 3] {
    let mut seen = OutcomeCounts::default();
    for seed in seeds(0..20_000) {
        let history = played(seed, mix, 4 + seed % 9, 5, 12);
        seen.count(&verified_outcome(&Set, decide, &history));
    }
    println!("{:?}: {seen:?}", mix.0);
    seen.0.map(|some| (some * 1_000).div_ceil(seen.all()))
}

#[test]
fn a_set_that_only_grows_is_always_decided_as_the_exact_search_does() {
    let seen = shares(GROWING);
    assert!(seen[0] > 250 && seen[1] > 100, "{seen:?}");
    assert_eq!(seen[2], 0, "{seen:?}");
}

#[test]
fn a_set_that_is_asked_for_one_element_at_a_time_is_hardly_ever_left_to_the_search() {
    let seen = shares(ASKING);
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
fn a_long_history_is_decided_without_a_search() {
    let outcome = |mix, count, clients, honest| {
        outcome(&Set, decide, &played(1, mix, count, clients, honest))
    };
    for mix in [OperationMix([4, 1, 3, 0]), ASKING] {
        assert!(matches!(
            outcome(mix, 100_000, 30, u64::MAX),
            MonitorOutcome::Order(_)
        ));
    }
    // The more clients, the more absences have two possibilities each.
    for (mix, clients) in [(GROWING, 30), (CHANGING, 4)] {
        let (right, wrong) = (
            outcome(mix, 2_000, clients, u64::MAX),
            outcome(mix, 2_000, clients, 1_000),
        );
        assert!(matches!(right, MonitorOutcome::Order(_)), "{:?}", mix.0);
        assert!(
            matches!(wrong, MonitorOutcome::Contradiction(_)),
            "{:?}",
            mix.0
        );
    }
}
