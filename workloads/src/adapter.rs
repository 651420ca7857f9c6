//! Judges with a step in front of them, which refuses an event or renames what it asks for.

use crate::check::{CheckResult, Checker, HistoryError};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::Event;
use std::borrow::Cow;

/// That judge, shown each event as `adapt` returns it.
pub(crate) fn adapted(
    judge: Box<dyn Checker>,
    adapt: impl FnMut(&Event) -> Result<Cow<'_, Event>, HistoryError> + Send + 'static,
) -> Box<dyn Checker> {
    Box::new(Adapted { judge, adapt })
}

/// That check, for a workload that has the same operations under other names.
pub(crate) fn normalized(
    checker: Box<dyn Checker>,
    normalize: fn(&Event) -> Cow<'_, Event>,
) -> Box<dyn Checker> {
    adapted(checker, move |event| Ok(normalize(event)))
}

struct Adapted<F> {
    judge: Box<dyn Checker>,
    adapt: F,
}

impl<F: FnMut(&Event) -> Result<Cow<'_, Event>, HistoryError> + Send> Checker for Adapted<F> {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        let event = (self.adapt)(event)?;
        self.judge.observe(line, &event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        self.judge.finish(budget)
    }
}
