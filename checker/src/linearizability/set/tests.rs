//! Compares the set algorithm with exhaustive search on small random histories.

use std::collections::BTreeSet;

use super::super::differential::{outcome, verify};
use super::super::problem::MonitorOutcome;
use super::decide;
use crate::history::{History, Outcome, Reason};
use crate::model::{Set, SetOp, SetRet};
use crate::support::generator::{System, simulate};
use crate::support::{Random, seeds, size};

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
    /// One operation in this many misbehaves.
    honest: u64,
}

impl System<SetOp, SetRet> for SimulatedObject {
    fn request(&mut self, random: &mut Random, begun: u64) -> SetOp {
        let kind = random.below(8);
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

    fn apply(&mut self, random: &mut Random, _: u64, op: &SetOp) -> SetRet {
        let lies = random.chance(self.honest);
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

    fn outcome(&mut self, random: &mut Random, _: u64, op: &SetOp) -> Outcome<()> {
        if random.chance(8) {
            return Outcome::Info(Reason::default());
        }
        if let SetOp::Add(element) = op {
            self.added.extend(self.is_careful.then_some(*element));
        }
        Outcome::Ok(())
    }
}

fn generate(
    seed: u64,
    mix: OperationMix,
    [count, clients, honest]: [u64; 3],
) -> History<SetOp, SetRet> {
    let mut system = SimulatedObject {
        mix,
        held: BTreeSet::new(),
        added: Vec::new(),
        removed: 0,
        is_careful: count > 100,
        honest,
    };
    simulate(&mut system, Random(seed), [count, clients])
}

#[test]
fn set_algorithm_agrees_with_exhaustive_search() {
    // The bounds are per 1,000 histories. A set that only grows is always decided.
    for (mix, invalid_min, undecided_max) in
        [(GROWING, 100, 0), (MEMBERSHIP, 50, 24), (CHANGING, 80, 49)]
    {
        let history = |seed| generate(seed, mix, [4 + seed % 9, 5, 12]);
        let all = Vec::from_iter(seeds(0..20_000).map(history));
        let seen = verify(&Set, decide, &all).map(|some| (some * 1_000).div_ceil(all.len() as u64));
        assert!(seen[0] > 250 && seen[1] > invalid_min, "{seen:?}");
        assert!(seen[2] <= undecided_max, "{seen:?}");
    }
}

#[test]
fn long_history_is_decided_without_search() {
    let outcome = |mix, count, clients, honest| {
        outcome(&Set, decide, &generate(1, mix, [count, clients, honest]))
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
            outcome(mix, count, clients, count / 10),
        );
        assert!(matches!(right, MonitorOutcome::Order(_)), "{:?}", mix.0);
        assert!(
            matches!(wrong, MonitorOutcome::Contradiction(_)),
            "{:?}",
            mix.0
        );
    }
}
