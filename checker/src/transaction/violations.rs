//! Collects violations. All are counted, but at most [`REPORTED_MAX`] of each kind are reported.

use std::collections::BTreeMap;

use super::describe::{Describer, TRANSACTIONS_MAX};
use super::facts::{Evidence, Violation};
use super::level::Level;

/// The maximum number of violations of each kind that are reported. A system that loses a disk can
/// produce thousands of the same kind.
const REPORTED_MAX: usize = 16;

/// The violations that have been found so far.
pub(super) struct Violations<'h> {
    pub(super) describer: Describer<'h>,
    pub(super) reported: Vec<Violation>,
    /// The number of violations of each kind, including those that are not reported.
    pub(super) counts: BTreeMap<String, usize>,
    weakest: Option<Level>,
}

impl<'h> Violations<'h> {
    pub(super) fn new(describer: Describer<'h>) -> Self {
        Violations {
            describer,
            reported: Vec::new(),
            counts: BTreeMap::new(),
            weakest: None,
        }
    }

    /// Counts a violation, and reports it unless the limit for its kind has been reached.
    /// `describe` returns the indices of its transactions and the evidence against them.
    pub(super) fn push(
        &mut self,
        kind: &str,
        describe: impl FnOnce(Describer<'h>) -> (Vec<u32>, Evidence),
    ) {
        self.push_at(kind, Level::ruled_out_by(kind), describe);
    }

    /// Like [`Violations::push`], but takes the weakest violated `level` instead of deriving it
    /// from `kind`.
    pub(super) fn push_at(
        &mut self,
        kind: &str,
        level: Level,
        describe: impl FnOnce(Describer<'h>) -> (Vec<u32>, Evidence),
    ) {
        self.weakest = Some(self.weakest.map_or(level, |weakest| weakest.min(level)));
        let count = self.counts.entry(kind.to_owned()).or_default();
        *count += 1;
        if *count > REPORTED_MAX {
            return;
        }
        let (indices, evidence) = describe(self.describer);
        let listed = indices.iter().take(TRANSACTIONS_MAX);
        self.reported.push(Violation {
            kind: kind.into(),
            rules_out: level,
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

    /// Returns the weakest level that any violation rules out.
    pub(super) fn weakest(&self) -> Option<Level> {
        self.weakest
    }

    /// Returns true if a lost update of exactly the transactions at `indices` has been reported.
    pub(super) fn is_lost_update(&self, indices: &[u32]) -> bool {
        self.reported.iter().any(|violation| {
            violation.kind == "lost-update"
                && violation.indices.len() == indices.len()
                && indices
                    .iter()
                    .all(|index| violation.indices.contains(index))
        })
    }
}
