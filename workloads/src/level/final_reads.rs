//! Restricts the check of a set to its final reads. Earlier reads, such as those of the recovery
//! probe, come before the wait for convergence, and may be stale.

use crate::check::{CheckResult, Checker, HistoryError};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{Event, EventKind, Process};
use std::collections::BTreeSet;

/// A checker that does not see the reads before the final phase.
pub(super) struct OnlyFinalReads {
    checker: Box<dyn Checker>,
    /// The processes whose pending operation is such a read.
    skipped: BTreeSet<Process>,
}

impl OnlyFinalReads {
    pub(super) fn new(checker: Box<dyn Checker>) -> Self {
        let skipped = BTreeSet::new();
        OnlyFinalReads { checker, skipped }
    }
}

impl Checker for OnlyFinalReads {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        let is_early_read = event.f == "read-set" && event.phase.as_deref() != Some("final");
        if event.kind == EventKind::Invoke && is_early_read {
            self.skipped.insert(event.process);
        } else if !self.skipped.remove(&event.process) {
            self.checker.observe(line, event)?;
        }
        Ok(())
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        self.checker.finish(budget)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::finding_of;
    use crate::set::set_consistency;
    use ordeal_checker::finding::Validity::{Invalid, Valid};

    #[test]
    fn only_a_final_read_must_be_current() {
        for (phase, expected) in [("", Valid), ("final", Invalid)] {
            let text = format!("1 add 1; 2 read-set {phase} → []; 3 read-set final → [1]");
            let checker = Box::new(OnlyFinalReads::new(set_consistency()));
            assert_eq!(finding_of(checker, &text).validity, expected, "{phase}");
        }
    }
}
