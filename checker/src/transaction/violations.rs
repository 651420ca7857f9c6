//! Collects anomalies. All are counted at every level, but only the first few are described.

use std::collections::BTreeMap;

use rustc_hash::FxHashSet;

use super::describe::{Describer, TRANSACTIONS_MAX};
use super::facts::{Evidence, Violation};
use super::level::Level;
use super::levels::Levels;

/// The maximum number of cycles, and of violations of each other kind, that a finding lists. A
/// system that loses a disk can produce thousands of the same kind.
const LISTED_MAX: usize = 16;

/// The numbers of anomalies of one kind, as one level classifies them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Count {
    /// The violations of the level, excluding `unlisted_cycles`.
    pub(super) violations: usize,
    /// The cycles that violate the level and exceed [`LISTED_MAX`].
    pub(super) unlisted_cycles: usize,
    pub(super) permitted: usize,
}

/// The counts of each kind of anomaly, indexed by level.
pub(super) type Counts = BTreeMap<String, [Count; Levels::COUNT]>;

/// The anomalies that have been found so far.
pub(super) struct Violations<'h> {
    pub(super) describer: Describer<'h>,
    /// The levels whose violations are described.
    pub(super) requested: Levels,
    pub(super) reported: Vec<Violation>,
    pub(super) counts: Counts,
    /// The levels that some anomaly violates.
    pub(super) violated: Levels,
    /// The number of cycles that each level lists.
    listed_cycles: [usize; Levels::COUNT],
    /// The two transactions of each lost update, in ascending order.
    lost_updates: FxHashSet<[u32; 2]>,
}

impl<'h> Violations<'h> {
    pub(super) fn new(describer: Describer<'h>, requested: Levels) -> Self {
        Violations {
            describer,
            requested,
            reported: Vec::new(),
            counts: BTreeMap::new(),
            violated: Levels::default(),
            listed_cycles: [0; Levels::COUNT],
            lost_updates: FxHashSet::default(),
        }
    }

    /// Counts an anomaly, and reports it at the levels that have not reached the limit for its
    /// kind. `describe` returns the indices of its transactions and the evidence against them.
    pub(super) fn push(
        &mut self,
        kind: &str,
        describe: impl FnOnce(Describer<'h>) -> (Vec<u32>, Evidence),
    ) {
        self.push_at(kind, Level::forbidding(kind), describe);
    }

    /// Like [`Violations::push`], but takes the weakest violated `level` instead of deriving it
    /// from `kind`.
    pub(super) fn push_at(
        &mut self,
        kind: &str,
        level: Level,
        describe: impl FnOnce(Describer<'h>) -> (Vec<u32>, Evidence),
    ) {
        let counts = self.count_permitted(kind, level);
        let mut listed_at = Levels::default();
        for level in Levels::implying(level).iter() {
            counts[level as usize].violations += 1;
            if counts[level as usize].violations <= LISTED_MAX {
                listed_at |= Levels::only(level);
            }
        }
        self.report(kind, level, listed_at, describe);
    }

    /// Like [`Violations::push`], for a lost update of the two transactions at `indices`.
    pub(super) fn push_lost_update(
        &mut self,
        indices: [u32; 2],
        describe: impl FnOnce(Describer<'h>) -> Evidence,
    ) {
        self.lost_updates.insert(indices);
        self.push("lost-update", |describer| {
            (indices.to_vec(), describe(describer))
        });
    }

    /// Like [`Violations::push_at`], for a cycle. It counts as a violation only at `levels`,
    /// because the other levels that forbid it already have a violation in the same component.
    pub(super) fn push_cycle(
        &mut self,
        kind: &str,
        (level, levels): (Level, Levels),
        describe: impl FnOnce(Describer<'h>) -> (Vec<u32>, Evidence),
    ) {
        let listed_at = self.with_room_for_cycle(levels);
        let counts = self.count_permitted(kind, level);
        for level in (levels - listed_at).iter() {
            counts[level as usize].unlisted_cycles += 1;
        }
        for level in listed_at.iter() {
            counts[level as usize].violations += 1;
        }
        for level in listed_at.iter() {
            self.listed_cycles[level as usize] += 1;
        }
        self.report(kind, level, listed_at, describe);
    }

    /// Returns those of `levels` that would list another cycle.
    pub(super) fn with_room_for_cycle(&self, levels: Levels) -> Levels {
        levels.filter(|level| self.listed_cycles[level as usize] < LISTED_MAX)
    }

    /// Counts an anomaly at the levels that do not imply `level`, and marks the others as violated.
    /// Returns the counts of its kind.
    fn count_permitted(&mut self, kind: &str, level: Level) -> &mut [Count; Levels::COUNT] {
        let forbidding = Levels::implying(level);
        self.violated |= forbidding;
        let counts = self.counts.entry(kind.to_owned()).or_default();
        for level in (Levels::ALL - forbidding).iter() {
            counts[level as usize].permitted += 1;
        }
        counts
    }

    fn report(
        &mut self,
        kind: &str,
        rules_out: Level,
        listed_at: Levels,
        describe: impl FnOnce(Describer<'h>) -> (Vec<u32>, Evidence),
    ) {
        if (listed_at & self.requested).is_empty() {
            return;
        }
        let (indices, evidence) = describe(self.describer);
        let listed = indices.iter().take(TRANSACTIONS_MAX);
        self.reported.push(Violation {
            kind: kind.into(),
            rules_out,
            listed_at,
            transactions: listed
                .map(|index| self.describer.transaction(*index))
                .collect(),
            indices,
            evidence,
        });
    }

    /// Returns true if a G1b anomaly has been found.
    pub(super) fn has_intermediate_read(&self) -> bool {
        self.counts.contains_key("G1b")
    }

    /// Returns true if exactly the transactions at `indices` have been counted as a lost update.
    pub(super) fn is_lost_update(&self, indices: &[u32]) -> bool {
        matches!(*indices, [a, b] if self.lost_updates.contains(&[a.min(b), a.max(b)]))
    }
}
