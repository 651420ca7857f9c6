//! Wrappers that validate or rewrite each event before a checker sees it.

use crate::check::{CheckResult, Checker, HistoryError};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::Event;
use std::borrow::Cow;

/// Returns a checker that passes each event through `adapt`, which may rewrite or reject it.
pub(crate) fn adapted(
    checker: Box<dyn Checker>,
    adapt: impl FnMut(&Event) -> Result<Cow<'_, Event>, HistoryError> + Send + 'static,
) -> Box<dyn Checker> {
    Box::new(Adapted { checker, adapt })
}

/// Returns a checker that passes each event through `normalize`, so that a workload can reuse a
/// checker that expects other operation names or values.
pub(crate) fn normalized(
    checker: Box<dyn Checker>,
    normalize: fn(&Event) -> Cow<'_, Event>,
) -> Box<dyn Checker> {
    adapted(checker, move |event| Ok(normalize(event)))
}

struct Adapted<F> {
    checker: Box<dyn Checker>,
    adapt: F,
}

impl<F: FnMut(&Event) -> Result<Cow<'_, Event>, HistoryError> + Send> Checker for Adapted<F> {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        let event = (self.adapt)(event)?;
        self.checker.observe(line, &event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        self.checker.finish(budget)
    }
}
