//! Violations as they are found: all are counted, and of each kind the first are told.

use std::collections::BTreeMap;

use super::Violation;
use super::describe::{introduce, title};
use super::level::Level;
use super::log::TransactionLog;
use crate::history::OperationId;

/// So many are told of each kind: a system that lost a disk gives thousands of one.
pub(super) const TOLD_MAX: usize = 16;

/// What was found up to now.
pub(super) struct Violations<'h> {
    log: &'h TransactionLog,
    pub(super) reported: Vec<Violation>,
    /// By violation, the weakest level that it rules out.
    pub(super) ruled_out: Vec<Level>,
    /// How many there are of each kind, told or not.
    pub(super) counts: BTreeMap<String, usize>,
    weakest: Option<Level>,
}

impl<'h> Violations<'h> {
    pub(super) fn new(log: &'h TransactionLog) -> Self {
        Violations {
            log,
            reported: Vec::new(),
            ruled_out: Vec::new(),
            counts: BTreeMap::new(),
            weakest: None,
        }
    }

    /// Counts one, and tells it unless enough of its kind are told. `describe` gives its
    /// transactions, and what is wrong with them in words that call them T1, T2, ….
    pub(super) fn push(&mut self, kind: &str, describe: impl FnOnce() -> (Vec<u32>, String)) {
        self.push_at(kind, Level::ruled_out_by(kind), describe);
    }

    /// The same of one that rules out that level, and with it all above.
    pub(super) fn push_at(
        &mut self,
        kind: &str,
        level: Level,
        describe: impl FnOnce() -> (Vec<u32>, String),
    ) {
        self.weakest = Some(self.weakest.map_or(level, |weakest| weakest.min(level)));
        let count = self.counts.entry(kind.to_owned()).or_default();
        *count += 1;
        if *count > TOLD_MAX {
            return;
        }
        let (indices, message) = describe();
        let who = introduce(self.log, &indices);
        let transactions = indices.iter().map(|index| OperationId(*index as usize));
        self.reported.push(Violation {
            kind: kind.into(),
            transactions: transactions.collect(),
            message: format!("{}.\n{who}.\n{message}.", title(kind)),
        });
        self.ruled_out.push(level);
    }

    /// True where somebody read what another had not finished.
    pub(super) fn is_dirty(&self) -> bool {
        self.counts.contains_key("G1b")
    }

    /// The weakest level that any of them rules out.
    pub(super) fn weakest(&self) -> Option<Level> {
        self.weakest
    }

    /// True where exactly these two are told of as a lost update.
    pub(super) fn is_lost_update(&self, indices: &[u32]) -> bool {
        let is_these = |violation: &Violation| {
            let ids = &violation.transactions;
            let mut all = indices.iter();
            ids.len() == indices.len()
                && all.all(|index| ids.contains(&OperationId(*index as usize)))
        };
        let mut lost = self
            .reported
            .iter()
            .filter(|reported| reported.kind == "lost-update");
        lost.any(is_these)
    }
}
